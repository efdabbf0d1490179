/** A value with a schema reads back as it was validated: src/client/validation.ts. */
import { randomUUID } from "node:crypto";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { z } from "zod";
import { Collection, stm } from "../../../src/client/concurrency/index.ts";
import { type Codec, type EtcdClient, json } from "../../../src/client/index.ts";
import { msgpack } from "../../../src/client/msgpack.ts";
import { useTestEtcd } from "../../../src/testing/index.ts";

const etcd = useTestEtcd({ before: beforeAll, after: afterAll });
const fresh = (): EtcdClient => etcd().client.namespace(`${randomUUID()}/`);
const rejection = (message: string) => ({ reason: "invalid-use", message: expect.stringContaining(message) });
const recordsOf = <T extends { id: string }>(client: EtcdClient, codec: Codec<T>) =>
  new Collection(client, "r", { codec, id: ({ id }) => id });

const id = z.string();
const euros = z.number().transform((cents) => cents / 100);
const generated = z.string().default(randomUUID);
const Item = z.object({ id, title: z.string(), price: euros });

describe.each([
  ["JSON", json],
  ["MessagePack", msgpack as typeof json],
])("with %s", (_, format) => {
  it.each<[string, z.ZodType, unknown, unknown]>([
    ["a default", z.object({ n: z.number().default(3) }), {}, { n: 3 }],
    ["no stripped field", z.object({ list: z.array(z.object({ id })) }), { list: [{ id: "a", x: 1 }], role: 1 }, { list: [{ id: "a" }] }],
    ["a normalized text", z.string().trim(), " a ", "a"],
    ["the input of a conversion", euros, 2000, 2000],
    ["the input of a conversion to another type", z.string().transform((text) => new Set(text)), "ab", "ab"],
    ["a generated ID beside a conversion", z.object({ id: generated, euros }), { euros: 5, role: 1 }, { id: expect.any(String), euros: 5 }],
    ["no default that would be converted", z.object({ euros: euros.default(5), id: generated }), {}, { id: expect.any(String) }],
    ["a field that is renamed", z.strictObject({ a: id }).transform(({ a }) => ({ b: a })), { a: "1" }, { a: "1" }],
    ["no stripped field beside a renamed one", z.object({ a: id }).transform(({ a }) => ({ b: a })), { a: "1", x: 1 }, { a: "1", b: "1" }],
  ])("a put stores %s", async (_, schema, input, stored) => {
    const client = fresh().withValues(format());
    const typed = client.namespace("", { key: schema });
    await typed.put("key", input);
    expect((await client.get("key"))?.value).toEqual(stored);
    expect((await typed.get("key"))?.value).toEqual((await typed.get("key"))?.value);
  });

  it("a put is rejected if each read would generate another value", () => {
    const codec = format(z.object({ id: generated }).transform(({ id }) => [id]));
    expect(() => codec.encode({} as never)).toThrow("another result at each read");
  });

  it("a put passes if a transform reads a clock that ticks meanwhile", () => {
    let reads = 0;
    const schema = z.object({ id: generated, at: z.number() }).transform((one) => ({ ...one, age: Math.min(2, ++reads) }));
    const stored = format().decode(format(schema).encode({ at: 0, role: "admin" } as never));
    expect(stored).toEqual({ id: expect.any(String), at: 0, age: expect.any(Number) });
  });

  it("an update that replaces a union's variant drops the former one's unknown fields", async () => {
    const client = fresh();
    const payment = z.discriminatedUnion("type", [
      z.object({ type: z.literal("card"), card: id }),
      z.object({ type: z.literal("bank"), iban: id }),
    ]);
    const all = recordsOf(client, format(z.looseObject({ id })));
    await all.put({ id: "a", payment: { type: "card", card: "1", isVerified: true } });
    await recordsOf(client, format(z.object({ id, payment }))).update("a", (r) => ({
      ...r,
      payment: { type: "bank" as const, iban: "2" },
    }));
    expect(await all.get("a")).toEqual({ id: "a", payment: { type: "bank", iban: "2" } });
  });

  it("a record keeps its generated ID", async () => {
    const records = recordsOf(fresh(), format(z.object({ id: generated })));
    await records.put({} as never);
    const [record] = (await records.page()).records;
    expect(await records.get(record?.id ?? "")).toEqual(record ?? "a record");
  });

  describe("an old program's update", () => {
    const Line = z.object({ n: z.number() });
    const Old = z.object({ id, address: z.object({ city: z.string() }), lines: z.array(Line), note: z.string().optional() });
    type Old = z.infer<typeof Old>;
    const [one, two, three] = [{ n: 1, tax: 7 }, { n: 2, tax: 19 }, { n: 3 }];
    const stored = { id: "a", isBanned: true, address: { city: "x", zip: "1" }, lines: [one, two, three], note: "n" };

    async function updated(change: (record: Old) => Old): Promise<unknown> {
      const client = fresh();
      const [old, all] = [recordsOf(client, format(Old)), recordsOf(client, format<typeof stored>())];
      await all.put(stored);
      await old.update("a", change);
      const result = await all.get("a");
      await all.put(stored);
      await old.updateAll({}, change);
      expect(await all.get("a")).toEqual(result);
      return result;
    }

    it.each<[string, (record: Old) => Old, object]>([
      ["rebuilds an object", (r) => ({ ...r, address: { city: "y" } }), { address: { city: "y", zip: "1" } }],
      ["reverses a list", (r) => ({ ...r, lines: r.lines.reverse() }), { lines: [three, two, one] }],
      ["filters a deep copy", (r) => ({ ...structuredClone(r), lines: structuredClone(r.lines).slice(1) }), { lines: [two, three] }],
      ["adds an item", (r) => ({ ...r, lines: [{ n: 0 }, ...r.lines] }), { lines: [{ n: 0 }, one, two, three] }],
      ["changes an item", (r) => ({ ...r, lines: r.lines.slice(1, 2).map((line) => ({ ...line, n: 5 })) }), { lines: [{ n: 5, tax: 19 }] }],
      ["passes a field that the schema strips", (r) => ({ ...r, isBanned: false, role: "admin" }), {}],
      ["removes a known field", ({ note: _, ...r }) => r, { note: undefined }],
      ["removes an unknown field by name", (r) => ({ ...r, isBanned: undefined }), { isBanned: undefined }],
    ])("keeps the other unknown fields when it %s", async (_, change, expected) => {
      expect(await updated(change)).toEqual({ ...stored, ...expected });
    });

    it("is rejected if it cannot tell which item has which fields", async () => {
      const changing = updated((r) => ({ ...r, lines: r.lines.map(({ n }) => ({ n: n + 10 })) }));
      await expect(changing).rejects.toMatchObject(rejection("{ ...item }"));
    });
  });
});

describe("an output that would be converted again", () => {
  const seconds = z.number().transform((ms) => Math.floor(ms / 1000));
  const writeBack = rejection("cannot be written back");

  it.each<[string, Codec<z.infer<typeof Item>>, number]>([
    ["cents", json(Item), 2000],
    ["a check function", json((value) => Item.parse(value)), 2000],
    ["rounding, whose second result is stable", json(Item.extend({ price: seconds })), 20_000],
  ])("is not written by a collection: %s", async (_, codec, price) => {
    const client = fresh();
    const items = recordsOf(client, codec);
    await items.put({ id: "a", title: "lamp", price });
    await expect(items.update("a", (item) => ({ ...item, title: "b" }))).rejects.toMatchObject(writeBack);
    await expect(items.updateAll({}, (item) => item)).rejects.toMatchObject(writeBack);
    const copying = stm(client, async (tx) => items.in(tx).put({ ...((await items.in(tx).get("a")) as z.infer<typeof Item>) }));
    await expect(copying).rejects.toMatchObject(writeBack);
    expect(await items.updateAll({}, () => undefined)).toMatchObject({ count: 0 });
    expect(await items.get("a")).toEqual({ id: "a", title: "lamp", price: 20 });
  });

  it("is not written by an update of a record that happened to be stable", async () => {
    const items = recordsOf(fresh(), json(Item));
    await items.put({ id: "a", title: "lamp", price: 0 });
    await expect(items.update("a", (item) => ({ ...item, price: 20 }))).rejects.toMatchObject(writeBack);
  });

  it("is not written to a plain key", async () => {
    const config = fresh().namespace("", { item: Item, count: z.string().transform(Number) });
    await config.put("item", { id: "a", title: "lamp", price: 2000 });
    const item = (await config.get("item"))?.value as z.infer<typeof Item>;
    await expect(config.put("item", item)).rejects.toMatchObject(writeBack);
    const copying = stm(config, async (tx) => tx.put("item", { ...item, ...(await tx.get("item")) }));
    await expect(copying).rejects.toMatchObject(writeBack);
    expect((await config.get("item"))?.value.price).toBe(20);
    // An input of another type cannot be mistaken for an output.
    await config.put("count", "1");
    await stm(config, async (tx) => tx.put("count", String(((await tx.get("count")) ?? 0) + 1)));
    expect((await config.get("count"))?.value).toBe(2);
  });
});

describe("an update", () => {
  it("normalizes its result, and migrates a renamed field", async () => {
    const client = fresh();
    await recordsOf(client, json<{ id: string; mail: string }>()).put({ id: "a", mail: "a@x" });
    const renamed = z.object({ id, mail: z.string() }).transform(({ id, mail }) => ({ id, email: mail }));
    const users = recordsOf(client, json(z.union([renamed, z.object({ id, email: z.string().toLowerCase() })])));
    expect(await users.update("a", (user) => ({ ...user, email: "B@X" }))).toEqual({ id: "a", email: "b@x" });
    expect(await recordsOf(client, json<{ id: string }>()).get("a")).toEqual({ id: "a", email: "b@x" });
  });

  it("may replace a converted field with a value that reads back as it is", async () => {
    const users = recordsOf(fresh(), json(z.object({ id, note: z.string().transform((text) => text || null) })));
    await users.put({ id: "a", note: "" });
    expect(await users.update("a", (user) => ({ ...user, note: "n" }))).toEqual({ id: "a", note: "n" });
  });

  it("may parse a record whose dictionary has entries with unknown fields", async () => {
    const client = fresh();
    const Cart = z.object({ id, items: z.record(id, z.object({ n: z.number() })) });
    const all = recordsOf(client, json<{ id: string; items: object }>());
    await all.put({ id: "a", items: { lamp: { n: 1, tax: 7 } } });
    await recordsOf(client, json(Cart)).update("a", (cart) => Cart.parse({ ...cart, items: { ...cart.items, desk: { n: 2 } } }));
    expect((await all.get("a"))?.items).toEqual({ lamp: { n: 1, tax: 7 }, desk: { n: 2 } });
  });

  it("is rejected if its function only mutates the record", async () => {
    const client = fresh();
    const records = recordsOf(client, json<{ id: string; tags: string[] }>());
    await records.put({ id: "a", tags: [] });
    const mutate = (record: { tags: string[] }): never => void record.tags.push("x") as never;
    await expect(records.update("a", mutate)).rejects.toMatchObject(rejection("return the new record"));
    await expect(records.updateAll({}, mutate)).rejects.toMatchObject(rejection("return the new record"));
    // Each read of this record generates another token.
    const newer = recordsOf(client, json(z.object({ id, tags: z.array(id), token: generated })));
    await expect(newer.updateAll({}, mutate)).rejects.toMatchObject(rejection("return the new record"));
    expect(await newer.updateAll({}, () => undefined)).toMatchObject({ count: 0 });
  });
});

describe("a Temporal.Instant, which JSON stores as text", () => {
  type Instant = { epochMilliseconds: number };
  const at = (globalThis as unknown as { Temporal: { Now: { instant(): Instant } } }).Temporal.Now.instant();

  it.each<[string, (record: { at: Instant }) => unknown]>([
    ["does not sort by time", (record) => ["tenant", record.at]],
    ["is missing once the record is read back", (record) => record.at.epochMilliseconds],
  ])("is rejected as an index key that %s", async (message, key) => {
    const events = new Collection(fresh(), "e", { codec: json<{ at: Instant }>(), id: () => 1, indexes: { at: { key: key as () => 1 } } });
    await expect(events.put({ at })).rejects.toMatchObject(rejection(message));
  });

  it("is rejected as an ID, with advice that keeps stored records reachable", async () => {
    const events = new Collection(fresh(), "e", { codec: json<{ at: Instant }>(), id: (record) => record.at as unknown as string });
    await expect(events.put({ at })).rejects.toMatchObject(rejection("stored records need String(value)"));
  });

  it("is rejected by msgpack", () => {
    expect(() => msgpack().encode({ at })).toThrow("Temporal.Instant would be read as String");
  });
});
