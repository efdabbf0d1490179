/** A value with a schema reads back as it was validated: src/client/values/validation.ts. */
import { randomUUID } from "node:crypto";
import { inspect } from "node:util";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { z } from "zod";
import { Collection, stm } from "../../../src/client/concurrency/index.ts";
import { type Codec, type EtcdClient, json } from "../../../src/client/index.ts";
import { msgpack } from "../../../src/client/msgpack.ts";
import { useTestEtcd } from "../../../src/testing/index.ts";

const etcd = useTestEtcd({ before: beforeAll, after: afterAll });
const fresh = (): EtcdClient => etcd().client.namespace(`${randomUUID()}/`);
const rejection = (message: string) => ({ reason: "invalid-use", message: expect.stringContaining(message) });
const conversion = rejection("convert outside of it");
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
    ["a generated ID", z.object({ id: generated }), { role: 1 }, { id: expect.any(String) }],
  ])("a put stores %s", async (_, schema, input, stored) => {
    const client = fresh().withValues(format());
    const typed = client.namespace("", { key: schema });
    await typed.put("key", input);
    expect((await client.get("key"))?.value).toEqual(stored);
    expect((await typed.get("key"))?.value).toEqual((await typed.get("key"))?.value);
  });

  it.each<[string, z.ZodType, unknown]>([
    ["converts cents", z.object({ euros }), { euros: 2000 }],
    ["converts to another type", z.string().transform(Number), "1"],
    ["converts to a value that JSON cannot store", z.string().transform((text) => new Set(text)), "ab"],
    ["would convert its default", z.object({ euros: euros.default(5) }), {}],
    ["renames a field", z.object({ a: id }).transform(({ a }) => ({ b: a })), { a: "1" }],
    ["generates another value at each read", z.object({}).transform(() => ({ id: randomUUID() })), {}],
  ])("a put is rejected if the schema %s", async (_, schema, input) => {
    const client = fresh().withValues(format());
    await expect(client.namespace("", { key: schema }).put("key", input)).rejects.toMatchObject(conversion);
    expect(await client.get("key")).toBeUndefined();
  });

  it("a put passes if a transform reads a clock that ticks meanwhile", () => {
    let reads = 0;
    const schema = z.object({ id: generated, at: z.number() }).transform((one) => ({ ...one, age: Math.min(2, ++reads) }));
    const stored = format().decode(format(schema).encode({ at: 0, role: "admin" } as never));
    expect(stored).toEqual({ id: expect.any(String), at: 0, age: expect.any(Number) });
  });

  it("an update that replaces a union's variant keeps the unknown fields at its path", async () => {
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
    expect(await all.get("a")).toEqual({ id: "a", payment: { type: "bank", iban: "2", isVerified: true } });
  });

  it("a record keeps its generated ID", async () => {
    const records = recordsOf(fresh(), format(z.object({ id: generated })));
    await records.put({} as never);
    const [record] = (await records.page()).records;
    expect(await records.get(record?.id ?? "")).toEqual(record ?? "a record");
  });

  describe("an old program's write after a read", () => {
    const Line = z.object({ n: z.number() });
    const Old = z.object({
      id,
      address: z.object({ city: z.string() }),
      lines: z.array(Line),
      done: z.array(Line).optional(),
      note: z.string().optional(),
      at: z.coerce.date(),
      status: z.enum(["open", "paid"]).catch("open"),
      color: z.literal("red").optional().catch(undefined),
      tags: z.array(z.enum(["a", "b", "other"]).catch("other")),
      payments: z.array(z.object({ type: z.literal("card"), card: id }).catch({ type: "card", card: "" })),
    });
    type Old = z.infer<typeof Old>;
    const [one, two, three] = [{ n: 1, tax: 7 }, { n: 2, tax: 19 }, { n: 3 }];
    const date = (ms: number): unknown => format().decode(format().encode(new Date(ms)));
    const stored = {
      ...{ id: "a", isBanned: true, address: { city: "x", zip: "1" }, lines: [one, two, three], note: "n", at: date(0) },
      ...{ status: "refunded", color: "blue", tags: ["new", "a"], payments: [{ type: "cash" }, { type: "bank", iban: "1" }] },
    };
    const inPlace = (change: (record: Old) => unknown) => (record: Old) => {
      change(record);
      return record;
    };

    /** The stored value after the change, or the error. Every kind of write must have the same outcome. */
    async function outcomeOf(change: (record: Old) => Old): Promise<unknown> {
      const client = fresh();
      const [old, all] = [recordsOf(client, format(Old)), client.withValues(format())];
      const key = `${old.prefix}a`;
      const writes = [
        () => old.update("a", change),
        () => old.updateAll({}, change),
        () => stm(client, async (tx) => old.in(tx).put(change((await old.in(tx).get("a")) as Old))),
        () => stm(client, async (tx) => old.in(tx).put(change((await old.in(tx).range({}))[0] as Old))),
        () =>
          stm(client, async (tx) => {
            const first = await old.in(tx).get("a");
            await old.in(tx).range({});
            await old.in(tx).put(change(first as Old));
          }),
        () => stm(client, async (tx) => old.in(tx).put(change((await old.in(tx).update("a", (same) => same)) as Old))),
        () => stm(all.namespace("", { [key]: Old }), async (tx) => tx.put(key, change((await tx.get(key)) as Old))),
        () => stm(client, async (tx) => tx.put(key, change((await tx.get(key, { codec: format(Old) })) as Old), { codec: format(Old) })),
      ];
      const outcomes: unknown[] = [];
      for (const write of writes) {
        await all.put(key, stored);
        outcomes.push(await write().then(async () => (await all.get(key))?.value, String));
      }
      expect(outcomes).toEqual(writes.map(() => outcomes[0]));
      return outcomes[0];
    }

    it.each<[string, (record: Old) => Old, object]>([
      ["changes nothing", (r) => r, {}],
      ["returns a deep copy", (r) => structuredClone(r), {}],
      ["rebuilds an object", (r) => ({ ...r, address: { city: "y" } }), { address: { city: "y", zip: "1" } }],
      ["reverses a list", (r) => ({ ...r, lines: r.lines.reverse() }), { lines: [three, two, one] }],
      ["filters a deep copy", (r) => ({ ...structuredClone(r), lines: structuredClone(r.lines).slice(1) }), { lines: [two, three] }],
      ["adds an item", (r) => ({ ...r, lines: [{ n: 0 }, ...r.lines] }), { lines: [{ n: 0 }, one, two, three] }],
      ["modifies an item", inPlace((r) => Object.assign(r.lines.reverse()[1] ?? {}, { n: 1 })), { lines: [three, { n: 1, tax: 19 }, one] }],
      ["replaces an item that hides nothing", (r) => ({ ...r, lines: r.lines.with(2, { n: 4 }) }), { lines: [one, two, { n: 4 }] }],
      ["moves an item to another list", (r) => ({ ...r, done: r.lines.splice(0, 1) }), { lines: [two, three], done: [one] }],
      [
        "moves an item to another list, and adds one in its place",
        (r) => ({ ...r, done: r.lines.splice(0, 1, { n: 0 }) }),
        { lines: [{ n: 0 }, two, three], done: [one] },
      ],
      ["modifies a date", inPlace((r) => r.at.setTime(5)), { at: date(5) }],
      ["changes a field that has a fallback", (r) => ({ ...r, status: "paid", color: "red" }), { status: "paid", color: "red" }],
      ["resets a field that has a fallback", (r) => ({ ...r, status: undefined as never }), { status: "open" }],
      ["changes a list that has a fallback", (r) => ({ ...r, tags: ["b", ...r.tags.slice(0, 1)] }), { tags: ["b", "new"] }],
      ["passes a field that the schema strips", (r) => ({ ...r, isBanned: false, role: "admin" }), {}],
      ["removes a known field", ({ note: _, ...r }) => r, { note: undefined }],
      ["removes one field and adds another", ({ note: _, ...r }) => ({ ...r, done: [] }), { note: undefined, done: [] }],
      ["removes an unknown field by name", (r) => ({ ...r, isBanned: undefined }), { isBanned: undefined }],
    ])("keeps all other stored data when it %s", async (_, change, expected) => {
      expect(await outcomeOf(change)).toEqual({ ...stored, ...expected });
    });

    it.each<[string, (record: Old) => Old]>([
      ["rebuilds the items", (r) => ({ ...r, lines: r.lines.map(({ n }) => ({ n: n + 10 })) })],
      ["changes a copy of an item", (r) => ({ ...r, lines: r.lines.map((line) => (line.n === 2 ? { ...line, n: 5 } : line)) })],
      ["moves a changed copy to another list", (r) => ({ ...r, lines: r.lines.slice(1), done: [{ ...r.lines[0], n: 5 }] })],
      ["keeps a copy of one of two items that look equal", (r) => ({ ...r, payments: structuredClone(r.payments).slice(1) })],
    ])("is rejected if it %s, which hide data", async (_, change) => {
      expect(await outcomeOf(change)).toContain("modify the item in place");
    });

    it("gets a record that has nothing attached", async () => {
      // The result of an update has passed through JSON, which drops an undefined field.
      const shown = (record: unknown): string => inspect(record, { showHidden: true, depth: null }).replace(/\s+color: undefined,/, "");
      const seen = new Set<string>();
      await outcomeOf(inPlace((record) => seen.add(shown(record))));
      expect([...seen]).toEqual([shown(Old.parse(stored))]);
    });

    it("never takes hidden fields from another record", async () => {
      const client = fresh();
      const [all, narrow] = [recordsOf(client, format(z.looseObject({ id }))), recordsOf(client, format(z.object({ id, plan: id })))];
      await all.putAll(["ann", "bob"].map((name) => ({ id: name, plan: name, hash: name })));
      let first: { plan: string } | undefined;
      await narrow.updateAll({}, (user) => {
        first ??= user;
        return { ...first, id: user.id };
      });
      expect(await all.get("bob")).toEqual({ id: "bob", plan: "ann", hash: "bob" });
    });

    it("starts from scratch after a delete, and keeps the fields over several puts", async () => {
      const client = fresh();
      const [all, Narrow] = [client.withValues(format()), z.object({ id, n: z.number() })];
      const [records, keys] = [recordsOf(client, format(Narrow)), client.withValues(format(Narrow))];
      for (const key of ["r/records/a", "r/records/b", "s/a", "s/b"]) await all.put(key, { id: key.at(-1), n: 0, hash: "h" });
      await stm(keys, async (tx) => {
        await Promise.all([records.in(tx).range({}), tx.range("s/")]);
        await records.in(tx).delete("b");
        tx.delete("s/b");
        for (const record of [1, 2].flatMap((n) => ["a", "b"].map((name) => ({ id: name, n })))) {
          await records.in(tx).put(record);
          tx.put(`s/${record.id}`, record);
        }
      });
      const expected = [
        { id: "a", n: 2, hash: "h" },
        { id: "b", n: 2 },
      ];
      for (const prefix of [records.prefix, "s/"])
        expect((await all.range(prefix, { prefix: true })).kvs.map(({ value }) => value)).toEqual(expected);
    });
  });
});

describe("a stored value that the schema converts", () => {
  const seconds = z.number().transform((ms) => Math.floor(ms / 1000));
  const rejected = rejection("a read would return another value");

  it.each<[string, Codec<z.infer<typeof Item>>, number]>([
    ["cents", json(Item), 2000],
    ["a check function", json((value) => Item.parse(value)), 2000],
    ["rounding, whose second result is stable", json(Item.extend({ price: seconds })), 20_000],
  ])("is read, but not written back by a collection: %s", async (_, codec, price) => {
    const client = fresh();
    const items = recordsOf(client, codec);
    await recordsOf(client, json<z.infer<typeof Item>>()).put({ id: "a", title: "lamp", price });
    await expect(items.update("a", (item) => ({ ...item, title: "b" }))).rejects.toMatchObject(conversion);
    await expect(items.update("a", (item) => ({ ...item, price: 21 }))).rejects.toMatchObject(rejected);
    await expect(items.updateAll({}, (item) => item)).rejects.toMatchObject(conversion);
    const copying = stm(client, async (tx) => items.in(tx).put({ ...((await items.in(tx).get("a")) as z.infer<typeof Item>) }));
    await expect(copying).rejects.toMatchObject(conversion);
    expect(await items.updateAll({}, () => undefined)).toMatchObject({ count: 0 });
    expect(await items.get("a")).toEqual({ id: "a", title: "lamp", price: 20 });
  });

  it("is not written by an update of a record that happened to be stable", async () => {
    const items = recordsOf(fresh(), json(Item));
    await items.put({ id: "a", title: "lamp", price: 0 });
    await expect(items.update("a", (item) => ({ ...item, price: 20 }))).rejects.toMatchObject(conversion);
  });

  it("is read, but not written back to a plain key", async () => {
    const client = fresh().withValues(json());
    await client.put("item", { id: "a", title: "lamp", price: 2000 });
    const config = client.namespace("", { item: Item });
    const item = (await config.get("item"))?.value as z.infer<typeof Item>;
    await expect(config.put("item", item)).rejects.toMatchObject(conversion);
    await expect(config.put("item", { ...item, title: "b" })).rejects.toMatchObject(conversion);
    await expect(stm(config, async (tx) => tx.put("item", { ...item, ...(await tx.get("item")) }))).rejects.toMatchObject(conversion);
    expect((await config.get("item"))?.value.price).toBe(20);
  });
});

describe("an update", () => {
  const Part = z.object({ sku: z.string().trim(), n: z.number() });
  type Part = z.infer<typeof Part>;
  const parts = [1, 2].map((n) => ({ sku: `s${n}`, n, hidden: n }));

  /** Returns the stored list after the change. */
  async function listAfter<List>(schema: z.ZodType<List>, list: unknown, change: (list: List) => List): Promise<unknown> {
    const client = fresh();
    const all = recordsOf(client, json<{ id: string; list: unknown }>());
    await all.put({ id: "a", list });
    await recordsOf(client, json(z.object({ id, list: schema }))).update("a", (record) => ({ id: "a", list: change(record.list as List) }));
    return (await all.get("a"))?.list;
  }

  it("pairs the items of a list that the schema sorts with the right stored ones", async () => {
    const descending = z.array(Part).transform((list) => list.toSorted((a, b) => b.n - a.n));
    const scaled = (list: Part[]): Part[] => list.map((part) => Object.assign(part, { sku: part.sku.toUpperCase(), n: part.n * 10 }));
    expect(await listAfter(descending, parts, (same) => same)).toEqual(parts);
    expect(await listAfter(descending, parts, scaled)).toEqual([2, 1].map((n) => ({ sku: `S${n}`, n: n * 10, hidden: n })));
    const tags = z.array(id).transform((list) => list.toSorted());
    expect(await listAfter(tags, ["b", "a"], (list) => list.slice(1))).toEqual(["b"]);
  });

  it("recognizes an item that it has modified, although the schema normalizes it", async () => {
    const renamed = (list: Part[]): Part[] => list.with(0, Object.assign(list[0] as Part, { sku: "x " }));
    expect(await listAfter(z.array(Part), parts, renamed)).toEqual([{ ...parts[0], sku: "x" }, parts[1]]);
  });

  it("drops a fallback before the equal item that is really stored", async () => {
    const roles = z.array(z.enum(["viewer", "editor"]).catch("viewer"));
    expect(await listAfter(roles, ["admin", "viewer"], () => ["viewer" as const])).toEqual(["viewer"]);
  });

  it("is not rejected for an indexed default that the stored record already lacks", async () => {
    const client = fresh();
    await recordsOf(client, json<{ id: string; n: number; address: object }>()).put({ id: "a", n: 0, address: { city: "Bonn " } });
    const schema = z.object({ id, n: z.number(), address: z.object({ city: z.string().trim(), country: z.string().default("DE") }) });
    const users = new Collection(client, "r", { schema, id: (user) => user.id, indexes: { country: { key: "address.country" } } });
    expect(await users.update("a", (user) => ({ ...user, n: 1 }))).toMatchObject({ n: 1 });
    await expect(users.indexed()).rejects.toMatchObject({ ids: ["a"] });
  });

  it("normalizes its result, and migrates a renamed field", async () => {
    const client = fresh();
    await recordsOf(client, json<{ id: string; mail: string }>()).put({ id: "a", mail: "a@x" });
    const renamed = z.object({ id, mail: z.string() }).transform(({ id, mail }) => ({ id, email: mail }));
    const users = recordsOf(client, json(z.union([renamed, z.object({ id, email: z.string().toLowerCase() })])));
    // The stored `mail` would override the new address at each read.
    await expect(users.update("a", (user) => ({ ...user, email: "B@X" }))).rejects.toMatchObject(rejection("old name to undefined"));
    expect(await users.update("a", (user) => ({ ...user, email: "B@X", mail: undefined }))).toEqual({ id: "a", email: "b@x" });
    expect(await recordsOf(client, json<{ id: string }>()).get("a")).toEqual({ id: "a", email: "b@x" });
  });

  it("may replace a converted field with a value that reads back as it is", async () => {
    const client = fresh();
    const users = recordsOf(client, json(z.object({ id, note: z.string().transform((text) => text || null) })));
    await recordsOf(client, json<{ id: string; note: string }>()).put({ id: "a", note: "" });
    expect(await users.update("a", (user) => ({ ...user, note: "n" }))).toEqual({ id: "a", note: "n" });
  });

  it("stores new defaults, beside hidden fields too", async () => {
    const client = fresh();
    const all = recordsOf(client, json(z.looseObject({ id })));
    await all.putAll([
      { id: "a", lines: [{}] },
      { id: "b", lines: [{ tax: 7 }], status: "new" },
    ]);
    const n = z.number().default(1);
    await recordsOf(client, json(z.object({ id, n, lines: z.array(z.object({ n })), status: z.literal("open").catch("open") }))).updateAll(
      {},
      (record) => record,
    );
    expect((await all.page()).records).toEqual([
      { id: "a", n: 1, lines: [{ n: 1 }], status: "open" },
      { id: "b", n: 1, lines: [{ n: 1, tax: 7 }], status: "new" },
    ]);
  });

  it("keeps each item's fields in a list that the schema sorts", async () => {
    const client = fresh();
    const all = recordsOf(client, json(z.looseObject({ id })));
    await all.put({ id: "a", lines: [1, 3].map((n) => ({ n, tax: n })) });
    const lines = z.array(z.object({ n: z.number() })).transform((list) => list.toSorted((a, b) => a.n - b.n));
    await recordsOf(client, json(z.object({ id, lines }))).update("a", (r) => ({ ...r, lines: [...r.lines, { n: 2 }] }));
    expect((await all.get("a"))?.lines).toEqual([{ n: 1, tax: 1 }, { n: 2 }, { n: 3, tax: 3 }]);
  });

  it("keeps unknown fields in maps and sets, beside bytes and a cycle", async () => {
    const client = fresh();
    const ring: { next?: unknown } = {};
    ring.next = ring;
    const item = { n: 1, tax: 7 };
    const stored = { id: "a", n: 1, ring, data: Uint8Array.of(1), map: new Map([["k", item]]), set: new Set([{ ...item }]) };
    const all = recordsOf(client, msgpack<typeof stored>());
    await all.put(stored);
    const Line = z.object({ n: z.number() });
    const Old = Line.extend({ id, ring: z.unknown(), data: z.instanceof(Uint8Array), map: z.map(id, Line), set: z.set(Line) });
    await recordsOf(client, msgpack(Old.omit({ ring: true }))).update("a", (r) => ({ ...r, n: 2 }));
    expect(await all.get("a")).toEqual({ ...stored, n: 2 });
    await recordsOf(client, msgpack(Old)).update("a", (r) => ({ ...r, n: 3 }));
    expect(await all.get("a")).toEqual({ ...stored, n: 3 });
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

describe("indexed", () => {
  async function indexedWith(field: z.ZodType<string | number>, stored: unknown): Promise<void> {
    const client = fresh();
    await recordsOf(client, json<{ id: string; field: unknown }>()).put({ id: "a", field: stored });
    await new Collection(client, "r", {
      schema: z.object({ id, field }),
      id: (one) => one.id,
      indexes: { by: { key: "field" } },
    }).indexed();
  }

  it.each([
    ["normalizes", z.string().toLowerCase(), "Ann@x"],
    ["coerces", z.coerce.number(), "30"],
  ])("reports a stored key that the schema %s, which no lookup would find", async (_, field, stored) => {
    await expect(indexedWith(field, stored)).rejects.toMatchObject({ ids: ["a"], message: expect.stringContaining("converts") });
  });

  it("accepts a newer release's value behind a fallback", async () => {
    await expect(indexedWith(z.enum(["open"]).catch("open"), "refunded")).resolves.toBeUndefined();
  });
});

describe("a Temporal.Instant, which JSON stores as text", () => {
  type Instant = { epochMilliseconds: number };
  const at = (globalThis as unknown as { Temporal: { Now: { instant(): Instant } } }).Temporal.Now.instant();

  it.each([
    ['{ time: "at" }', ["tenant", "at"]],
    ["is not stored", "at.epochMilliseconds"],
  ])("is rejected as an index key that would be wrong: %s", async (message, key) => {
    const events = new Collection(fresh(), "e", { codec: json<{ at: Instant }>(), id: () => 1, indexes: { at: { key: key as never } } });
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
