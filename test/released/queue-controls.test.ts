/** The controls of a queue work beside the newest release's workers, and on its jobs. */
import { describe, expect, it, type TestContext } from "vitest";
import { stm, WorkQueue } from "../../src/client/concurrency/index.ts";
import { type createClient, op } from "../../src/client/index.ts";
import { startTestEtcd } from "../../src/testing/index.ts";
import { hang, listed, obey, quiet } from "../modules/client/job-support.ts";
import { eventually } from "../support/waiting.ts";
import { RELEASED_CHECKOUT, RELEASED_MISSING, releasedEntry } from "./checkout.ts";

const OPTIONS = { ...quiet, attempts: 1, ttlSeconds: 2 };
const ordered = { key: "k", ordered: true };

/** Each test has its own queue, because a warning is emitted once for each. */
async function queues(context: TestContext, name: string) {
  const checkout = RELEASED_CHECKOUT ?? context.skip(RELEASED_MISSING);
  const etcd = await startTestEtcd({ listen: true });
  const client = (await releasedEntry<{ createClient: typeof createClient }>(checkout, "client/index.js")).createClient({
    endpoints: etcd.endpoints,
  });
  context.onTestFinished(async () => {
    client.close();
    await etcd.close();
  });
  const released = await releasedEntry<{ WorkQueue: typeof WorkQueue }>(checkout, "client/concurrency/index.js");
  const queue = new WorkQueue(etcd.client, name, OPTIONS);
  const reaches = (id: string, state: string | undefined) =>
    eventually(`${id} is ${state}`, async () => (await queue.get(id))?.state === state);
  return { etcd, queue, reaches, old: new released.WorkQueue(client, name, OPTIONS), crashOld: () => client.close() };
}

describe("a queue with a worker of the newest release", { timeout: 120_000 }, () => {
  it("aborts that worker's job, and lets that release retry it", async (context) => {
    const { queue, old, reaches } = await queues(context, "aborted");
    await old.add("", { id: "a", ...ordered });
    const signals: AbortSignal[] = [];
    const worker = old.work((job) => (signals.push(job.signal) > 0 ? obey(job) : undefined));
    await eventually("the job runs", () => signals.length === 1);
    expect(await queue.abort("a")).toBe(true);
    await reaches("a", "dead");
    await worker.close();

    expect(await old.retry("a")).toBe(true);
    const second = queue.work(obey);
    await reaches("a", "active");
    expect(await queue.get("a")).not.toHaveProperty("aborting");
    await second.close({ graceMs: 0 });
  });

  it("keeps an abort when that worker is replaced", async (context) => {
    const { queue, old, reaches, crashOld } = await queues(context, "replaced");
    await old.add("", { id: "a", key: "k" });
    await new Promise((started) => old.work(() => Promise.all([started(undefined), hang()])));
    await queue.abort("a");
    expect(await old.get("a")).toMatchObject({ state: "active" });
    crashOld();
    const ran: string[] = [];
    await using _worker = queue.work(({ id }) => ran.push(id));
    await reaches("a", "dead");
    expect(ran).toEqual([]);
  });

  it("rejects a change of that worker's job, and lets it run a replacement", async (context) => {
    const { etcd, queue, old, reaches } = await queues(context, "changed");
    const replace = () => stm(etcd.client, (tx) => queue.in(tx).replace("new", { id: "a", ...ordered }));
    await old.add("old", { id: "a", ...ordered });
    const ran: string[] = [];
    await using _worker = old.work((job) => (ran.push(job.value) === 1 ? obey(job) : undefined));
    await eventually("the job runs", () => ran.length === 1);
    await expect(replace()).rejects.toMatchObject({ reason: "job-running" });
    await queue.abort("a");
    await reaches("a", "dead");
    await replace();
    await reaches("a", undefined);
    expect(ran).toEqual(["old", "new"]);
  });

  it("keeps a pending onGiveUp through a rollback", async (context) => {
    const { etcd, queue, old, reaches } = await queues(context, "notices");
    await queue.add("", { id: "a" });
    const interrupted = new WorkQueue(etcd.client, "notices", { ...OPTIONS, onGiveUp: hang }).work(() => Promise.reject(new Error("no")));
    await reaches("a", "dead");
    await interrupted.close({ graceMs: 0 });
    expect([await old.counts(), await old.retry("a")]).toMatchObject([{ dead: 1, active: 0, waiting: 0 }, true]);
    await using _old = old.work(() => undefined);
    await reaches("a", undefined);
    const upgraded = new WorkQueue(etcd.client, "notices", { ...OPTIONS, onGiveUp: ({ id, finish }) => finish(op.put("released", id)) });
    await using _new = upgraded.work(() => undefined);
    await eventually("onGiveUp has committed", async () => (await etcd.client.get("released"))?.value === "a");
  });

  it("obeys that release's abort and pause", async (context) => {
    const { queue, old, reaches } = await queues(context, "obeying");
    await queue.add("", { id: "a" });
    await using _worker = queue.work(obey);
    await reaches("a", "active");
    await old.pause();
    expect([await old.abort("a"), await queue.isPaused()]).toEqual([true, true]);
    await reaches("a", "dead");
  });

  it("pauses that worker, and cancels a job and a blocked key without running them", async (context) => {
    const { queue, old, reaches } = await queues(context, "cancelled");
    const ran: string[] = [];
    await Promise.all(Array.from({ length: 250 }, (_, at) => old.add("", { id: `job ${at}`, ...ordered })));
    old.work(({ id }) => (id === "job 0" ? Promise.reject(new Error("down")) : ran.push(id)));
    await reaches("job 0", "dead");
    await queue.pause();
    await old.add("", { id: "plain" });
    expect(await queue.cancel("plain")).toBe(true);
    await queue.resume();
    expect(await queue.cancelKey("k")).toBe(250);
    await old.add("", { id: "last", ...ordered });
    await reaches("last", undefined);
    expect(ran).toEqual(["last"]);
  });

  it("lists and cancels the jobs of a key that that release has added, moved and failed since the last call", async (context) => {
    const { queue, old, reaches } = await queues(context, "by key");
    const later = { delayMs: 3_600_000 };
    await Promise.all(Array.from({ length: 100 }, (_, at) => queue.add("", { id: `job ${at}`, key: `k${at}`, ...later })));
    expect(await queue.cancelKey("k0")).toBe(1);
    await old.add("", { id: "added", key: "k1", ...later });
    await old.add("", { id: "failed", key: "k1", delayMs: 1 });
    await old.reschedule("job 1", { delayMs: 60_000 });
    await old.cancel("job 2");
    old.work(() => Promise.reject(new Error("down")));
    await reaches("failed", "dead");
    expect((await listed(queue, { key: "k1" })).map(({ id }) => id)).toEqual(["failed", "job 1", "added"]);
    expect([await queue.cancelKey("k1"), await queue.cancelKey("k2")]).toEqual([3, 0]);
  });

  it("keeps the order of an import that both releases add, sort and run", async (context) => {
    const { queue, old } = await queues(context, "imported");
    const logs = new Map<string, number[]>();
    const handler = ({ key = "", value }: { key?: string; value: string }) => logs.set(key, [...(logs.get(key) ?? []), Number(value)]);
    const add = (producer: WorkQueue, from: number) =>
      Promise.all(Array.from({ length: 1500 }, (_, at) => producer.add(String(from + at), { key: `k${at % 100}`, ordered: true })));
    await add(old, 0);
    old.work(handler, { concurrency: 50 });
    await using _worker = queue.work(handler, { concurrency: 50 });
    await add(queue, 1500);
    await eventually("all jobs have run", () => new Set([...logs.values()].flat()).size === 3000);
    for (const log of logs.values()) expect(log).toEqual(log.toSorted((a, b) => a - b));
  });
});
