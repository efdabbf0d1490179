import { afterAll, beforeAll, describe, expect, expectTypeOf, it } from "vitest";
import { z } from "zod";
import { Collection, Counter, DuplicateError, type Job, stm, type Transaction, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { compare, op } from "../../../src/client/index.ts";
import { faultRun, startTestCluster, useTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf, faultyClient } from "./support.ts";

const etcd = useTestEtcd({ before: beforeAll, after: afterAll });

describe("a write during the commit", () => {
  it.each<[string, (tx: Transaction) => void]>([
    ["put", (tx) => tx.put("late", "")],
    ["delete", (tx) => tx.delete("late")],
    ["do", (tx) => tx.do(op.delete("late"))],
  ])("throws from %s", async (_, write) => {
    let transaction: Transaction;
    let late: Promise<unknown> | undefined;
    const loseAnswer = (): boolean => {
      late = (async () => write(transaction))().catch((error) => error);
      return false;
    };
    await using client = faultyClient(etcd(), { loseAnswer });
    await stm(client, (tx) => {
      transaction = tx;
      tx.put("order", "");
    });
    expect(await late).toMatchObject({ reason: "invalid-use", message: expect.stringContaining("await") });
  });
});

describe("keepLease", () => {
  it("keeps the stored key's lease", async () => {
    const { client } = etcd();
    await client.put("session", "new", { ttlSeconds: 60 });
    const lease = (await client.get("session"))?.lease;
    await stm(client, (tx) => tx.put("session", "verified", { keepLease: true }));
    expect(await client.get("session")).toMatchObject({ value: "verified", lease });
  });

  it("keeps the TTL of the transaction's own write", async () => {
    await stm(etcd().client, (tx) => {
      tx.put("own", "1", { ttlSeconds: 60 });
      tx.put("own", "2", { keepLease: true });
      tx.put("own", "3", { keepLease: true });
    });
    expect(await etcd().client.get("own")).toMatchObject({ value: "3", lease: expect.toSatisfy((lease) => lease !== 0n) });
  });

  it("rejects a key that is missing, or that the transaction has deleted", async () => {
    const { client } = etcd();
    await client.put("deleted", "");
    for (const key of ["missing", "deleted"]) {
      const writing = stm(client, (tx) => {
        tx.delete("deleted");
        tx.put(key, "", { keepLease: true });
      });
      expect((await failureOf(writing)).reason).toBe("key-not-found");
    }
  });
});

describe("retries", { timeout: 30_000 }, () => {
  it("all end without a quorum", async () => {
    await using cluster = await startTestCluster();
    const leader = await cluster.leader();
    const others = cluster.names.filter((name) => name !== leader);
    const client = cluster.newClient(leader);
    let [runs, ended] = [0, 0];
    const sell = async (tx: Transaction): Promise<void> => {
      const sold = Number((await tx.get("sold")) ?? 0);
      if (++runs === 202) cluster.partition([leader], others);
      tx.put("sold", String(sold + 1));
    };
    for (let i = 0; i < 200; i++) void Promise.allSettled([stm(client, sell)]).then(() => ended++);
    await eventually("the retries have begun", () => runs >= 202);
    for (let i = 0; i < 18; i++) await cluster.advance(5000);
    expect(ended).toBe(200);
  });

  it("run concurrently if they only read the same key", async () => {
    const { client } = etcd();
    let [reads, retries] = [0, 0];
    const changed = eventually("all have read", () => reads >= 100).then(() => client.put("config", ""));
    const calls = Array.from({ length: 100 }, (_, index) =>
      stm(client, async (tx) => {
        const isRetry = (await tx.get("config")) !== undefined;
        tx.put(`result/${index}`, "");
        reads += 1;
        if (!isRetry) return void (await changed);
        retries += 1;
        await eventually("all retries run", () => retries === 100);
      }),
    );
    expect((await Promise.all(calls)).map(({ attempts }) => attempts)).toEqual(Array(100).fill(2));
  });

  it("run one at a time if they write into a range that they read", async () => {
    const add = (index: number) => stm(etcd().client, async (tx) => tx.put(`team/${index}`, `${(await tx.range("team/")).length}`));
    const results = await Promise.all(Array.from({ length: 20 }, (_, index) => add(index)));
    expect(results.reduce((sum, { attempts }) => sum + attempts, 0)).toBeLessThan(60);
  });

  it("follow the compaction of the transaction's revision, but not the function's own error", async () => {
    const { client } = etcd();
    const compact = async (): Promise<unknown> => client.compact((await client.put("filler", "")).revision);
    let runs = 0;
    const overtaken = await stm(client, async (tx) => {
      await tx.get("a");
      if (++runs === 1) await compact();
      await tx.get("b");
    });
    expect(overtaken.attempts).toBe(2);
    const own = stm(client, (tx) => tx.get("a").then(() => client.get("a", { revision: 1 })), { attemptsMax: 3 });
    expect((await failureOf(own)).reason).toBe("compacted");
  });
});

const NOT_AWAITED = { reason: "invalid-use", message: expect.stringContaining("nothing was written") };
let names = 0;

/** A new namespace with the key "a", and a collection with the record "day". */
async function shop() {
  const client = etcd().client.namespace(`shop-${names++}/`);
  const schema = z.object({ id: z.string(), code: z.string(), door: z.string().optional(), seats: z.number().default(1) });
  const indexes = { code: { key: "code", unique: true }, door: { key: "door", unique: true } } as const;
  const bookings = new Collection(client, "bookings", { schema, id: ({ id }) => id, indexes });
  await client.put("a", "0");
  await bookings.create({ id: "day", code: "d" });
  await bookings.indexed();
  return { client, bookings, counter: new Counter(client, "n"), schema };
}
type Shop = Awaited<ReturnType<typeof shop>>;

describe("a missing await", () => {
  const load = async (tx: Transaction): Promise<unknown> => await tx.get("a");
  const later = async (tx: Transaction): Promise<void> => {
    for (let level = 0; level < 20; level++) await load(tx);
    tx.put("b", "");
  };

  it.each<[string, (tx: Transaction, shop: Shop) => Promise<unknown>]>([
    ["a put of a record", (tx, { bookings }) => bookings.in(tx).put({ id: "noon", code: "n", seats: 1 })],
    ["an addition", (tx, { counter }) => counter.addIn(tx, 1)],
    ["a function that reads a key", (tx) => tx.get("b").then(() => tx.put("b", ""))],
    ["a function that reads a range", (tx) => tx.range("b").then(() => tx.put("b", ""))],
    ["a function that needs no further request", later],
    [
      "a function between two calls",
      (tx) =>
        Array.from({ length: 50 })
          .reduce<Promise<unknown>>((last) => last.then(), Promise.resolve())
          .then(() => tx.put("b", "")),
    ],
  ])("of %s commits nothing", async (_, start) => {
    const parts = await shop();
    const writing = stm(parts.client, async (tx) => {
      await load(tx);
      await parts.bookings.in(tx).delete("day");
      start(tx, parts).catch(() => undefined);
    });
    expect(await failureOf(writing)).toMatchObject(NOT_AWAITED);
    expect(await parts.bookings.get("day")).toBeDefined();
  });

  it("of a write that has already failed commits nothing, and reports that failure", async () => {
    const { client, bookings } = await shop();
    const writing = stm(client, async (tx) => {
      void bookings.in(tx).create({ id: "noon", code: "d" });
      await bookings.in(tx).delete("day");
    });
    expect(await failureOf(writing)).toBeInstanceOf(DuplicateError);
    expect(await bookings.get("day")).toBeDefined();
  });

  it("is not assumed if the function handles a failure", async () => {
    const { client, bookings } = await shop();
    await bookings.create({ id: "night", code: "n", door: "1" });
    for (const taken of [{ code: "d" }, { code: "d", door: "2" }, { code: "x", door: "1" }, { code: "d", door: "1" }]) {
      const { value } = await stm(client, async (tx) => {
        tx.put("a", "tried");
        return bookings
          .in(tx)
          .create({ id: "noon", ...taken })
          .catch((error: unknown) => error);
      });
      expect(value).toBeInstanceOf(DuplicateError);
    }
    expect(await client.get("a")).toMatchObject({ value: "tried" });
  });

  it.each<[string, (job: Job, shop: Shop) => unknown, string | undefined]>([
    ["in finishWith", (job, { bookings }) => job.finishWith((tx) => void bookings.in(tx).delete("day")), "nothing was written"],
    ["of finishWith", (job, { bookings }) => void job.finishWith((tx) => bookings.in(tx).delete("day")), undefined],
    [
      "of a finishWith that fails",
      (job, { bookings }) => void job.finishWith((tx) => bookings.in(tx).create({ id: "day", code: "x" })),
      "already has a record",
    ],
  ])("%s ends the job only together with its writes", async (_, handle, message) => {
    const parts = await shop();
    const errors: unknown[] = [];
    const queue = new WorkQueue(parts.client, "mails", { attempts: 1, onError: (error) => errors.push(error) });
    await queue.add("job");
    await using _worker = await queue.work((job) => handle(job, parts));
    const dead = message === undefined ? 0 : 1;
    await eventually("the job has ended", async () => expect(await queue.counts()).toMatchObject({ waiting: 0, active: 0, dead }));
    expect((await parts.bookings.get("day")) !== undefined).toBe(dead === 1);
    expect(errors.map(String)).toEqual(message === undefined ? [] : [expect.stringContaining(message)]);
  });
});

describe("a write through the client", () => {
  it.each<[string, (tx: Transaction, shop: Shop) => Promise<unknown>, (shop: Shop) => Promise<unknown>]>([
    ["a key that was read", (tx) => tx.get("a"), ({ client }) => client.put("a", "1")],
    ["a key that is written", (tx) => tx.get("c"), ({ client }) => client.put("b", "1")],
    ["a range that was read", (tx) => tx.range("a"), ({ client }) => client.put("a/1", "")],
    ["a prefix", (tx) => tx.get("a"), ({ client }) => client.delete("", { prefix: true })],
    [
      "a record",
      (tx, { bookings }) => bookings.in(tx).get("day"),
      ({ bookings }) => bookings.update("day", (day) => ({ ...day, seats: day.seats + 1 })),
    ],
    ["a counter", (tx, { counter }) => counter.addIn(tx, 1), ({ counter }) => counter.add(1)],
  ])("to %s ends the transaction instead of being repeated", async (_, read, write) => {
    const parts = await shop();
    let writes = 0;
    const run = async (tx: Transaction): Promise<void> => {
      await read(tx, parts);
      await write(parts);
      writes += 1;
      tx.put("b", "2");
    };
    const error = await failureOf(stm(parts.client, run, { attemptsMax: 3 }));
    expect([writes, error]).toMatchObject([1, { reason: "invalid-use", message: expect.stringContaining("through the client") }]);
  });

  it("to a new key in each run ends the transaction after two", async () => {
    const { client } = await shop();
    let runs = 0;
    const run = async (tx: Transaction): Promise<void> => {
      tx.put("b", `${(await tx.range("a")).length}`);
      await client.put(`a/${runs++}`, "");
    };
    const error = await failureOf(stm(client, run, { attemptsMax: 5 }));
    expect([runs, error.reason]).toEqual([2, "invalid-use"]);
  });

  it("may create a missing key once", async () => {
    const { client } = await shop();
    const { attempts } = await stm(client, async (tx) => {
      if ((await tx.get("c")) === undefined) await client.put("c", "");
      tx.put("b", "");
    });
    expect(attempts).toBe(2);
  });

  it("is retried if it is another task's, has had no effect, precedes the reads or goes to another key", async () => {
    const { client } = await shop();
    const [hasRead, rival] = [Promise.withResolvers<void>(), Promise.withResolvers<unknown>()];
    rival.resolve(hasRead.promise.then(() => client.put("a", "1")));
    const { attempts } = await stm(client, async (tx) => {
      await client.put("first", "");
      tx.put("b", `${await tx.get("a")}${await tx.get("first")}`);
      await client.put("log", "");
      await client.txn().if(compare.exists("none")).do(op.put("a", "2")).commit();
      hasRead.resolve();
      await rival.promise;
    });
    expect([attempts, (await client.get("b"))?.value]).toEqual([2, "1"]);
  });

  it("is not that of a backfill which the function has started", async () => {
    const { client, schema } = await shop();
    const bookings = new Collection(client, "bookings", { schema, id: ({ id }) => id, indexes: { seats: { key: "seats" } } });
    const { attempts } = await stm(client, async (tx) => {
      await bookings.in(tx).update("day", (day) => ({ ...day, seats: 2 }));
      await bookings.indexed();
    });
    expect(attempts).toBe(2);
  });
});

it("create takes the schema's input, and returns the stored record", async () => {
  const { client, bookings } = await shop();
  const created = await bookings.create({ id: "noon", code: "n" });
  expectTypeOf(created.seats).toEqualTypeOf<number>();
  const { value } = await stm(client, (tx) => bookings.in(tx).create({ id: "night", code: "x" }));
  expect([created, value]).toEqual([{ id: "noon", code: "n", seats: 1 }, await bookings.get("night")]);
  // @ts-expect-error The code has no default.
  await expect(bookings.create({ id: "none" })).rejects.toMatchObject({ reason: "invalid-use" });
});

it.each([
  [undefined, "too-many-ops"],
  [1024, "committed"],
])("faultRun has maxTxnOps %s", async (maxTxnOps, outcome) => {
  const write = (tx: Transaction): string => {
    for (let at = 0; at < 200; at++) tx.put(`k${at}`, "");
    return "committed";
  };
  const { value } = await faultRun({
    ...{ seed: 1, faults: [], durationMs: 1, maxTxnOps },
    body: (run) =>
      stm(run.client(), write).then(
        (result) => result.value,
        (error) => error.reason,
      ),
  });
  expect(value).toBe(outcome);
});
