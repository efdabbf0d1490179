/** Jobs that run one at a time for each key. */
import { describe, expect, it, vi } from "vitest";
import { WorkQueue } from "../../../src/client/concurrency/index.ts";
import { InvalidUseError } from "../../../src/client/index.ts";
import { LINES_MAX, LineHeads } from "../../../src/client/jobs/line-heads.ts";
import { type FaultRun, faultRun, startTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";

const quiet = { onError: () => undefined };
const key = "customer/7 é";
async function simulated(body: (run: FaultRun) => Promise<void>): Promise<void> {
  await faultRun({ seed: 1, members: 1, faults: [], body });
}

describe("jobs with a key", { timeout: 120_000 }, () => {
  it("run in order and one at a time on several workers, and leave no keys", () =>
    simulated(async (run) => {
      const client = run.client();
      const queue = new WorkQueue(client, "q");
      const log: string[] = [];
      for (const _ of "123")
        new WorkQueue(run.client(), "q").work(
          async (job) => {
            log.push(job.key === key ? job.value : "?");
            await run.sleep(100);
            log.push(job.value);
            if (job.value === "a") await job.finish(queue.addOp("z", { key, id: job.id, delayMs: 2000 }));
          },
          { concurrency: 4 },
        );
      await client.txn().do(queue.addOp("a", { key }), queue.addOp("b", { key })).commit();
      await Promise.all([..."cde"].map((value) => queue.add(value, { key })));
      await run.sleep(5000);
      expect(log.join("")).toBe("aabbccddeezz");
      const { keys } = await client.keys("holdfast/", { prefix: true });
      expect(keys.filter((one) => !/\/(added|workers)\//.test(one.key))).toEqual([]);
    }));

  it.each([
    ["fails", "a b c a"],
    ["crashes", "a a b c"],
    ["times out", "a returned b c a"],
  ])("if the first one %s, the order is %s", (fault, expected) =>
    simulated(async (run) => {
      const log: string[] = [];
      const queue = new WorkQueue(run.client(), "q");
      for (const id of "abc") await queue.add("", { id, key });
      for (const client of [run.client(), run.client()])
        new WorkQueue(client, "q", { ...quiet, ttlSeconds: 3 }).work(
          async ({ id }) => {
            if (log.push(id) > 1) return;
            if (fault === "fails") throw new Error("planned");
            if (fault === "crashes") client.close();
            else await run.sleep(3000).then(() => log.push("returned"));
          },
          { timeoutMs: 500, concurrency: 2 },
        );
      await run.sleep(10_000);
      expect(log.join(" ")).toBe(expected);
    }),
  );

  it("can be looked up, rescheduled, canceled, retried and discarded", () =>
    simulated(async (run) => {
      const queue = new WorkQueue(run.client(), "q", { ...quiet, attempts: 1 });
      for (const id of "xacd") await queue.add(id, { id, key });
      await queue.add("", { id: "b" });
      expect([await queue.tryAdd("", { id: "a" }), await queue.tryAdd("", { id: "b", key })]).toEqual([false, false]);
      expect([await queue.cancel("x"), await queue.reschedule("d", { delayMs: 60_000 })]).toEqual([true, true]);
      const worker = queue.work(() => run.sleep(1000).then(() => Promise.reject(new Error("no"))), { concurrency: 4 });
      await run.sleep(700);
      expect(await queue.counts()).toMatchObject({ waiting: 1, delayed: 1, active: 2 });
      const states = ["active", "waiting", "delayed"].map((state) => ({ state, key }));
      expect(await Promise.all([..."acd"].map((id) => queue.get(id)))).toMatchObject(states);
      await run.sleep(3000);
      await worker.close();
      expect(await queue.deadLetters({ limit: 2 })).toMatchObject([{ id: "a", key }, { id: "b" }]);
      expect(await queue.deadLetters({ after: "b" })).toMatchObject([{ id: "c", key }]);
      expect([await queue.retry("a"), await queue.retry("a"), await queue.discard("c")]).toEqual([true, false, true]);
      expect([await queue.get("a"), await queue.get("c")]).toMatchObject([{ state: "waiting", key, attempts: 0 }, undefined]);
      for (const bad of ["", 7, null, "\ud800", "x".repeat(257)])
        await expect(queue.add("", { key: bad as string })).rejects.toThrow(InvalidUseError);
    }));

  it("do not wait behind the backlog of another key, or of jobs without one", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client, "q");
    await Promise.all(Array.from({ length: 1400 }, (_, at) => queue.add("backlog", at % 2 === 0 ? { key: "a" } : {})));
    await queue.add("other", { key: "b" });
    const seen: string[] = [];
    await using _worker = queue.work(({ value }) => seen.push(value));
    await eventually(() => seen.includes("other"));
    expect(seen.indexOf("other")).toBeLessThan(50);
  });

  it("alternate with jobs without a key", () =>
    simulated(async (run) => {
      const queue = new WorkQueue(run.client(), "q");
      for (const one of "abcd") await Promise.all([queue.add("k", { key: one }), queue.add("-")]);
      let log = "";
      queue.work(({ value }) => run.sleep(500).then(() => (log += value)));
      await run.sleep(10_000);
      expect(log).toMatch(/^(?:(?:k-){4}|(?:-k){4})$/);
    }));

  it("run and are counted with a low limit of operations", async () => {
    await using etcd = await startTestEtcd({ config: { maxTxnOps: 6 } });
    const queue = new WorkQueue(etcd.client, "q");
    await Promise.all([..."abcdefgh"].map((one) => queue.add("", { key: one })));
    expect(await queue.counts()).toMatchObject({ waiting: 8 });
    await using _worker = queue.work(() => undefined);
    await eventually(async () => (await queue.counts()).waiting === 0);
  });

  it("all run if there are more keys than a worker remembers", async () => {
    await using etcd = await startTestEtcd();
    using refresh = vi.spyOn(LineHeads.prototype, "refresh");
    const queue = new WorkQueue(etcd.client, "q");
    const count = LINES_MAX + 600;
    let [done, most] = [0, 0];
    let added: Promise<unknown> | undefined;
    await using worker = queue.work(
      async () => {
        await added;
        most = Math.max(most, (refresh.mock.contexts[0] as LineHeads).size);
        done += 1;
      },
      { concurrency: 100 },
    );
    await worker.ready;
    added = Promise.all(Array.from({ length: count }, (_, at) => queue.add("", { key: String(at) })));
    await eventually("all jobs have run", () => done === count);
    expect(most).toBeLessThanOrEqual(LINES_MAX);
  });
});
