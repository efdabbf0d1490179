/** Indexes as stored definitions: their paths, conditions, times and formats. */
import { describe, expect, expectTypeOf, it } from "vitest";
import { z } from "zod";
import { Collection, DuplicateError, type IndexDefinitions, stm } from "../../../src/client/concurrency/index.ts";
import { type Codec, type EtcdClient, json, keyPath } from "../../../src/client/index.ts";
import { msgpack } from "../../../src/client/msgpack.ts";
import { folderOf, started } from "./collection-setup.ts";

interface Order {
  readonly id: number;
  readonly status?: "held" | "paid" | "void" | null;
  readonly buyer?: { readonly city?: string | null; readonly since?: Date };
  readonly items?: readonly { readonly sku: string; readonly sizes?: readonly number[] }[];
  readonly at?: string | number | Date;
}

const open = <const Indexes extends IndexDefinitions<Order>>(client: EtcdClient, indexes: Indexes, codec: Codec<Order> = json<Order>()) =>
  new Collection(client, "orders", { codec, id: ({ id }) => id, indexes });
const idsOf = ({ records }: { records: readonly { id: number }[] }): number[] => records.map(({ id }) => id);
const invalidUse = (text: string) => ({ reason: "invalid-use", message: expect.stringContaining(text) });
const city = { key: "buyer.city" } as const;

describe("an index", { timeout: 60_000 }, () => {
  it("follows nested paths and lists, and leaves out a record without the field", async () => {
    const orders = open(await started(), { city, sku: { keys: ["status", "items.sku"] }, size: { keys: "items.sizes" } });
    await orders.putAll([
      { id: 1, status: "paid", buyer: { city: "Rome" }, items: [{ sku: "b", sizes: [3, 1] }, { sku: "a" }, { sku: "a" }] },
      { id: 2, buyer: { city: null }, items: [{ sku: "a", sizes: [2] }] },
      { id: 3, status: "paid", buyer: { city: "Oslo" }, items: [] },
      { id: 4 },
    ]);
    const pages = [{ index: "city" }, { index: "sku", parts: ["paid", "a"] }, { index: "size", from: 2 }] as const;
    expect((await Promise.all(pages.map((one) => orders.page(one as never)))).map(idsOf)).toEqual([[3, 1], [1], [2, 1]]);
    await orders.indexed();
  });

  it("has the records that match where, and another condition makes it another index", async () => {
    const client = await started();
    await open(client, {}).putAll(
      (["held", "paid", "void", null, undefined] as const).map((status, id) => ({ id, ...(status !== undefined && { status }) })),
    );
    const selected = async (status: (Order["status"] & {}) | null | readonly ("held" | "paid")[]): Promise<number[]> =>
      idsOf(await open(client, { live: { key: "id", where: { status } } }).page({ index: "live" }));
    expect([
      await selected("paid"),
      await selected(["paid", "held"]),
      await selected(["held", "paid", "held"]),
      await selected(null),
    ]).toEqual([[1], [0, 1], [0, 1], [3, 4]]);
    expect(await client.count("orders/indexes/", { prefix: true })).toBe(3);
  });

  it.each([json<Order>(), msgpack<Order>()])("gets its entries from a program that declares none (%#)", async (codec) => {
    const client = await started();
    await open(client, { city: { ...city, unique: true } }, codec).indexed();
    const script = open(client, {}, codec);
    await script.put({ id: 1, buyer: { city: "Rome" } });
    await script.update(1, (order) => ({ ...order, buyer: { city: "Oslo" } }));
    await expect(script.put({ id: 2, buyer: { city: "Oslo" } })).rejects.toThrow(DuplicateError);
    const misfit = { id: 2, buyer: { city: ["Rome"] as never } };
    await expect(script.put(misfit)).rejects.toMatchObject(invalidUse("buyer.city must be"));
    await expect(script.put(misfit)).rejects.toMatchObject(invalidUse("dropOtherIndexes()"));
    const folder = await folderOf(client, "orders", "city");
    const { keys } = await client.keys(folder, { prefix: true });
    expect(keys.map(({ key }) => key.slice(folder.length))).toEqual(["definition", "entries/Oslo$/!#a1"]);
  });

  it("rejects the puts of a program that cannot compute its entries, but not its deletes", async () => {
    const client = await started();
    const custom: Codec<Order> = { encode: (order) => json<Order>().encode(order), decode: (bytes) => json<Order>().decode(bytes) };
    const orders = open(client, { city }, custom);
    await orders.indexed();
    await open(client, {}, custom).put({ id: 1, buyer: { city: "Rome" } });
    await expect(open(client, {}).put({ id: 2 })).rejects.toMatchObject(invalidUse("is for the format custom"));
    await expect(open(client, { city }).put({ id: 2 })).rejects.toMatchObject(invalidUse("write with its codec"));
    expect([await orders.count({ index: "city" }), await open(client, {}).delete(1), await orders.count({ index: "city" })]).toEqual([
      1,
      true,
      0,
    ]);
    const key = `${await folderOf(client, "orders", "city")}definition`;
    await client.put(key, JSON.stringify({ ...JSON.parse((await client.get(key))?.value ?? ""), collation: "de" }));
    await expect(open(client, {}, custom).put({ id: 2 })).rejects.toMatchObject(invalidUse("a later release"));
  });

  it.each<[string, IndexDefinitions<Order>[string]]>([
    // @ts-expect-error a function
    ["has a function, but needs the paths", { key: (order: Order) => order.id, version: 2 }],
    // @ts-expect-error a version
    ["a changed definition is another index", { key: "id", version: 2 }],
    // @ts-expect-error an empty name
    ["must be a path", { key: "buyer..city" }],
    ["must be a path", { key: [] }],
    // @ts-expect-error both
    ["not both", { key: "id", keys: "id" }],
    // @ts-expect-error an operator
    ["where must be", { key: "id", where: { id: { $gt: 1 } } }],
    ["where must be", { key: "id", where: { status: [] } }],
  ])("is rejected with the step: %s", async (message, index) => {
    const client = await started();
    expect(() => open(client, { index })).toThrow(message);
  });

  it("has paths and keys that the compiler checks", async () => {
    const client = await started();
    // @ts-expect-error an unknown field
    open(client, { a: { key: "buyer.town" } });
    // @ts-expect-error an object
    open(client, { a: { key: ["id", "buyer"] } });
    // @ts-expect-error a list needs keys
    open(client, { a: { key: "items.sku" } });
    // @ts-expect-error an unknown constant
    open(client, { a: { key: "id", where: { status: "open" } } });
    const orders = open(client, { a: { key: ["buyer.city", "buyer.since"], unique: true } });
    expectTypeOf(orders.getBy<"a">)
      .parameter(1)
      .toEqualTypeOf<readonly [string, Date]>();
    // @ts-expect-error a part is missing
    await expect(orders.getBy("a", ["Rome"])).rejects.toMatchObject(invalidUse("1 parts instead of 2"));
  });
});

describe("a time", { timeout: 60_000 }, () => {
  const day = (n: number): Date => new Date(Date.UTC(2030, 0, n));
  const instant = z.string().transform((text) => Temporal.Instant.from(text));
  const first = Temporal.Instant.from("2030-01-01T00:00:00Z");
  const schema = z.object({ id: z.number(), at: instant });

  it.each([json<Order>(), msgpack<Order>()])("sorts as a Date without a mark (%#)", async (codec) => {
    const orders = open(await started(), { at: { key: "at", unique: true } }, codec);
    await orders.putAll([10, 2, 1].map((id) => ({ id, at: day(id) })));
    const after = first.add({ nanoseconds: 1 });
    expect([await orders.page({ index: "at", before: day(10) }), await orders.page({ index: "at", from: after })].map(idsOf)).toEqual([
      [1, 2],
      [2, 10],
    ]);
    expect((await orders.getBy("at", day(2)))?.id).toBe(2);
    await expect(orders.put({ id: 3, at: day(3e6) })).rejects.toMatchObject({ reason: "invalid-use" });
  });

  it("sorts in any stored form with a mark, and needs it for other texts than a Date's", async () => {
    const client = await started();
    const forms = ["2030-01-02T00:00:00.5Z", "2030-01-02T00:00Z", "2030-01-02T01:00:00+02:00", "2030-01-01", day(3).getTime(), day(4)];
    const orders = open(client, { at: { key: { time: "at" } } });
    await orders.putAll(forms.map((at, id) => ({ id, at })));
    expect([await orders.page({ index: "at" }), await orders.page({ index: "at", from: day(2) })].map(idsOf)).toEqual([
      [3, 2, 1, 0, 4, 5],
      [1, 0, 4, 5],
    ]);
    for (const at of ["2030-01-02T00:00:00", "2030-13-01", "soon"])
      await expect(orders.put({ id: 9, at })).rejects.toMatchObject(invalidUse("cannot hold"));
    const dates = z.object({ id: z.number(), at: z.coerce.date() });
    const unmarked = new Collection(client, "orders", { schema: dates, id: ({ id }) => id, indexes: { at: { key: "at" } } });
    await expect(unmarked.indexed()).rejects.toMatchObject({ ids: [0, 1, 2, 3, 4], message: expect.stringContaining('{ time: "at" }') });
  });

  it("keeps the nanoseconds of an instant in a unique key", async () => {
    const client = await started();
    const events = new Collection(client, "events", { schema, id: ({ id }) => id, indexes: { at: { key: { time: "at" }, unique: true } } });
    const times = [0, 1, 10, 999_999, 1_000_000, 1_000_100].map((nanoseconds) => first.add({ nanoseconds }));
    await events.putAll(times.map((at, id) => ({ id: -id - 1, at })));
    expect(idsOf(await events.page({ index: "at", from: times[1], before: times[5] }))).toEqual([-2, -3, -4, -5]);
    expect((await events.getBy("at", first.add({ nanoseconds: 10 })))?.id).toBe(-3);
    await expect(events.put({ id: 1, at: first.add({ nanoseconds: 10 }) })).rejects.toMatchObject({
      duplicates: [{ key: day(1), ids: [-3, 1] }],
    });
    // @ts-expect-error an instant needs the mark
    const unmarked = new Collection(client, "other", { schema, id: ({ id }) => id, indexes: { at: { key: "at" } } });
    await expect(unmarked.put({ id: 1, at: first })).rejects.toMatchObject(invalidUse('{ time: "at" }'));
  });

  it("is rejected in a new ID if it is finer than a millisecond, and reaches the record that 0.10.0 stored", async () => {
    const client = await started();
    const events = new Collection(client, "events", { schema, id: ({ at }) => at });
    const [stored, other] = [first.add({ nanoseconds: 1 }), first.add({ nanoseconds: 2 })];
    await expect(events.put({ id: 1, at: stored })).rejects.toMatchObject(invalidUse("whole millisecond"));
    await client.put(events.prefix + keyPath(day(1)), JSON.stringify({ id: 1, at: stored }));
    for (const at of [first, other]) {
      for (const write of ["put", "create"] as const)
        await expect(events[write]({ id: 2, at })).rejects.toMatchObject(invalidUse("whole millisecond"));
      const calls = [events.get(at), events.update(at, (one) => one), events.touch(at, { ttlSeconds: 9 }), events.delete(at)];
      expect([await Promise.all(calls), (await stm(client, (tx) => events.in(tx).get(at))).value]).toEqual([
        [undefined, undefined, false, false],
        undefined,
      ]);
    }
    await expect(events.deleteAll({ parts: [other] })).rejects.toMatchObject(invalidUse("whole millisecond"));
    await events.update(stored, (one) => ({ ...one, id: 3 }));
    expect([(await events.get(stored))?.id, await events.delete(stored)]).toEqual([3, true]);
  });
});
