import { describe, expect, it } from "vitest";
import { type Job, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { compare, type EtcdClient, json, localClient, op } from "../../../src/client/index.ts";
import { msgpack } from "../../../src/client/msgpack.ts";
import { startTestEtcd, type TestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf, faultyClient, WAYS } from "./support.ts";

const EMPTY = { waiting: 0, delayed: 0, active: 0, dead: 0 };
const quiet = { onError: () => undefined };
const never = (): Promise<never> => new Promise(() => undefined);

/** A client that stands for another process. Closing it is like killing that process. */
function processOf(etcd: TestEtcd): EtcdClient {
  return localClient({ members: [{ name: "test", services: () => etcd.server.services }], clock: etcd.clock });
}

function drained<V>(queue: WorkQueue<V>, dead = 0): Promise<boolean> {
  return eventually("the queue is drained", async () => {
    const counts = await queue.counts();
    return counts.waiting + counts.delayed + counts.active === 0 && counts.dead === dead;
  });
}

describe("a work queue", { timeout: 90_000 }, () => {
  it.each(WAYS)("delivers jobs in order and leaves no keys, $name", async (way) => {
    await using etcd = await startTestEtcd({ listen: true });
    await using client = way.connect(etcd);
    const queue = new WorkQueue(client.withValues(json<{ n: number }>()), "q");
    const ids = await Promise.all([1, 2, 3].map((n) => queue.add({ n })));
    expect(await queue.counts()).toEqual({ ...EMPTY, waiting: 3, workers: 0 });
    const seen: unknown[] = [];
    const worker = queue.work(({ id, value, attempt }) => seen.push([id, value.n, attempt]));
    ids.push(await queue.add({ n: 4 }));
    await drained(queue);
    await worker.close();
    expect(seen).toEqual(ids.map((id, index) => [id, index + 1, 1]));
    const { keys } = await client.keys("holdfast/", { prefix: true });
    expect(keys.filter(({ key }) => !key.includes("/added/"))).toEqual([]);
  });

  it("works through a backlog that is longer than its window, within its concurrency", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client, "q");
    const seen: number[] = [];
    let [running, most] = [0, 0];
    let release = (): void => undefined;
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    const handler = async ({ value }: Job): Promise<void> => {
      running += 1;
      most = Math.max(most, running);
      seen.push(Number(value));
      await released;
      running -= 1;
    };
    await using worker = queue.work(handler, { concurrency: 50 });
    await worker.ready;
    const all = Array.from({ length: 2600 }, (_, n) => n);
    await Promise.all(all.map((n) => queue.add(String(n))));
    await eventually("all slots are in use", () => running === 50);
    release();
    await drained(queue);
    expect(seen).toEqual(all);
    expect(most).toBe(50);
  });

  it("delays jobs, doubles the backoff, and keeps dead letters until they are retried or discarded", async () => {
    await using etcd = await startTestEtcd();
    const reported: unknown[] = [];
    const hourMs = 3_600_000;
    const options = { attempts: 3, backoffMs: hourMs, backoffMaxMs: 9 * hourMs, ttlSeconds: 100_000 };
    const queue = new WorkQueue(etcd.client, "q", { ...options, onError: (_, job) => reported.push(job) });
    const id = "müller/1";
    await queue.add("bad", { delayMs: hourMs, id });
    const startedMs = etcd.clock.wallMs();
    const hours: number[] = [];
    let broken = true;
    await using _worker = queue.work(() => {
      hours.push(Math.round((etcd.clock.wallMs() - startedMs) / hourMs));
      if (broken) throw new Error("no route");
    });
    for (const [attempt, waitMs] of [hourMs, hourMs, 2 * hourMs].entries()) {
      await eventually("the job is delayed", async () => hours.length === attempt && (await queue.counts()).delayed === 1);
      await etcd.advance(waitMs);
    }
    await drained(queue, 1);
    expect(hours).toEqual([1, 2, 4]);
    expect(reported).toEqual([1, 2, 3].map((attempt) => ({ id, attempt })));
    const letters = await queue.deadLetters();
    expect(letters).toEqual([
      { id, value: "bad", attempts: 3, createdAt: expect.any(Date), error: "Error: no route", failedAt: expect.any(Date) },
    ]);
    expect(await queue.deadLetters({ after: letters[0] })).toEqual([]);
    broken = false;
    expect([await queue.retry(letters[0]!), await queue.retry(id), await queue.discard(id)]).toEqual([true, false, false]);
    await drained(queue);
    expect(hours).toHaveLength(4);
  });

  it("makes dead letters of jobs that cannot be decoded or that time out", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client.withValues(json<number>()), "q", { ...quiet, attempts: 1 });
    await new WorkQueue(etcd.client, "q").add("{", { id: "a" });
    await queue.add(1, { id: "b" });
    let late: Job<number> | undefined;
    await using _worker = queue.work(
      (job) => {
        late = job;
        return never();
      },
      { timeoutMs: 20 },
    );
    await drained(queue, 2);
    expect(await queue.deadLetters()).toMatchObject([
      { value: undefined, error: expect.stringContaining("cannot be decoded") },
      { value: 1, error: expect.stringContaining("within 20 ms") },
    ]);
    expect(late?.signal.aborted).toBe(true);
    expect((await failureOf(late!.finish(op.put("late", 1)))).reason).toBe("job-lost");
    expect([await queue.discard("a"), await queue.discard("b")]).toEqual([true, true]);
    expect(await etcd.client.count("holdfast/queues/q/jobs/", { prefix: true })).toBe(0);
  });

  it("delivers the job of a dead process again, up to a limit", async () => {
    await using etcd = await startTestEtcd();
    const options = { ...quiet, redeliveries: 1 };
    const queue = new WorkQueue(etcd.client, "q", options);
    await queue.add("poison");
    const jobs: Job[] = [];
    for (const attempt of [1, 2]) {
      const client = processOf(etcd);
      new WorkQueue(client, "q", options).work((job) => jobs.push(job) && never());
      await eventually("the job runs", () => jobs.length === attempt);
      client.close();
      if (attempt === 1) await etcd.advance(12_000);
    }
    await using worker = queue.work((job) => jobs.push(job));
    await worker.ready;
    await etcd.advance(12_000);
    await drained(queue, 1);
    expect(jobs.map(({ attempt, signal }) => [attempt, signal.aborted])).toEqual([1, 2].map((attempt) => [attempt, true]));
    expect(jobs[1]?.token).toBeGreaterThan(jobs[0]!.token);
    expect((await queue.deadLetters())[0]?.error).toContain("interrupted 2 times");
  });

  it("rejects the writes of an attempt whose job another worker has finished", async () => {
    await using etcd = await startTestEtcd();
    await using client = processOf(etcd);
    let stale: Job | undefined;
    const first = new WorkQueue(client, "q", quiet);
    await first.add("x");
    first.work((job) => {
      stale = job;
      return never();
    });
    await eventually("the job runs", () => stale !== undefined);
    const [registered] = (await client.range("holdfast/queues/q/workers/", { prefix: true })).kvs;
    const second = new WorkQueue(etcd.client, "q");
    await using _worker = second.work((job) => job.finish(op.put("by", "second")));
    await client.leases.revoke(registered!.lease);
    await drained(second);
    expect((await failureOf(stale!.finish(op.put("by", "first")))).reason).toBe("job-lost");
    expect((await client.get("by"))?.value).toBe("second");
  });

  it("adds, runs and commits each job once when every other response is lost", async () => {
    await using etcd = await startTestEtcd();
    let calls = 0;
    await using client = faultyClient(etcd, { loseAnswer: (path) => path.endsWith("/Txn") && ++calls % 2 === 1 });
    const errors: unknown[] = [];
    const queue = new WorkQueue(client, "q", { onError: (error) => errors.push(error) });
    const seen: string[] = [];
    const handler = async ({ value, finish }: Job): Promise<void> => {
      seen.push(value);
      await finish(op.put("done", value));
    };
    // This worker finishes a job before its producer retries.
    const direct = new WorkQueue(etcd.client, "q");
    const fast = direct.work(handler);
    await fast.ready;
    await queue.add("a");
    await drained(direct);
    await fast.close();
    await direct.add("b");
    const worker = queue.work(handler);
    await drained(direct);
    await worker.close();
    expect({ seen, errors, commits: (await client.get("done"))?.version }).toEqual({ seen: ["a", "b"], errors: [], commits: 2 });
  });

  it("does not acknowledge a job whose writes were not committed", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client, "q", { ...quiet, attempts: 1 });
    for (const id of ["condition", "unawaited"]) await queue.add("", { id });
    await using _worker = queue.work(async (job) => {
      if (job.id === "condition") await job.finishIf([compare.exists("missing")], op.put("a", "1"));
      else void job.finish(op.put("a", "1"), op.put("a", "2")).catch(() => undefined);
    });
    await drained(queue, 2);
    expect((await queue.deadLetters()).map(({ error }) => error)).toEqual([
      expect.stringContaining("finishIf returned false"),
      expect.stringContaining("duplicate key"),
    ]);
  });

  it("adds a job atomically with other writes, once per ID, with any codec and operation limit", async () => {
    await using etcd = await startTestEtcd({ config: { maxTxnOps: 8 } });
    const client = etcd.client.namespace("app/").withValues(msgpack<Date>());
    const queue = new WorkQueue(client, "q");
    await client
      .txn()
      .if(compare.exists("missing"))
      .do(queue.addOp(new Date(0)))
      .commit();
    await client
      .txn()
      .do(op.put("order", new Date(1)), queue.addOp(new Date(1), { id: "x" }))
      .commit();
    await Promise.all(Array.from({ length: 20 }, (_, n) => queue.add(new Date(n + 2), { id: n < 10 ? "x" : "y" })));
    const seen: number[] = [];
    await using _worker = queue.work((job) => {
      seen.push(job.value.getTime());
      return job.id === "y" ? job.finish(queue.addOp(new Date(99))) : undefined;
    });
    await drained(queue);
    expect(seen).toEqual([1, 12, 99]);
  });

  it("waits for running jobs when it closes, and returns those that outlast the grace period", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client, "q");
    for (const value of ["short", "long", "untouched"]) await queue.add(value);
    const ends: (() => void)[] = [];
    const worker = queue.work(() => new Promise<void>((resolve) => ends.push(resolve)), { concurrency: 2 });
    await eventually("two jobs run", () => ends.length === 2);
    const closed = worker.close({ graceMs: 50 });
    ends[0]?.();
    await closed;
    const seen: string[] = [];
    await using _next = queue.work(({ value, attempt }) => seen.push(`${value} ${attempt}`));
    await drained(queue);
    expect(seen.sort()).toEqual(["long 2", "untouched 1"]);
  });

  it("looks a job up in each state, and cancels or reschedules one that is not running", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client, "q", { ...quiet, attempts: 2, backoffMs: 3_600_000 });
    const stateIs = (id: string, state: string) => eventually(`${id} is ${state}`, async () => (await queue.get(id))?.state === state);
    for (const id of ["fails", "dies", "runs", "waits/1"]) await queue.add(id, { id });
    for (const id of ["later", "never"]) await queue.add(id, { id, delayMs: 3_600_000 });
    expect(await queue.get("waits/1")).toEqual({
      id: "waits/1",
      createdAt: expect.any(Date),
      value: "waits/1",
      state: "waiting",
      attempts: 0,
      dueAt: expect.any(Date),
    });
    expect([await queue.cancel("waits/1"), await queue.cancel("never"), await queue.cancel("never")]).toEqual([true, true, false]);
    const seen: string[] = [];
    await using _worker = queue.work(async ({ id }) => {
      if (id === "fails" || id === "dies") throw new Error("no route");
      seen.push(`${id} ${(await queue.get(id))?.state} ${await queue.cancel(id)} ${await queue.reschedule(id, { delayMs: 1 })}`);
    });
    await stateIs("dies", "delayed");
    expect(await queue.get("fails")).toMatchObject({ state: "delayed", attempts: 1, error: "Error: no route" });
    for (const id of ["dies", "later"]) expect(await queue.reschedule(id, { delayMs: 0 })).toBe(true);
    await stateIs("dies", "dead");
    expect([await queue.reschedule("dies", { delayMs: 0 }), await queue.cancel("dies"), await queue.cancel("fails")]).toEqual([
      false,
      true,
      true,
    ]);
    await drained(queue);
    expect(seen).toEqual(["runs active false false", "later active false false"]);
    await eventually("the failures are counted", async () => (await etcd.client.get("holdfast/queues/q/failures"))?.value === "3");
    const { keys } = await etcd.client.keys("holdfast/", { prefix: true });
    expect(keys.filter(({ key }) => !/added|workers|failures/.test(key))).toEqual([]);
  });

  it("lets a handler add a successor with its own ID", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client, "q");
    const seen: string[] = [];
    await queue.add("x", { id: "poll" });
    await using _worker = queue.work(({ id, value, attempt, finish }) => {
      seen.push(`${id} ${value} ${attempt}`);
      return value.length < 3 ? finish(queue.addOp(`${value}x`, { id, delayMs: value.length - 1 })) : undefined;
    });
    await drained(queue);
    expect(seen).toEqual(["poll x 1", "poll xx 1", "poll xxx 1"]);
  });

  it("rejects invalid arguments by name", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client, "q");
    expect(() => new WorkQueue(etcd.client, "a/b")).toThrow('without "/"');
    expect(() => new WorkQueue(etcd.client, "q", { attempts: 0 })).toThrow("attempts must be an integer of at least 1, not 0");
    expect(() => queue.work(() => undefined, { concurency: 2 } as object)).toThrow("work has no option concurency");
    await expect(queue.add("x", { delay: 5 } as object)).rejects.toThrow("did you mean delayMs?");
    await expect(queue.add("x", { delayMs: Number.NaN })).rejects.toThrow("delayMs must be");
  });
});
