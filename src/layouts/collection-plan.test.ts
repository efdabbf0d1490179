import { expect, it } from "vitest";
import { isIndexKey, type Plan, planOf, type ReadKeys } from "./collection-plan.ts";

const storeOf =
  (values: Record<string, string>): ReadKeys =>
  async ({ key: wanted, isPrefix }) => ({
    revision: 7n,
    kvs: Object.entries(values)
      .filter(([key]) => (isPrefix ? key.startsWith(wanted) : key === wanted))
      .map(([key, value]) => ({ key, value, lease: "0" })),
  });

it.each([
  ["search/indexes/products.1", "a definition"],
  ["cars/owned/ann", '{"keys":["front door"]}'],
  ["cars/owned/ann", "null"],
  ["site/index/page.1/entries/a", "text"],
])("leaves other data with a similar name alone: %s", async (key, value) => {
  expect(isIndexKey(key, value)).toBe(false);
  expect(await planOf({ key }, storeOf({ [key]: value }))).toMatchObject({ writes: [] });
});

it("guards a record's write against the first registration of an index", async () => {
  const guards = [{ key: "users/indexes/", isPrefix: true, result: "LESS", revision: 8n }];
  expect(await planOf({ key: "users/records/a", value: "{}" }, storeOf({}))).toEqual({ guards, writes: [] });
});

it.each([{ key: "app/records/a", value: "" }, { key: "app/records/a" }, { key: "app/rec", isPrefix: true }])(
  "rejects %j if the user may not read the registrations, unless it is known to be no record",
  async (write) => {
    const [denied, isNoRecord] = [async () => undefined, async () => false];
    expect(await planOf(write, denied)).toMatchObject({ reason: "permission" });
    expect(await planOf(write, denied, undefined, isNoRecord)).toEqual({ guards: [], writes: [] });
  },
);

it("marks a record in an index of 0.10.0, but cannot check a unique one", async () => {
  const put = { key: "users/records/a", value: "{}" };
  expect(await planOf(put, storeOf({ "users/indexes/team.1": "" }))).toMatchObject({
    writes: [{ key: "users/index/team.1/pending/a" }, { key: "users/owned/a" }],
  });
  const unique = storeOf({ "users/indexes/email.1.unique": "" });
  expect(await planOf(put, unique)).toMatchObject({ reason: "unknown-format" });
  expect(await planOf({ key: put.key }, unique)).toMatchObject({ writes: [{ key: "users/owned/a" }] });
});

it("completes a unique index once, when all records are deleted", async () => {
  const read = storeOf({ "users/indexes/email.1.unique": "", "users/indexes/email.2.unique": "", "users/indexes/team.1": "" });
  const completed = async (key: string): Promise<string[]> => {
    const { writes } = (await planOf({ key, isPrefix: true }, read)) as Plan;
    return writes.map((write) => write.key).filter((one) => one.endsWith("/completed"));
  };
  expect(await completed("users/records/")).toEqual(["users/unique/email/completed"]);
  expect(await completed("users/records/a")).toEqual([]);
});

it("deletes a whole collection as it is, but not the part that holds its indexes", async () => {
  const read = storeOf({ "users/indexes/email.1": "" });
  expect(await planOf({ key: "users/", isPrefix: true }, read)).toEqual({ guards: [], writes: [] });
  expect(await planOf({ key: "users/i", isPrefix: true }, read)).toMatchObject({ reason: "index-key" });
  expect(await planOf({ key: "users/owned/a" }, read)).toMatchObject({ reason: "index-key" });
});
