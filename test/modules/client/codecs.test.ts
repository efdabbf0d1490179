import { afterAll, beforeAll, describe, expect, expectTypeOf, it } from "vitest";
import { z } from "zod";
import { type EtcdClient, json, type StandardSchema } from "../../../src/client/index.ts";
import { msgpack } from "../../../src/client/msgpack.ts";
import { useTestEtcd } from "../../../src/testing/index.ts";

const etcd = useTestEtcd({ before: beforeAll, after: afterAll });
let spaces = 0;
/** A namespace of its own for each test. */
function fresh(): EtcdClient {
  spaces += 1;
  return etcd().client.namespace(`${spaces}/`);
}

describe("msgpack", () => {
  it("keeps what JSON loses", async () => {
    const client = fresh().withValues(msgpack());
    const own: Record<string, unknown> = { name: "itself" };
    own.self = own;
    const values = [
      { at: new Date("2026-02-03T04:05:06.789Z"), none: undefined, missing: null, nested: { list: [1, 2.5, "ä", true] } },
      new Map<unknown, unknown>([
        [1, "number"],
        ["1", new Map([["deep", new Set([1, 2])]])],
      ]),
      new Float64Array([1.5, -0, Number.NaN]),
      new Uint16Array([1, 65_535]),
      new Uint8Array([0, 255]),
      2n ** 63n - 1n,
      "",
      0,
      own,
    ];
    for (const [i, value] of values.entries()) await client.put(`${i}`, value);
    const { kvs } = await client.range("", { prefix: true });
    expect(kvs.map((kv) => kv.value)).toEqual(values);
    const last = kvs.at(-1)?.value as typeof own | undefined;
    expect(last?.self).toBe(last);
  });

  it("reads each value by itself, in another program, too", () => {
    const encoded = [1, 2, 3].map((id) => msgpack().encode({ id, kind: "job" }));
    expect(encoded.map((bytes) => msgpack().decode(bytes))).toEqual([1, 2, 3].map((id) => ({ id, kind: "job" })));
  });

  it("gives bytes that later values leave alone", () => {
    const codec = msgpack<string>();
    const first = codec.encode("first");
    codec.encode("other");
    expect(codec.decode(first)).toBe("first");
  });

  it("is not used by the text codec, which rejects a Uint16Array instead of truncating it", async () => {
    await expect(fresh().put("a", new Uint16Array([300]) as unknown as string)).rejects.toMatchObject({ reason: "invalid-use" });
  });

  it("rejects what it cannot write", async () => {
    const client = fresh().withValues(msgpack());
    await expect(client.put("a", undefined)).rejects.toMatchObject({ reason: "invalid-use" });
    await expect(client.put("a", { run: () => 1 })).rejects.toMatchObject({ reason: "invalid-use" });
    expect(await client.get("a")).toBeUndefined();
  });
});

describe("a value that a codec would change", () => {
  const cyclic: unknown[] = [];
  cyclic.push(cyclic);
  const csv = `\uFEFF${"name,price\n".repeat(20)}`;
  class Money {
    cents = 1;
    toJSON(): object {
      return { cents: this.cents };
    }
  }
  class Secret {
    readonly #text = "a";
    get text(): string {
      return this.#text;
    }
  }
  const proto: unknown = JSON.parse('{"__proto__":1}');

  it.each<[string, unknown]>([
    ["byte order mark", csv],
    ["byte order mark", new Map([[csv, 1]])],
    ["__proto__", new Set([proto])],
    ["surrogate", "\u{1F600}".slice(0, 1)],
    ["surrogate", { "\uD83D": 1 }],
    ["Promise", Promise.resolve(1)],
    ["Map", new (class extends Map<number, number> {})([[1, 2]])],
    ["Number", Object(1)],
    ["URL", new URL("http://localhost/")],
    ["Money", new Money()],
    ["Secret", new Secret()],
    ["code", Object.assign(new Error("e"), { code: 1 })],
  ])("is rejected by msgpack: %s", (problem, value) => {
    const error = expect.objectContaining({ reason: "invalid-use", message: expect.stringContaining(problem) });
    expect(() => msgpack().encode({ list: [value] })).toThrow(error);
  });

  it.each<[string, unknown]>([
    ["BigInt", 1n],
    ["circular", cyclic],
    ["NaN", Number.NaN],
    ["Infinity", 1 / 0],
    ["Map", new Map([[1, 2]])],
    ["Set", new Set([1])],
    ["Promise", Promise.resolve(1)],
    ["Error", Object.assign(new Error("e"), { code: 1 })],
    ["RegExp", /a/],
    ["Uint8Array", Uint8Array.of(1)],
    ["Secret", new Secret()],
    ["function", { run: () => 1 }],
    ["undefined", undefined],
    ["invalid Date", new Date(Number.NaN)],
  ])("is rejected by json: %s", (problem, value) => {
    const error = expect.objectContaining({ reason: "invalid-use", message: expect.stringContaining(problem) });
    expect(() => json().encode({ list: [value] })).toThrow(error);
  });

  it("is not confused with one that it keeps, or that has toJSON", () => {
    const forJson = [csv, proto, "\uD83D", null, {}];
    expect(json().decode(json().encode(forJson))).toEqual(forJson);
    expect(json().decode(json().encode([new Money(), new URL("http://localhost/")]))).toEqual([{ cents: 1 }, "http://localhost/"]);
    const kept = ["\uFEFFshort", `a${csv}`, { constructor: 1 }, /a/g, new Error("e"), new Date(-1), 2n ** 70n, new ArrayBuffer(2)];
    const converted = [
      new (class {
        x = 1;
      })(),
      Buffer.from("a"),
    ];
    expect(msgpack().decode(msgpack().encode(kept))).toEqual(kept);
    expect(msgpack().decode(msgpack().encode(converted))).toEqual([{ x: 1 }, Uint8Array.of(97)]);
  });
});

const Job = z.object({ command: z.string(), tries: z.number().int().default(3) });

describe("schemas", () => {
  it.each([
    ["JSON", json(Job), json()],
    ["MessagePack", msgpack(Job), msgpack()],
  ])("check what is written and read, as %s", async (_, codec, other) => {
    const space = fresh();
    const jobs = space.withValues(codec);
    await jobs.put("1", { command: "sweep", tries: 1 });
    const job = await jobs.get("1");
    expectTypeOf(job?.value).toEqualTypeOf<{ command: string; tries: number } | undefined>();
    expect(job?.value).toEqual({ command: "sweep", tries: 1 });

    const wrong = { command: 5, tries: 1 } as unknown as z.output<typeof Job>;
    await expect(jobs.put("1", wrong)).rejects.toMatchObject({ reason: "invalid-use", message: expect.stringContaining("command: ") });
    await space.withValues(other).put("2", { tries: "many" });
    await expect(jobs.get("2")).rejects.toMatchObject({ reason: "undecodable" });
    expect((await jobs.get("1"))?.value.tries).toBe(1);
  });

  it("reject an asynchronous validator", async () => {
    const later: StandardSchema<unknown, string> = {
      "~standard": { version: 1, vendor: "slow", validate: async (value) => ({ value: String(value) }) },
    };
    await expect(fresh().withValues(json(later)).put("a", "1")).rejects.toMatchObject({ reason: "invalid-use" });
  });
});

describe("a namespace with a schema for each key", () => {
  const schemas = {
    timeouts: z.object({ connectMs: z.number(), idleMs: z.number().default(60_000) }),
    motd: z.string(),
    since: z.coerce.date(),
  };

  it("types and checks each key", async () => {
    const config = fresh().namespace("config/", schemas);
    await config.put("timeouts", { connectMs: 500 });
    await config.put("since", new Date(0));
    const timeouts = await config.get("timeouts");
    expectTypeOf(timeouts?.value).toEqualTypeOf<{ connectMs: number; idleMs: number } | undefined>();
    expect(timeouts?.value).toEqual({ connectMs: 500, idleMs: 60_000 });
    expect((await config.get("since"))?.value).toEqual(new Date(0));
    expect(await config.get("motd")).toBeUndefined();

    // @ts-expect-error: a text is no number
    await expect(config.put("timeouts", { connectMs: "fast" })).rejects.toThrow(/connectMs: /);
    // @ts-expect-error: no such key
    await expect(config.put("timeout", { connectMs: 1 })).rejects.toThrow(/no schema was given for the key "timeout"/);
    expect((await config.get("timeouts"))?.value.connectMs).toBe(500);
  });

  it("is a live view, which keeps the last good value", async () => {
    const space = fresh();
    const config = space.namespace("config/", schemas);
    await config.put("motd", "hello");
    await space.put("config/newer", '{"not":"known"}');
    const unreadable: string[] = [];
    const view = config.view("", { onUndecodable: ({ message }) => unreadable.push(message) });
    await view.ready;
    expectTypeOf(view.get("motd")?.value).toEqualTypeOf<string | undefined>();
    expect(view.get("motd")?.value).toBe("hello");
    expect(view.list().map(({ key }) => key)).toEqual(["motd", "newer"]);

    const { revision } = await space.put("config/motd", "5");
    await view.atLeast(revision);
    expect(view.get("motd")?.value).toBe("hello");
    expect(unreadable).toEqual([expect.stringContaining("config/motd")]);
    view.close();
  });

  it("stores with the client's codec", async () => {
    const space = fresh();
    const config = space.withValues(msgpack()).namespace("config/", { when: z.map(z.string(), z.date()) });
    const value = new Map([["start", new Date(5)]]);
    await config.put("when", value);
    expect((await config.get("when"))?.value).toEqual(value);
  });
});
