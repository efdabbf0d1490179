/** A client on the leader needs less time from its read to its write than one on a follower. */
import { describe, expect, it } from "vitest";
import { Collection, Counter, RateLimiter, Sequence, stm } from "../../../src/client/concurrency/index.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { compare, createClient, type EtcdClient, json, op } from "../../../src/client/index.ts";
import { type FaultRun, faultRun, startTestCluster, startTestEtcd } from "../../../src/testing/index.ts";
import { TcpProxy } from "../../support/tcp-proxy.ts";

const CALLS = 600;
const FORWARDING_MS = 4;
const LIMIT = 1_000_000;

/** Each returns a function that draws the next of the numbers 1, 2, 3 and so on. */
const RECIPES: Record<string, (client: EtcdClient) => () => Promise<number>> = {
  Counter: (client) => () => new Counter(client, "n").add(1),
  Sequence: (client) => {
    const sequence = new Sequence(client, "n");
    return () => sequence.next();
  },
  RateLimiter: (client) => {
    const limiter = new RateLimiter(client, "r", { limit: LIMIT, windowMs: 600_000, timeoutMs: 60_000 });
    return async () => LIMIT - (await limiter.consume("k")).remaining;
  },
};

const visitsOf = (client: EtcdClient, indexes = {}) =>
  new Collection(client, "visits", { codec: json<{ id: number; n: number }>(), id: ({ id }) => id, indexes });
const visit = (record: { id: number; n: number }) => ({ ...record, n: record.n + 1 });

/** The same in `stm`, where an attempt takes several requests. */
const TRANSACTIONS: typeof RECIPES = {
  "plain key": (client) => async () => {
    const { value } = await stm(client, async (tx) => {
      const n = Number((await tx.get("n")) ?? 0) + 1;
      tx.put("n", String(n));
      return n;
    });
    return value;
  },
  addIn: (client) => async () => (await stm(client, (tx) => new Counter(client, "n").addIn(tx, 1))).value,
  update: (client) => {
    const visits = visitsOf(client);
    return async () => (await visits.update(0, visit))?.n ?? 0;
  },
};

/** Returns how many numbers each of `draws` got, and checks that none was skipped or repeated. */
async function compete(draws: readonly (() => Promise<number>)[], callers: number): Promise<number[]> {
  const numbers: number[] = [];
  const run = async (draw: () => Promise<number>): Promise<number> => {
    let count = 0;
    const loop = async (): Promise<void> => {
      for (; numbers.length < CALLS * callers; count++) numbers.push(await draw());
    };
    await Promise.all(Array.from({ length: callers }, loop));
    return count;
  };
  const counts = await Promise.all(draws.map(run));
  expect(numbers.sort((a, b) => a - b)).toEqual(numbers.map((_, index) => index + 1));
  return counts;
}

/** Shares depend on timing, so they are measured in simulated time, with a fixed extra delay. */
function onFollower(run: FaultRun): EtcdClient {
  const client = run.client();
  const unary = client.caller.unary.bind(client.caller);
  client.caller.unary = (...call) => run.sleep(FORWARDING_MS).then(() => unary(...call));
  return client;
}

it("a Counter leaves a frozen member after one timeout", { timeout: 60_000 }, async () => {
  await using etcd = await startTestEtcd({ listen: true });
  await using first = await TcpProxy.to(etcd.endpoints[0] as string);
  await using second = await TcpProxy.to(etcd.endpoints[0] as string);
  await using client = createClient({ endpoints: [first.url, second.url], transport: grpc() });
  const counter = new Counter(client, "n");
  await counter.value();
  const { endpoint } = client.caller.endpoints.pick().channel;
  (endpoint === first.url ? first : second).freeze();
  await expect(counter.add(1, { timeoutMs: 200 })).rejects.toMatchObject({ reason: "deadline-exceeded" });
  expect(client.caller.endpoints.pick().channel.endpoint).not.toBe(endpoint);
  expect(await counter.add(1)).toBe(1);
});

describe("three equally loaded replicas", { timeout: 180_000 }, () => {
  for (const [name, recipe] of Object.entries(RECIPES)) {
    it.each([1, 4])(`each get half of an equal share of a ${name}, with %i callers`, async (callers) => {
      const body = (run: FaultRun): Promise<number[]> => compete([run.client(), onFollower(run), onFollower(run)].map(recipe), callers);
      const { value: counts } = await faultRun({ seed: 1, faults: [], body });
      expect(Math.min(...counts), `the shares are ${counts}`).toBeGreaterThanOrEqual((CALLS * callers) / 6);
    });
  }

  for (const [name, recipe] of Object.entries(TRANSACTIONS)) {
    it.each(name === "update" ? [1, 4] : [1])(`each get half of an equal share in stm: ${name}, with %i callers`, async (callers) => {
      const body = async (run: FaultRun): Promise<number[]> => {
        await visitsOf(run.client()).put({ id: 0, n: 0 });
        return compete([run.client(), onFollower(run), onFollower(run)].map(recipe), callers);
      };
      const { value: counts } = await faultRun({ seed: 1, faults: [], body });
      expect(Math.min(...counts), `the shares are ${counts}`).toBeGreaterThanOrEqual((CALLS * callers) / 6);
    });
  }

  it("count correctly beside a plain compare-and-swap loop, which older clients use", async () => {
    await using cluster = await startTestCluster();
    const [old, ...clients] = cluster.names.map((member) => cluster.newClient(member)) as [EtcdClient, ...EtcdClient[]];
    const plain = async (): Promise<number> => {
      for (;;) {
        const kv = await old.get("n");
        const next = Number(kv?.value ?? 0) + 1;
        const unchanged = compare.modRevision("n", "=", kv?.modRevision ?? 0);
        if (
          (
            await old
              .txn()
              .if(unchanged)
              .do(op.put("n", `${next}`))
              .commit()
          ).succeeded
        )
          return next;
      }
    };
    const counts = await compete([plain, ...clients.map((client) => () => new Counter(client, "n").add(1))], 1);
    expect((await old.get("n"))?.value).toBe(`${counts.reduce((sum, count) => sum + count)}`);
  });
});

it("a follower fills an index while the leader keeps updating some records", { timeout: 60_000 }, async () => {
  const body = async (run: FaultRun): Promise<number> => {
    const busy = visitsOf(run.client());
    for (let id = 0; id < 20; id += 1) await busy.put({ id, n: 0 });
    let isFilled = false;
    const updating = [5, 15].map(async (id) => {
      while (!isFilled) await busy.update(id, visit);
    });
    try {
      return (await visitsOf(onFollower(run), { n: { key: "id" } }).page({ index: "n" as never, timeoutMs: 5000 })).records.length;
    } finally {
      isFilled = true;
      await Promise.all(updating);
    }
  };
  expect((await faultRun({ seed: 1, faults: [], body })).value).toBe(20);
});

it("stm touches no key for conflicts within one connection", { timeout: 60_000 }, async () => {
  await using etcd = await startTestEtcd();
  const draw = (TRANSACTIONS.addIn as (typeof RECIPES)[string])(etcd.client);
  await Promise.all(Array.from({ length: 200 }, draw));
  expect(await etcd.client.get("n")).toMatchObject({ value: "200", version: 200 });
});
