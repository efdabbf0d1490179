import { once } from "node:events";
import { describe, expect, it } from "vitest";
import * as api from "../../../src/api/index.ts";
import { runTool } from "../../../src/cli/cobra/command.ts";
import { ctlTool } from "../../../src/cli/ctl/tool.ts";
import { Collection, NonRetryableError, openSession, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { type Codec, json } from "../../../src/client/index.ts";
import { msgpack } from "../../../src/client/msgpack.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { get, put, text } from "../../support/cluster.ts";
import { revokeLeaseOf } from "../../support/revoke.ts";
import { eventually } from "../../support/waiting.ts";
import { recordingIo } from "../cli/ctl/support.ts";
import { addUser } from "../console/queue-support.ts";
import { archived, Site } from "./support.ts";

it("restore-prefix brings deleted keys back after a compaction, and touches others only on request", async () => {
  await using site = new Site();
  const member = await site.start("data", { listenClientUrls: ["http://127.0.0.1:0"] });
  const { kv, lease } = member.services;
  for (const key of ["app/changed", "app/deleted", "app/raced", "app/same", "apple"]) await put(member, key, "old");
  for (const [key, id] of [
    ["app/leased", 1n],
    ["app/expired", 2n],
  ] as const) {
    await lease.leaseGrant(api.LeaseGrantRequest.create({ id, ttl: 600 }), {});
    await kv.put(api.PutRequest.create({ key: text(key), value: text("old"), lease: id }), {});
  }
  await member.client.put("ttl/code", "old", { ttlSeconds: 600 });
  const { revision } = member.server.store;
  for (const key of ["app/deleted", "app/raced", "app/leased", "apple"]) await member.client.delete(key);
  await lease.leaseRevoke(api.LeaseRevokeRequest.create({ id: 2n }), {});
  for (const key of ["app/changed", "app/created"]) await put(member, key, "new");
  await kv.compact(api.CompactionRequest.create({ revision: member.server.store.revision, physical: true }), {});
  await archived(member);

  const run = async (
    flags: readonly string[],
    answer?: () => Promise<string>,
    prefix = "app/",
  ): Promise<{ status: number; output: string }> => {
    const recorded = recordingIo();
    const io = { ...recorded.io, stdin: { ...recorded.io.stdin, readLine: async () => answer?.() } };
    const words = ["--endpoints", member.clientUrls[0] as string, "--command-timeout", "60s", "restore-prefix", prefix, "--from", site.url];
    const status = await runTool(ctlTool, [...words, "--to-revision", String(revision), ...flags], io, io);
    return { status, output: recorded.stdout().toString() + recorded.stderr() };
  };
  const keys = ["changed", "created", "deleted", "expired", "leased", "raced"];
  const values = (): Promise<unknown[]> => Promise.all(keys.map((key) => get(member, `app/${key}`)));
  const before = member.server.store.revision;

  expect((await run(["--dry-run"])).output.split("\n").slice(1)).toEqual([
    'skip      "app/changed" (changed since then; needs --overwrite)',
    'skip      "app/created" (created since then; needs --delete-new)',
    'create    "app/deleted" (deleted since then)',
    'skip      "app/expired" (deleted, and its lease is gone; needs --grant-leases)',
    'create    "app/leased" (deleted since then)',
    'create    "app/raced" (deleted since then)',
    "3 to restore, 3 skipped, 1 unchanged",
    "",
  ]);
  expect((await run(["--dry-run", "--match", "ed$(?<!(chang|creat|expir|leas)ed)"])).output).toContain(
    "2 to restore, 0 skipped, 0 unchanged",
  );
  expect(await run([])).toMatchObject({ status: 1, output: expect.stringContaining("nothing was written") });
  expect(member.server.store.revision).toBe(before);

  const raced = await run([], () => put(member, "app/raced", "new").then(() => "y"));
  expect(raced).toMatchObject({ status: 1, output: expect.stringContaining('conflict  "app/raced"') });
  expect(await values()).toEqual(["new", "new", "old", undefined, "old", "new"]);
  expect(member.server.store.revision).toBe(before + 3);

  expect(await run(["--yes", "--overwrite", "--delete-new", "--grant-leases"])).toMatchObject({ status: 0 });
  expect(await values()).toEqual(["old", undefined, "old", "old", "old", "old"]);
  expect(await get(member, "apple")).toBeUndefined();
  for (const id of [1n, 2n]) {
    const { grantedTtl, keys: attached } = await lease.leaseTimeToLive(api.LeaseTimeToLiveRequest.create({ id, keys: true }), {});
    expect([grantedTtl, attached.length]).toEqual([600, 1]);
  }
  expect((await run([])).output).toContain("0 to restore, 0 skipped, 6 unchanged");

  await revokeLeaseOf(member.client, "ttl/code");
  expect(await run(["--yes", "--grant-leases"], undefined, "ttl/")).toMatchObject({ status: 0 });
  expect(api.deadlineOf((await member.client.get("ttl/code"))?.lease ?? 0n)).toBeDefined();
});

it.each([undefined, "k"])("restore-prefix brings back unfinished jobs with the key %s, but no finished job and no lock", async (key) => {
  await using site = new Site();
  const member = await site.start("data", { listenClientUrls: ["http://127.0.0.1:0"] });
  const { client } = member;
  await using session = await openSession(client);
  await session.mutex("holdfast/lock").lock();
  const queue = new WorkQueue(client, "mails", { onError: () => undefined });
  for (const name of ["finished", "running", "waiting"]) await queue.add(name, name === "finished" ? { key: key && "other" } : { key });
  const gates = new Map<string, () => void>();
  const first = queue.work(({ value }) => new Promise<void>((resolve) => gates.set(value, resolve)), { concurrency: 2 });
  await eventually("two jobs run", () => gates.size === 2);
  const { revision } = member.server.store;
  const closed = first.close();
  gates.get("finished")?.();
  await eventually("one has finished", async () => (await queue.counts()).active === 1);
  await client.delete("holdfast/", { prefix: true });
  gates.get("running")?.();
  await closed;
  await archived(member);

  const { io, stdout } = recordingIo();
  const words = [
    `--endpoints=${member.clientUrls}`,
    "restore-prefix",
    "holdfast/",
    "--from",
    site.url,
    `--to-revision=${revision}`,
    "--yes",
  ];
  for (const _ of ["first", "again"]) expect(await runTool(ctlTool, words, io, io)).toBe(0);
  expect(stdout().toString()).toMatch(/skip +"holdfast\/lock\/\w+" \(a lock.*needs --rerun-jobs/s);
  expect(await client.count("holdfast/lock", { prefix: true })).toBe(0);
  expect(await queue.counts()).toMatchObject({ waiting: 2, active: 0, workers: 0 });
  const ran: string[] = [];
  const second = queue.work(({ value }) => void ran.push(value));
  await eventually("both have run", () => ran.length === 2);
  await second.close();
  expect(ran).toEqual(["running", "waiting"]);
});

it.each(["the deletion of its queue", "a discard, while the next job runs"])(
  "a dead ordered job blocks its key again after %s",
  async (loss) => {
    await using site = new Site();
    const member = await site.start("data", { listenClientUrls: ["http://127.0.0.1:0"] });
    const { client } = member;
    const queue = new WorkQueue(client, "q", { onError: () => undefined });
    const add = (id: string, key = "k/é") => queue.add("", { id, key, ordered: true });
    for (const id of "abc") await add(id);
    const [started, gate] = [[] as string[], new AbortController()];
    await using _worker = queue.work(async ({ id }) => {
      if (started.push(id) === 1) throw new NonRetryableError("down");
      if (loss.includes("discard") && !gate.signal.aborted) await once(gate.signal, "abort");
    });
    await eventually("the first job is dead", async () => (await queue.counts()).dead === 1);
    const { revision } = member.server.store;
    await (loss.includes("discard") ? queue.discard("a") : client.delete("holdfast/", { prefix: true }));
    const before = loss.includes("discard") ? ["a", "b"] : ["a"];
    await eventually("the key has continued", () => started.length === before.length);
    await archived(member);

    const { io } = recordingIo();
    const words = [`--endpoints=${member.clientUrls}`, "--command-timeout=60s", "restore-prefix", "holdfast/", "--from", site.url];
    expect(await runTool(ctlTool, [...words, `--to-revision=${revision}`, "--yes"], io, io)).toBe(0);
    gate.abort();
    const holder = async () => (await client.get("holdfast/queues/q/taken/k%2F%C3%A9"))?.value;
    await eventually("the key is blocked or has continued", async () => (await holder()) === "a" || started.includes("c"));
    await add("other", "other");
    await eventually("another key has run", () => started.includes("other"));
    expect(started).toEqual([...before, "other"]);
    await queue.retry("a");
    await eventually("the key is empty", async () => (await queue.get("c")) === undefined);
    expect(started.slice(before.length + 1)).toEqual(loss.includes("discard") ? ["a", "c"] : ["a", "b", "c"]);
    expect(await client.count("holdfast/queues/q/taken/", { prefix: true })).toBe(0);
  },
);

describe("restore-prefix of jobs whose end the backup lacks", () => {
  const UNSAVED = { backupUrl: "none", listenClientUrls: ["http://127.0.0.1:0"] };

  /** The backup ends with two waiting jobs. Returns its last revision. */
  async function saveJobs(site: Site): Promise<number> {
    const member = await site.start("data");
    for (const id of ["finished", "waiting"]) await new WorkQueue(member.client, "q").add("", { id });
    await archived(member);
    await member.close();
    return member.server.store.revision;
  }

  async function restoredJobs(site: Site, { client, clientUrls }: EtcdServer, revision: number, ...flags: string[]): Promise<string[]> {
    const { io } = recordingIo();
    const words = [`--endpoints=${clientUrls}`, "--command-timeout=60s", "restore-prefix", "holdfast/queues/q/", "--from", site.url];
    expect(await runTool(ctlTool, [...words, `--to-revision=${revision}`, "--yes", ...flags], io, io)).toBe(0);
    return (await client.keys("holdfast/queues/q/jobs/", { prefix: true })).keys.map(({ key }) => key.split("/").at(-1) as string);
  }

  it.each([
    ["restores those that the cluster's history shows as unfinished", false, ["waiting"]],
    ["restores none if that history is compacted", true, []],
  ])("%s", async (_, compacts, expected) => {
    await using site = new Site();
    const revision = await saveJobs(site);
    const member = await site.start("data", UNSAVED);
    const queue = new WorkQueue(member.client, "q");
    await queue.reschedule("waiting", { delayMs: 3_600_000 });
    const worker = queue.work(() => undefined);
    await eventually("one has finished", async () => (await queue.get("finished")) === undefined);
    await worker.close();
    await member.client.delete("holdfast/", { prefix: true });
    if (compacts) await member.client.compact(member.server.store.revision);
    expect(await restoredJobs(site, member, revision)).toEqual(expected);
  });

  it("restores all into a new cluster", async () => {
    await using site = new Site();
    const revision = await saveJobs(site);
    expect(await restoredJobs(site, await site.start("other", UNSAVED), revision)).toEqual(["finished", "waiting"]);
  });

  it("keeps ordered jobs before the later ones of a cluster with lower revisions", async () => {
    await using site = new Site();
    const add = ({ client }: EtcdServer, id: string) => new WorkQueue(client, "q").add(id, { id, key: "k", ordered: true });
    const source = await site.start("data");
    for (let at = 0; at < 100; at += 1) await put(source, "other", "");
    for (const id of ["dead", "sorted"]) await add(source, id);
    const failing = new WorkQueue(source.client, "q", { onError: () => undefined });
    const worker = failing.work(() => Promise.reject(new NonRetryableError("no")));
    await eventually("the first job is dead", async () => (await failing.get("dead"))?.state === "dead");
    await worker.close();
    await add(source, "unsorted");
    await archived(source);
    const { revision } = source.server.store;
    await source.close();

    const target = await site.start("other", UNSAVED);
    await restoredJobs(site, target, revision);
    await add(target, "new");
    const [queue, ran] = [new WorkQueue(target.client, "q"), [] as string[]];
    await queue.retry("dead");
    await using _worker = queue.work(({ value }) => void ran.push(value));
    await eventually("all have run", () => ran.length === 4);
    expect(ran).toEqual(["dead", "sorted", "unsorted", "new"]);
  });

  it.each(["active", "delayed"])("keeps an ordered job that was %s first if it fails in a cluster with lower revisions", async (state) => {
    await using site = new Site();
    const source = await site.start("data");
    for (let at = 0; at < 100; at += 1) await put(source, "other", "");
    const [old, gate] = [
      new WorkQueue(source.client, "q", { backoffMs: 3_600_000, onError: () => undefined }),
      Promise.withResolvers<void>(),
    ];
    for (const id of ["first", "second"]) await old.add(id, { id, key: "k", ordered: true });
    const worker = old.work(() => (state === "active" ? gate.promise : Promise.reject(new Error("no"))));
    await eventually(`the first job is ${state}`, async () => (await old.get("first"))?.state === state);
    const { revision } = source.server.store;
    gate.resolve();
    await worker.close();
    await archived(source);
    await source.close();

    const target = await site.start("other", UNSAVED);
    await restoredJobs(site, target, revision, "--rerun-jobs");
    const [queue, ran] = [new WorkQueue(target.client, "q", { backoffMs: 1, attempts: 5, onError: () => undefined }), [] as string[]];
    await queue.add("new", { key: "k", ordered: true });
    await using _worker = queue.work(({ value }) => {
      if (ran.push(value) === 1) throw new Error("once more");
    });
    await eventually("all have run", () => ran.length === 4);
    expect(ran).toEqual(["first", "first", "second", "new"]);
  });
});

it.each(["app/", "app/users/records/"])("restore-prefix %s keeps a collection's indexes right", async (prefix) => {
  await using site = new Site();
  const member = await site.start("data", { listenClientUrls: ["http://127.0.0.1:0"] });
  const users = new Collection(member.client.namespace("app/"), "users", {
    codec: json<{ id: string; email: string }>(),
    id: ({ id }) => id,
    indexes: { email: { unique: true, key: "email" } },
  });
  for (const id of ["changed", "deleted/records/é"]) await users.put({ id, email: `old ${id}` }, { ttlSeconds: 600 });
  await users.put({ id: "same", email: "same" });
  await users.indexed();
  const { revision } = member.server.store;
  await users.update("changed", (user) => ({ ...user, email: "new" }));
  await users.delete("deleted/records/é");
  await users.put({ id: "created", email: "created" });
  await archived(member);
  const restore = async (...flags: string[]): Promise<void> => {
    const { io } = recordingIo();
    const words = ["--endpoints", member.clientUrls[0] as string, "--command-timeout", "60s", "restore-prefix", prefix, "--from", site.url];
    expect(await runTool(ctlTool, [...words, "--to-revision", String(revision), "--yes", ...flags], io, io)).toBe(0);
  };
  const emails = async (): Promise<string[]> => (await users.page({ index: "email" })).records.map(({ email }) => email);

  await restore();
  expect(await emails()).toEqual(["created", "new", "old deleted/records/é", "same"]);
  await restore("--overwrite", "--delete-new");
  expect(await emails()).toEqual(["old changed", "old deleted/records/é", "same"]);
  for (const email of ["new", "created"]) await users.put({ id: email, email });
  await expect(users.put({ id: "other", email: "old changed" })).rejects.toMatchObject({ index: "email" });
  await member.client.delete("app/", { prefix: true });
  await restore();
  expect(await emails()).toEqual(["old changed", "old deleted/records/é", "same"]);
});

describe("restore-prefix of records", { timeout: 60_000 }, () => {
  interface User {
    id: string;
    email: string;
  }

  /** Archives the users a, b and c with the addresses 1, 2 and 3. */
  async function backedUp(site: Site, codec: Codec<User>) {
    const member = await site.start("data", { listenClientUrls: ["http://127.0.0.1:0"], bcryptCost: 4 });
    const users = new Collection(member.client, "users", { codec, id: ({ id }) => id, indexes: { email: { unique: true, key: "email" } } });
    await users.indexed();
    await users.putAll(["a", "b", "c"].map((id, at) => ({ id, email: String(at + 1) })));
    const { revision } = member.server.store;
    await archived(member);
    const restore = async (...flags: string[]): Promise<{ status: number; output: string }> => {
      const { io, stdout } = recordingIo();
      const words = ["--endpoints", member.clientUrls[0] as string, "--command-timeout", "60s", "restore-prefix", users.prefix];
      const status = await runTool(ctlTool, [...words, "--from", site.url, "--to-revision", String(revision), "--yes", ...flags], io, io);
      return { status, output: stdout().toString() };
    };
    /** Reads the stored entries, which a read through the collection might first repair. */
    const entries = async (): Promise<string[]> => {
      const { keys } = await member.client.keys("users/index/", { prefix: true });
      return keys.filter(({ key }) => !key.endsWith("/definition")).map(({ key }) => key.replace(/.*entries\/(.).*!/, "$1"));
    };
    return { client: member.client, users, restore, entries };
  }
  const rejected = (reason: string) => ({ status: 1, output: expect.stringContaining(`rejected  "users/records/a" (${reason}`) });

  it.each<[string, Codec<User>]>([
    ["JSON", json()],
    ["MessagePack", msgpack()],
  ])("rejects a taken unique key, unless the restore itself frees it: %s", async (_, codec) => {
    await using site = new Site();
    const { users, restore, entries } = await backedUp(site, codec);
    await users.delete("a");
    await users.put({ id: "b", email: "1" });
    await users.put({ id: "c", email: "2" });
    await users.put({ id: "d", email: "3" });
    expect(await restore()).toMatchObject(rejected("the record b has the same key in the unique index email"));
    expect(await entries()).toEqual(["1b", "2c", "3d"]);
    expect(await restore("--overwrite", "--delete-new")).toMatchObject({ status: 0, output: expect.stringContaining("Restored 4 of 4") });
    expect(await entries()).toEqual(["1a", "2b", "3c"]);
  });

  it("rejects a record in a program's own codec", async () => {
    await using site = new Site();
    const { users, restore } = await backedUp(site, { encode: (user) => json().encode(user), decode: (one) => json<User>().decode(one) });
    await users.delete("a");
    expect(await restore()).toMatchObject(rejected("the index email needs a codec of your program"));
    expect(await users.get("a")).toBeUndefined();
  });

  it("rejects a record whose indexes the user may not read", async () => {
    await using site = new Site();
    const { client, users, restore } = await backedUp(site, json());
    await users.delete("a");
    for (const name of ["root", "ann"]) await addUser(client, name, "READWRITE", users.prefix);
    await client.auth.enable();
    expect(await restore("--user", "ann:pw")).toMatchObject(rejected("the write may change a collection's indexes"));
    expect(await restore("--user", "root:pw")).toMatchObject({ status: 0, output: expect.stringContaining("Restored 1 of 1") });
  });
});
