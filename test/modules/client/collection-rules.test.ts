/** The rules that `collection/layout.ts` states, on the inputs that have broken them. */
import { AsyncResource } from "node:async_hooks";
import { setImmediate } from "node:timers/promises";
import { describe, expect, it } from "vitest";
import { z } from "zod";
import { Collection, DuplicateError, type IndexDefinitions, type RecordPageOptions, stm } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, json, keyPath, op } from "../../../src/client/index.ts";
import { msgpack } from "../../../src/client/msgpack.ts";
import { type KeyWrite, type Plan, planOf, type ReadKeys } from "../../../src/layouts/collection-plan.ts";
import { OldReplica } from "../../support/old-replica.ts";
import { revokeLeaseOf } from "../../support/revoke.ts";
import { folderOf, started, withRole } from "./collection-setup.ts";
import { warningsOf } from "./support.ts";

interface User {
  readonly id: number;
  readonly email: string;
  readonly team?: string | undefined;
  readonly visits?: number;
}

const email = { unique: true, key: "email" } as const;
const team = { key: ["team", "id"] } as const;
const user = (id: number, more: Partial<User> = {}): User => ({ id, email: `${id}@x`, team: "web", ...more });
const idsOf = ({ records }: { records: readonly { id: number }[] }): number[] => records.map(({ id }) => id);
const open = <const Indexes extends IndexDefinitions<User>>(client: EtcdClient, indexes: Indexes) =>
  new Collection(client, "users", { codec: json<User>(), id: ({ id }) => id, indexes });
const plainPut = (client: EtcdClient, one: User) => client.put(`users/records/${keyPath(one.id)}`, JSON.stringify(one));
const invalidUse = { reason: "invalid-use" };

async function fill(users: { put(one: User): Promise<void> }, count: number): Promise<void> {
  await Promise.all(Array.from({ length: count }, (_, id) => users.put(user(id))));
}

async function deletePrefixAsConsole(client: EtcdClient, prefix: string): Promise<void> {
  const read: ReadKeys = async ({ key }) => {
    const { kvs, revision } = await client.range(key, { prefix: true });
    return { revision: BigInt(revision), kvs: kvs.map((kv) => ({ ...kv, lease: "0" })) };
  };
  const write = { key: prefix, isPrefix: true };
  const { writes } = (await planOf(write, read)) as Plan;
  const operationOf = ({ key, value, isPrefix = false }: KeyWrite) =>
    value === undefined ? op.delete(key, { prefix: isPrefix }) : op.put(key, value);
  await client
    .txn()
    .do(...[write, ...writes].map(operationOf))
    .commit();
}

it("a deletion of some records by their prefix deletes their marks, and no others", { timeout: 60_000 }, async () => {
  const client = await started();
  await open(client, { team }).indexed();
  for (const id of [6, 70]) await new OldReplica<User>(client, "users").put(user(id));
  await deletePrefixAsConsole(client, `users/records/${keyPath(6)}`);
  const { keys } = await client.keys("users/index/", { prefix: true });
  expect(keys.flatMap(({ key }) => /pending\/(.+)/.exec(key)?.[1] ?? [])).toEqual([keyPath(70)]);
});

describe("a selection", { timeout: 60_000 }, () => {
  const schema = z.object({ id: z.number(), user: z.string(), at: z.coerce.date() });
  const year = (n: number): Date => new Date(Date.UTC(n, 0));

  it("is rejected if a type is wrong, or if a bulk call would be wider than it looks", async () => {
    const indexes = { at: { key: ["user", "at"] } } as const;
    const logins = new Collection(await started(), "logins", { schema, id: ({ id }) => id, indexes });
    for (const id of [0, 1, 2]) await logins.put({ id, user: "ann", at: year(2020 + id) });
    const [ann, unset] = [{ index: "at", parts: ["ann"] } as const, undefined as Date | undefined];
    const mistakes = [
      // @ts-expect-error a number for a date
      () => logins.deleteAll({ ...ann, before: Date.now() }),
      // @ts-expect-error a string for a date
      () => logins.updateAll({ ...ann, before: "2021" }, (one) => one),
      // @ts-expect-error the same in a later part
      () => logins.deleteAll({ index: "at", before: ["ann", "2021"] }),
      // @ts-expect-error a bound of the second part, without the first
      () => logins.deleteAll({ index: "at", from: year(2021) }),
      // @ts-expect-error a string for an ID
      () => logins.page({ parts: ["1"] }),
      // @ts-expect-error bounds of two types
      () => logins.page({ from: 0, before: "9" }),
      // @ts-expect-error an absent bound
      () => logins.deleteAll({ ...ann, before: unset }),
      // @ts-expect-error absent parts
      () => logins.deleteAll({ parts: undefined }),
      // @ts-expect-error an unknown option
      () => logins.deleteAll({ ...ann, befor: year(2021) }),
      () => logins.deleteAll({ parts: [] }),
      ...[[], null, new Date(), Promise.resolve({})].map((wrong) => () => logins.deleteAll(wrong as never)),
    ];
    for (const mistake of mistakes) await expect(mistake(), String(mistake)).rejects.toMatchObject(invalidUse);
    const loose: RecordPageOptions<"at"> = { index: "at", parts: ["bob"] };
    expect([await logins.page({ ...ann, before: unset }), await logins.page(loose)].map(idsOf)).toEqual([[0, 1, 2], []]);
    expect([await logins.deleteAll({ ...ann, before: year(2021) }), await logins.deleteAll({})]).toMatchObject([
      { count: 1 },
      { count: 2 },
    ]);
  });

  it("compares a bound only with keys of its type", async () => {
    const codec = msgpack<{ id: number; mixed: Date | number | string | boolean }>();
    const users = new Collection(await started(), "users", { codec, id: ({ id }) => id, indexes: { mixed: { key: "mixed" } } });
    await users.putAll([year(2020), 5, true, "a", ""].map((mixed, id) => ({ id, mixed })));
    const below = async (bound: Date | number | string): Promise<number[]> => idsOf(await users.page({ index: "mixed", before: bound }));
    expect([await below(year(2021)), await below(6), await below("b")]).toEqual([[0], [1], [4, 3]]);
    expect(idsOf(await users.page({ index: "mixed", from: 0 }))).toEqual([1]);
  });

  it("includes the record whose ID is its parts, also across pages", async () => {
    const paths = new Collection(await started(), "paths", { codec: json<string[]>(), id: (path) => path });
    const [all, selection] = [[["a"], ["a", "b"], ["a", "c"], ["a0"]], { parts: ["a"], limit: 1 } as const];
    for (const path of all) await paths.put(path);
    const first = await paths.page(selection);
    const second = await paths.page({ ...selection, cursor: first.next });
    const back = await paths.page({ ...selection, cursor: second.previous });
    expect([first, second, back].flatMap(({ records }) => records)).toEqual([["a"], ["a", "b"], ["a"]]);
    expect([(await paths.deleteAll({ parts: ["a", "b"] })).count, (await paths.deleteAll({ parts: ["a"] })).count]).toEqual([1, 2]);
    expect((await paths.page()).records).toEqual([["a0"]]);
  });

  it("has only the selected undecodable records in a bulk call", async () => {
    const client = await started();
    await open(client, {}).putAll([user(0), user(1, { visits: 1 }), user(2, { team: "app" }), user(3, { team: undefined })]);
    const strict = z.object({ id: z.number(), team: z.string(), visits: z.number() });
    const users = new Collection(client, "users", { schema: strict, id: ({ id }) => id, indexes: { team } });
    const web = { index: "team", parts: ["web"] } as const;
    expect(await users.updateAll(web, (one) => one)).toMatchObject({ count: 1, skipped: 1, undecodable: [{ id: 0 }] });
    expect(await users.deleteAll(web)).toEqual({ count: 2, skipped: 0, undecodable: [] });
  });

  it.each([false, true])("reaches a record that moves behind the cursor of a bulk call (compaction: %s)", async (compacts) => {
    const client = await started();
    const users = open(client, { visits: { key: "visits" } });
    await users.putAll(Array.from({ length: 250 }, (_, id) => user(id, { visits: id })));
    await users.indexed();
    let moved: Promise<unknown> | undefined;
    const move = async (): Promise<void> => {
      await users.update(249, (one) => ({ ...one, visits: -1 }));
      if (compacts) await client.compact((await users.page({ limit: 1 })).revision);
    };
    const { count } = await users.updateAll({ index: "visits" }, (one) => {
      moved ??= move();
      return { ...one, team: "done" };
    });
    await moved;
    expect([count, (await users.get(249))?.team]).toEqual([250, "done"]);
  });
});

describe("a read by index", { timeout: 60_000 }, () => {
  it("ignores the entries that plain writes leave behind, and indexed() finds the hidden records", async () => {
    const client = await started();
    const users = open(client, { email, team });
    await fill(users, 300);
    await users.indexed();
    await plainPut(client, user(1, { email: "new", team: "app" }));
    await plainPut(client, user(999));
    await client.delete(`users/records/${keyPath(2)}`);
    expect([await users.getBy("email", "1@x"), (await stm(client, (tx) => users.in(tx).getBy("email", "1@x"))).value]).toEqual([
      undefined,
      undefined,
    ]);
    expect(idsOf(await users.page({ index: "team", parts: ["web"], before: 4 }))).toEqual([0, 3]);
    await users.put(user(400, { email: "1@x" }));
    await users.put(user(401, { email: "2@x" }));
    await expect(users.update(1, (one) => ({ ...one, email: "1@x" }))).rejects.toThrow(DuplicateError);
    await expect(users.indexed()).rejects.toMatchObject({ reason: "index-mismatch", index: "email", ids: [1, 2, 999] });
    await users.rebuild();
    expect((await users.getBy("email", "new"))?.id).toBe(1);
  });

  it.each<[string, (client: EtcdClient, entry: string) => Promise<unknown>]>([
    ["has lost its entry", (client, entry) => client.delete(entry)],
    ["has lost its key in a plain put", (client) => plainPut(client, user(599, { team: undefined }))],
    ["is not JSON", (client) => client.put(`users/records/${keyPath(599)}`, "{")],
  ])("has a check that finds a record which %s", async (_, disturb) => {
    const client = await started();
    const users = open(client, { team });
    await users.putAll(Array.from({ length: 600 }, (_, id) => user(id)));
    await users.indexed();
    await disturb(client, `${await folderOf(client, "users", "team")}entries/${keyPath.prefix("web", 599)}!${keyPath(599)}`);
    await expect(users.indexed()).rejects.toMatchObject({ reason: "index-mismatch", ids: [599] });
  });

  it.each([{ key: "role" }, { key: "id", where: { role: "member" } }] as const)(
    "reports a field that is only a default: %j",
    async (role) => {
      const client = await started();
      await fill(open(client, {}), 3);
      const schema = z.object({ id: z.number(), role: z.string().default("member") });
      const users = new Collection(client, "users", { schema, id: ({ id }) => id, indexes: { role } });
      await expect(users.indexed()).rejects.toMatchObject({ ids: [0, 1, 2], message: expect.stringContaining("role is not stored") });
      await users.updateAll({}, (one) => one);
      await users.indexed();
      expect(await users.count({ index: "role" })).toBe(3);
    },
  );

  it.each([
    ["defaulted", z.string().default("member"), "role", "the field role is not stored"],
    ["converted", z.string().toUpperCase(), "email", "the schema converts the stored field email"],
    ["optional", z.string().optional(), "role", undefined],
  ] as const)("warns about a %s field only if the index misses it, without a call of indexed", async (name, field, key, problem) => {
    const [client, warnings] = [await started(), warningsOf("HOLDFAST_INDEX")];
    await fill(open(client, {}), 3);
    const schema = z.object({ id: z.number(), role: z.string().optional(), email: z.string() }).extend({ [key]: field });
    const users = new Collection(client, "users", { schema, id: ({ id }) => Number(id), indexes: { [name]: { key } } });
    await users.count({ index: name });
    await setImmediate();
    expect(warnings.filter((text) => text.includes(name))).toEqual(problem === undefined ? [] : [expect.stringContaining(problem)]);
  });
});

describe("a unique index", { timeout: 60_000 }, () => {
  const versionTwo = { email: { ...email, where: { team: ["web", "app"] } } } as const;
  const rewrite = async (client: EtcdClient, from: number): Promise<void> => {
    for (let id = from; id < 1100; id++) await new OldReplica(client, "users").put(user(id));
  };

  it.each<[string, (client: EtcdClient) => Promise<unknown>, IndexDefinitions<User>?]>([
    ["0.10.0 has rewritten 300 records", (client) => rewrite(client, 800)],
    ["0.10.0 has rewritten all records", (client) => rewrite(client, 0)],
    ["it was dropped", (client) => open(client, {}).dropOtherIndexes()],
    ["0.9.0 has completed another version", (client) => client.delete("users/unique/", { prefix: true }), versionTwo],
    ["nothing, in a program without it", async () => undefined, {}],
    [
      "a rebuild has crashed, in a program without it",
      async (client) => {
        const folder = await folderOf(client, "users", "email");
        await client.delete(`${folder}entries/`, { prefix: true });
        await client.put(`${folder}pending/`, "");
      },
      {},
    ],
  ])("rejects a duplicate after %s", async (_, disturb, indexes = { email }) => {
    const client = await started();
    await fill(open(client, {}), 1100);
    await open(client, { email }).indexed();
    await disturb(client);
    await expect(open(client, indexes).put(user(2000, { email: "1099@x" }))).rejects.toThrow(DuplicateError);
  });

  it("rejects a duplicate after the console has deleted a folder", async () => {
    const client = await started();
    await fill(open(client, {}), 300);
    await open(client, { email }).indexed();
    await deletePrefixAsConsole(client, "users/records/tenant/");
    await expect(open(client, { email }).put(user(2000, { email: "299@x" }))).rejects.toThrow(DuplicateError);
  });

  it("rejects the key of a record that only the program with another version can decode", async () => {
    const client = await started();
    const schema = z.object({ id: z.number(), email: z.string(), team: z.literal("web") });
    const old = new Collection(client, "users", { schema, id: ({ id }) => id, indexes: { email } });
    const next = open(client, versionTwo);
    await Promise.all([old.indexed(), next.indexed()]);
    await next.put(user(1, { team: "app" }));
    const signUp = (id: number) => old.put({ id, email: "1@x", team: "web" });
    await expect(signUp(2)).rejects.toThrow(DuplicateError);
    await signUp(1);
  });

  it("lists each shared key once, also across the pages of its entries", async () => {
    const client = await started();
    const emailOf = (id: number): string => (id < 999 ? `a${id}` : id < 1001 ? "b" : id < 2100 ? "c" : "d");
    await open(client, {}).putAll(Array.from({ length: 2102 }, (_, id) => user(id, { email: emailOf(id) })));
    const duplicates = [{ key: "b", ids: [999, 1000] }, { key: "c" }, { key: "d", ids: [2100, 2101] }];
    await expect(open(client, { email }).indexed()).rejects.toMatchObject({ duplicates });
  });

  it("delays only writes of new keys, and none in its first backfill", async () => {
    const client = await started();
    await fill(open(client, {}), 3000);
    const isFilling = async (): Promise<boolean> =>
      (await client.keys("users/index/", { prefix: true })).keys.some(({ key }) => key.endsWith("/pending/"));
    const first = open(client, { email });
    await first.put(user(5000));
    expect(await isFilling()).toBe(true);
    await first.indexed();
    const second = open(client, versionTwo);
    await second.update(2999, (one) => ({ ...one, visits: 1 }));
    expect(await isFilling()).toBe(true);
    await expect(second.put(user(5001), { timeoutMs: 100 })).rejects.toMatchObject({ reason: "index-not-ready" });
    await second.put(user(5001));
    expect(await isFilling()).toBe(false);
  });

  it.each([
    ["another version takes the key", false, false],
    ["an old replica rewrites the record that has just taken the key", true, false],
    ["the same happens while the guard key exists", true, true],
  ])("rejects a duplicate if, before the commit, %s", async (_, isRewritten, hasGuard) => {
    const client = await started();
    const [users, rival] = [open(client, { email }), open(client, isRewritten ? { email } : versionTwo)];
    await users.indexed();
    await rival.indexed();
    if (hasGuard) await client.put("users/unique/email/guard", "");
    let hasRun = false;
    const written = stm(client, async (tx) => {
      await users.in(tx).put(user(1));
      if (hasRun) return;
      hasRun = true;
      await rival.put(user(2, { email: "1@x" }));
      if (isRewritten) await new OldReplica<User>(client, "users").update(2, (one) => ({ ...one, visits: 1 }));
    });
    await expect(written).rejects.toThrow(DuplicateError);
  });

  it("takes a new key although an old replica writes before every commit", async () => {
    const client = await started();
    const users = open(client, { email });
    await users.indexed();
    let id = 100;
    // It runs in this context, as another process's write does.
    const writeAsOld = AsyncResource.bind(() => new OldReplica(client, "users").put(user(id++)));
    const signUp = stm(
      client,
      async (tx) => {
        await users.in(tx).put(user(1));
        await writeAsOld();
      },
      { attemptsMax: 10 },
    );
    await expect(signUp).resolves.toMatchObject({ value: undefined });
  });
});

describe("a tenant", { timeout: 60_000 }, () => {
  it("leaves no keys by reading an empty collection", async () => {
    const client = await started();
    const users = open(client, { email, team });
    await Promise.all([users.get(1), users.getBy("email", ""), users.page(), users.page({ index: "team" }), users.delete(1)]);
    await Promise.all([stm(client, (tx) => users.in(tx).getBy("email", "")), users.deleteAll({ index: "team" })]);
    // A backfill that those calls had started would end before this one.
    await open(client.namespace("other/"), { team }).indexed();
    expect((await client.keys("users/", { prefix: true })).keys).toEqual([]);
  });

  it("reads by a new index at its limit", async () => {
    const tenant = (await started()).namespace("a/");
    await fill(open(tenant, {}), 5);
    await tenant.maintenance.setLimit("", { keys: 5 });
    const users = open(tenant, { email, team });
    const page = await users.page({ index: "team", parts: ["web"], from: 1, descending: true, limit: 3 });
    const next = await users.page({ index: "team", parts: ["web"], from: 1, descending: true, cursor: page.next });
    const inTransaction = (await stm(tenant, (tx) => users.in(tx).getBy("email", "3@x"))).value;
    expect([idsOf(page), idsOf(next), await users.getBy("email", "2@x"), inTransaction]).toEqual([[4, 3, 2], [1], user(2), user(3)]);
  });

  it("reads with a role that may not write, or that covers only its IDs", async () => {
    const [root, reader] = await withRole({ "users/": "READ", [`paths/records/${keyPath.prefix("a")}`]: "READ" });
    await fill(open(root, {}), 2);
    expect(await open(reader, { email }).getBy("email", "1@x")).toEqual(user(1));
    const paths = (client: EtcdClient) => new Collection(client, "paths", { codec: json<string[]>(), id: (path) => path });
    expect((await paths(reader).page({ parts: ["a"] })).records).toEqual([]);
    await paths(root).put(["a", "b"]);
    expect((await paths(reader).page({ parts: ["a"] })).records).toEqual([["a", "b"]]);
  });

  it.each([30, 3600])("updates and indexes the records that root has written with a TTL of %i s", async (ttlSeconds) => {
    const [root, tenant] = await withRole({ "a/": "READWRITE" });
    const tenants = ["a/", "b/"].map((prefix) => open(root.namespace(prefix), {}));
    for (let id = 0; id < 10; id++) await stm(root, (tx) => Promise.all(tenants.map((one) => one.in(tx).put(user(id), { ttlSeconds }))));
    const users = open(tenant.namespace("a/"), { team });
    await users.indexed();
    expect((await users.updateAll({}, (one) => ({ ...one, team: "app" }))).count).toBe(10);
    await revokeLeaseOf(root, `a/users/records/${keyPath(9)}`);
    expect([await users.get(9), (await tenants[1]?.get(9))?.id]).toEqual([undefined, 9]);
  });
});
