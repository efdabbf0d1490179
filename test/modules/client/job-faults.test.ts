/** Work queues whose handlers block or crash, whose store is full, or whose IDs could collide. */
import { afterEach, describe, expect, it, vi } from "vitest";
import type { Clock } from "../../../src/base/clock.ts";
import { type Job, QueueFullError, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, op } from "../../../src/client/index.ts";
import { StallLimit } from "../../../src/client/jobs/stall-limit.ts";
import { type FaultRun, faultRun, startTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";

const quiet = { onError: () => undefined };
async function simulated(body: (run: FaultRun) => Promise<void>): Promise<void> {
  await faultRun({ seed: 1, members: 1, faults: [], settleMs: 600_000, body });
}

const stored = (client: EtcdClient): Promise<number> => client.count("holdfast/queues/q/jobs/", { prefix: true });

async function revokeWorkerOfJob(client: EtcdClient): Promise<void> {
  const { keys } = await client.keys("holdfast/queues/q/active/", { prefix: true });
  await client.leases.revoke(BigInt(`0x${keys[0]?.key.split("/").at(-2)}`));
}

afterEach(() => void vi.restoreAllMocks());

it("adds every job of several producers while Math.random is stubbed", async () => {
  await using etcd = await startTestEtcd();
  vi.spyOn(Math, "random").mockReturnValue(0.5);
  for (const value of "ab") await new WorkQueue(etcd.client, "q").add(value);
  expect(await stored(etcd.client)).toBe(2);
});

describe("a handler that succeeds after its worker has lost the lease", { timeout: 60_000 }, () => {
  it.each([0, 10])("is acknowledged if no other worker has the job, with %i redeliveries", (redeliveries) =>
    simulated(async (run) => {
      const client = run.client();
      const queue = new WorkQueue(client, "q", { ...quiet, redeliveries });
      const handler = vi.fn(() => revokeWorkerOfJob(client).then(() => run.sleep(1000)));
      queue.work(handler);
      await queue.add("x");
      await run.sleep(5000);
      expect([handler.mock.calls.length, await stored(client)]).toEqual([1, 0]);
    }),
  );

  it("runs again if it returned because its signal was aborted", () =>
    simulated(async (run) => {
      const client = run.client();
      const queue = new WorkQueue(client, "q", quiet);
      const completed: number[] = [];
      queue.work(async ({ attempt, signal }) => {
        if (attempt === 1) await revokeWorkerOfJob(client).then(() => run.sleep(1000));
        if (!signal.aborted) completed.push(attempt);
      });
      await queue.add("x");
      await run.sleep(5000);
      expect(completed).toEqual([2]);
    }));

  it("reports the repetition, and runs at most once in each worker", () =>
    simulated(async (run) => {
      const client = run.client();
      const errors: string[] = [];
      const handler = vi.fn(async () => {
        await run.sleep(2000);
        await revokeWorkerOfJob(client);
        await run.sleep(1000);
      });
      for (const _ of "ab") new WorkQueue(run.client(), "q", { onError: (error) => errors.push((error as Error).name) }).work(handler);
      await new WorkQueue(client, "q").add("x");
      await run.sleep(10_000);
      expect([handler.mock.calls.length, await stored(client)]).toEqual([2, 0]);
      expect(errors).toContain("JobLostError");
    }));
});

it("lowers the concurrency of handlers that stall together, and raises it when they stop", () => {
  let nowMs = 0;
  let tick = (): void => undefined;
  const timer: Clock["timer"] = (_, fn) => {
    tick = fn;
    return { cancel: () => undefined };
  };
  const limit = new StallLimit({ monotonicMs: () => nowMs, wallMs: () => 0, timer }, 2500, () => undefined, new AbortController().signal);
  const round = (count: number, blockMs: number): number => {
    for (let left = count; left > 0; left--) limit.onStarted();
    for (let left = count; left > 0; left--) {
      nowMs += blockMs;
      limit.onEnded();
    }
    tick();
    return limit.value;
  };
  expect([round(8, 100), round(8, 2000), round(1, 2000), round(1, 0), round(2, 0)]).toEqual([Infinity, 1, 1, 2, 4]);
});

describe("a job that crashes its process", { timeout: 60_000 }, () => {
  it.each([
    [1, 500],
    [1, 40_000],
    [2, 500],
    [3, 500],
    [3, 40_000],
  ])("is the only dead letter with %i redeliveries, beside jobs of %i ms in two queues", (redeliveries, ms) =>
    simulated(async (run) => {
      const queues = ["q", "r"].map((name) => new WorkQueue(run.client(), name));
      for (const [at, value] of ["poison", "a", "b"].entries()) await queues[at % 2]?.add(value, { delayMs: 1000 });
      const done: string[] = [];
      const start = (): void => {
        const client = run.client();
        const handler = async ({ value }: Job): Promise<void> => {
          await run.sleep(value === "poison" ? 300 : ms);
          if (client.closed) return;
          if (value !== "poison") return void done.push(value);
          client.close();
          start();
        };
        for (const { name } of queues)
          new WorkQueue(client, name, { ...quiet, redeliveries, ttlSeconds: 2 }).work(handler, { concurrency: 4 });
      };
      start();
      await run.sleep(20_000 + 2 * ms);
      const dead = (await Promise.all(queues.map((queue) => queue.deadLetters()))).flat().map(({ value }) => value);
      expect({ dead, done: done.sort() }).toEqual({ dead: ["poison"], done: ["a", "b"] });
    }),
  );

  /** Runs 40 jobs of 10 s. The process restarts whenever `crashes` says so. */
  async function withCrashes(run: FaultRun, redeliveries: number, crashes: (id: string, attempt: number) => number | undefined) {
    const producer = new WorkQueue(run.client(), "q");
    for (let at = 0; at < 40; at++) await producer.add("", { id: `${at}`, delayMs: 2000 });
    const startedMs = run.clock.monotonicMs();
    const outcome = { crashes: 0, done: 0, deliveriesMax: 0, seconds: 0 };
    const start = (): void => {
      const client = run.client();
      const handler = async ({ id, attempt }: Job): Promise<void> => {
        outcome.deliveriesMax = Math.max(outcome.deliveriesMax, attempt);
        const crashMs = crashes(id, attempt);
        await run.sleep(crashMs ?? 10_000);
        if (client.closed) return;
        if (crashMs === undefined)
          return void Object.assign(outcome, { done: outcome.done + 1, seconds: (run.clock.monotonicMs() - startedMs) / 1000 });
        outcome.crashes += 1;
        client.close();
        start();
      };
      new WorkQueue(client, "q", { ...quiet, redeliveries, ttlSeconds: 2 }).work(handler, { concurrency: 40 });
    };
    start();
    await run.sleep(600_000);
    return { ...outcome, dead: (await producer.deadLetters()).map(({ id }) => id) };
  }

  it("does not isolate the jobs of a single crash if they have two redeliveries", () =>
    simulated(async (run) => {
      const { seconds, ...outcome } = await withCrashes(run, 2, (id, attempt) => (id === "7" && attempt === 1 ? 3000 : undefined));
      expect(outcome).toEqual({ crashes: 1, done: 40, deliveriesMax: 2, dead: [] });
      // In simulated time. One at a time, they take 400 s.
      expect(seconds).toBeLessThan(35);
    }));

  it.each([
    [1, 50],
    [1, 6100],
    [2, 6100],
  ])("delivers no job more often than %i redeliveries allow, if it crashes after %i ms", (redeliveries, crashMs) =>
    simulated(async (run) => {
      const outcome = await withCrashes(run, redeliveries, (id) => (id === "17" ? crashMs : undefined));
      expect(outcome).toMatchObject({ crashes: redeliveries + 1, deliveriesMax: redeliveries + 1, done: 39, dead: ["17"] });
    }),
  );

  it("lets a short running job end before it starts a suspected one", () =>
    simulated(async (run) => {
      const client = run.client();
      const queue = new WorkQueue(client, "q");
      const log: string[] = [];
      queue.work(({ id }) => log.push(id) && run.sleep(3000).then(() => log.push(`${id} ends`)), { concurrency: 2 });
      await queue.add("", { id: "ordinary" });
      await run.sleep(1000);
      await client.put("holdfast/queues/q/jobs/suspect", "");
      await client.put(`holdfast/queues/q/ready/${"0".repeat(15)}-0000/suspect`, JSON.stringify({ attempt: 2 }));
      await run.sleep(10_000);
      expect(log).toEqual(["ordinary", "ordinary ends", "suspect", "suspect ends"]);
    }));

  it.each([
    ["crashed once", { attempt: 1 }, 1, 0],
    ["was closed three times", { attempt: 3, returns: 3 }, 1, 0],
    ["crashed twice", { attempt: 2 }, 6, 9],
    ["crashed three times", { attempt: 3 }, 8, 36],
  ])("delays others only briefly, if the worker of ten long jobs %s", (_, record, nextAt, lastAt) =>
    simulated(async (run) => {
      const client = run.client();
      for (const id of "0123456789") {
        await client.put(`holdfast/queues/q/jobs/${id}`, "");
        await client.put(`holdfast/queues/q/ready/${"0".repeat(15)}-0000/${id}`, JSON.stringify(record));
      }
      const queue = new WorkQueue(client, "q");
      const [startedMs, seconds] = [Date.now(), new Map<string, number>()];
      queue.work(({ id }) => seconds.set(id, Math.round((Date.now() - startedMs) / 1000)) && id !== "next" && run.sleep(60_000), {
        concurrency: 11,
      });
      await queue.add("", { id: "next", delayMs: 1000 });
      await run.sleep(40_000);
      expect([seconds.get("next"), seconds.get("9")]).toEqual([nextAt, lastAt]);
    }),
  );
});

it("rejects concurrent producers before the quota, and accepts them again after the drain", { timeout: 90_000 }, async () => {
  await using etcd = await startTestEtcd({ config: { quotaBackendBytes: 1 << 20, autopilot: true } });
  const { client } = etcd;
  const value = "x".repeat(50_000);
  const results = await Promise.allSettled(Array.from({ length: 40 }, () => new WorkQueue(client, "q").add(value)));
  const errors = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
  expect(errors.every((error) => error instanceof QueueFullError && error.reason === "no-space")).toBe(true);
  expect([errors.length, await stored(client)]).toEqual([23, 17]);
  const queue = new WorkQueue(client, "q");
  await expect(client.txn().do(queue.addOp(value)).commit()).rejects.toMatchObject({ reason: "no-space" });
  await client.put("other", value);
  await using _worker = queue.work((job) => (job.value === value ? job.finish(queue.addOp("successor")) : undefined));
  await eventually("the queue is drained", async () => (await stored(client)) === 0);
  await eventually("a job is accepted", () => queue.add(value));
});

it("raises the NOSPACE alarm for a transaction that exceeds the quota and adds no job", async () => {
  await using etcd = await startTestEtcd({ config: { quotaBackendBytes: 1 << 20 } });
  const txn = etcd.client.txn().do(op.put("large", "x".repeat(1_100_000)));
  await expect(txn.commit()).rejects.toMatchObject({ reason: "no-space" });
  await eventually("the alarm is raised", async () => (await etcd.client.maintenance.alarms()).length === 1);
});

describe("a store whose other data takes 88 % of the quota", { timeout: 90_000 }, () => {
  async function nearlyFull(): ReturnType<typeof startTestEtcd> {
    const etcd = await startTestEtcd({ config: { quotaBackendBytes: 1 << 20, autopilot: true } });
    for (let at = 0; at < 10; at++) await etcd.client.put(`document/${at}`, "x".repeat(92_000));
    return etcd;
  }

  it("accepts the jobs of a queue that keeps up, also a large one", async () => {
    await using etcd = await nearlyFull();
    const queue = new WorkQueue(etcd.client.namespace("app/"), "q");
    const done: string[] = [];
    await using _worker = queue.work(({ value }) => done.push(value));
    await queue.add("x".repeat(80_000));
    await eventually(() => done.length === 1);
    for (let at = 0; at < 20; at++) await queue.add("small");
    await eventually(() => done.length === 21);
  });

  it("rejects a backlog before the alarm, but not the jobs of another queue", async () => {
    await using etcd = await nearlyFull();
    const { client } = etcd;
    const results = await Promise.allSettled(Array.from({ length: 40 }, () => new WorkQueue(client, "q").add("x".repeat(10_000))));
    expect(results.find(({ status }) => status === "rejected")).toMatchObject({ reason: expect.any(QueueFullError) });
    expect(await stored(client)).toBe(5);
    await new WorkQueue(client, "other").add("small");
    await using _worker = new WorkQueue(client, "q").work(() => undefined);
    await eventually("the queue is drained", async () => (await stored(client)) === 0);
  });

  it("leaves space for the workers of many short queues", async () => {
    await using etcd = await nearlyFull();
    const queues = Array.from({ length: 40 }, (_, at) => new WorkQueue(etcd.client, `q${at}`));
    const results = await Promise.allSettled(queues.map((queue) => queue.add("x".repeat(4000))));
    const accepted = queues.filter((_, at) => results[at]?.status === "fulfilled");
    expect(accepted.length).toBeGreaterThan(15);
    expect(accepted.length).toBeLessThan(40);
    let done = 0;
    const workers = accepted.map((queue) => queue.work(() => done++));
    await eventually("all jobs have run", () => done >= accepted.length);
    await Promise.all(workers.map((worker) => worker.close()));
  });
});

it("accepts a large job if only history is in its way", async () => {
  await using etcd = await startTestEtcd({ config: { quotaBackendBytes: 1 << 20, autopilot: true } });
  for (let left = 14; left > 0; left--) await etcd.client.put("rewritten", "x".repeat(50_000));
  await new WorkQueue(etcd.client, "q").add("x".repeat(250_000));
  expect(await stored(etcd.client)).toBe(1);
});
