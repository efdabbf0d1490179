import { afterAll, beforeAll, describe, expect, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { KvService } from "../../../src/server/calls/services.contract.ts";
import { startCluster, type TestCluster, text } from "../../support/cluster.ts";

const KEYS = 37;
const keyOf = (n: number): Uint8Array => text(`k/${String(n).padStart(2, "0")}`);
const keysOf = ({ kvs }: api.RangeResponse): string[] => kvs.map(({ key }) => Buffer.from(key).toString());

let cluster: TestCluster;
let kv: KvService;
beforeAll(async () => {
  cluster = await startCluster(["a"]);
  ({ kv } = (await cluster.leader()).services);
  // Every sort target gets an order of its own.
  for (let n = 0; n < KEYS + 15; n++) await put(keyOf((n * 11) % KEYS), String((n * 7) % 53));
});
afterAll(() => cluster.close());

function put(key: Uint8Array, value: string): Promise<api.PutResponse> {
  return kv.put(api.PutRequest.create({ key, value: text(value) }), {});
}

async function chunksOf(request: api.RangeRequest, afterChunk?: () => Promise<unknown>): Promise<api.RangeResponse[]> {
  const chunks: api.RangeResponse[] = [];
  for await (const { rangeResponse } of kv.rangeStream(request, {})) {
    chunks.push(rangeResponse as api.RangeResponse);
    await afterChunk?.();
  }
  return chunks;
}

describe.each(["KEY", "VERSION", "CREATE", "MOD", "VALUE"] as const)("RangeStream with sort target %s and no sort order", (target) => {
  const all = api.RangeRequest.create({ key: text("k/"), rangeEnd: text("k0"), sortTarget: api.SortTarget[target] });

  test.each([{}, { limit: -1 }, { limit: 100 }, { keysOnly: true }, { revision: 30 }])(
    "returns each key once, in sorted chunks, with %j",
    async (fields) => {
      const request = { ...all, ...fields };
      const whole = await kv.range(request, {});
      const chunks = await chunksOf(request, () => put(keyOf(KEYS - 1), "changed during the stream"));
      expect(chunks.length).toBeGreaterThan(1);
      expect(chunks.flatMap(keysOf).sort()).toEqual(keysOf(whole).sort());
      for (const chunk of chunks) {
        expect(chunk.kvs).toEqual(whole.kvs.filter(({ key }) => keysOf(chunk).includes(Buffer.from(key).toString())));
      }
      expect(chunks.at(-1)).toMatchObject({ header: whole.header, count: whole.count, more: false });
    },
  );

  test("stops at the limit and counts the whole range", async () => {
    const chunks = await chunksOf({ ...all, limit: 25 });
    const keys = chunks.flatMap(keysOf);
    expect(keys.toSorted()).toEqual(keysOf(await kv.range({ ...all, sortTarget: api.SortTarget.KEY, limit: 25 }, {})));
    expect(chunks.at(-1)).toMatchObject({ count: KEYS, more: true });
  });

  test.each([
    ["a limit of 1", { limit: 1 }],
    ["a limit of 10", { limit: 10 }],
    ["a short range", { rangeEnd: keyOf(10) }],
    ["an empty range", { rangeEnd: keyOf(0) }],
    ["one key", { key: keyOf(3), rangeEnd: text("") }],
  ])("responds like Range for %s", async (_, fields) => {
    const request = { ...all, ...fields };
    expect(await chunksOf(request)).toEqual([await kv.range(request, {})]);
  });
});
