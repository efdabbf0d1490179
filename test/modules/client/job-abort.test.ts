/** Once `abort` has returned true, the job does not start again until it is retried. */
import { describe, expect, it, vi } from "vitest";
import { type GivenUpJob, type Job, RetryAfterError, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { createClient, op } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { hang, listed, obey, quiet, simulated } from "./job-support.ts";
import { faultyClient, faultyMembers } from "./support.ts";

const KINDS = [{}, { key: "k" }, { key: "k", ordered: true }];

describe.each(KINDS)("an aborted job with %o", (kind) => {
  it.each(["before", "after"])("is dead if its process has crashed just before, and its lease expires %s the abort", (expiry) =>
    simulated(async (run) => {
      const givenUp: GivenUpJob[] = [];
      const queue = new WorkQueue(run.client(), "q", { onGiveUp: (job) => givenUp.push(job) });
      await queue.add("", { id: "a", ...kind });
      const doomed = run.client();
      await new Promise((resolve) => new WorkQueue(doomed, "q", { ...quiet, ttlSeconds: 2 }).work(() => resolve(doomed.close())));
      if (expiry === "before") await run.sleep(4000);
      expect(await queue.get("a")).not.toHaveProperty("aborting");
      expect(await queue.abort("a")).toBe(true);
      expect([await queue.get("a"), ...(await listed(queue))]).toMatchObject(Array(2).fill({ state: "active", aborting: true }));
      const attempts: number[] = [];
      queue.work(({ attempt }) =>
        attempts.push(attempt) === 1 ? Promise.reject(new RetryAfterError("", { delayMs: 1, usesAttempt: false })) : undefined,
      );
      await run.sleep(4000);
      expect([attempts, givenUp, await queue.get("a")]).toMatchObject([[], [{ id: "a", reason: "aborted" }], { state: "dead" }]);
      expect(await queue.get("a")).not.toHaveProperty("aborting");
      await queue.retry("a");
      await run.sleep(500);
      expect([attempts, await queue.get("a")]).toEqual([[1, 1], undefined]);
    }),
  );

  it.each([
    ["postpones itself", () => Promise.reject(new RetryAfterError("", { delayMs: 3_600_000, usesAttempt: false }))],
    ["fails", () => Promise.reject(new Error("down"))],
    ["is interrupted", hang],
  ])("is dead if it %s before its worker has noticed, and the response to that is lost", async (_, end) => {
    await using etcd = await startTestEtcd();
    let [isDeaf, isAborted, losses] = [false, false, 0];
    await using client = faultyClient(etcd, { silent: () => isDeaf, loseAnswer: (path) => path.endsWith("/Txn") && losses-- > 0 });
    const queue = new WorkQueue(etcd.client, "q");
    await queue.add("", { id: "a", ...kind });
    const onGiveUp = vi.fn();
    const worker = new WorkQueue(client, "q", { ...quiet, onGiveUp }).work(async ({ signal }) => {
      isDeaf = true;
      isAborted = await queue.abort("a");
      losses = 1;
      await Promise.race([end(), new Promise((_, reject) => signal.addEventListener("abort", reject))]);
    });
    await eventually("the job is aborted", () => isAborted);
    await worker.close({ graceMs: 0 });
    await eventually("the hook is called", () => onGiveUp.mock.calls.length > 0);
    expect([await queue.get("a"), onGiveUp.mock.calls]).toMatchObject([{ state: "dead" }, [[{ reason: "aborted" }]]]);
  });
});

it("makes a dead letter of a job with a key that ignores its signal until a restart", () =>
  simulated(async (run) => {
    const queue = new WorkQueue(run.client(), "q", quiet);
    await queue.add("", { id: "a", key: "k" });
    const client = run.client();
    const worker = new WorkQueue(client, "q", { ...quiet, ttlSeconds: 2 }).work(hang);
    await run.sleep(500);
    await queue.abort("a");
    await worker.close({ graceMs: 100 });
    client.close();
    const handler = vi.fn();
    queue.work(handler);
    await run.sleep(4000);
    expect([handler.mock.calls, (await queue.get("a"))?.state]).toEqual([[], "dead"]);
  }));

it("does not reschedule an aborted job that a restore has returned to the queue", () =>
  simulated(async (run) => {
    const client = run.client();
    const keys = { "jobs/a": "", "due/a": "abort", "ready/000000000000000-0000/a": '{"attempt":1,"failures":0,"from":5}' };
    for (const [key, value] of Object.entries(keys)) await client.put(`holdfast/queues/q/${key}`, value);
    const queue = new WorkQueue(client, "q");
    expect([await queue.reschedule("a", { delayMs: 1 }), await queue.get("a")]).toMatchObject([false, { aborting: true }]);
  }));

it("lets an attempt commit that completes first, and leaves no key of the abort", () =>
  simulated(async (run) => {
    const client = run.client();
    const queue = new WorkQueue(client, "q", quiet);
    await queue.add("", { id: "a" });
    // The abort and the end of the attempt commit together, so the worker cannot have noticed.
    const abort = ({ id, token }: Job) => [
      op.put(`holdfast/queues/q/due/${id}`, "abort"),
      op.put(`holdfast/queues/q/stop/${worker}`, JSON.stringify({ id, revision: token })),
    ];
    await queue.pause();
    await queue.work((job) => job.finish(...abort(job))).ready;
    const worker = (await client.keys("holdfast/queues/q/workers/", { prefix: true })).keys[0]?.key.split("/").at(-1);
    await queue.resume();
    await run.sleep(500);
    const count = (folder: string) => client.count(`holdfast/queues/q/${folder}/`, { prefix: true });
    expect([await queue.get("a"), await count("stop"), await count("due")]).toEqual([undefined, 1, 0]);
  }));

it("does not abort a successor that has the same generated ID", () =>
  simulated(async (run) => {
    const client = run.client();
    const queue = new WorkQueue(client, "q", { ...quiet, backoffMs: 10 });
    const tick = queue.addOp("tick");
    await client.txn().do(tick).commit();
    let runs = 0;
    queue.work(async (job) => {
      runs += 1;
      if (runs === 2) throw new Error("once");
      if (runs > 2) return;
      // The worker has not seen this abort when the job completes.
      await job.finish(op.put(`holdfast/queues/q/due/${job.id}`, "abort"));
      await client.txn().do(tick).commit();
    });
    await run.sleep(1000);
    expect([runs, await listed(queue)]).toEqual([3, []]);
  }));

it("ignores the abort of an earlier job with the same ID in get, list and reschedule", () =>
  simulated(async (run) => {
    const client = run.client();
    const queue = new WorkQueue(client, "q");
    await queue.add("", { id: "a" });
    // A long transaction leaves out the hint that would replace this key.
    await client.put("holdfast/queues/q/due/a", "abort");
    for (const job of [await queue.get("a"), ...(await listed(queue))]) expect(job).not.toHaveProperty("aborting");
    expect(await queue.reschedule("a", { delayMs: 1000 })).toBe(true);
  }));

describe.each(KINDS)("a job with %o whose worker has replaced its session", (kind) => {
  it.each(["before", "after"])("is signaled of aborts %s the replacement", async (when) => {
    await using etcd = await startTestEtcd();
    let isDeaf = false;
    const transport = faultyMembers([{ name: "m", services: () => etcd.server.services }], { silent: () => isDeaf });
    await using client = createClient({ endpoints: ["m"], transport, watchSilenceMs: 300 });
    const queue = new WorkQueue(etcd.client, "q");
    for (const id of "abc") await queue.add("", { ...kind, id, ...("key" in kind && { key: id }) });
    const signals = new Map<string, AbortSignal>();
    const handler = (job: Job) => {
      signals.set(job.id, job.signal);
      return obey(job);
    };
    const worker = new WorkQueue(client, "q", quiet).work(handler, { concurrency: 3 });
    await eventually("the jobs run", () => signals.size === 3);
    const abort = async () => expect([await queue.abort("a"), await queue.abort("b")]).toEqual([true, true]);
    isDeaf = true;
    // The worker misses this event, and so cannot resume its watch.
    await queue.pause();
    if (when === "before") await abort();
    for (const value of "123") await etcd.client.put("other", value);
    await etcd.client.compact(await etcd.client.revision());
    isDeaf = false;
    await eventually("the session is replaced", async () => (await queue.counts()).workers === 2);
    if (when === "after") await abort();
    await eventually("both jobs are dead", async () => (await queue.counts()).dead === 2);
    expect([..."abc"].map((id) => signals.get(id)?.aborted)).toEqual([true, true, false]);
    await worker.close({ graceMs: 0 });
    await eventually("both sessions have ended", async () => (await queue.counts()).workers === 0);
  });
});
