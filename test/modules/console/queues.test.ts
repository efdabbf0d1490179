/** The console's calls about one work queue, against the keys that the client's `WorkQueue` writes. */
import { once } from "node:events";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { NonRetryableError, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, op } from "../../../src/client/index.ts";
import { consoleServiceOf } from "../../../src/console/server/index.ts";
import type { JobAction, JobRow, JobState, QueueName } from "../../../src/console/ui/contract.ts";
import type { EtcdServer } from "../../../src/index.ts";
import { StoreBrowser } from "../../../src/mvcc/store-browser.ts";
import { eventually } from "../../support/waiting.ts";
import { addDeadJobs, addUser, memberWithConsole } from "./queue-support.ts";
import { allPages, b64, type CallConsole, consoleOf, refusal, text } from "./support.ts";

const HOUR_MS = 3_600_000;
const QUIET = { attempts: 1, onError: () => undefined, onGiveUp: () => undefined };
const ODD_IDS = ["a/b é", "<b>%2F</b>", "🐀 it's (x)!*~"];

let server: EtcdServer;
let client: EtcdClient;
let request: CallConsole;

beforeAll(async () => {
  server = await memberWithConsole();
  client = server.client;
  request = consoleOf(server);
});

afterAll(() => server.close());

const utf8 = (id: string): string => Buffer.from(id).toString("base64");
const idOf = ({ id }: JobRow): string => Buffer.from(id, "base64").toString();
const named = (name: string): QueueName => ({ name: b64(name) });
const listed = async (queue: QueueName, state: JobState): Promise<readonly JobRow[]> => (await request("queue", { ...queue, state })).jobs;

async function found(queue: QueueName, id: string): Promise<JobRow | undefined> {
  return (await allPages((from) => request("job", { ...queue, id: utf8(id), from }))).at(-1)?.jobs[0];
}

/** Commits the transaction as the page does. */
function commit(member: EtcdServer, txn: object | undefined, token = ""): Promise<Response> {
  const headers = { "content-type": "application/json", "x-holdfast-console": "1", ...(token && { authorization: token }) };
  const signal = AbortSignal.timeout(60_000);
  return fetch(`${member.clientUrls[0]}/console/api/call/kv/txn`, { method: "POST", headers, body: JSON.stringify(txn), signal });
}

const succeeds = async (txn: object | undefined): Promise<boolean> =>
  ((await (await commit(server, txn)).json()) as { succeeded?: boolean }).succeeded === true;

async function txnFor(queue: QueueName, action: JobAction, job: JobRow | undefined): Promise<object | undefined> {
  return (await request("jobTxn", { ...queue, action, key: job?.key ?? "", modRevision: job?.modRevision ?? "" })).txn;
}

/** The keys below `prefix`, with the times and the prefix taken out. */
async function keysOf(prefix: string): Promise<string[]> {
  const { kvs } = await client.range(prefix, { prefix: true });
  const lines = kvs.map(({ key, value }) => `${key.slice(prefix.length)} ${value}`.replace(/(\d{13,15}-?)+\w{0,4}/g, "TIME"));
  return lines.filter((line) => !line.startsWith("added/")).sort();
}

it("lists the jobs of each state in a namespace, and finds each by its ID", async () => {
  const queue = new WorkQueue(client.namespace("läden/"), "mails", QUIET);
  const name = { prefix: utf8("läden/"), name: b64("mails") };
  const release = new AbortController();
  await using _worker = queue.work(async ({ value }) => {
    if (value === "fails") throw new Error("550 mailbox unavailable");
    if (!release.signal.aborted) await new Promise((resolve) => release.signal.addEventListener("abort", resolve));
  });
  using _released = { [Symbol.dispose]: () => release.abort() };
  for (const id of ODD_IDS) await queue.add("fails", { id });
  const active = await queue.add("runs");
  await eventually(async () => (await queue.get(active))?.state === "active");
  const waiting = [await queue.add("waits"), await queue.add("waits", { id: "order:7" })];
  const delayed = await queue.add("x".repeat(5000), { delayMs: HOUR_MS });

  expect((await request("queue", { ...name, state: "dead", limit: 0 })).counts).toEqual(await queue.counts());
  for (const [state, ids] of Object.entries({ waiting, delayed: [delayed], active: [active], dead: ODD_IDS })) {
    const jobs = await listed(name, state as JobState);
    expect(jobs.map(idOf).sort()).toEqual([...ids].sort());
    for (const job of jobs) {
      // Without a scan, which this cursor would start after the last key.
      expect((await request("job", { ...name, id: job.id, from: `1.${b64("\xff")}` })).jobs).toEqual([{ ...job, state }]);
    }
  }
  expect(await found(name, "a/b é")).toMatchObject({
    attempts: 1,
    error: "Error: 550 mailbox unavailable",
    payload: { value: b64("fails") },
  });
  const late = await found(name, delayed);
  expect(late).toMatchObject({ dueAt: (await queue.get(delayed))?.dueAt?.getTime(), payload: { size: 5000 } });
  expect(text(late?.payload?.value ?? "")).toHaveLength(1024);
  expect([await found(name, "a%2Fb%20%C3%A9"), await found(name, "order"), await found(named("mails"), "order:7")]).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
});

it("finds a waiting job of an earlier release, which has no hint", async () => {
  const ids = [...Array.from({ length: 100 }, (_, at) => `old${at}`), "old"];
  await client
    .txn()
    .do(...ids.map((id, at) => op.put(`holdfast/queues/old/ready/${String(at).padStart(15, "0")}-0000/${id}`, "{}")))
    .commit();
  await client.put("holdfast/queues/old/jobs/old", "payload");
  expect(await found(named("old"), "old")).toMatchObject({ state: "waiting", dueAt: 100 });
});

it("pages by position, and searches the IDs and errors of dead jobs in steps", async () => {
  await addDeadJobs(client, "many", 300, (at) => (at % 100 === 50 ? "Zeitüberschreitung" : "refused"));
  const page = await request("queue", { ...named("many"), state: "dead", rank: 298 });
  expect(page.jobs.map(idOf)).toEqual(["job-000298", "job-000299"]);
  const search = async (wanted: string, limit: number): Promise<string[]> =>
    (await allPages((from) => request("deadJobs", { ...named("many"), text: wanted, limit, from }))).flatMap(({ jobs }) => jobs.map(idOf));
  expect(await search("ZEITÜBER", 2)).toEqual(["job-000050", "job-000150", "job-000250"]);
  expect(await search("B-00012", 3)).toHaveLength(10);
  expect(await search("failedAt", 20)).toEqual([]);
});

it("writes the same keys as the client's retry, reschedule, cancel and discard", async () => {
  for (const name of ["by-console", "by-client"]) {
    await addDeadJobs(client, name, 2);
    for (const id of ODD_IDS.slice(0, 2)) await new WorkQueue(client, name).add("later", { id, delayMs: HOUR_MS });
  }
  const [run = "", cancel = ""] = ODD_IDS;
  const queue = new WorkQueue(client, "by-client");
  await Promise.all([queue.retry("job-000000"), queue.discard("job-000001"), queue.reschedule(run, { delayMs: 0 }), queue.cancel(cancel)]);
  const name = named("by-console");
  for (const [id, action] of Object.entries({ "job-000000": "retry", "job-000001": "remove", [run]: "run", [cancel]: "remove" }))
    expect(await succeeds(await txnFor(name, action as JobAction, await found(name, id)))).toBe(true);
  expect(await keysOf("holdfast/queues/by-console/")).toEqual(await keysOf("holdfast/queues/by-client/"));
  expect(await new WorkQueue(client, "by-console").counts()).toMatchObject({ waiting: 2, delayed: 0, dead: 0 });
});

it("writes nothing if the job has changed, before or after the transaction was built", async () => {
  await addDeadJobs(client, "moved", 1);
  const name = named("moved");
  const job = await found(name, "job-000000");
  const txns = [await txnFor(name, "retry", job), await txnFor(name, "remove", job)];
  await client.put(text(job?.key ?? ""), '{"error":"died again"}');
  const before = await keysOf("holdfast/queues/moved/");
  for (const txn of txns) expect(await succeeds(txn)).toBe(false);
  expect(await txnFor(name, "remove", job)).toBeUndefined();
  expect(await keysOf("holdfast/queues/moved/")).toEqual(before);
});

it("retries all jobs that were dead at a revision, except those that have moved since", async () => {
  await addDeadJobs(client, "all", 250);
  const upTo = (await request("about", {})).revision;
  await client.put("holdfast/queues/all/dead/later", "{}");
  const batches = await allPages((from) => request("retryAllTxn", { ...named("all"), upTo, from }));
  const queue = new WorkQueue(client, "all");
  await queue.discard("job-000007");
  for (const { txn } of batches) expect(await succeeds(txn)).toBe(true);
  expect(await queue.counts()).toMatchObject({ waiting: 249, dead: 1 });
});

it("shows what another program has written, and never touches a different job for it", async () => {
  const values = {
    "a:b": "\0",
    big: `{"error":"${"x".repeat(20_000)}"}`,
    types: '{"attempt":{},"error":7,"failedAt":1e300,"createdAt":"x","metadata":{"a":{}}}',
    "x/y": "null",
  };
  for (const [id, value] of Object.entries(values)) await client.put(`holdfast/queues/odd/dead/${id}`, value);
  const name = named("odd");
  const jobs = await listed(name, "dead");
  expect(jobs.map((job) => [idOf(job), job.error, job.failedAt ?? job.createdAt ?? job.metadata, job.payload])).toEqual(
    Object.keys(values).map((id) => [id, undefined, undefined, undefined]),
  );
  expect(await succeeds(await txnFor(name, "remove", await found(name, "a:b")))).toBe(true);
  expect(await refusal(txnFor(name, "retry", jobs.at(-1)))).toBe("console-wrong-request");
  await commit(server, (await request("retryAllTxn", { ...name, upTo: (await request("about", {})).revision })).txn);
  expect((await listed(name, "dead")).map(idOf)).toEqual(["x/y"]);
});

it("rejects an action on a key of the wrong state or of another queue", async () => {
  const cases = [
    ["remove", "holdfast/queues/q/active/1/a"],
    ["retry", "holdfast/queues/q/ready/1/a"],
    ["run", "holdfast/queues/q/dead/a"],
    ["abort", "holdfast/queues/q/dead/a"],
    ["remove", "holdfast/queues/r/dead/a"],
  ] as const;
  for (const [action, key] of cases)
    expect(await refusal(request("jobTxn", { ...named("q"), action, key: b64(key), modRevision: "1" }))).toBe("console-wrong-request");
});

it("has the permissions of the queue's keys, and logs each action", async () => {
  await using own = await memberWithConsole();
  for (const name of ["mails", "audit"]) await addDeadJobs(own.client, name, 1);
  const prefix = "holdfast/queues/mails/";
  await addUser(own.client, "reader", "READ", prefix);
  await addUser(own.client, "writer", "READWRITE", prefix);
  await addUser(own.client, "partial", "READWRITE", `${prefix}dead/`);
  await addUser(own.client, "root");
  await own.client.auth.enable();
  const login = async (name: string): Promise<string> => (await own.services.auth.authenticate({ name, password: "pw" }, {})).token;
  const [reader, writer, partial] = [await login("reader"), await login("writer"), await login("partial")];
  const ask = consoleOf(own);
  const [job] = (await ask("queue", { ...named("mails"), state: "dead" }, { token: reader })).jobs as [JobRow];
  const action = { action: "retry", key: job.key, modRevision: job.modRevision } as const;

  const service = await consoleServiceOf(own.server);
  const outcomes = async (queue: string, token: string | undefined): Promise<string[]> => {
    const jobTxn = { ...action, key: b64(`holdfast/queues/${queue}/dead/job-000000`) };
    const calls = {
      queue: { state: "dead" },
      job: { id: job.id },
      deadJobs: { text: "j" },
      keyJobs: { key: job.id },
      pauseTxn: {},
      jobTxn,
      retryAllTxn: { upTo: "9" },
      discardAllTxn: { upTo: "9" },
      cancelKeyTxn: { key: b64("k") },
    };
    // With `seen`, a response may come from the cache that the permitted call has filled.
    const context = { caller: "test", token, seen: 0 };
    const all = Object.entries(calls).map(([call, fields]) => refusal(service.call(call, { ...named(queue), ...fields }, context)));
    return [...new Set(await Promise.all(all))];
  };
  expect(await outcomes("mails", reader)).toEqual(["answered"]);
  expect(await outcomes("mails", partial)).toEqual(["permission-denied"]);
  expect(await outcomes("mails", undefined)).toEqual(["user-empty"]);
  for (const other of ["audit", "absent"]) expect(await outcomes(other, writer)).toEqual(["permission-denied"]);
  const from = `1.${b64("holdfast/queues/audit/")}`;
  expect((await ask("deadJobs", { ...named("mails"), text: "j", from }, { token: reader })).jobs).toEqual([job]);
  expect((await ask("keyJobs", { ...named("mails"), key: job.id, from }, { token: reader })).jobs).toEqual([]);

  const { txn } = await ask("jobTxn", { ...named("mails"), ...action }, { token: reader });
  for (const token of [reader, partial]) expect((await commit(own, txn, token)).status).toBe(403);
  expect(await (await commit(own, txn, writer)).json()).toMatchObject({ succeeded: true });
  const headers = { "content-type": "application/json", "x-holdfast-console": "1", authorization: writer };
  await eventually("the retry is in the audit log", async () => {
    const response = await fetch(`${own.clientUrls[0]}/console/api/writes`, { method: "POST", headers, body: "{}" });
    return (await response.text()).includes(job.key);
  });
});

it("shows jobs in a read-only console, which rejects their transactions", async () => {
  await using own = await memberWithConsole("read-only");
  await addDeadJobs(own.client, "mails", 1);
  const { txn } = await consoleOf(own)("retryAllTxn", { ...named("mails"), upTo: "99" });
  expect(await (await commit(own, txn)).json()).toMatchObject({ reason: "console-read-only" });
  expect((await consoleOf(own)("queue", { ...named("mails"), state: "dead" })).jobs).toHaveLength(1);
});

it("lists, finds and changes jobs with a key", async () => {
  const [queue, name, key] = [new WorkQueue(client, "keyed", QUIET), named("keyed"), "a/b é"];
  for (const id of ["dead", "active", "waiting", "delayed"]) await queue.add("", { id, key, delayMs: id === "delayed" ? HOUR_MS : 0 });
  const worker = queue.work(({ id }) => (id === "dead" ? Promise.reject(new Error("no")) : new Promise(() => undefined)));
  await eventually(async () => (await queue.get("active"))?.state === "active");
  for (const state of ["dead", "active", "waiting", "delayed"] as const) {
    const row = { id: utf8(state), state, line: utf8(key) };
    expect([...(await listed(name, state)), await found(name, state)]).toMatchObject([row, row]);
  }
  for (const [action, id] of [
    ["retry", "dead"],
    ["run", "delayed"],
    ["remove", "waiting"],
  ] as const)
    expect(await succeeds(await txnFor(name, action, await found(name, id)))).toBe(true);
  await queue.add("", { id: "keyless" });
  expect((await listed(name, "waiting")).map(({ line }) => line)).toEqual([undefined, utf8(key), utf8(key)]);
  expect((await request("queue", { ...name, state: "waiting", rank: 2 })).jobs.map(idOf)).toEqual(["delayed"]);
  await worker.close({ graceMs: 0 });
});

it("retries all dead jobs in their original order, although a worker takes each batch before the next", async () => {
  const [queue, name] = [new WorkQueue(client, "reordered", QUIET), named("reordered")];
  const ids = Array.from({ length: 110 }, (_, at) => String(at));
  await Promise.all(ids.map((id) => queue.add("", { id })));
  const ran: string[] = [];
  let fails = true;
  await using _worker = queue.work(({ id }) => (fails ? Promise.reject(new Error("down")) : ran.push(id)));
  await eventually(async () => (await queue.counts()).dead === ids.length);
  fails = false;
  const upTo = (await request("about", {})).revision;
  await allPages(async (from) => {
    const batch = await request("retryAllTxn", { ...name, upTo, from });
    await commit(server, batch.txn);
    await eventually(async () => (await queue.counts()).waiting === 0);
    return batch;
  });
  await eventually(() => ran.length === ids.length);
  expect(ran).toEqual(ids);
});

it("shows the jobs that block ordered keys, lists a key's jobs, and unblocks the keys", async () => {
  const [queue, name] = [new WorkQueue(client, "ordered", { ...QUIET, attempts: 2, backoffMs: HOUR_MS }), named("ordered")];
  const keys = ["dead/é", "delayed", "discarded"];
  const metadata = { traceparent: "00-1" };
  for (const n of [3, 2, 1]) for (const key of keys) await queue.add("", { id: `${key} ${n}`, key, ordered: true, metadata });
  const ofKey = async (key: string, limit = 2): Promise<string[]> =>
    (await allPages((from) => request("keyJobs", { ...name, key: utf8(key), limit, from }))).flatMap(({ jobs }) => jobs.map(idOf));
  expect([await ofKey("delayed"), await ofKey("delay")]).toEqual([["delayed 3", "delayed 2", "delayed 1"], []]);

  const ran: string[] = [];
  let fails = true;
  await using _worker = queue.work(({ id, key }) => {
    if (fails) throw key === "delayed" ? new Error("later") : new NonRetryableError("never");
    ran.push(id);
  });
  await eventually(async () => (await request("queue", { ...name, state: "blocking" })).blockedKeys === 3);
  const blocking = (await request("queue", { ...name, state: "blocking" })).jobs;
  const createdAt = (await queue.get("dead/é 3"))?.createdAt?.getTime();
  expect(blocking.map((job) => [idOf(job), job.state, job.blockedJobs])).toEqual([
    ["dead/é 3", "dead", 2],
    ["discarded 3", "dead", 2],
    ["delayed 3", "delayed", 2],
  ]);
  expect(blocking[0]).toMatchObject({ isOrdered: true, createdAt, metadata: Object.entries(metadata) });
  expect((await request("jobs", { kind: "queues" })).rows).toContainEqual(expect.objectContaining({ ...name, blockedKeys: 3 }));
  for (const key of keys) {
    expect(await ofKey(key, 1)).toEqual([`${key} 3`, `${key} 2`, `${key} 1`]);
    expect([(await found(name, `${key} 3`))?.blockedJobs, (await found(name, `${key} 1`))?.state]).toEqual([2, "waiting"]);
  }
  expect(await listed(name, "waiting")).toHaveLength(6);

  fails = false;
  for (const [at, action] of (["retry", "remove", "run"] as const).entries())
    expect(await succeeds(await txnFor(name, action, blocking[at]))).toBe(true);
  await eventually(() => ran.length === 8);
  const numbersOf = (key: string): string => ran.flatMap((id) => (id.startsWith(key) ? id.slice(-1) : [])).join("");
  expect(keys.map(numbersOf)).toEqual(["321", "321", "21"]);
});

it("cancels the jobs of a blocked key in batches, and runs none of them", async () => {
  const [queue, name] = [new WorkQueue(client, "cancelled", QUIET), named("cancelled")];
  const key = "customer/é";
  await Promise.all(Array.from({ length: 150 }, (_, at) => queue.add(String(at), { key, ordered: true })));
  const ran: string[] = [];
  await using _worker = queue.work(({ value }) => (value === "0" ? Promise.reject(new Error("down")) : ran.push(value)));
  await eventually(async () => (await queue.counts()).dead === 1);
  await Promise.all([queue.add("unordered", { key }), queue.add("delayed", { key, delayMs: HOUR_MS })]);
  await queue.add("", { key: "other", delayMs: HOUR_MS });
  const counts: unknown[] = [];
  for (let more = true; more;) {
    const { txn, next } = await request("cancelKeyTxn", { ...name, key: utf8(key) });
    await succeeds(txn);
    counts.push(await queue.counts());
    more = next !== undefined;
  }
  expect(counts).toMatchObject([
    { waiting: 50, delayed: 2, dead: 1 },
    { waiting: 0, delayed: 1, dead: 0 },
  ]);
  await queue.add("new", { key, ordered: true });
  await eventually(() => ran.length > 0);
  expect(ran).toEqual(["new"]);
});

it("finds a key's dead jobs among many, and retries a full batch of ordered ones", async () => {
  const [queue, name] = [new WorkQueue(client, "batch", QUIET), named("batch")];
  const ids = Array.from({ length: 140 }, (_, at) => `job-${1000 + at}`);
  await Promise.all(ids.map((id) => queue.add("", { id, key: id, ordered: true })));
  for (const id of ["a", "b", "c"]) await queue.add("", { id, key: "job-1139" });
  const worker = queue.work(() => Promise.reject(new Error("down")), { concurrency: 50 });
  await eventually(async () => (await request("queue", { ...name, state: "dead" })).blockedKeys === ids.length);
  await worker.close();
  const pages = await allPages((from) => request("keyJobs", { ...name, key: b64("job-1139"), limit: 2, from }));
  expect(pages.flatMap(({ jobs }) => jobs.map(idOf)).sort()).toEqual(["a", "b", "c", "job-1139"]);
  const upTo = (await request("about", {})).revision;
  for (const { txn } of await allPages((from) => request("retryAllTxn", { ...name, upTo, from }))) expect(await succeeds(txn)).toBe(true);
  expect([(await queue.counts()).waiting, await client.count("holdfast/queues/batch/taken/", { prefix: true })]).toEqual([143, 0]);
});

it("pauses, resumes and aborts, unless a worker of an earlier release would ignore it", async () => {
  const [queue, name] = [new WorkQueue(client, "steered", QUIET), named("steered")];
  const setPaused = async (paused: boolean): Promise<boolean> => succeeds((await request("pauseTxn", { ...name, paused })).txn);
  await setPaused(true);
  expect([await queue.isPaused(), (await request("queue", { ...name, state: "dead" })).isPaused]).toEqual([true, true]);
  await queue.add("", { id: "stuck" });
  await using _worker = queue.work(({ signal }) => once(signal, "abort").then(() => signal.throwIfAborted()));
  await setPaused(false);
  await eventually(async () => (await queue.get("stuck"))?.state === "active");
  expect(await succeeds(await txnFor(name, "abort", await found(name, "stuck")))).toBe(true);
  await eventually(async () => (await queue.get("stuck"))?.state === "dead");
  const { kvs } = await client.range("holdfast/queues/steered/stop/", { prefix: true });
  expect(kvs.filter(({ lease }) => lease === 0n)).toEqual([]);

  await client.put("holdfast/queues/steered/workers/1", '{"startedAt":1}');
  await client.put("holdfast/queues/steered/active/1/old", "{}");
  await client.put("holdfast/queues/steered/active/2/orphan", "{}");
  const { key = "", modRevision = "" } = (await found(name, "orphan")) ?? {};
  const { txn } = await request("jobTxn", { ...name, action: "abort", key, modRevision });
  expect(await succeeds(txn)).toBe(true);
  expect([(await found(name, "orphan"))?.isAborting, (await found(name, "old"))?.isAborting]).toEqual([true, undefined]);
});

it("lists the newest failures first, and follows changes without another scan", { timeout: 90_000 }, async () => {
  const dead = "holdfast/queues/newest/dead/";
  await addDeadJobs(client, "newest", 1800);
  let expected = Array.from({ length: 1800 }, (_, at) => `job-${String(1799 - at).padStart(6, "0")}`);
  const checkPages = async (): Promise<void> => {
    for (const rank of [0, 900, 1790]) {
      const { jobs } = await request("queue", { ...named("newest"), state: "dead", order: "newest", rank });
      expect(jobs.map(idOf)).toEqual(expected.slice(rank, rank + 20));
    }
  };
  const change = async (failed: string, discarded: string): Promise<number> => {
    expected = [failed, ...expected.filter((id) => id !== failed && id !== discarded)];
    await client.put(dead + failed, "{}");
    return (await client.delete(dead + discarded)).revision;
  };
  await checkPages();
  using scans = vi.spyOn(StoreBrowser.prototype, "keys");
  for (const [failed, discarded] of Object.entries({ a: "job-000890", "job-000003": "job-001799", z: "a" })) {
    await change(failed, discarded);
    await checkPages();
  }
  expect(scans).not.toHaveBeenCalled();
  await client.compact(await change("b", "z"));
  await checkPages();
});
