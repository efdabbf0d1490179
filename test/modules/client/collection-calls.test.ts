/** The calls of a collection beyond single records and pages. */
import { describe, expect, expectTypeOf, it } from "vitest";
import { z } from "zod";
import {
  Collection,
  DuplicateError,
  type IndexDefinitions,
  type RecordBatch,
  RecordExistsError,
  stm,
  WorkQueue,
} from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, keyPath } from "../../../src/client/index.ts";
import { OldReplica } from "../../support/old-replica.ts";
import { revokeLeaseOf } from "../../support/revoke.ts";
import { eventually } from "../../support/waiting.ts";
import { folderOf, started, withRole } from "./collection-setup.ts";

const schema = z.object({
  id: z.number(),
  room: z.string(),
  at: z.number(),
  labels: z.array(z.string()),
  codes: z.array(z.string()).optional(),
});
type Booking = z.infer<typeof schema>;

const booking = (id: number, more: Partial<Booking> = {}): Booking => ({ id, room: "a", at: id, labels: [], ...more });
const idsOf = (records: readonly Booking[]): number[] => records.map(({ id }) => id);
const texts = (count: number, stem = "t"): string[] => Array.from({ length: count }, (_, n) => stem + n);
const withoutIndexes = (client: EtcdClient) => new Collection(client, "bookings", { schema, id: ({ id }) => id });
const open = (client: EtcdClient) =>
  new Collection(client, "bookings", {
    schema,
    id: ({ id }) => id,
    indexes: {
      time: { key: ["room", "at"] },
      label: { keys: ["labels", "at"] },
      code: { unique: true, keys: "codes" },
    },
  });
const invalidUse = (text: string) => ({ reason: "invalid-use", message: expect.stringContaining(text) });

/** The collection is in a namespace, and its indexes are complete. */
async function filled(...records: Booking[]) {
  const root = await started();
  const client = root.namespace("tenant/");
  const bookings = open(client);
  await bookings.indexed();
  for (const record of records) await bookings.put(record);
  return { root, client, bookings, script: withoutIndexes(client), old: new OldReplica<Booking>(client, "bookings") };
}

describe("an index with several keys for a record", { timeout: 60_000 }, () => {
  it("finds a record by each key, and has it once in a range, also across pages", async () => {
    const { bookings, old } = await filled(booking(1, { labels: ["z", "b", "b"] }), booking(2, { labels: ["b"] }), booking(3));
    await old.put(booking(4, { labels: ["a", "z"] }));
    const pages = async (selection: { parts?: [string]; descending?: boolean }): Promise<number[]> => {
      const ids: number[] = [];
      for (let cursor: string | undefined = ""; cursor !== undefined;) {
        const page: { records: readonly Booking[]; next: string | undefined } = await bookings.page({
          index: "label",
          limit: 1,
          cursor,
          ...(selection as object),
        });
        ids.push(...idsOf(page.records));
        cursor = page.next;
      }
      return ids;
    };
    expect([await pages({ parts: ["z"] }), await pages({}), await pages({ descending: true })]).toEqual([
      [1, 4],
      [4, 1, 2],
      [4, 1, 2],
    ]);
    expect((await bookings.updateAll({ index: "label" }, (one) => ({ ...one, labels: [...one.labels.slice(1), "c"] }))).count).toBe(3);
    expect([await pages({ parts: ["z"] }), await pages({ parts: ["c"] })]).toEqual([[4], [1, 2, 4]]);
    await bookings.indexed();
    // @ts-expect-error the second part is a number
    await expect(bookings.page({ index: "label", parts: ["c"], from: "1" })).rejects.toMatchObject(invalidUse("a string as part 2"));
  });

  it("keeps each key of a unique index unique", async () => {
    const { bookings, old } = await filled(booking(1, { codes: ["a", "b", "a"] }));
    await expect(bookings.put(booking(2, { codes: ["c", "b"] }))).rejects.toMatchObject({ duplicates: [{ key: "b", ids: [1, 2] }] });
    await bookings.update(1, (one) => ({ ...one, codes: ["a", "c"] }));
    await bookings.put(booking(2, { codes: ["b"] }));
    expect([(await bookings.getBy("code", "b"))?.id, (await bookings.getBy("code", "c"))?.id]).toEqual([2, 1]);
    await old.put(booking(3, { codes: ["d", "c"] }));
    await expect(bookings.put(booking(4, { codes: ["d"] }))).rejects.toThrow(DuplicateError);
    await expect(bookings.indexed()).rejects.toMatchObject({ duplicates: [{ key: "c", ids: [1, 3] }] });
    expectTypeOf(bookings.getBy<"code">)
      .parameter(1)
      .toEqualTypeOf<string>();
  });

  it("orders a record by its greatest key in a descending selection", async () => {
    const { client, bookings } = await filled(...[["a", "y", "z"], ["b"], ["c"]].map((labels, id) => booking(id, { labels })));
    const last = { index: "label", before: "z", descending: true, limit: 2 } as const;
    const first = await bookings.page(last);
    const second = await bookings.page({ ...last, cursor: first.next });
    const back = await bookings.page({ ...last, cursor: second.previous });
    const { value } = await stm(client, (tx) => bookings.in(tx).range(last));
    expect([first.records, second.records, back.records, value].map(idsOf)).toEqual([[0, 2], [1], [0, 2], [0, 2]]);
  });

  it("accepts only as many keys as any program can replace", async () => {
    const { client, bookings, old, script } = await filled(booking(1, { codes: texts(59) }));
    await bookings.put(booking(1, { at: 2, codes: texts(59, "other") }));
    for (const one of [bookings, script])
      await expect(one.put(booking(2, { labels: texts(30), codes: texts(30) }))).rejects.toMatchObject(invalidUse("61 keys"));
    await old.put(booking(1, { labels: texts(200) }));
    await expect(bookings.indexed()).rejects.toMatchObject({ ids: [1], message: expect.stringContaining("200 keys") });
    await script.delete(1);
    expect((await client.keys("bookings/index/", { prefix: true })).keys.filter(({ key }) => !key.endsWith("/definition"))).toEqual([]);
  });
});

describe("a range in a transaction", { timeout: 60_000 }, () => {
  type Setup = Awaited<ReturnType<typeof filled>>;
  const morning = { index: "time", parts: ["a"], from: 10, before: 20 } as const;
  const expire = async ({ client }: Setup, id: number) => revokeLeaseOf(client, `bookings/records/${keyPath(id)}`);

  /** Returns the IDs that each attempt has read. */
  async function attempts(setup: Setup, selection: object, disturb: (setup: Setup) => Promise<unknown>): Promise<number[][]> {
    const seen: number[][] = [];
    await stm(setup.root, async (tx) => {
      seen.push(idsOf(await setup.bookings.in(tx).range(selection as typeof morning)));
      tx.put("result", "");
      if (seen.length === 1) await disturb(setup);
    });
    return seen;
  }

  it.each<[string, (setup: Setup) => Promise<unknown>, number[] | undefined]>([
    ["enters", ({ bookings }) => bookings.put(booking(15)), [12, 15]],
    ["enters through a program without the index", ({ script }) => script.put(booking(11)), [11, 12]],
    ["enters through a replica of 0.10.0", ({ old }) => old.put(booking(11)), [11, 12]],
    ["is written outside of it by a program without the index", ({ script }) => script.put(booking(20)), undefined],
    ["changes", ({ bookings }) => bookings.update(12, (one) => ({ ...one, labels: ["x"] })), [12]],
    ["is deleted", ({ bookings }) => bookings.delete(12), []],
    ["expires", (setup) => expire(setup, 12), []],
    ["enters after the index was dropped", ({ script }) => script.dropOtherIndexes().then(() => script.put(booking(11))), [11, 12]],
    ["is written outside of it", ({ bookings }) => bookings.put(booking(20)), undefined],
  ])("conflicts only if it must, when a record %s", async (_, disturb, after) => {
    for (const selection of [morning, { from: 10, before: 20 }]) {
      const setup = await filled(booking(9));
      await setup.bookings.put(booking(12), { ttlSeconds: 1000 });
      expect(await attempts(setup, selection, disturb)).toEqual(after === undefined ? [[12]] : [[12], after]);
    }
  });

  it("conflicts if it was empty, even before the first record of the collection", async () => {
    const client = await started();
    const unused = {
      root: client,
      client,
      bookings: open(client),
      script: withoutIndexes(client),
      old: new OldReplica<Booking>(client, "bookings"),
    };
    for (const setup of [unused, await filled()])
      expect(await attempts(setup, morning, ({ old }) => old.put(booking(10)))).toEqual([[], [10]]);
  });

  it("compares two ranges with the same start", async () => {
    const { client, bookings } = await filled();
    let runs = 0;
    await stm(client, async (tx) => {
      for (const before of [11, 20]) await bookings.in(tx).range({ ...morning, before });
      tx.put("result", "");
      if (runs++ === 0) await bookings.put(booking(15));
    });
    expect(runs).toBe(2);
  });

  it("ends at its limit", async () => {
    const setup = await filled(booking(12), booking(14), booking(16));
    const last = { ...morning, descending: true, limit: 1 };
    expect(await attempts(setup, last, ({ bookings }) => bookings.put(booking(15)))).toEqual([[16]]);
    expect(await attempts(setup, last, ({ bookings }) => bookings.put(booking(17)))).toEqual([[16], [17]]);
    expect(await attempts(setup, { ...morning, limit: 2 }, ({ bookings }) => bookings.put(booking(13)))).toEqual([
      [12, 14],
      [12, 13],
    ]);
  });

  it("sees the transaction's own writes, and each record once", async () => {
    const { client, bookings } = await filled(booking(11, { labels: ["a", "b"] }), booking(12), booking(13, { labels: ["c"] }));
    const { value } = await stm(client, async (tx) => {
      const inside = bookings.in(tx);
      await Promise.all([inside.delete(12), inside.update(11, (one) => ({ ...one, at: 30 })), inside.put(booking(19))]);
      return Promise.all([
        inside.range(morning),
        inside.range({ ...morning, limit: 1 }),
        inside.range({ index: "label", limit: 2 }),
        inside.range({ parts: [19] }),
      ]);
    });
    expect(value.map(idsOf)).toEqual([[13, 19], [13], [11, 13], [19]]);
  });

  it("fails clearly for too many records, an undecodable one and a bound of another type", async () => {
    const setup = await filled(...Array.from({ length: 130 }, (_, id) => booking(id)));
    const read = (selection: object) => attempts(setup, selection, async () => undefined);
    await expect(read({ index: "time" })).rejects.toMatchObject(invalidUse("--max-txn-ops"));
    await expect(read({ ...morning, from: "10", before: "20" })).rejects.toMatchObject(invalidUse("a string as part 2"));
    await setup.client.put(`bookings/records/${keyPath(12)}`, "{");
    await expect(read(morning)).rejects.toMatchObject({ reason: "undecodable" });
  });
});

describe("a watch of a selection", { timeout: 60_000 }, () => {
  async function take(watcher: AsyncIterable<RecordBatch<Booking>>, count: number): Promise<string[]> {
    const seen: string[] = [];
    for await (const { changes } of watcher) {
      seen.push(...changes.map(({ type, id, record }) => `${type} ${id} ${record.room}${record.at}`));
      if (seen.length >= count) break;
    }
    return seen;
  }

  it("continues a page with the records that enter, change and leave, and with no others", async () => {
    const { client, bookings, old } = await filled(booking(1), booking(2));
    const selection = { index: "time", parts: ["a"] } as const;
    const { revision } = await bookings.page(selection);
    await bookings.put(booking(3, { room: "secret" }));
    await old.update(1, (one) => ({ ...one, at: 5 }));
    await bookings.update(1, (one) => ({ ...one, room: "secret" }));
    await client.touch(`bookings/records/${keyPath(2)}`);
    await bookings.update(3, (one) => ({ ...one, room: "a" }), { ttlSeconds: 1000 });
    await revokeLeaseOf(client, `bookings/records/${keyPath(3)}`);
    await client.put(`bookings/records/${keyPath(2)}`, "{");
    await bookings.put(booking(2));
    expect(await take(bookings.watch({ ...selection, fromRevision: revision + 1 }), 6)).toEqual([
      "change 1 a5",
      "leave 1 a5",
      "enter 3 a3",
      "leave 3 a3",
      "leave 2 a2",
      "enter 2 a2",
    ]);
  });

  it("reports a record with several keys once, and starts before later writes", async () => {
    const { bookings } = await filled();
    const watchers = [bookings.watch({ index: "label", from: "m" }), bookings.watch({ parts: [1] })] as const;
    await bookings.put(booking(10));
    for (const labels of [["x", "y"], ["y"], ["a"]]) await bookings.put(booking(1, { labels }));
    expect(await take(watchers[0], 3)).toEqual(["enter 1 a1", "change 1 a1", "leave 1 a1"]);
    expect(await take(watchers[1], 3)).toEqual(["enter 1 a1", "change 1 a1", "change 1 a1"]);
  });

  it.each([0, 1])("fails if a compaction has removed a change or the value before it (%i)", async (later) => {
    const { client, bookings } = await filled(booking(1));
    await bookings.put(booking(1, { room: "b" }));
    const fromRevision = await client.revision();
    await bookings.put(booking(2));
    await client.compact(fromRevision + later, { physical: true });
    await expect(take(bookings.watch({ index: "time", parts: ["a"], fromRevision }), 1)).rejects.toMatchObject({ name: "CompactedError" });
  });

  it("rejects a part of another type, and ends when it is closed", async () => {
    const { bookings } = await filled(booking(1));
    // @ts-expect-error a number for a room
    await expect(take(bookings.watch({ index: "time", parts: [1] }), 1)).rejects.toMatchObject(invalidUse("a number as part 1"));
    for (const isReady of [false, true]) {
      const watcher = bookings.watch();
      const taken = take(watcher, 1);
      if (isReady) await watcher.ready;
      watcher.close();
      expect(await taken).toEqual([]);
    }
  });

  it("works with a role that covers only its IDs", async () => {
    const [root, reader] = await withRole({ [`bookings/records/${keyPath.prefix("a")}`]: "READ" });
    const byRoom = (client: EtcdClient) => new Collection(client, "bookings", { schema, id: ({ room, id }) => [room, id] });
    const watcher = byRoom(reader).watch({ parts: ["a"] });
    await watcher.ready;
    await byRoom(root).put(booking(1));
    expect(await take(watcher, 1)).toEqual(["enter a,1 a1"]);
  });
});

describe("a count", { timeout: 60_000 }, () => {
  it("has each record of the selection once, also one without entries", async () => {
    const { root, bookings, old, script } = await filled(
      booking(1, { labels: ["x", "y"] }),
      booking(2, { at: 1, labels: ["x"] }),
      booking(3, { room: "b" }),
    );
    await old.put(booking(4, { labels: ["y", "z"] }));
    const counts = (one: typeof bookings) =>
      Promise.all([
        one.count(),
        one.count({ parts: [2] }),
        one.count({ from: 3, before: 1 }),
        one.count({ index: "time", parts: ["a"] }),
        one.count({ index: "time", parts: ["a"], from: 2 }),
        one.count({ index: "label" }),
        one.count({ index: "label", parts: ["x"] }),
        one.count({ index: "label", parts: ["y"] }),
      ]);
    const expected = [4, 1, 0, 3, 1, 3, 2, 2];
    expect(await counts(bookings)).toEqual(expected);
    await script.dropOtherIndexes();
    expect(await counts(bookings)).toEqual(expected);
    expect(await counts(open(root))).toEqual(expected.map(() => 0));
    // @ts-expect-error a string for a time
    await expect(bookings.count({ index: "time", parts: ["a"], from: "2" })).rejects.toMatchObject(invalidUse("a string as part 2"));
  });

  it("has a record once that has both an entry and a mark, as after the console has deleted its folder", async () => {
    const { client, bookings } = await filled(booking(1));
    await client.put(`${await folderOf(client, "bookings", "time")}pending/${keyPath(1)}`, "");
    expect(await bookings.count({ index: "time" })).toBe(1);
  });
});

describe("a collection", { timeout: 60_000 }, () => {
  const many = (count: number): Booking[] =>
    Array.from({ length: count }, (_, id) => booking(id, { labels: ["x", "y"], codes: [`c${id}`] }));

  it("creates a record only once", async () => {
    const { client, bookings } = await filled();
    const results = await Promise.allSettled([1, 2].map((at) => bookings.create(booking(1, { at, codes: ["c"] }))));
    expect(results.filter(({ status }) => status === "rejected")).toMatchObject([{ reason: { reason: "record-exists", id: 1 } }]);
    const twice = stm(client, (tx) => Promise.all([2, 2].map((id) => bookings.in(tx).create(booking(id)))));
    await expect(twice).rejects.toThrow(RecordExistsError);
    expect(await bookings.count()).toBe(1);
  });

  it("moves all keys of a touched record to a new lease, and then writes nothing", async () => {
    const { client, bookings, script } = await filled();
    await bookings.put(booking(1, { labels: ["x", "y"] }), { ttlSeconds: 100 });
    for (const [one, ttlSeconds] of [
      [bookings, 1000],
      [script, 5000],
    ] as const) {
      const before = await client.revision();
      expect(await Promise.all([1, 1, 1, 2].map((id) => one.touch(id, { ttlSeconds })))).toEqual([true, true, true, false]);
      await one.touch(1, { ttlSeconds });
      const { kvs, revision } = await client.range("bookings/", { prefix: true });
      const leases = kvs.filter(({ key }) => key.endsWith(keyPath(1))).map(({ lease }) => lease);
      expect([revision, leases]).toEqual([before + 1, Array(5).fill(leases[0])]);
      expect((await client.leases.timeToLive(leases[0] as bigint))?.ttlSeconds).toBeGreaterThanOrEqual(ttlSeconds);
    }
    expect(await bookings.count({ index: "label", parts: ["y"] })).toBe(1);
    await expect(bookings.touch(1, undefined as never)).rejects.toMatchObject(invalidUse("ttlSeconds"));
  });

  it("removes the TTL of a record and its entries with keepLease: false, as the manual says", async () => {
    const { client, bookings } = await filled();
    await bookings.put(booking(1), { ttlSeconds: 1000 });
    await bookings.update(1, (one) => one, { keepLease: false });
    const { kvs } = await client.range("bookings/", { prefix: true });
    expect(kvs.filter(({ key }) => key.endsWith(keyPath(1))).map(({ lease }) => lease)).toEqual([0n, 0n, 0n]);
  });

  it("iterates over each record once, although it moves and the history is compacted", async () => {
    const { client, bookings } = await filled();
    await bookings.putAll(many(250));
    const seen: number[] = [];
    for await (const { id } of bookings.records({ index: "label" })) {
      if (seen.push(id) > 1) continue;
      await bookings.put(booking(0, { at: 999, labels: ["x"] }));
      await bookings.put(booking(249, { at: -1, labels: ["x"] }));
      await client.compact(await client.revision());
    }
    expect(seen).toEqual(idsOf(many(250)));
    expect(idsOf(await Array.fromAsync(bookings.records({ before: 120, descending: true })))).toEqual(idsOf(many(120)).reverse());
    await client.put(`bookings/records/${keyPath(5)}`, "{");
    await expect(Array.fromAsync(bookings.records())).rejects.toMatchObject({ reason: "undecodable" });
  });

  it("imports records in order, and leaves a prefix of them after a duplicate", async () => {
    const { bookings } = await filled();
    async function* reused(): AsyncGenerator<Booking> {
      const one = booking(0);
      for (const next of [...many(100), booking(99), booking(100, { codes: ["c99"] })]) yield Object.assign(one, { codes: [] }, next);
    }
    expect([await bookings.putAll(reused()), await bookings.count(), (await bookings.getBy("code", "c99"))?.id]).toEqual([102, 101, 100]);
    await bookings.deleteAll({});
    const duplicate = { reason: "duplicate", message: expect.stringContaining("position 200") };
    await expect(bookings.putAll([...many(200), booking(200, { codes: ["c0"] })])).rejects.toMatchObject(duplicate);
    const { records } = await bookings.page({ limit: 1000 });
    expect([records.length > 100, records]).toEqual([true, many(records.length)]);
    await expect(bookings.putAll(booking(1) as never)).rejects.toMatchObject(invalidUse("needs an array"));
  });

  it("names the invalid record of an import, and replaces the entries of a record after many new ones", async () => {
    const { bookings } = await filled(booking(150, { room: "b" }));
    await expect(bookings.putAll([...many(100), { id: 100 } as Booking])).rejects.toMatchObject(invalidUse("position 100"));
    await bookings.putAll(many(200));
    expect(await bookings.count({ index: "time", parts: ["b"] })).toBe(0);
  });

  it("reports the progress of a backfill", async () => {
    const client = await started();
    const [bookings, old] = [open(client), new OldReplica(client, "bookings")];
    await withoutIndexes(client).putAll(many(10));
    await new Collection(client, "bookings", { schema, id: ({ id }) => id, indexes: { time: { key: ["room", "at"] } } }).indexed();
    await client.put(`${await folderOf(client, "bookings", "time")}pending/`, keyPath(3));
    for (const id of [1, 8]) await old.put(booking(id));
    expect(await bookings.backfillProgress("time")).toEqual({ total: 10, remaining: 7 });
    expect(await bookings.backfillProgress("label")).toEqual({ total: 10, remaining: 10 });
    await eventually(async () => expect(await bookings.backfillProgress("label")).toEqual({ total: 10, remaining: 0 }));
  });
});

it("takes a Temporal.Instant for the Date of its millisecond", async () => {
  const client = await started();
  const instant = z.string().transform((text) => Temporal.Instant.from(text));
  const events = new Collection(client, "events", {
    schema: z.object({ id: z.number(), at: instant }),
    id: ({ id }) => id,
    indexes: { at: { key: { time: "at" } } },
  });
  const times = ["1969-12-31T23:59:59.9999Z", "2030-01-01T00:00:00Z", "2030-01-01T00:00:00.5000001Z"].map((text) =>
    Temporal.Instant.from(text),
  );
  expect(times.map((at) => keyPath(at))).toEqual([-1, 1_893_456_000_000, 1_893_456_000_500].map((ms) => keyPath(new Date(ms))));
  await events.putAll(times.map((at, id) => ({ id, at })));
  await events.update(2, (one) => one);
  for (const from of [times[1] as Temporal.Instant, new Date(0)])
    expect((await events.page({ index: "at", from })).records).toMatchObject([{ id: 1 }, { id: 2 }]);
  // @ts-expect-error it has a time zone
  expect(() => keyPath(Temporal.Now.zonedDateTimeISO())).toThrow("a key's part must be");

  const queue = new WorkQueue(client, "q");
  const runAt = Temporal.Now.instant().add({ hours: 1 });
  await queue.add("", { id: "a", runAt });
  await queue.reschedule("a", { runAt: runAt.add({ seconds: 1 }) });
  expect((await queue.get("a"))?.dueAt).toEqual(new Date(runAt.epochMilliseconds + 1000));
});

it.each([
  [63, {}],
  [42, { at: { key: "at" } }],
  [31, { at: { key: "at", unique: true } }],
])("a transaction creates at most %i records, as the manual says", { timeout: 60_000 }, async (most, indexes) => {
  const client = await started();
  const bookings = new Collection(client, "bookings", { schema, id: ({ id }) => id, indexes: indexes as IndexDefinitions<Booking> });
  await bookings.indexed();
  const create = (count: number) =>
    stm(client, (tx) => Promise.all(Array.from({ length: count }, (_, id) => bookings.in(tx).create(booking(id)))));
  await expect(create(most + 1)).rejects.toThrow(/too many operations|--max-txn-ops/);
  await create(most);
  expect(await bookings.count()).toBe(most);
});
