/** Counts requests instead of log entries, because etcd logs every transaction that could write. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import {
  Counter,
  openSession,
  PriorityQueue,
  Queue,
  RateLimiter,
  Sequence,
  stm,
  type Transaction,
  withLock,
} from "../../../src/client/concurrency/index.ts";
import { createClient, type EtcdClient } from "../../../src/client/index.ts";
import { startTestEtcd, useTestEtcd } from "../../../src/testing/index.ts";
import { type Faults, failureOf, faultyClient } from "./support.ts";

const etcd = useTestEtcd({ before: beforeAll, after: afterAll });
const CALLS = 30;

function connect(name: string, faults: Faults): EtcdClient {
  const client = faultyClient(etcd(), faults);
  onTestFinished(() => client.close());
  return client.namespace(`${name}/`);
}

/** Each call creates its own object, and returns a result that no other call may return. */
const RECIPES: readonly [string, number, (client: EtcdClient, index: number) => Promise<unknown>][] = [
  ["PriorityQueue.enqueue", 2, (client) => new PriorityQueue(client, "q").enqueue("", 1)],
  ["Queue.dequeue", 3, (client) => new Queue(client, "q").enqueue("").then(async () => (await new Queue(client, "q").dequeue()).key)],
  [
    "Queue.tryDequeue",
    3,
    (client) => new Queue(client, "q").enqueue("").then(async () => (await new Queue(client, "q").tryDequeue())?.key),
  ],
  ["Counter", 1, (client) => new Counter(client, "n").add(1)],
  ["Sequence", 1, (client) => new Sequence(client, "n").next()],
  ["RateLimiter", 5, async (client) => (await new RateLimiter(client, "r", { limit: CALLS, windowMs: 600_000 }).consume("k")).remaining],
  ["withLock", 6, (client) => withLock(client, "l", ({ token }) => token)],
  [
    "stm with a shared second key",
    10,
    async (client, index) => {
      const { value } = await stm(client, async (tx) => {
        await tx.get(`own/${index}`);
        const total = Number((await tx.get("total")) ?? 0);
        tx.put("total", String(total + 1));
        return total;
      });
      return value;
    },
  ],
  [
    "DoubleBarrier",
    9,
    async (client, index) => {
      const barrier = (await openSession(client)).doubleBarrier("b", CALLS);
      await barrier.enter();
      await barrier.leave();
      return index;
    },
  ],
];

describe("concurrent calls on one key", { timeout: 30_000 }, () => {
  it.each(RECIPES)("%s sends at most %i requests for each", async (name, limit, call) => {
    let requests = 0;
    const loseAnswer = (): boolean => {
      requests += 1;
      return false;
    };
    const client = connect(name, { loseAnswer });
    const results = await Promise.all(Array.from({ length: CALLS }, (_, index) => call(client, index)));
    expect(new Set(results).size).toBe(CALLS);
    expect(requests).toBeLessThanOrEqual(limit * CALLS);
  });

  it("do not deadlock if one stm runs inside another", async () => {
    const client = connect("nested", {});
    const increment = async (tx: Transaction, key: string): Promise<void> => tx.put(key, String(Number((await tx.get(key)) ?? 0) + 1));
    const options = { timeoutMs: 20_000 };
    const nextId = (): Promise<unknown> => stm(client, (tx) => increment(tx, "ids"), options);
    const order = (isNested: boolean): Promise<unknown> =>
      stm(client, (tx) => increment(tx, "total").then(() => (isNested ? nextId() : increment(tx, "ids"))), options);
    const calls = [...Array.from({ length: 20 }, (_, at) => order(at % 2 === 0)), ...Array.from({ length: 40 }, nextId)];
    await Promise.all([...calls, etcd().advance(21_000)]);
    expect((await client.get("total"))?.value).toBe("20");
  });

  it.each([
    ["first read", "config"],
    ["write", "total"],
  ])("do not deadlock under fake timers if a nested stm writes the key of the outer one's %s", async (_, key) => {
    await using server = await startTestEtcd({ listen: true });
    await using client = createClient({ endpoints: server.endpoints });
    await client.get("config");
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    onTestFinished(() => void vi.useRealTimers());
    const afterTwoConflicts = (read: string, written: string, then: () => unknown): Promise<unknown> => {
      let attempts = 0;
      return stm(client, async (tx) => {
        await tx.get(read);
        tx.put(written, "");
        attempts += 1;
        if (attempts <= 2) await server.client.put(read, "");
        else if (attempts === 3) await then();
      });
    };
    const outer = afterTwoConflicts("config", "total", () => afterTwoConflicts("ids", key, () => undefined));
    expect(await outer).toMatchObject({ attempts: 4 });
  });

  it.each([undefined, 60_000])("share one commit if they add to a counter, with the timeout %s", async (timeoutMs) => {
    const client = connect(`shared ${timeoutMs}`, {});
    const sums = await Promise.all(Array.from({ length: 1000 }, () => new Counter(client, "n").add(2, { timeoutMs })));
    expect(sums).toEqual(sums.map((_, index) => 2 * index + 2));
    expect(await client.get("n")).toMatchObject({ value: "2000", version: 1 });
  });

  it("fail alone if they would overflow a counter", async () => {
    const counter = new Counter(connect("overflow", {}), "n");
    const calls = [counter.add(1), failureOf(counter.add(Number.MAX_SAFE_INTEGER)), counter.add(1)];
    expect(await Promise.all(calls)).toMatchObject([1, { reason: "invalid-use" }, 2]);
    expect(await Promise.all([counter.add(1), counter.add(-1)])).toEqual([3, 2]);
  });

  it("time out or are canceled in the queue, without effect on the others", async () => {
    let isDown = true;
    const counter = new Counter(connect("queued", { refuse: () => isDown }), "n");
    const stop = new AbortController();
    const first = counter.add(1);
    const failures = [counter.add(10, { timeoutMs: 5 }), counter.add(100, { signal: stop.signal })].map(failureOf);
    const last = counter.add(1);
    stop.abort();
    expect((await Promise.all(failures)).map(({ reason }) => reason)).toEqual(["deadline-exceeded", "canceled"]);
    isDown = false;
    expect((await Promise.all([first, last])).sort()).toEqual([1, 2]);
  });

  it("fail together in an outage, not one timeout after another", async () => {
    const counter = new Counter(connect("outage", { refuse: () => true }), "n");
    const reasons: string[] = [];
    for (let i = 0; i < 5; i++) void failureOf(counter.add(1)).then(({ reason }) => reasons.push(reason));
    await etcd().advance(18_000);
    expect(reasons).toEqual(Array(5).fill("deadline-exceeded"));
  });
});
