/** Collections. `test/suites/recipes/collections.test.ts` compares them with a model, under faults. */
import { describe, expect, expectTypeOf, it } from "vitest";
import { z } from "zod";
import { Collection, Counter, DuplicateError, stm, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, json, keyPath } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { OldReplica } from "../../support/old-replica.ts";
import { eventually } from "../../support/waiting.ts";
import { folderOf, started } from "./collection-setup.ts";

const schema = z.object({ id: z.number(), email: z.string().optional(), team: z.string(), score: z.number().default(0) });
type User = z.infer<typeof schema>;

const user = (id: number, more: Partial<User> = {}): User => ({ id, email: `${id}@x`, team: "web", score: id, ...more });
const idsOf = ({ records }: { records: readonly User[] }): number[] => records.map(({ id }) => id);
const oldUsers = (client: EtcdClient) => new Collection(client, "users", { schema, id: ({ id }) => id });
const newUsers = (client: EtcdClient) =>
  new Collection(client, "users", {
    schema,
    id: ({ id }) => id,
    indexes: { email: { unique: true, key: "email" }, team: { key: ["team", "score"] } },
  });

async function filled(client: EtcdClient, count: number): Promise<void> {
  const users = oldUsers(client);
  await Promise.all(Array.from({ length: count }, (_, id) => users.put(user(id))));
}

describe("a collection", { timeout: 60_000 }, () => {
  it("stores the specified keys, and leaves none behind", async () => {
    const client = await started();
    const users = newUsers(client);
    await users.indexed();
    await users.put(user(7, { score: 1.5 }));
    const stored = async (): Promise<string[]> =>
      (await client.range("users/", { prefix: true })).kvs.map(({ key, value }) => `${key} ${value}`);
    const [email, team] = ["email.4335806348.unique", "team.1808707334"];
    const fixed = [
      `users/index/${email}/definition {"format":"json","parts":["email"],"multi":false,"unique":true,"where":{}}`,
      `users/index/${team}/definition {"format":"json","parts":["team","score"],"multi":false,"unique":false,"where":{}}`,
      `users/indexes/${email} `,
      `users/indexes/${team} `,
      "users/unique/email/completed ",
    ];
    const own = [
      `users/index/${email}/entries/7@x$/!#a7 `,
      `users/index/${team}/entries/web$/#a1_5/!#a7 `,
      `users/owned/#a7 {"keys":["${email}/entries/7@x$/!#a7","${team}/entries/web$/#a1_5/!#a7"]}`,
      'users/records/#a7 {"id":7,"email":"7@x","team":"web","score":1.5}',
    ];
    expect(await stored()).toEqual([...fixed, ...own].sort());
    expect([await oldUsers(client).delete(7), await users.delete(7), await stored()]).toEqual([true, false, fixed]);
    expectTypeOf<Parameters<typeof users.getBy>[0]>().toEqualTypeOf<"email">();
    expectTypeOf(users.get).parameter(0).toEqualTypeOf<number>();
  });

  it("rejects a duplicate, also among the concurrent calls of one transaction", async () => {
    const client = await started();
    const users = newUsers(client);
    await users.put(user(1));
    const error = await users.put(user(2, { email: "1@x" })).catch((thrown: unknown) => thrown);
    expect([error instanceof DuplicateError, error]).toMatchObject([true, { index: "email", duplicates: [{ key: "1@x", ids: [1, 2] }] }]);
    const both = stm(client, (tx) => Promise.all([3, 4].map((id) => users.in(tx).put(user(id, { email: "same" })))));
    await expect(both).rejects.toThrow(DuplicateError);
    await stm(client, async (tx) => {
      await users.in(tx).update(1, (one) => ({ ...one, email: undefined }));
      await users.in(tx).put(user(2, { email: "1@x" }));
    });
    expect([idsOf(await users.page()), (await users.getBy("email", "1@x"))?.id]).toEqual([[1, 2], 2]);
  });

  it("pages within its parts and bounds, in both directions", async () => {
    const client = await started();
    await filled(client, 10);
    const users = newUsers(client);
    await users.put(user(10, { team: "web2" }));
    const selection = { index: "team", parts: ["web"], from: 2.5, before: 8, limit: 2 } as const;
    const first = await users.page({ ...selection, descending: true });
    const second = await users.page({ ...selection, descending: true, cursor: first.next });
    const third = await users.page({ ...selection, descending: true, cursor: second.next });
    const back = await users.page({ ...selection, descending: true, cursor: second.previous });
    expect([[first, second, third, back].map(idsOf), third.next]).toEqual([[[7, 6], [5, 4], [3], [7, 6]], undefined]);
    expect(idsOf(await users.page({ index: "team", parts: ["web"], from: 9 }))).toEqual([9]);
    expect(idsOf(await users.page({ from: 9, before: 3 }))).toEqual([]);
    await expect(users.page({ ...selection, parts: ["web2"], cursor: first.next })).rejects.toMatchObject({ reason: "invalid-cursor" });
  });

  it("reports the duplicates from before the index", async () => {
    const client = await started();
    await filled(client, 200);
    await oldUsers(client).put(user(200, { email: "1@x" }));
    const users = newUsers(client);
    await expect(users.indexed()).rejects.toMatchObject({ duplicates: [{ key: "1@x", ids: [1, 200] }] });
    await expect(users.getBy("email", "1@x")).rejects.toThrow(DuplicateError);
    expect((await users.getBy("email", "2@x"))?.id).toBe(2);
    await users.update(200, (one) => ({ ...one, email: "own" }));
    await users.indexed();
    await new OldReplica(client, "users").put(user(201));
    await expect(users.put(user(202, { email: "201@x" }))).rejects.toThrow(DuplicateError);
  });

  it("waits for the backfill inside a transaction", async () => {
    const client = await started();
    await filled(client, 1000);
    const users = newUsers(client);
    expect((await stm(client, (tx) => users.in(tx).getBy("email", "999@x"))).value?.id).toBe(999);
  });

  it("reports an undecodable record by its key, and reaches the others", async () => {
    const client = await started();
    await filled(client, 3);
    await client.put("users/records/#a1", JSON.stringify({ ...user(1), email: 5 }));
    const users = newUsers(client);
    for (const index of [undefined, "team"] as const)
      expect(await users.page({ index })).toMatchObject({
        records: [{ id: 0 }, { id: 2 }],
        undecodable: [{ key: "users/records/#a1", id: 1 }],
      });
    await expect(users.get(1)).rejects.toThrow("users/records/#a1");
    expect(await users.updateAll({}, (one) => one)).toMatchObject({ count: 2, undecodable: [{ id: 1 }] });
    await users.put(user(1));
    expect(await users.page({ index: "team" })).toMatchObject({ records: { length: 3 }, undecodable: [] });
  });

  it("places and protects the records that the schema of the backfill rejects", async () => {
    const client = await started();
    await filled(client, 30);
    const indexes = { email: { unique: true, key: "email" } } as const;
    const narrow = new Collection(client, "users", { schema: schema.extend({ age: z.number() }), id: ({ id }) => id, indexes });
    await narrow.indexed();
    await expect(narrow.create({ ...user(40, { email: "20@x" }), age: 1 })).rejects.toThrow(DuplicateError);
    await expect(narrow.getBy("email", "20@x")).rejects.toMatchObject({ reason: "undecodable" });
    expect(await narrow.page({ index: "email", parts: ["20@x"] })).toMatchObject({ records: [], undecodable: [{ id: 20 }] });
    expect([await narrow.count({ index: "email" }), await narrow.getBy("email", "40@x")]).toEqual([30, undefined]);
    expect(await newUsers(client).getBy("email", "20@x")).toEqual(user(20));
  });

  it("completes a unique index although more records share a key than a transaction can compare", async () => {
    const client = await started();
    await Promise.all(Array.from({ length: 140 }, (_, id) => oldUsers(client).put(user(id, { email: "" }))));
    await oldUsers(client).put(user(200));
    const users = newUsers(client);
    await expect(users.indexed()).rejects.toThrow(DuplicateError);
    expect(await users.getBy("email", "200@x")).toEqual(user(200));
  });

  it("registers a dropped index again with the next write", async () => {
    const client = await started();
    const users = newUsers(client);
    await users.put(user(1));
    await users.indexed();
    await oldUsers(client).dropOtherIndexes();
    await users.put(user(2));
    await eventually(async () =>
      expect(await client.count(`${await folderOf(client, "users", "email")}entries/`, { prefix: true })).toBe(2),
    );
  });

  it("rewrites and deletes more records than a transaction can, each once", async () => {
    const client = await started();
    await filled(client, 300);
    const users = newUsers(client);
    const selection = { index: "team", parts: ["web"], from: 50 } as const;
    expect((await users.updateAll(selection, (one) => ({ ...one, score: one.score + 100 }))).count).toBe(250);
    expect([(await users.get(50))?.score, (await users.deleteAll(selection)).count, (await users.deleteAll(selection)).count]).toEqual([
      150, 250, 0,
    ]);
    expect(await client.count("users/", { prefix: true })).toBe(5 + 4 * 50);
  });

  it("ends a record's index keys with its lease, also after an update and a backfill", async () => {
    await using etcd = await startTestEtcd();
    const { client } = etcd;
    await oldUsers(client).put(user(1), { ttlSeconds: 1000 });
    const users = newUsers(client);
    await users.put(user(2), { ttlSeconds: 1000 });
    await users.put(user(2));
    await users.indexed();
    await users.update(1, (one) => ({ ...one, score: 9 }));
    await etcd.advance(1_020_000);
    expect([await client.count("users/", { prefix: true }), idsOf(await users.page({ index: "team" }))]).toEqual([5 + 4, [2]]);
  });

  it("is rebuilt after plain writes, and drops the indexes of other programs", async () => {
    const client = await started();
    await filled(client, 3);
    const users = newUsers(client);
    await users.indexed();
    await client.withValues(json()).put("users/records/#a0", user(0, { score: 9 }));
    await client.delete("users/records/#a1");
    await users.rebuild();
    await users.put(user(1));
    expect(idsOf(await users.page({ index: "team" }))).toEqual([1, 2, 0]);
    expect([await oldUsers(client).dropOtherIndexes(), await client.count("users/index", { prefix: true })]).toEqual([
      ["email.4335806348.unique", "team.1808707334"],
      0,
    ]);
    expect(idsOf(await users.page({ index: "team" }))).toEqual([1, 2, 0]);
  });

  it.each<[string, (client: EtcdClient) => unknown]>([
    ["needs either schema", (client) => new Collection(client, "a", { id: () => 1 })],
    ["a collection's name must be", (client) => new Collection(client, "a/b", { schema, id: () => 1 })],
    [
      "has no option uniq",
      (client) => new Collection(client, "a", { schema, id: () => 1, indexes: { a: { key: "id", ...{ uniq: true } } } }),
    ],
    ["does not match its schema", (client) => newUsers(client).put({ id: 1 } as User)],
    ["is not unique", (client) => newUsers(client).getBy("team" as never, "" as never)],
    ["a key of the index email is invalid", (client) => newUsers(client).getBy("email", undefined as never)],
    ["a key's part must be", (client) => newUsers(client).deleteAll({ index: "team", parts: [undefined as never] })],
    ["needs a selection", (client) => newUsers(client).deleteAll(undefined as never)],
    ["must not change a record's ID", (client) => newUsers(client).update(0, () => user(5))],
    ["stm cannot reach these keys", (client) => stm(client.namespace("other/"), (tx) => newUsers(client).in(tx).delete(0))],
    ["an isolation other than", (client) => stm(client, (tx) => newUsers(client).in(tx).delete(0), { isolation: "read-committed" })],
    ["build the prefix with keyPath.prefix", (client) => client.page(keyPath("orders", "acme"))],
  ])("rejects a mistake: %s", async (message, call) => {
    const client = await started();
    await filled(client, 1);
    await expect((async () => call(client))()).rejects.toMatchObject({ reason: "invalid-use", message: expect.stringContaining(message) });
    expect((await oldUsers(client).page()).records).toEqual([user(0)]);
  });
});

it("a job finishes together with a counter and a tenant's record, despite conflicts", { timeout: 60_000 }, async () => {
  const client = await started();
  const [queue, counter, users] = [new WorkQueue(client, "q"), new Counter(client, "n"), newUsers(client.namespace("tenant/"))];
  for (let n = 0; n < 20; n += 1) await queue.add("");
  const sums: number[] = [];
  await using _worker = queue.work(
    async ({ finishWith }) => {
      const sum = await finishWith(async (tx) => {
        const [, id] = await Promise.all([counter.addIn(tx, 1), counter.addIn(tx, 1)]);
        await users.in(tx).put(user(id));
        return id;
      });
      sums.push(sum);
    },
    { concurrency: 5 },
  );
  await eventually("all jobs have finished", () => sums.length === 20);
  expect([await counter.value(), idsOf(await users.page({ index: "team" }))]).toEqual([40, sums.sort((a, b) => a - b)]);
  expect(await queue.counts()).toMatchObject({ waiting: 0, active: 0 });
});

it("the bounds of client.page never leave its prefix", async () => {
  const client = await started();
  for (const tenant of ["a", "b", "c"]) for (const n of [1, 2, 3]) await client.put(keyPath("orders", tenant, n), `${tenant}${n}`);
  const read = async (from: string, before?: string): Promise<string[]> =>
    (await client.page(keyPath.prefix("orders", "b"), { from, before })).kvs.map(({ value }) => value);
  expect(await read(keyPath("orders", "b", 2))).toEqual(["b2", "b3"]);
  expect(await read(keyPath("orders", "a"), keyPath("orders", "b", 3))).toEqual(["b1", "b2"]);
  expect(await read(keyPath("orders", "c"))).toEqual([]);
});
