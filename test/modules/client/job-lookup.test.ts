/** Jobs by their IDs: lookups that do not scan the queue, and duplicates that a caller can detect. */
import { describe, expect, it } from "vitest";
import { stm, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { compare, type EtcdClient, type Op, op } from "../../../src/client/index.ts";
import { startTestEtcd, type TestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { faultyClient } from "./support.ts";

const quiet = { onError: () => undefined };
const PREFIX = "holdfast/queues/q/";

/** Returns the number of requests that finding the job takes. A scan of `ready` takes three or more. */
async function requestsFor(etcd: TestEtcd, id: string): Promise<number> {
  let requests = 0;
  await using client = faultyClient(etcd, { loseAnswer: () => ++requests < 0 });
  expect((await new WorkQueue(client, "q").get(id))?.id).toBe(id);
  return requests;
}

async function keysOfJobs(client: EtcdClient): Promise<string[]> {
  const { keys } = await client.keys(PREFIX, { prefix: true });
  return keys.map(({ key }) => key).filter((key) => !/added|workers|failures/.test(key));
}

describe("a lookup", { timeout: 60_000 }, () => {
  it("does not scan the queue for a job that was added in any way", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client, "q");
    const generated = await Promise.all([queue.add(""), queue.add(""), queue.add("", { delayMs: 60_000 })]);
    await queue.add("", { id: "add" });
    await queue.tryAdd("", { id: "tryAdd" });
    await queue.add("", { id: "looks-like-1-2" });
    const txn = etcd.client.txn().do(queue.addOp("", { id: "addOp" }));
    await txn.commit();
    const ids = [...generated, "add", "tryAdd", "looks-like-1-2", "addOp"];
    expect(await Promise.all(ids.map((id) => requestsFor(etcd, id)))).toEqual([1, 1, 1, 2, 2, 2, 2]);
    for (const id of ids) expect(await queue.reschedule(id, { delayMs: 5000 })).toBe(true);
    expect(await Promise.all(ids.map((id) => requestsFor(etcd, id)))).toEqual(ids.map(() => 2));
    for (const id of ids) expect(await queue.cancel(id)).toBe(true);
    expect(await keysOfJobs(etcd.client)).toEqual([]);
  });

  it("does not scan the queue for a job that has failed, was interrupted or was retried", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client, "q", { ...quiet, backoffMs: 3_600_000 });
    const strict = new WorkQueue(etcd.client, "q", { ...quiet, attempts: 1 });
    const ids: string[] = [];
    const reject = (): Promise<never> => Promise.reject(new Error("no route"));
    for (const [one, handler, state] of [
      [queue, reject, "delayed"],
      [strict, reject, "dead"],
      [queue, () => new Promise(() => undefined), "active"],
    ] as const) {
      const id = await one.add("");
      const worker = one.work(handler);
      await eventually(`the job is ${state}`, async () => (await one.get(id))?.state === state);
      await worker.close({ graceMs: 0 });
      ids.push(id);
    }
    expect(await queue.retry(ids[1] as string)).toBe(true);
    for (const id of ids) expect(await requestsFor(etcd, id)).toBeLessThanOrEqual(2);
    await queue.reschedule(ids[0] as string, { delayMs: 0 });
    await using _worker = queue.work(() => undefined);
    await eventually("no key is left", async () => (await keysOfJobs(etcd.client)).length === 0);
  });

  it("finds, reschedules and cancels the jobs of earlier releases, which have no hint", async () => {
    await using etcd = await startTestEtcd();
    const { client } = etcd;
    const put = (id: string) => op.put(`${PREFIX}ready/${"0".repeat(14)}7-0000/${id}`, '{"attempt":0,"failures":0}');
    await client
      .txn()
      .do(op.put(`${PREFIX}jobs/new`, "a"), put("new"), op.put(`${PREFIX}jobs/moved`, "b"))
      .commit();
    await client.txn().do(put("moved")).commit();
    const queue = new WorkQueue(client, "q");
    expect([(await queue.get("new"))?.value, (await queue.get("moved"))?.value]).toEqual(["a", "b"]);
    expect([await queue.reschedule("new", { delayMs: 1 }), await queue.cancel("new"), await queue.cancel("moved")]).not.toContain(false);
    expect(await keysOfJobs(client)).toEqual([]);
  });

  it("leaves hints out of a transaction that is too long with them", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client, "q");
    const add = (count: number): Promise<unknown> => {
      const ops = Array.from({ length: count }, (_, n) => queue.addOp("", { id: `${count}/${n}` }));
      return etcd.client
        .txn()
        .do(...ops)
        .commit();
    };
    await Promise.all([add(125), add(126)]);
    await expect(add(127)).rejects.toMatchObject({ reason: "too-many-ops" });
    expect([(await queue.counts()).waiting, await etcd.client.count(`${PREFIX}due/`, { prefix: true })]).toEqual([251, 125]);
    expect((await queue.get("126/5"))?.state).toBe("waiting");
  });
});

describe("tryAdd", { timeout: 60_000 }, () => {
  it("reports which of many concurrent jobs are duplicates, and keeps their first values", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client, "q");
    await queue.add("first", { id: "old" });
    const calls = ["a", "old", "b", "a"].map((id, at) => queue.tryAdd(`${at}`, { id }));
    expect(await Promise.all([queue.add("", { id: "c" }), ...calls])).toEqual(["c", true, false, true, false]);
    expect([(await queue.get("old"))?.value, (await queue.get("a"))?.value]).toEqual(["first", "0"]);
    // The receipts, and their notes of duplicates, must expire.
    const receipts = await etcd.client.range(`${PREFIX}added/`, { prefix: true });
    expect(new Set(receipts.kvs.map(({ lease }) => Boolean(lease)))).toEqual(new Set([true]));
    await expect(queue.tryAdd("", {} as never)).rejects.toThrow("tryAdd needs the option id");
  });

  it("reports the outcome of its first request if the response to that is lost", async () => {
    await using etcd = await startTestEtcd();
    let calls = 0;
    await using client = faultyClient(etcd, { loseAnswer: (path) => path.endsWith("/Txn") && ++calls % 2 === 1 });
    const queue = new WorkQueue(client, "q");
    expect(await queue.tryAdd("", { id: "a" })).toBe(true);
    expect(await Promise.all(["b", "a"].map((id) => queue.tryAdd("", { id })))).toEqual([true, false]);
    expect(calls).toBe(4);
  });

  it("fails, and reports no duplicate, if the response is lost and the receipt expires", async () => {
    await using etcd = await startTestEtcd();
    let state: "first" | "offline" | "online" = "first";
    await using client = faultyClient(etcd, {
      loseAnswer(path) {
        if (state !== "first" || !path.endsWith("/Txn")) return false;
        state = "offline";
        return true;
      },
      refuse: () => state === "offline",
    });
    const outcome = new WorkQueue(client, "q").tryAdd("", { id: "a" }).catch((error: unknown) => error);
    await eventually("the response is lost", () => state === "offline");
    for (const id of await etcd.client.leases.list()) await etcd.client.leases.revoke(id);
    state = "online";
    expect(await outcome).toMatchObject({ reason: "canceled" });
  });
});

describe("add with an ID that is in use", { timeout: 60_000 }, () => {
  it.each([{}, { key: "k" }, { key: "k", ordered: true }])(
    "rejects beside a dead job with %j, but not beside a waiting one",
    async (kind) => {
      await using etcd = await startTestEtcd();
      const queue = new WorkQueue(etcd.client, "q", { ...quiet, attempts: 1 });
      await queue.add("first", { id: "dead", ...kind });
      const worker = queue.work(() => Promise.reject(new Error("down")));
      await eventually("the job is dead", async () => (await queue.get("dead"))?.state === "dead");
      await worker.close();
      await queue.add("first", { id: "waiting" });
      // Enough for full batches, which must fit the limit on operations.
      const others = Array.from({ length: 250 }, (_, n) => `other-${n}`);
      const calls = ["dead", "waiting", ...others].map((id) => queue.add("second", { id }).catch((error) => error.reason));
      expect(await Promise.all(calls)).toEqual(["job-exists", "waiting", ...others]);
      expect([(await queue.get("dead"))?.value, (await queue.get("waiting"))?.value]).toEqual(["first", "first"]);
      await queue.discard("dead");
      expect(await queue.add("second", { id: "dead" })).toBe("dead");
    },
  );

  it("rejects in the handler of that job, but not elsewhere while the job runs", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client, "q", quiet);
    const add = (name: string): Promise<string> => new WorkQueue(etcd.client, name).add("", { id: "a" }).catch((error) => error.reason);
    await Promise.all([add("q"), add("other")]);
    const [inside, outside] = [Promise.withResolvers<string[]>(), Promise.withResolvers<void>()];
    await using _worker = queue.work(async () => {
      inside.resolve([await add("other"), await add("q")]);
      await outside.promise;
    });
    const outcomes = [...(await inside.promise), await add("q")];
    outside.resolve();
    expect(outcomes).toEqual(["a", "job-exists", "a"]);
  });
});

describe("addOp with an ID that is in use", { timeout: 60_000 }, () => {
  const reasonOf = (commit: Promise<unknown>): Promise<string> => commit.then(() => "committed").catch((error) => error.reason);

  it.each([{}, { key: "k" }, { key: "k", ordered: true }])("rejects the whole transaction beside a dead job with %j", async (kind) => {
    await using etcd = await startTestEtcd();
    const { client } = etcd;
    const queue = new WorkQueue(client, "q", { ...quiet, attempts: 1 });
    await queue.add("first", { id: "dead", ...kind });
    const worker = queue.work(() => Promise.reject(new Error("down")));
    await eventually("the job is dead", async () => (await queue.get("dead"))?.state === "dead");
    await worker.close();
    await queue.add("first", { id: "waiting" });
    const [dead, waiting] = [queue.addOp("second", { id: "dead" }), queue.addOp("second", { id: "waiting" })];
    const order = client.namespace("shop/").txn().do(op.put("order", ""), waiting);
    // These leave no operations for a check within the transaction.
    const many = Array.from({ length: 123 }, (_, n) => op.put(`key-${n}`, ""));
    await expect(order.do(dead).commit()).rejects.toThrow('the job with the ID "dead" is dead');
    expect(await reasonOf(order.do(dead, ...many).commit())).toBe("job-exists");
    expect(await reasonOf(stm(client, (tx) => tx.do(op.put("shop/order", new Uint8Array()), dead)))).toBe("job-exists");
    expect(await client.count("shop/", { prefix: true })).toBe(0);
    expect(await reasonOf(order.else(dead).commit())).toBe("committed");
    expect(await reasonOf(order.else(dead, ...many).commit())).toBe("committed");
    const nested = (branches: { do: Op[] } | { else: Op[] }): Promise<string> =>
      reasonOf(order.do(op.txn({ if: [compare.exists("order")], ...branches }), ...many.slice(3)).commit());
    expect([await nested({ do: [dead] }), await nested({ else: [dead] })]).toEqual(["job-exists", "committed"]);
    await queue.discard("dead");
    await order.do(dead).commit();
    expect([(await queue.get("dead"))?.value, (await queue.get("waiting"))?.value]).toEqual(["second", "first"]);
  });

  it("rejects in the handler of that job, except in its finish", async () => {
    await using etcd = await startTestEtcd();
    const queue = new WorkQueue(etcd.client, "q", quiet);
    await queue.add("first", { id: "a" });
    const outcomes = Promise.withResolvers<string[]>();
    await using _worker = queue.work(async ({ id, finish }) => {
      const successor = queue.addOp("second", { id, delayMs: 600_000 });
      outcomes.resolve([await reasonOf(etcd.client.txn().do(successor).commit()), await reasonOf(finish(successor))]);
    });
    expect([await outcomes.promise, (await queue.get("a"))?.value]).toEqual([["job-exists", "committed"], "second"]);
  });
});
