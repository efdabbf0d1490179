/** Ordered keys, the order of retries, and postponed jobs. */
import { describe, expect, it } from "vitest";
import { keyStringOf } from "../../../src/base/bytes/bytes.ts";
import { type Job, NonRetryableError, RetryAfterError, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, InvalidUseError, op } from "../../../src/client/index.ts";
import { LINES_MAX } from "../../../src/client/jobs/line-heads.ts";
import { blockOf, ownedAs, restoredKey } from "../../../src/layouts/undo-rule.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { skewed } from "../../support/skewed-client.ts";
import { eventually } from "../../support/waiting.ts";
import { hang, listed, quiet, simulated } from "./job-support.ts";
import { faultyClient } from "./support.ts";

const key = "customer/7 é";
const ordered = { key, ordered: true };
async function restore(from: EtcdClient<Uint8Array, Uint8Array>, to: EtcdClient<Uint8Array, Uint8Array>): Promise<void> {
  for (const { key: bytes, value, lease, modRevision } of (await from.range("holdfast/", { prefix: true })).kvs)
    if (ownedAs(keyStringOf(bytes), lease) === undefined) await to.put(restoredKey(keyStringOf(bytes), modRevision), value);
}
const numbers = (count: number): string[] => Array.from({ length: count }, (_, at) => String(at + 1));

describe("an ordered key", () => {
  it("waits for a retry while other keys continue, and leaves no keys", () =>
    simulated(async (run) => {
      const client = run.client();
      const queue = new WorkQueue(client, "q", quiet);
      await client.txn().do(queue.addOp("z", ordered), queue.addOp("y", ordered)).commit();
      await new WorkQueue(
        skewed(client, () => -60_000),
        "q",
      ).add("x", ordered);
      const log: string[] = [];
      queue.work(({ value }) => (log.push(value) === 1 ? Promise.reject(new Error("down")) : undefined));
      await run.sleep(500);
      await queue.add("other", { key: "other", ordered: true });
      expect(await queue.counts()).toMatchObject({ delayed: 1 });
      await run.sleep(2000);
      expect(log).toEqual(["z", "other", "z", "y", "x"]);
      const { keys } = await client.keys("holdfast/", { prefix: true });
      expect(keys.filter((one) => !/added|workers|failures/.test(one.key))).toEqual([]);
    }));

  it.each([
    ["dead", "retry", "a a b"],
    ["dead", "discard", "a b"],
    ["dead", "cancel", "a b"],
    ["delayed", "cancel", "a b"],
    ["delayed", "reschedule", "a a b"],
  ] as const)("is blocked by a %s job until %s", (state, action, expected) =>
    simulated(async (run) => {
      const queue = new WorkQueue(run.client(), "q", { ...quiet, attempts: state === "dead" ? 1 : 2, backoffMs: 60_000 });
      for (const id of "ab") await queue.add("", { id, ...ordered });
      const log: string[] = [];
      queue.work(({ id }) => (log.push(id) === 1 ? Promise.reject(new Error("down")) : undefined));
      await run.sleep(500);
      expect([await queue.get("a"), await queue.reschedule("b", { delayMs: 0 })]).toMatchObject([{ state, ...ordered }, false]);
      expect(await queue.reschedule("a", { delayMs: 120_000 })).toBe(state === "delayed");
      await run.sleep(500);
      expect(log).toEqual(["a"]);
      expect(await (action === "reschedule" ? queue.reschedule("a", { delayMs: 0 }) : queue[action]("a"))).toBe(true);
      await run.sleep(500);
      expect(log.join(" ")).toBe(expected);
    }),
  );

  it("first runs the jobs that were added without the option", () =>
    simulated(async (run) => {
      const queue = new WorkQueue(run.client(), "q");
      for (const id of numbers(12)) await queue.add("", { id, key, ordered: Number(id) > 8 });
      const log: string[] = [];
      for (const _ of "123") new WorkQueue(run.client(), "q").work(({ id }) => run.sleep(100).then(() => log.push(id)));
      await run.sleep(3000);
      expect(log).toEqual(numbers(12));
    }));

  it("does not overtake the jobs without the option if the first of them is interrupted", () =>
    simulated(async (run) => {
      const queue = new WorkQueue(run.client(), "q");
      for (const id of "ab") await queue.add("", { id, key });
      const first = queue.work(({ signal }) => new Promise((_, reject) => signal.addEventListener("abort", reject)));
      await run.sleep(500);
      await queue.add("", { id: "c", ...ordered });
      await run.sleep(500);
      await first.close({ graceMs: 10 });
      // During the pause, the worker finds the first job of both kinds.
      await queue.pause();
      const log: string[] = [];
      queue.work(({ id }) => log.push(id));
      await run.sleep(500);
      await queue.resume();
      await run.sleep(1000);
      expect(log).toEqual(["a", "b", "c"]);
    }));

  it("keeps its order after a restore of jobs that no worker had sorted", () =>
    simulated(async (run) => {
      const client = run.client().raw();
      for (const [id, offsetMs] of Object.entries({ a: 0, b: -60_000 }))
        await new WorkQueue(
          skewed(client.text(), () => offsetMs),
          "q",
        ).add("", { id, key: "k", ordered: true });
      const copy = client.namespace("copy/");
      await restore(client, copy);
      const log: string[] = [];
      new WorkQueue(copy.text(), "q").work(({ id }) => log.push(id));
      await run.sleep(500);
      expect(log).toEqual(["a", "b"]);
    }));

  it.each(["active", "delayed"])("keeps its order after a restore, if its first job was %s", (state) =>
    simulated(async (run) => {
      const client = run.client().raw();
      const queue = new WorkQueue(client.text(), "q", { ...quiet, backoffMs: 60_000 });
      for (const id of "ba") await queue.add("", { id, key: "k", ordered: true });
      queue.work(() => (state === "active" ? new Promise(() => undefined) : Promise.reject(new Error("down"))));
      await run.sleep(500);
      const copy = client.namespace("copy/");
      await restore(client, copy);
      const log: string[] = [];
      new WorkQueue(copy.text(), "q").work(({ id }) => log.push(id));
      await run.sleep(500);
      expect(log).toEqual(["b", "a"]);
    }),
  );

  it("is passed on to each of several restored dead jobs that is still dead", () =>
    simulated(async (run) => {
      const client = run.client();
      const queue = new WorkQueue(client, "q");
      for (const id of ["running", "last"]) await queue.add("", { id, key: "k", ordered: true });
      const log: string[] = [];
      queue.work(({ id }) => (log.push(id) === 1 ? run.sleep(1000) : undefined));
      await run.sleep(500);
      for (const id of "abc") {
        const [dead, record] = [`holdfast/queues/q/dead-ordered/${id}`, '{"line":"k","failedAt":1}'];
        const waiting = blockOf(dead, record)?.otherwise.map((one) => op.put(one, "")) ?? [];
        await client
          .txn()
          .do(op.put(`holdfast/queues/q/jobs/${id}`, ""), op.put(dead, record), ...waiting)
          .commit();
      }
      await queue.discard("a");
      for (const id of "bc") {
        await run.sleep(1000);
        expect([log, (await client.get("holdfast/queues/q/taken/k"))?.value]).toEqual([["running"], id]);
        await queue.discard(id);
      }
      await run.sleep(500);
      expect([log, await client.count("holdfast/queues/q/taken/", { prefix: true })]).toEqual([["running", "last"], 0]);
    }));

  it("keeps a job aborted that a restore has returned to the queue", () =>
    simulated(async (run) => {
      const client = run.client().raw();
      const queue = new WorkQueue(client.text(), "q");
      for (const id of "ab") await queue.add("", { id, key: "k", ordered: true });
      queue.work(hang);
      await run.sleep(500);
      await queue.abort("a");
      await restore(client, client.namespace("copy/"));
      const [copy, log] = [new WorkQueue(client.namespace("copy/").text(), "q", quiet), [] as string[]];
      copy.work(({ id }) => log.push(id));
      await run.sleep(500);
      expect([log, (await copy.get("a"))?.state]).toEqual([[], "dead"]);
    }));

  it("keeps its order among more keys and unsorted jobs than a worker remembers", { timeout: 120_000 }, async () => {
    await using etcd = await startTestEtcd();
    const keys = numbers(LINES_MAX + 100);
    for (const [value, offsetMs] of Object.entries({ a: 0, b: -60_000 })) {
      const producer = new WorkQueue(
        skewed(etcd.client, () => offsetMs),
        "q",
      );
      await Promise.all(keys.map((key) => producer.add(value, { key, ordered: true })));
    }
    const queue = new WorkQueue(etcd.client, "q");
    const logs: Record<string, string> = {};
    await using _worker = queue.work(({ key = "", value }) => Object.assign(logs, { [key]: (logs[key] ?? "") + value }), {
      concurrency: 100,
    });
    await eventually("all jobs have run", () => Object.values(logs).join("").length === 2 * keys.length);
    expect(new Set(Object.values(logs))).toEqual(new Set(["ab"]));
  });

  it.each([1, 50])("runs during an import into %i other keys, with jobs from before, after and during it", { timeout: 120_000 }, (keys) =>
    simulated(async (run) => {
      const client = run.client();
      const queue = new WorkQueue(client, "q");
      await queue.add("before", ordered);
      await Promise.all(numbers(6000).map((n) => queue.add("import", { key: String(Number(n) % keys), ordered: true })));
      await queue.add("after", ordered);
      const log: string[] = [];
      const unsorted = await new Promise<number>((resolve) => {
        const handler = async ({ value }: Job): Promise<void> => {
          if (value === "import") await hang();
          if (log.push(value) === 1) await queue.add("during", ordered);
          if (value === "during") resolve(await client.count("holdfast/queues/q/unsorted/", { prefix: true }));
        };
        queue.work(handler, { concurrency: 64 });
      });
      expect(log).toEqual(["before", "after", "during"]);
      expect(unsorted).toBeGreaterThan(3000);
    }),
  );

  it.each([
    [300, 30],
    [9000, 1],
  ])("runs before most of an import into %i keys with %i jobs each, which also advances", { timeout: 120_000 }, (keys, each) =>
    simulated(async (run) => {
      const queue = new WorkQueue(run.client(), "q");
      const importJob = (_: unknown, n: number) => queue.add("import", { key: String(Math.floor(n / each)), ordered: true });
      await Promise.all(Array.from({ length: keys * each }, importJob));
      await queue.add("live", { key: "early", ordered: true });
      const log: string[] = [];
      queue.work(({ value, key }) => run.sleep(10).then(() => log.push(value === "live" ? value : (key as string))), { concurrency: 4 });
      while (log.length < 200) await run.sleep(10);
      await queue.add("live", ordered);
      const added = log.length;
      await run.sleep(200);
      expect(log.slice(0, 50)).toEqual(expect.arrayContaining(["live"]));
      expect(log.slice(added, added + 50)).toEqual(expect.arrayContaining(["live"]));
      expect(log).toContain("0");
    }),
  );

  it("keeps the order of an import that is longer than a worker remembers, from wrong clocks", { timeout: 120_000 }, () =>
    simulated(async (run) => {
      const values = numbers(3000);
      for (const [at, offsetMs] of [0, -60_000, -120_000].entries()) {
        const producer = new WorkQueue(
          skewed(run.client(), () => offsetMs),
          "q",
        );
        await Promise.all(values.slice(1000 * at, 1000 * (at + 1)).map((value) => producer.add(value, ordered)));
      }
      const log: string[] = [];
      await new Promise<void>((resolve) =>
        new WorkQueue(run.client(), "q").work(({ value }) => (log.push(value) < 20 ? undefined : Promise.all([resolve(), hang()]))),
      );
      expect(log).toEqual(numbers(20));
    }),
  );

  it("rejects invalid options", () =>
    simulated(async (run) => {
      const queue = new WorkQueue(run.client(), "q");
      for (const options of [{ ordered: true }, { key, ordered: "yes" }, { ...ordered, delayMs: 1 }, { ...ordered, runAt: new Date() }])
        await expect(queue.add("", options as never)).rejects.toThrow(InvalidUseError);
    }));
});

describe("cancelKey", () => {
  it.each(["dead", "delayed", "active"])("deletes the jobs after a %s one without running them", (state) =>
    simulated(async (run) => {
      const client = run.client();
      const queue = new WorkQueue(client, "q", { ...quiet, attempts: state === "dead" ? 1 : 2, backoffMs: 60_000 });
      await Promise.all(numbers(250).map((id) => queue.add("", { id, ...ordered })));
      const log: string[] = [];
      const first = () => (state === "active" ? run.sleep(2000) : Promise.reject(new Error("down")));
      queue.work(({ id }) => (log.push(id) === 1 ? first() : undefined));
      await run.sleep(1000);
      await Promise.all([queue.add("", { key }), queue.add("", { key, delayMs: 1000 }), queue.add("", { key: "other", delayMs: 60_000 })]);
      expect([await queue.cancelKey(key), await queue.cancelKey(key)]).toEqual([state === "active" ? 251 : 252, 0]);
      await queue.add("", { id: "new", ...ordered });
      await run.sleep(3000);
      expect([log, await client.count("holdfast/queues/q/jobs/", { prefix: true })]).toEqual([["1", "new"], 1]);
      await expect(queue.cancelKey("")).rejects.toThrow(InvalidUseError);
    }),
  );

  it("leaves no gap while a worker sorts and runs the jobs", () =>
    simulated(async (run) => {
      const queue = new WorkQueue(run.client(), "q");
      await Promise.all(numbers(1000).map((id) => queue.add("", { id, ...ordered })));
      const log: string[] = [];
      await queue.work(({ id }) => log.push(id)).ready;
      const cancelled = await queue.cancelKey(key);
      await run.sleep(3000);
      expect([log, cancelled > 900]).toEqual([numbers(1000 - cancelled), true]);
    }));

  it("leaves the first jobs and their blocked key if it fails halfway", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client, "q", quiet);
    await Promise.all(numbers(150).map((id) => queue.add("", { id, ...ordered })));
    await using _worker = queue.work(() => Promise.reject(new NonRetryableError("down")));
    await eventually("the first job is dead", async () => (await queue.counts()).dead === 1);
    await using client = faultyClient(etcd, { loseAnswer: (path) => path.endsWith("/Txn") });
    await expect(new WorkQueue(client, "q").cancelKey(key)).rejects.toThrow("lost");
    expect((await listed(queue)).map(({ id }) => id).toSorted()).toEqual(numbers(50).toSorted());
  });

  it("fits a low --max-txn-ops", async () => {
    await using etcd = await startTestEtcd({ config: { maxTxnOps: 8 } });
    const queue = new WorkQueue(etcd.client, "q");
    for (const id of numbers(20)) await queue.add("", { id, ...ordered });
    expect([await queue.cancelKey(key), (await queue.counts()).waiting]).toEqual([20, 0]);
  });
});

describe.each([undefined, key])("the retries of jobs with the key %s keep their order", (key) => {
  it("if they are due at the same time", () =>
    simulated(async (run) => {
      const queue = new WorkQueue(run.client(), "q", quiet);
      await Promise.all(numbers(12).map((id) => queue.add("", { id, key })));
      const runAt = new Date(Date.now() + 1000);
      const log: string[] = [];
      queue.work(({ id, attempt }) => (attempt > 1 ? log.push(id) : Promise.reject(new RetryAfterError("429", { runAt }))));
      await run.sleep(2000);
      expect(log).toEqual(numbers(12));
    }));

  it.each(["deadLetters", "deadLetters during a pause", "list"])("if they come from %s", (source) =>
    simulated(async (run) => {
      const queue = new WorkQueue(run.client(), "q", quiet);
      const values = numbers(source === "deadLetters" ? 40 : 12);
      await Promise.all(values.map((value) => queue.add(value, { key, id: source === "deadLetters" ? undefined : value })));
      let log: string[] | undefined;
      queue.work(({ value }) => log?.push(value) ?? Promise.reject(new NonRetryableError("down")));
      await run.sleep(2000);
      log = [];
      if (source.endsWith("pause")) await queue.pause();
      for await (const job of source === "list" ? queue.list({ state: "dead" }) : await queue.deadLetters()) await queue.retry(job);
      await queue.resume();
      await run.sleep(2000);
      expect(log).toEqual(values);
    }),
  );
});

it("postpones a job without using an attempt or a redelivery, and without a report", () =>
  simulated(async (run) => {
    const errors: unknown[] = [];
    const queue = new WorkQueue(run.client(), "q", { attempts: 1, redeliveries: 0, onError: (error) => errors.push(error) });
    for (const id of "ab") await queue.add("", { id, ...ordered });
    const log: string[] = [];
    queue.work(({ id, attempt }) => {
      if (log.push(id + attempt) < 3) throw new RetryAfterError("over the limit", { delayMs: 1000, usesAttempt: false });
    });
    await run.sleep(500);
    expect(await queue.get("a")).toMatchObject({ state: "delayed", attempts: 0, error: undefined });
    await run.sleep(2500);
    expect([log, errors]).toEqual([["a1", "a1", "a1", "b1"], []]);
    expect(() => new RetryAfterError("", { delayMs: 1, usesAttempt: 0 as never })).toThrow(InvalidUseError);
  }));
