/** `queue.in(tx)` changes jobs together with other keys, and never a running one. */
import { describe, expect, it } from "vitest";
import { type Job, NonRetryableError, type QueueTransaction, stm, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, json } from "../../../src/client/index.ts";
import type { FaultRun } from "../../../src/testing/index.ts";
import { hang, quiet, simulated } from "./job-support.ts";

const KINDS = [{}, { key: "k" }, { key: "k", ordered: true }];
const HOUR_MS = 3_600_000;
const OPTIONS = { ...quiet, ttlSeconds: 2, backoffMs: HOUR_MS };
type State = "waiting" | "delayed" | "dead" | "orphaned" | "finished";

/** A queue in a namespace that its transactions lack. */
function setUp(run: FaultRun) {
  const client = run.client();
  const queueOn = (own: EtcdClient) => new WorkQueue(own.namespace("app/"), "q", OPTIONS);
  const queue = queueOn(client);
  const change = async <T>(fn: (jobs: QueueTransaction) => Promise<T>): Promise<T> => (await stm(client, (tx) => fn(queue.in(tx)))).value;
  /** Leaves the job "a" in the state, and no worker. */
  const prepare = async (state: State, kind: object): Promise<void> => {
    await queue.add("old", { id: "a", ...kind });
    if (state === "waiting") return;
    const own = run.client();
    const ends = { delayed: new Error("down"), dead: new NonRetryableError("no") };
    const worker = queueOn(own).work(() => (state === "orphaned" ? own.close() : state === "finished" || Promise.reject(ends[state])));
    await run.sleep(state === "orphaned" ? 4000 : 200);
    if (state !== "orphaned") await worker.close();
  };
  const drain = async (ms = 500): Promise<string[]> => {
    const values: string[] = [];
    const worker = queue.work(({ value }) => values.push(value));
    await run.sleep(ms);
    await worker.close();
    return values;
  };
  const leftovers = async (): Promise<string[]> =>
    (await client.range("app/holdfast/queues/q/", { prefix: true })).kvs.map(({ key }) => key).filter((key) => !/added|failures/.test(key));
  return { client, queue, queueOn, change, prepare, drain, leftovers };
}

describe.each(KINDS)("a job with %o", (kind) => {
  describe.each<State>(["waiting", "delayed", "dead", "orphaned", "finished"])("that is %s", (state) => {
    const exists = state !== "finished";
    const later = { ...kind, id: "b" };

    it("is replaced", () =>
      simulated(async (run) => {
        const { queue, change, prepare, drain, leftovers } = setUp(run);
        await prepare(state, kind);
        expect(await change((jobs) => jobs.replace("new", { id: "a", ...kind }))).toBe(exists);
        expect(await queue.get("a")).toMatchObject({ state: "waiting", attempts: 0, ...kind });
        expect([await drain(), await leftovers()]).toEqual([["new"], []]);
      }));

    it("is canceled, and frees its key", () =>
      simulated(async (run) => {
        const { queue, change, prepare, drain, leftovers } = setUp(run);
        await prepare(state, kind);
        await queue.add("later", later);
        expect(await change((jobs) => jobs.cancel("a"))).toBe(exists);
        expect([await drain(), await leftovers()]).toEqual([["later"], []]);
      }));

    it("gets a new value and due time", () =>
      simulated(async (run) => {
        const { queue, change, prepare, drain, leftovers } = setUp(run);
        await prepare(state, kind);
        const isMoved = exists && state !== "dead" && (state === "delayed" || !("ordered" in kind));
        const results = await change((jobs) => Promise.all([jobs.setValue("a", "new"), jobs.reschedule("a", { delayMs: 2000 })]));
        expect(results).toEqual([exists, isMoved]);
        if (isMoved) expect(await drain()).toEqual([]);
        expect(await queue.retry("a")).toBe(state === "dead");
        expect([await drain(2500), await leftovers()]).toEqual([exists ? ["new"] : [], []]);
      }));
  });

  it("cannot be changed while it runs, and the transaction writes nothing", () =>
    simulated(async (run) => {
      const { client, queue } = setUp(run);
      await queue.add("old", { id: "a", ...kind });
      queue.work(hang);
      await run.sleep(200);
      const changes: ((jobs: QueueTransaction) => Promise<boolean>)[] = [
        (jobs) => jobs.cancel("a"),
        (jobs) => jobs.reschedule("a", { delayMs: 1 }),
        (jobs) => jobs.setValue("a", "new"),
        (jobs) => jobs.replace("new", { id: "a" }),
      ];
      for (const change of changes) {
        const moved = stm(client, (tx) => change([tx.put("booking", "moved"), queue.in(tx)][1] as QueueTransaction));
        await expect(moved).rejects.toMatchObject({ name: "JobRunningError", reason: "job-running", id: "a" });
      }
      expect([await client.get("booking"), await queue.get("a")]).toMatchObject([undefined, { state: "active", value: "old" }]);
    }));

  it("is succeeded by its replacement in its own finishWith", () =>
    simulated(async (run) => {
      const { queue, leftovers } = setUp(run);
      await queue.add("old", { id: "a", ...kind });
      const log: unknown[] = [];
      const worker = queue.work(async ({ value, finishWith }) => {
        log.push(value);
        if (value === "old") log.push(await finishWith((tx) => queue.in(tx).replace("new", { id: "a", ...kind })));
        else log.push(await finishWith((tx) => queue.in(tx).cancel("a")));
      });
      await run.sleep(500);
      await worker.close();
      expect([log, await leftovers()]).toEqual([["old", false, "new", false], []]);
    }));
});

it("applies several calls on one job in their order, through any queue object", () =>
  simulated(async (run) => {
    const { client, queue, queueOn, prepare, drain, leftovers } = setUp(run);
    await prepare("dead", { key: "k", ordered: true });
    const { value } = await stm(client, (tx) => {
      const [one, other] = [queue.in(tx), queueOn(client).in(tx)];
      return Promise.all([
        one.cancel("a"),
        other.get("a"),
        other.replace("first", { id: "a", key: "other", delayMs: HOUR_MS }),
        one.setValue("a", "second"),
        one.reschedule("a", { delayMs: 2 * HOUR_MS }),
        other.get("a"),
        other.reschedule("a", { delayMs: 0 }),
        one.replace("never", { id: "b" }),
        one.cancel("b"),
      ]);
    });
    expect(value).toMatchObject([
      true,
      undefined,
      false,
      true,
      true,
      { state: "delayed", value: "second", key: "other" },
      true,
      false,
      true,
    ]);
    expect([await drain(), await leftovers()]).toEqual([["second"], []]);
  }));

it("keeps the place of an ordered job whose value changes, and finds a generated ID", () =>
  simulated(async (run) => {
    const { queue, change, drain } = setUp(run);
    const first = await queue.add("1", { key: "k", ordered: true });
    await queue.add("2", { key: "k", ordered: true });
    const plain = await queue.add("plain");
    await change((jobs) => Promise.all([jobs.setValue(first, "one"), jobs.cancel(plain)]));
    expect(await drain()).toEqual(["one", "2"]);
  }));

it.each(["serializable-snapshot", "serializable", "repeatable-reads"] as const)("with %s, notices a claim before the commit", (isolation) =>
  simulated(async (run) => {
    const { client, queue, queueOn } = setUp(run);
    await queue.add("old", { id: "a" });
    const late = async (jobs: QueueTransaction): Promise<void> => {
      await jobs.setValue("a", "new");
      queueOn(run.client()).work(hang);
      await run.sleep(200);
    };
    await expect(stm(client, (tx) => late(queue.in(tx)), { isolation })).rejects.toMatchObject({ reason: "job-running" });
  }),
);

it("reads jobs at the revision of the other reads", () =>
  simulated(async (run) => {
    const { client, queue } = setUp(run);
    const { value } = await stm(client, async (tx) => {
      await tx.get("booking");
      await queue.add("", { id: "a" });
      return queue.in(tx).get("a");
    });
    expect(value).toBeUndefined();
  }));

it("touches no key of a job, however often it loses a conflict", () =>
  simulated(async (run) => {
    const { client, queue } = setUp(run);
    const rival = run.client();
    await queue.add("0", { id: "a" });
    const theirs = new WorkQueue(rival.namespace("app/"), "q");
    let losses = 0;
    await stm(client, async (tx) => {
      await queue.in(tx).setValue("a", "mine");
      if (losses++ < 6) await stm(rival, (other) => theirs.in(other).setValue("a", String(losses)));
    });
    expect((await client.get("app/holdfast/queues/q/jobs/a"))?.version).toBe(8);
  }));

it("stores values with the queue's codec", () =>
  simulated(async (run) => {
    const client = run.client();
    const queue = new WorkQueue(client.withValues(json<{ to: string }>()), "q");
    await stm(client, (tx) => queue.in(tx).replace({ to: "jane" }, { id: "a/b" }));
    const job = await new Promise<Job<{ to: string }>>((resolve) => queue.work(resolve));
    expect([job.id, job.value]).toEqual(["a/b", { to: "jane" }]);
  }));

it("commits nothing if a call is not awaited", () =>
  simulated(async (run) => {
    const { client, queue } = setUp(run);
    const moved = stm(client, (tx) => {
      tx.put("booking", "moved");
      void queue.in(tx).replace("", { id: "a" });
    });
    await expect(moved).rejects.toMatchObject({ reason: "invalid-use" });
    expect([await client.get("booking"), await queue.get("a")]).toEqual([undefined, undefined]);
  }));

it("rejects bad input", () =>
  simulated(async (run) => {
    const { client, queue, change } = setUp(run);
    const calls: ((jobs: QueueTransaction) => Promise<unknown>)[] = [
      (jobs) => jobs.cancel(""),
      (jobs) => jobs.replace("", {} as never),
      (jobs) => jobs.replace("", undefined as never),
      (jobs) => jobs.replace("", { id: "a", ordered: true }),
      (jobs) => jobs.reschedule("a", undefined as never),
      (jobs) => jobs.reschedule("a", { delay: 1 } as never),
      () => stm(run.client(), (tx) => queue.in(tx).get("a")),
      () => stm(client, (tx) => queue.in(tx).get("a"), { isolation: "read-committed" }),
    ];
    for (const call of calls) await expect(change(call), String(call)).rejects.toMatchObject({ reason: "invalid-use" });
  }));

it("rejects a call for a job that addOp adds in the same transaction", () =>
  simulated(async (run) => {
    const { client, queue, drain } = setUp(run);
    const afterAdd = (id: string, call: (jobs: QueueTransaction) => Promise<unknown>) =>
      stm(client, async (tx) => {
        if ((await queue.in(tx).get(id)) === undefined) tx.do(queue.addOp(id, { id }));
        await call(queue.in(tx));
      });
    const calls: ((jobs: QueueTransaction) => Promise<unknown>)[] = [
      (jobs) => jobs.cancel("a"),
      (jobs) => jobs.setValue("a", "new"),
      (jobs) => jobs.reschedule("a", { delayMs: HOUR_MS }),
      (jobs) => jobs.replace("new", { id: "a" }),
      (jobs) => jobs.get("a"),
    ];
    for (const call of calls) await expect(afterAdd("a", call), String(call)).rejects.toThrow(/"a".*addOp.*replace/);
    await afterAdd("b", (jobs) => jobs.cancel("a"));
    await stm(client, async (tx) => {
      tx.do(queue.addOp("c", { id: "c" }));
      await new WorkQueue(client, "q").in(tx).cancel("c"); // In another namespace.
    });
    expect(await drain()).toEqual(["b", "c"]);
  }));
