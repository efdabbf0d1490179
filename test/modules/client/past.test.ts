/** `client.history` and `client.deleted`, over every way to a member. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { startTestEtcd, type TestEtcd } from "../../../src/testing/index.ts";
import { failureOf, WAYS } from "./support.ts";

let etcd: TestEtcd;

beforeAll(async () => {
  etcd = await startTestEtcd({ listen: true });
});

afterAll(() => etcd.close());

for (const way of WAYS.filter(({ name }) => name !== "HTTP/JSON")) {
  describe(way.name, () => {
    test("returns key history and deleted keys until a compaction, also in a namespace", async () => {
      await using client = way.connect(etcd).namespace(`${way.name}/`);
      const { revision: first } = await client.put("color", "red");
      await client.put("color", "green");
      await client.put("colors", "not this one");
      const { revision: gone } = await client.delete("color");
      await client.put("color", "blue");
      await client.put("size", "12");
      await client.delete("size");
      await client.delete("colors");
      const told = async (key: string): Promise<string[]> =>
        (await client.history(key)).map((event) => `${event.revision - first} ${event.type === "put" ? event.kv.value : "deleted"}`);
      expect(await told("color")).toEqual(["4 blue", "3 deleted", "1 green", "0 red"]);
      expect(await told("never")).toEqual([]);
      const bin = async (prefix?: string): Promise<string[]> =>
        (await client.deleted(prefix)).map(({ kv, revision }) => `${kv.key}=${kv.value} ${revision - first}`);
      expect(await bin()).toEqual(["colors=not this one 7", "size=12 6"]);
      expect(await bin("s")).toEqual(["size=12 6"]);

      await client.compact(gone - 1);
      // What was there at the compaction is still known, and nothing before.
      expect(await told("color")).toEqual(["4 blue", "3 deleted", "1 green"]);
      await client.compact(gone + 3);
      expect(await told("color")).toEqual(["4 blue"]);
      expect(await bin()).toEqual(["colors=not this one 7"]);
    });
  });
}

test("key history is rejected over HTTP/JSON, and can be aborted", async () => {
  const json = WAYS.find(({ name }) => name === "HTTP/JSON");
  await using client = json?.connect(etcd);
  expect(await failureOf((client as NonNullable<typeof client>).history("color"))).toMatchObject({
    reason: "invalid-use",
    message: expect.stringContaining("gRPC") as string,
  });
  expect(await failureOf(etcd.client.history("color", { signal: AbortSignal.abort() }))).toMatchObject({ reason: "canceled" });
});
