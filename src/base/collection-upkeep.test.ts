import { expect, it } from "vitest";
import { isIndexKey, type ReadKeys, upkeepOf } from "./collection-upkeep.ts";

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
  expect(await upkeepOf({ key }, storeOf({ [key]: value }))).toMatchObject({ writes: [] });
});

it("guards a record's write against the first registration of an index", async () => {
  const guards = [{ key: "users/indexes/", isPrefix: true, result: "LESS", revision: 8n }];
  expect(await upkeepOf({ key: "users/records/a", value: "{}" }, storeOf({}))).toEqual({ guards, writes: [] });
});

it("adds nothing that the user may not read", async () => {
  expect(await upkeepOf({ key: "app/records/a", value: "" }, async () => undefined)).toEqual({ guards: [], writes: [] });
});

it("deletes a whole collection as it is, but not the part that holds its indexes", async () => {
  const read = storeOf({ "users/indexes/email.1": "" });
  expect(await upkeepOf({ key: "users/", isPrefix: true }, read)).toEqual({ guards: [], writes: [] });
  expect(await upkeepOf({ key: "users/i", isPrefix: true }, read)).toBe("index-key");
  expect(await upkeepOf({ key: "users/owned/a" }, read)).toBe("index-key");
});
