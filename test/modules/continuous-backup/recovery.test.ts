/** A cluster that has lost all its disks is started again beside its backup. */
import { cpSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { expect, it } from "vitest";
import { restoreGenerated } from "../../../src/add-ons/offline/tools/store-tools.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { runTool } from "../../../src/cli/cobra/command.ts";
import { ctlTool } from "../../../src/cli/ctl/tool.ts";
import { utlTool } from "../../../src/cli/utl/tool.ts";
import type { EtcdConfig } from "../../../src/config/index.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { get, put } from "../../support/cluster.ts";
import { freePorts } from "../../support/free-ports.ts";
import { eventually } from "../../support/waiting.ts";
import { recordingIo } from "../cli/ctl/support.ts";
import { archived, backup, rangesOf, runPrinted, Site, stateOfFile, timelinesOf } from "./support.ts";

async function saved(site: Site, name: string, config: EtcdConfig = {}): Promise<EtcdServer> {
  const member = await site.start(name, config);
  await put(member, name, "saved");
  await archived(member);
  return member;
}

function listeningOn(port: number): EtcdConfig {
  const urls = [`http://127.0.0.1:${port}`];
  return { name: "m", listenPeerUrls: urls, initialAdvertisePeerUrls: urls };
}

it("restores a cluster with --initial-cluster by the printed commands, and its last member starts late", { timeout: 180_000 }, async () => {
  await using site = new Site();
  await (await saved(site, "old")).close();
  const port = await freePorts(3);
  const initialCluster = [0, 1, 2].map((at) => `m${at}=http://127.0.0.1:${port + at}`).join();
  const configOf = (at: number): EtcdConfig => ({ ...listeningOn(port + at), name: `m${at}`, initialCluster, electionTimeout: 1000 });
  for (const at of [0, 1, 2]) await runPrinted(await site.reasonToWait(`m${at}`, `--name m${at}`, configOf(at)));
  const start = (at: number): Promise<EtcdServer> => site.start(`m${at}`, configOf(at));
  const [first] = await Promise.all([start(0), start(1)]);
  await put(first, "new", "too");
  const last = await start(2);
  expect([await get(last, "old"), await get(last, "new")]).toEqual(["saved", "too"]);
  expect(last.server.term).toBeGreaterThan(1e6);
});

it("keeps the backup of a store that an empty one has replaced, and can return to it", async () => {
  await using site = new Site();
  for (const name of ["old", "empty"]) await (await saved(site, name)).close();
  expect((await timelinesOf(site.url)).map(({ state }) => state)).toEqual(["kept", "current"]);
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

it("keeps what the old store wrote after the restore of its replacement", async () => {
  await using site = new Site();
  await (await saved(site, "production")).close();
  await backup("restore", site.url, "--replace", "--data-dir", site.path("new"));
  await (await saved(site, "production")).close();
  const member = await site.launch("new");
  await runPrinted(await site.reported("backup promote"));
  await member.close();
  await (await saved(site, "new")).close();
  expect((await timelinesOf(site.url)).map(({ state }) => state)).toEqual(["kept", "current"]);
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
  await expect(site.start("new")).rejects.toThrow("its restore was interrupted");
  expect(await backup("restore", site.url, "--replace", "--data-dir", site.path("new"))).toMatchObject({ status: 0 });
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
