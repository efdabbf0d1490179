/** One record says which store is current, and it changes hands only on proof. */
import { cpSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { FileBucket } from "../../../src/add-ons/continuous-backup/bucket/file-bucket.ts";
import * as api from "../../../src/api/index.ts";
import type { EtcdConfig } from "../../../src/config/index.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { get, loopbackUrls, put, startCluster, TestCluster, text } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";
import { S3_ENVIRONMENT, type S3Stub, startS3Stub } from "./s3-stub.ts";
import { archived, backup, runPrinted, Site, timelinesOf, utl } from "./support.ts";

const FOREIGN = "the backup belongs to another store";
const UNACCEPTED = "waits to be accepted";
const LONG = { timeout: 60_000 };
const NEVER = new AbortController().signal;

async function save(member: EtcdServer, key: string): Promise<void> {
  await put(member, key, "saved");
  await archived(member);
  await member.close();
}

/** A directory that does not exist yet starts empty, in the place of any other store. */
async function run(site: Site, name: string, config?: EtcdConfig): Promise<void> {
  await save(await site.start(name, config), name);
}

async function runScript(site: Site): Promise<void> {
  const script = await site.start("script", { backupUrl: "" });
  await put(script, "script", "saved");
  await script.close();
}

function firstWatchResponse({ services }: EtcdServer): Promise<unknown> {
  const session = services.watch.watch({});
  session.send(api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ key: text("script"), startRevision: 1 }) }));
  return session.next();
}

/** Returns the function that ends the outage. */
function failBucket(site: Site): () => void {
  renameSync(site.bucket, site.path("away"));
  writeFileSync(site.bucket, "");
  return () => {
    rmSync(site.bucket);
    renameSync(site.path("away"), site.bucket);
  };
}

/** Starts a store that must neither serve nor upload, and returns it with its reason. */
async function blocked(site: Site, name: string, why: string, config: EtcdConfig = {}): Promise<readonly [EtcdServer, string]> {
  site.reports.length = 0;
  using puts = vi.spyOn(FileBucket.prototype, "put");
  const member = await site.launch(name, config);
  // These begin before the check has a result.
  const requests = [put(member, "key", ""), get(member, name), get(member, name, { serializable: true }), firstWatchResponse(member)];
  await Promise.all(requests.map((request) => expect(request).rejects.toThrow("no leader")));
  const reason = await site.reported(why);
  expect([member.status, puts.mock.calls]).toEqual(["starting", []]);
  return [member, reason];
}

async function expectBlocked(site: Site, name: string, why: string, config?: EtcdConfig): Promise<void> {
  await (await blocked(site, name, why, config))[0].close();
}

async function startS3(): Promise<S3Stub> {
  for (const [name, value] of Object.entries(S3_ENVIRONMENT)) vi.stubEnv(name, value);
  const s3 = await startS3Stub();
  onTestFinished(() => {
    vi.unstubAllEnvs();
    s3[Symbol.dispose]();
  });
  return s3;
}

const statesOf = async ({ url }: Site): Promise<string[]> => (await timelinesOf(url)).map(({ state }) => state);
const removeRecord = (site: Site): void => rmSync(`${site.bucket}/cluster-record`, { recursive: true });

describe("an empty member with a backup", LONG, () => {
  it("waits for the printed init, which works only once", async () => {
    await using site = new Site();
    const starting = site.startUninitialized("data");
    const reason = await site.reported("holdfastutl init");
    expect([reason, existsSync(site.bucket)]).toEqual([expect.stringContaining("mount its volume"), false]);
    expect(await runPrinted(reason)).toMatchObject({ status: 0, stdout: "" });
    await save(await starting, "key");
    expect(await utl("init", site.url)).toMatchObject({ status: 0, stderr: expect.stringContaining("nothing was changed") });
    expect(await utl("init", site.url, "--generate-secret")).toMatchObject({ status: 1, stdout: "" });
    expect(await site.reasonToWait("next", "belongs to an existing store")).toContain("backup restore");
  });

  it("gets a secret from the same command", async () => {
    await using site = new Site();
    expect((await utl("init", site.url, "--generate-secret")).stdout).toMatch(/^[0-9a-f]{64}\n$/);
  });

  it("restores with the printed command, after which the old store does not serve", async () => {
    await using site = new Site();
    await run(site, "old");
    expect(await utl("recover", site.url, "--yes")).toMatchObject({ status: 1, stderr: expect.stringContaining("do not restore by") });
    expect(await runPrinted(await site.reasonToWait("new", "backup restore"))).toMatchObject({ status: 0 });
    const member = await site.start("new");
    expect(await get(member, "old")).toBe("saved");
    await save(member, "new");
    await expectBlocked(site, "old", FOREIGN);
    expect(await statesOf(site)).toEqual(["expiring", "current"]);
  });

  it("does not start empty beside timelines whose record is gone", async () => {
    await using site = new Site();
    await run(site, "old");
    removeRecord(site);
    await utl("init", site.url);
    expect(await site.reasonToWait("new", "belongs to an existing store")).toContain("backup restore");
  });

  it("lets only one of two clusters use the same init", async () => {
    await using site = new Site();
    await utl("init", site.url);
    using swaps = vi.spyOn(FileBucket.prototype, "swap").mockRejectedValue(new Error("Slow Down"));
    const members = await Promise.all(["a", "b"].map((name) => site.launchUninitialized(name)));
    await site.reported(UNACCEPTED);
    await expect(put(members[0] as EtcdServer, "key", "")).rejects.toThrow("no leader");
    swaps.mockRestore();
    await Promise.any(members.map(({ ready }) => ready));
    await site.reported(FOREIGN);
    expect(members.map(({ status }) => status).sort()).toEqual(["ready", "starting"]);
  });
});

describe("a store that was founded without the backup", LONG, () => {
  it("claims an unused URL", async () => {
    await using site = new Site();
    await runScript(site);
    await run(site, "script");
    expect((await site.restored()).contents).toMatch(/^1 keys/);
  });

  it.for(["a record", "no record"])("neither serves nor uploads beside a backup with %s", async (kind) => {
    await using site = new Site();
    await run(site, "production");
    if (kind !== "a record") removeRecord(site);
    await runScript(site);
    await expectBlocked(site, "script", FOREIGN);
  });

  it.for(["fails", "hangs"])("waits while the bucket %s", async (fault) => {
    await using site = new Site();
    await runScript(site);
    using reads = vi.spyOn(FileBucket.prototype, "read");
    reads.mockImplementation(() => (fault === "fails" ? Promise.reject(new Error("Access Denied")) : new Promise(() => undefined)));
    const [, reason] = await blocked(site, "script", UNACCEPTED);
    expect(reason).toContain(fault === "fails" ? `cannot read the cluster record at ${site.url}: Access Denied` : "no response");
  });

  it("replaces the owner after the printed command, until that one is promoted again", async () => {
    await using site = new Site();
    await run(site, "production");
    await runScript(site);
    for (const [name, other] of [
      ["script", "production"],
      ["production", "script"],
    ] as const) {
      const [member, reason] = await blocked(site, name, FOREIGN);
      expect(await runPrinted(reason)).toMatchObject({ status: 0 });
      await member.ready;
      await save(member, name);
      await expectBlocked(site, other, FOREIGN);
    }
    expect(await statesOf(site)).toEqual(["current", "kept"]);
  });
});

describe("without its bucket", LONG, () => {
  it("an accepted store serves, and a rejected one stays rejected", async () => {
    await using site = new Site();
    await run(site, "old");
    await run(site, "new");
    await expectBlocked(site, "old", FOREIGN);
    failBucket(site);
    await expectBlocked(site, "old", FOREIGN);
    expect(await get(await site.start("new"), "new")).toBe("saved");
  });

  it("a rejected store takes neither an empty mount point nor the word of init", async () => {
    await using site = new Site();
    await run(site, "old");
    await run(site, "new");
    await expectBlocked(site, "old", FOREIGN);
    renameSync(site.bucket, site.path("volume"));
    mkdirSync(site.bucket);
    await expectBlocked(site, "old", FOREIGN);
    expect(readdirSync(site.bucket)).toEqual([]);
    await utl("init", site.url);
    await expectBlocked(site, "old", FOREIGN);
  });

  it("a replaced store serves only until it reads the record, and never uploads", async () => {
    await using site = new Site();
    await run(site, "old");
    await run(site, "new");
    const objects = site.objects();
    const repair = failBucket(site);
    const member = await site.start("old");
    await put(member, "late", "");
    repair();
    await site.reported(FOREIGN);
    await expect(get(member, "old")).rejects.toThrow("no leader");
    await member.close();
    expect(site.objects()).toEqual(objects);
  });

  it("a forced store waits, unless its backup is removed", async () => {
    await using site = new Site();
    await run(site, "data");
    failBucket(site);
    await expectBlocked(site, "data", UNACCEPTED, { forceNewCluster: true });
    await expectBlocked(site, "data", UNACCEPTED);
    expect(await get(await site.start("data", { backupUrl: "none" }), "data")).toBe("saved");
  });

  it("a member that restarts without a quorum serves serializable reads", async () => {
    await using site = new Site();
    await utl("init", site.url);
    await using cluster = await startCluster(["a", "b"], { backupUrl: site.url });
    await put(cluster.member("a"), "key", "saved");
    for (const name of cluster.names) await cluster.stop(name);
    expect(await get(await cluster.start("a"), "key", { serializable: true })).toBe("saved");
  });

  it("a store whose volume is not mounted serves, and writes nothing to the mount point", async () => {
    await using site = new Site();
    await run(site, "data");
    renameSync(site.bucket, site.path("volume"));
    mkdirSync(site.bucket);
    const member = await site.start("data");
    await put(member, "later", "");
    const { message } = await eventually("the backup fails", () => member.server.backupStatus?.lastError);
    expect([message, readdirSync(site.bucket)]).toEqual([expect.stringContaining("Mount its volume"), []]);
    expect(await runPrinted(message)).toMatchObject({ status: 0 });
    await archived(member);
  });
});

describe("a store remembers its backup", LONG, () => {
  it("and rejects an added member without it", async () => {
    await using site = new Site();
    await utl("init", site.url);
    await using cluster = new TestCluster(["a"], { peerUrl: await loopbackUrls(2) });
    const [first] = await cluster.startAll(["a"], { backupUrl: site.url });
    await first?.client.cluster.addMember({ peerUrls: [cluster.peerUrl("b")], isLearner: true });
    const added = { initialCluster: cluster.initialCluster(["a", "b"]), initialClusterState: "existing" } as const;
    await expect(cluster.startAll(["b"], added)).rejects.toThrow("the cluster has a backup, and this member has none");
    await cluster.start("b", { ...added, backupUrl: "none" });
  });

  it("and starts without it only after an operator has removed it", async () => {
    await using site = new Site();
    await run(site, "data");
    await expect(site.start("data", { backupUrl: "" })).rejects.toThrow(`has a backup at ${site.url}`);
    await (await site.start("data", { backupUrl: "none" })).close();
    expect(await get(await site.start("data", { backupUrl: "" }), "data")).toBe("saved");
  });

  it("but not a URL that has never accepted it", async () => {
    await using site = new Site();
    await run(site, "production");
    await runScript(site);
    await expectBlocked(site, "script", FOREIGN);
    await runScript(site);
  });

  it("and follows a change of the URL", async () => {
    await using site = new Site();
    await run(site, "data");
    await run(site, "data", { backupUrl: `${site.url}-2` });
    await expect(site.start("data", { backupUrl: "" })).rejects.toThrow(`has a backup at ${site.url}-2`);
  });
});

describe("a restore by hand", LONG, () => {
  it("takes the record with --replace, but only once", async () => {
    await using site = new Site();
    await run(site, "old");
    for (const name of ["first", "second"]) {
      await backup("restore", site.url, "--data-dir", site.path(name), "--replace");
      await run(site, name);
    }
    await expectBlocked(site, "first", FOREIGN);
  });

  it.for(["old", "empty"])("does not take it after the store %s has backed up later writes, until it is promoted", async (name) => {
    await using site = new Site();
    await run(site, "old");
    await backup("restore", site.url, "--data-dir", site.path("unused"), "--replace");
    await run(site, name);
    const [member, reason] = await blocked(site, "unused", FOREIGN);
    await runPrinted(reason);
    await member.ready;
  });

  it.for([false, true])("waits without it, and leaves the owner serving (forced: %s)", async (forceNewCluster) => {
    await using site = new Site();
    await run(site, "production");
    await backup("restore", site.url, "--data-dir", site.path("drill"));
    await expectBlocked(site, "drill", FOREIGN, { forceNewCluster });
    await run(site, "production");
    expect(await statesOf(site)).toEqual(["current"]);
  });

  it("takes no other service's URL with --replace", async () => {
    await using site = new Site();
    await run(site, "production");
    await run(site, "other", { backupUrl: `${site.url}-2` });
    await backup("restore", site.url, "--data-dir", site.path("copy"), "--replace");
    await expectBlocked(site, "copy", FOREIGN, { backupUrl: `${site.url}-2` });
  });

  it("does not serve if it cannot write the record", async () => {
    await using site = new Site();
    await run(site, "old");
    await backup("restore", site.url, "--data-dir", site.path("new"), "--replace");
    using _ = vi.spyOn(FileBucket.prototype, "swap").mockRejectedValue(new Error("Read-only file system"));
    await expectBlocked(site, "new", "Read-only file system");
  });

  it("is undone by `backup promote --timeline`, which lets the waiting owner serve", async () => {
    await using site = new Site();
    await run(site, "production");
    await backup("restore", site.url, "--data-dir", site.path("drill"), "--replace");
    await run(site, "drill");
    const [member] = await blocked(site, "production", FOREIGN);
    await backup("promote", site.url, "--timeline", (await timelinesOf(site.url))[0]?.timeline as string);
    await member.ready;
    expect(await statesOf(site)).toEqual(["current", "kept"]);
    await expectBlocked(site, "drill", FOREIGN);
  });
});

describe("two running copies of a data directory", LONG, () => {
  it("make a restore ask for a branch", async () => {
    await using site = new Site();
    await run(site, "production");
    cpSync(site.path("production"), site.path("staging"), { recursive: true });
    const members = await Promise.all(["production", "staging"].map((name) => site.start(name)));
    // Each must have found the common tail before the other one extends it.
    for (const member of members) await archived(member);
    for (const [at, member] of members.entries()) {
      for (let key = 0; key <= at; key += 1) await put(member, `key-${key}`, "different");
      await put(member, "owner", String(at));
      await archived(member);
    }
    const { stderr } = await backup("restore", site.url, "--output", site.path("restored.db"));
    expect(stderr).toContain("from revision 4 on");
    const branches = [...stderr.matchAll(/--branch (\w+)/g)].map(([, id]) => ["--branch", id as string]);
    const states = [await site.restored(branches[0]), await site.restored(branches[1]), await site.restored(["--to-revision", "3"])];
    expect(states.map(({ contents }) => contents.split(",")[0])).toEqual(["4 keys", "3 keys", "2 keys"]);
  });
});

describe.each<[string, NonNullable<S3Stub["reject"]>]>([
  ["ignores conditions", () => undefined],
  ["rejects conditions", ({ headers }) => ((headers["if-match"] ?? headers["if-none-match"]) ? 501 : undefined)],
  ["has a retention policy", ({ method }, _, exists) => (exists && method !== "GET" ? 403 : undefined)],
])("a bucket that %s", LONG, (_, reject) => {
  it("has one current store, also after a restore", async () => {
    await using site = new Site();
    const s3 = Object.assign(await startS3(), { reject });
    const config = { backupUrl: s3.url };
    await run(site, "old", config);
    await backup("restore", s3.url, "--data-dir", site.path("new"), "--replace");
    await run(site, "new", config);
    await expectBlocked(site, "old", FOREIGN, config);
    expect((await site.restored([], s3.url)).contents).toMatch(/^2 keys/);
  });
});

it("a store repairs a deleted record in S3, unless another store has replaced its timeline", LONG, async () => {
  await using site = new Site();
  const s3 = await startS3();
  const config = { backupUrl: s3.url };
  for (const name of ["old", "new"]) await run(site, name, config);
  for (const key of s3.objects.keys()) if (key.includes("cluster-record")) s3.objects.delete(key);
  await expectBlocked(site, "old", FOREIGN, config);
  await run(site, "new", config);
  expect([...s3.objects.keys()]).toContain("prefix/cluster-records/000000001");
});

describe("a backup of 0.10.0", LONG, () => {
  /** Turns the record into the object `owner`, and returns a function that reads that. */
  async function asEarlierRelease(site: Site, ...stores: readonly string[]): Promise<() => Promise<Record<string, unknown>>> {
    const bucket = new FileBucket(site.bucket, "tool");
    const read = async (path: string): Promise<ReturnType<typeof JSON.parse>> => JSON.parse((await bucket.read(path, NEVER))?.text ?? "");
    const [cluster, history] = (await read("cluster-record")).generation.cluster.split("-");
    await bucket.swap("owner", JSON.stringify({ history, cluster, revision: 1, former: [], format: 1 }), undefined, NEVER);
    removeRecord(site);
    for (const name of stores) rmSync(site.path(`${name}/member/backup`));
    return () => read("owner");
  }

  it("accepts its store, also while the bucket is down, and no other", async () => {
    await using site = new Site();
    await run(site, "production");
    await runScript(site);
    await asEarlierRelease(site, "production", "script");
    await expectBlocked(site, "script", FOREIGN);
    const repair = failBucket(site);
    await (await site.start("production")).close();
    await expect(site.start("production", { backupUrl: "" })).rejects.toThrow("has a backup");
    const member = await site.start("production");
    repair();
    await save(member, "later");
    expect(existsSync(`${site.bucket}/cluster-record`)).toBe(true);
  });

  it("keeps a store rejected that it has rejected", async () => {
    await using site = new Site();
    await runScript(site);
    renameSync(site.path("script/member/backup"), site.path("script/member/backup-rejection"));
    writeFileSync(site.bucket, "");
    await expectBlocked(site, "script", UNACCEPTED);
  });

  it("tells that release when the record changes hands", async () => {
    await using site = new Site();
    await run(site, "old");
    const readOwner = await asEarlierRelease(site, "old");
    const { history } = await readOwner();
    await backup("restore", site.url, "--data-dir", site.path("new"), "--replace");
    await run(site, "new");
    expect(await readOwner()).toMatchObject({ history: (await timelinesOf(site.url))[1]?.timeline.split("-")[1], former: [history] });
  });
});
