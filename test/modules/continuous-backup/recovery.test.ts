/** A cluster that has lost all its disks is started again beside its backup. */
import { cpSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { restoreGenerated } from "../../../src/add-ons/offline/tools/store-tools.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { runTool } from "../../../src/cli/cobra/command.ts";
import { ctlTool } from "../../../src/cli/ctl/tool.ts";
import { utlTool } from "../../../src/cli/utl/tool.ts";
import type { EtcdConfig } from "../../../src/config/index.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { get, put } from "../../support/cluster.ts";
import { freePorts } from "../../support/free-ports.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import { recordingIo } from "../cli/ctl/support.ts";
import { archived, backup, rangesOf, Site, stateOfFile, timelinesOf } from "./support.ts";

const AUTO = { backupRestore: "auto" } as const;

async function saved(site: Site, name: string, config: EtcdConfig = {}): Promise<EtcdServer> {
  const member = await site.start(name, config);
  await put(member, name, "saved");
  await archived(member);
  return member;
}

/** Starts a member that restores, and returns once it waits for that reason. */
async function waiting(site: Site, reason: string, config: EtcdConfig = {}): Promise<{ started: Promise<EtcdServer> }> {
  const started = site.start("new", { ...AUTO, ...config });
  await site.reported(reason);
  return { started };
}

function listeningOn(port: number): EtcdConfig {
  const urls = [`http://127.0.0.1:${port}`];
  return { name: "m", listenPeerUrls: urls, initialAdvertisePeerUrls: urls };
}

describe.concurrent("--backup-restore auto", { timeout: 180_000 }, () => {
  it("waits for its bucket and its key, and restores only once", async () => {
    await using site = new Site();
    const backupRecipient = [(await backup("keygen", site.path("elsewhere"))).stdout.trim()];
    await (await saved(site, "old", { ...AUTO, backupRecipient })).close();
    await site.reported("an automatic restore would fail");
    renameSync(site.bucket, site.path("away"));
    writeFileSync(site.bucket, "");
    await backup("keygen", site.path("key"));
    const { started } = await waiting(site, "cannot list", { backupRecipient, backupIdentityFile: site.path("key") });
    rmSync(site.bucket);
    renameSync(site.path("away"), site.bucket);
    await site.reported("do not decrypt");
    renameSync(site.path("elsewhere"), site.path("key"));
    const member = await started;
    expect([await get(member, "old"), member.server.store.revision]).toEqual(["saved", 1e9 + 2]);
    await member.close();
    site.reports.length = 0;
    expect((await site.start("new", { ...AUTO, backupRecipient, backupIdentityFile: site.path("key") })).server.store.revision).toBe(
      1e9 + 2,
    );
    expect(site.reports.join()).not.toContain("would fail");
  });

  it("waits for a directory that is not mounted", async () => {
    await using site = new Site();
    const { started } = await waiting(site, "mount it", { backupUrl: `${site.url}/cluster` });
    mkdirSync(site.bucket);
    expect((await started).server.store.revision).toBe(1);
  });

  it("waits while the old cluster responds, even if it is idle", async () => {
    await using site = new Site();
    const old = await saved(site, "old", listeningOn(await freePorts(1)));
    const { started } = await waiting(site, "its cluster still runs at", listeningOn(await freePorts(1)));
    await old.close();
    expect(await get(await started, "old")).toBe("saved");
  });

  it("waits while an unreachable cluster writes", async () => {
    await using site = new Site();
    const old = await saved(site, "old");
    const { started } = await waiting(site, "checking the backup");
    while (!site.reports.join().includes("still writes")) await put(old, "old", "later").then(() => sleep(500));
    await old.close();
    expect(await get(await started, "old")).toBe("later");
  });

  it("restores a cluster with --initial-cluster, whose last member starts late", async () => {
    await using site = new Site();
    await (await saved(site, "old")).close();
    const port = await freePorts(3);
    const initialCluster = [0, 1, 2].map((at) => `m${at}=http://127.0.0.1:${port + at}`).join();
    const start = (at: number): Promise<EtcdServer> =>
      site.start(`m${at}`, { ...AUTO, ...listeningOn(port + at), name: `m${at}`, initialCluster, electionTimeout: 1000 });
    const [first] = await Promise.all([start(0), start(1)]);
    await put(first, "new", "too");
    const last = await start(2);
    expect([await get(last, "old"), await get(last, "new")]).toEqual(["saved", "too"]);
    expect(last.server.term).toBeGreaterThan(1e6);
  });
});

it("warns about an empty redeployment, and lets only an operator choose between the histories", async () => {
  await using site = new Site();
  await (await saved(site, "old")).close();
  const empty = await saved(site, "empty");
  await site.reported("also has data that this cluster has not replaced");
  await empty.close();
  await expect(site.restored()).rejects.toThrow("--timeline");
  const timeline = (await rangesOf(site.url))[0]?.timeline as string;
  await backup("restore", site.url, "--timeline", timeline, "--bump-revision", "0", "--replace", "--data-dir", site.path("new"));
  await saved(site, "new");
  expect((await backup("list", site.url, "--latest")).stdout).toContain(`continues ${timeline}`);
  expect((await site.restored()).contents).toMatch(/^2 keys/);
});

it("does not let a stale copy of a data directory replace its newer timeline", async () => {
  await using site = new Site();
  await (await saved(site, "old")).close();
  await backup("restore", site.url, "--replace", "--data-dir", site.path("data"));
  await (await saved(site, "data")).close();
  cpSync(site.path("data"), site.path("stale"), { recursive: true });
  await (await saved(site, "data")).close();
  await site.start("stale");
  await site.reported("also has data");
  await expect(site.restored()).rejects.toThrow("--timeline");
});

it("does not let a drill replace what production wrote after the drill's restore", async () => {
  await using site = new Site();
  await (await saved(site, "production")).close();
  await backup("restore", site.url, "--replace", "--data-dir", site.path("drill"));
  for (const name of ["production", "drill"]) await (await saved(site, name)).close();
  await expect(site.restored()).rejects.toThrow("--timeline");
});

it("does not take a drill for the successor of an idle cluster", async () => {
  await using site = new Site();
  await (await saved(site, "production")).close();
  await backup("restore", site.url, "--replace", "--data-dir", site.path("drill"));
  await (await saved(site, "drill")).close();
  await site.start("production");
  await eventually("a restore is ambiguous", () =>
    site.restored().then(
      () => false,
      (error: Error) => error.message.includes("--timeline"),
    ),
  );
});

describe.concurrent("a manual restore at other peer URLs", { timeout: 180_000 }, () => {
  const ELSEWHERE = { initialAdvertisePeerUrls: "http://drill.invalid:2380" };
  const FLAGS = ["--initial-advertise-peer-urls", "http://drill.invalid:2380", "--initial-cluster", "default=http://drill.invalid:2380"];

  async function restored(site: Site, name: string, flags: readonly string[], config: EtcdConfig): Promise<void> {
    expect(await backup("restore", site.url, "--data-dir", site.path(name), ...flags)).toMatchObject({ status: 0 });
    await (await saved(site, name, config)).close();
  }

  const statesOf = async ({ url }: Site): Promise<string[]> => (await timelinesOf(url)).map(({ state }) => state);

  it("replaces nothing, so an automatic restore waits, also after a restore of the drill", async () => {
    await using site = new Site();
    await (await saved(site, "production")).close();
    await restored(site, "drill", FLAGS, ELSEWHERE);
    expect(await statesOf(site)).toEqual(["current", "current"]);
    await restored(site, "again", [...FLAGS, "--timeline", (await timelinesOf(site.url))[1]?.timeline as string], ELSEWHERE);
    expect(await statesOf(site)).toEqual(["current", "current", "current"]);
    const { started } = await waiting(site, "the timelines of several clusters");
    started.catch(() => undefined);
  });

  it("replaces nothing through a snapshot file either", async () => {
    await using site = new Site();
    await (await saved(site, "production")).close();
    await site.restored();
    const { io } = recordingIo();
    const words = ["snapshot", "restore", site.path("restored.db"), "--data-dir", site.path("drill"), ...FLAGS];
    expect(await runTool(utlTool, [...words, "--bump-revision", "2000000000", "--mark-compacted"], io, io)).toBe(0);
    await (await saved(site, "drill", ELSEWHERE)).close();
    expect(await statesOf(site)).toEqual(["current", "current"]);
  });

  it("replaces its parent with --replace", async () => {
    await using site = new Site();
    await (await saved(site, "production")).close();
    await restored(site, "moved", [...FLAGS, "--replace"], ELSEWHERE);
    expect(await statesOf(site)).toEqual(["expiring", "current"]);
    expect(await get(await site.start("new", AUTO), "moved")).toBe("saved");
  });
});

it("deletes an expired parent, but never an unrelated timeline", async () => {
  await using site = new Site();
  for (const name of ["unrelated", "parent"]) await (await saved(site, name)).close();
  const [unrelated, parent = ""] = readdirSync(site.bucket).sort();
  await backup("restore", site.url, "--timeline", parent, "--replace", "--data-dir", site.path("new"));
  const member = await site.start("new", { backupRetention: 1500, backupSnapshotInterval: 400 });
  await eventually("the parent is deleted", () => put(member, "key", "").then(() => !readdirSync(site.bucket).includes(parent)));
  expect((await site.restored(["--timeline", unrelated as string])).revision).toBe(2);
  expect(await backup("verify", site.url)).toMatchObject({ status: 0 });
});

it("uploads a snapshot after a lost or altered object, and for a new recipient", async () => {
  await using site = new Site();
  const key = async (name: string): Promise<EtcdConfig> => ({ backupRecipient: [(await backup("keygen", site.path(name))).stdout.trim()] });
  await (await saved(site, "data", await key("lost"))).close();
  const config = await key("key");
  for (const damage of [() => undefined, rmSync, (path: string) => writeFileSync(path, "altered")]) {
    damage(
      `${site.bucket}/${site
        .objects()
        .filter((path) => path.endsWith(".changes"))
        .at(-2)}`,
    );
    const member = await site.start("data", config);
    const { revision } = await eventually("a restore succeeds", () => site.restored(["--identity", site.path("key")]));
    expect(revision).toBe(member.server.store.revision);
    for (const value of ["1", "2"]) await put(member, "key", value).then(() => archived(member));
    await member.close();
  }
});

it("starts no member on an interrupted restore, which can be repeated", async () => {
  await using site = new Site();
  await (await saved(site, "old")).close();
  const url = "http://localhost:2380";
  const member = { name: "a", initialCluster: `a=${url}`, initialAdvertisePeerUrls: [url], initialClusterToken: "" };
  const settings = {
    ...member,
    dataDir: site.path("failed"),
    skipHashCheck: true,
    bumpRevision: 0,
    markCompacted: false,
    logger: silentLogger,
  };
  const interrupt = async (): Promise<never> => {
    renameSync(site.path("failed"), site.path("new"));
    throw new Error("killed");
  };
  await expect(restoreGenerated(interrupt, settings, { lockTimeoutMs: 0 })).rejects.toThrow("killed");
  for (const config of [{}, AUTO]) await expect(site.start("new", config)).rejects.toThrow("its restore was interrupted");
  expect(await backup("restore", site.url, "--data-dir", site.path("new"))).toMatchObject({ status: 0 });
  expect(await get(await site.start("new"), "old")).toBe("saved");
});

it("restores into the systemd unit's directory with the commands of the manual", async () => {
  await using site = new Site();
  await (await saved(site, "old")).close();
  await site.restored();
  const dataDir = /ETCD_DATA_DIR=(\S+)/.exec(readFileSync("deploy/systemd/holdfast.service", "utf8"))?.[1];
  for (const page of ["continuous-backup", "failures"]) {
    const text = readFileSync(`docs/operations/${page}.md`, "utf8").replaceAll("\\\n", "");
    const words = (/holdfastutl (\w+ restore .* --initial-cluster .*)/.exec(text)?.[1] ?? "").split(/ +/);
    words[2] = words[0] === "backup" ? site.url : site.path("restored.db");
    const { io, stderr } = recordingIo();
    expect(
      await runTool(
        utlTool,
        words.map((word) => (word.startsWith("/var/") ? site.path(page + word) : word)),
        io,
        io,
      ),
      stderr(),
    ).toBe(0);
    // The other members of the example do not exist, so the store is read without a member.
    expect(await runTool(utlTool, ["snapshot", "status", site.path(`${page}${dataDir}/member/snap/db`)], io, io), stderr()).toBe(0);
  }
});

it("keeps the last snapshot of a lost cluster with --keep-unrelated", async () => {
  await using site = new Site();
  mkdirSync(site.path("nightly"));
  const save = async ({ clientUrls }: EtcdServer): Promise<number[]> => {
    const { io } = recordingIo();
    await runTool(ctlTool, [`--endpoints=${clientUrls}`, "snapshot", "save", "--keep-unrelated", site.path("nightly/db")], io, io);
    const names = readdirSync(site.path("nightly")).filter((name) => name !== "db.source");
    return Promise.all(names.sort().map(async (name) => (await stateOfFile(site.path(`nightly/${name}`))).revision));
  };
  const config = { listenClientUrls: ["http://127.0.0.1:0"], backupUrl: "" };
  const old = await site.start("old", config);
  for (const revision of [2, 3]) expect(await put(old, "key", "").then(() => save(old))).toEqual([revision]);
  const empty = await site.start("empty", config);
  await put(empty, "key", "");
  expect([await save(empty), await save(empty)]).toEqual([
    [2, 3],
    [2, 3],
  ]);
});
