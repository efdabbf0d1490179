import { afterAll, beforeAll, describe, expect, expectTypeOf, it } from "vitest";
import { z } from "zod";
import { stm, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { compare, json, op, utf8 } from "../../../src/client/index.ts";
import { msgpack } from "../../../src/client/msgpack.ts";
import { useTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf } from "./support.ts";

const etcd = useTestEtcd({ before: beforeAll, after: afterAll });
const codec = json(z.number());

describe("an operation with its own codec", () => {
  it("uses it for values, comparisons and results, also nested and with a TTL", async () => {
    const client = etcd().client.namespace("mixed/");
    await client
      .txn()
      .do(op.put("n", 1, { codec, ttlSeconds: 600 }), op.put("m", 5, { codec }), op.put("text", "a"))
      .commit();
    const result = await client
      .txn()
      .if(compare.value("n", "=", 1, { codec }))
      .do(op.get("text"), op.put("n", 2, { codec, previous: true }), op.range("n", { codec }), op.delete("m", { codec, previous: true }))
      .do(op.txn({ do: [op.get("n", { codec })] }))
      .commit();
    if (!result.succeeded) throw new Error("the comparison failed");
    const [text, put, range, deleted, nested] = result.results;
    const numbers = [put.previous?.value, range.kvs[0]?.value, deleted.previous[0]?.value, nested.results[0]?.value];
    expectTypeOf(numbers).toEqualTypeOf<(number | undefined)[]>();
    expectTypeOf(text?.value).toEqualTypeOf<string | undefined>();
    expect([text?.value, ...numbers]).toEqual(["a", 1, 2, 5, 2]);
  });

  it("rejects an invalid value or codec, and writes nothing", async () => {
    const { client } = etcd();
    // @ts-expect-error the value must have the codec's type
    const wrong = op.put("n", "text", { codec });
    for (const bad of [wrong, ...[null, "json", json, z.number()].map((other) => op.get("n", { codec: other as never }))])
      expect((await failureOf(client.txn().do(op.put("written", ""), bad).commit())).reason).toBe("invalid-use");
    expect(await client.get("written")).toBeUndefined();
  });

  it("bypasses the payload's schema in finish()", async () => {
    const { client } = etcd();
    const queue = new WorkQueue(client.withValues(json(z.object({ to: z.string() }))), "mails");
    const worker = queue.work((job) => job.finish(op.put("last", job.value.to, { codec: utf8 })));
    await queue.add({ to: "jane" });
    await eventually("the job has finished", async () => (await client.get("last"))?.value === "jane");
    await worker.close();
  });
});

describe("stm", () => {
  const schemas = { limits: z.object({ max: z.number().default(10) }), name: z.string() };

  it("takes a codec for each read and write", async () => {
    const client = etcd().client.namespace("stm/").withValues(msgpack<Date>());
    await client.text().put("n", "41");
    const { value } = await stm(client, async (tx) => {
      await tx.revision("n");
      tx.put("n", ((await tx.get("n", { codec })) ?? 0) + 1, { codec });
      tx.put("at", new Date(5));
      return [await tx.get("n", { codec }), await tx.get("n", { codec: utf8 }), await tx.get("at")];
    });
    expect(value).toEqual([42, "42", new Date(5)]);
    expect([(await client.text().get("n"))?.value, (await client.get("at"))?.value]).toEqual(["42", new Date(5)]);
  });

  it("returns the same object for each read of a key", async () => {
    const client = etcd().client.withValues(json<object>());
    await client.put("same", {});
    await stm(client, async (tx) => expect(await tx.get("same")).toBe(await tx.get("same")));
  });

  it("has the type of each key in a namespace with schemas", async () => {
    const config = etcd().client.namespace("typed/", schemas);
    await config.put("name", "a");
    const { value } = await stm(config, async (tx) => {
      tx.put("limits", {});
      tx.put("other", 1, { codec });
      return { name: await tx.get("name"), max: (await tx.get("limits"))?.max };
    });
    expectTypeOf(value).toEqualTypeOf<{ name: string | undefined; max: number | undefined }>();
    expect(value).toEqual({ name: "a", max: 10 });
  });

  it("rejects a value that violates the namespace's schema, and writes nothing", async () => {
    const config = etcd().client.namespace("strict/", schemas);
    const writing = stm(config, (tx) => {
      tx.put("limits", {});
      // @ts-expect-error a name is a string
      tx.put("name", 1);
    });
    expect(await failureOf(writing)).toMatchObject({ reason: "invalid-use", message: expect.stringContaining("schema") });
    expect(await etcd().client.count("strict/", { prefix: true })).toBe(0);
  });
});
