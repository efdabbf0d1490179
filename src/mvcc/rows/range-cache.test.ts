import { describe, expect, test } from "vitest";
import { checkTree } from "../../../test/support/tree-check.ts";
import { KeyValue, RangeResponse } from "../../api/index.ts";
import type { KeyString } from "../../base/bytes/bytes.ts";
import { seededRandom } from "../../base/random.ts";
import { TreeIndex } from "../key-index/tree-index.ts";
import { Stretch } from "../requests/stretch.ts";
import { RangeCache } from "./range-cache.ts";
import { frameBytes, NOTED_BYTES } from "./range-slab.ts";
import type { Rows } from "./rows.ts";

const BYTES = 64_000;
const ALL = Number.POSITIVE_INFINITY;

function wireOf(key: string, main: number, valueBytes: number): Uint8Array {
  return KeyValue.encode(
    KeyValue.create({ key: Buffer.from(key), createRevision: main, modRevision: main, version: 1, value: Buffer.alloc(valueBytes, main) }),
  );
}

/** Plans the range of all keys over a store without rows, in which only the cache has values. */
function stretchOver(index: TreeIndex, wire: RangeCache): Stretch {
  return new Stretch({ index, rows: { wire, bytesAt: () => 0, peek: () => undefined } as unknown as Rows });
}

/** The revisions of the cached key-values, and the number of the others. */
function read(index: TreeIndex, cache: RangeCache): { mains: number[]; gaps: number } {
  const stretch = stretchOver(index, cache);
  const mains: number[] = [];
  for (let next: KeyString | undefined = "a" as KeyString; next !== undefined; next = stretch.next) {
    stretch.plan(next, { to: undefined, revision: Number.MAX_SAFE_INTEGER, keysOnly: false }, ALL, ALL);
    const bytes = new Uint8Array(stretch.bytes);
    stretch.write(bytes, 0);
    mains.push(...RangeResponse.decode(bytes).kvs.map((kv) => kv.modRevision));
  }
  const cached = mains.filter((main) => main > 0);
  return { mains: cached, gaps: mains.length - cached.length };
}

describe("the cache of key-values in wire form", () => {
  test("has the newest change of a key or none, however often its memory is used again", () => {
    const random = seededRandom(1);
    const index = new TreeIndex();
    const cache = new RangeCache(BYTES, index);
    const newest = new Map<string, number>();
    let full = 0;
    for (let main = 2; main < 8000; main += 1) {
      const key = `key/${random.below(600)}`;
      index.put(key as KeyString, main, 0);
      const { place } = index;
      index.placed(cache.replace(place, wireOf(key, main, random.below(3) === 0 ? 40 : random.below(300)), main));
      newest.set(key, main);
      if (main % 100 !== 0) continue;
      const { mains, gaps } = read(index, cache);
      expect(mains.length + gaps).toBe(newest.size);
      const good = new Set(newest.values());
      expect(mains.every((one) => good.has(one))).toBe(true);
      if (gaps === 0) full += 1;
    }
    // Most of 600 pairs of 190 bytes on average do not fit.
    expect(full).toBeLessThan(20);
    checkTree(index);
  });

  test("counts per-entry overhead against its size limit", () => {
    const index = new TreeIndex();
    const cache = new RangeCache(BYTES, index);
    for (let main = 1000; main < 9000; main += 1) {
      index.put(`k${main}` as KeyString, main, 0);
      index.placed(cache.add(wireOf(`k${main}`, main, 1), main));
    }
    const kept = read(index, cache).mains.length * (frameBytes(wireOf("k1000", 1000, 1).length) + NOTED_BYTES);
    expect(kept).toBeLessThanOrEqual(BYTES);
    expect(kept).toBeGreaterThan(0.8 * BYTES);
  });

  test("keeps what is read while others come and go", () => {
    const index = new TreeIndex();
    const cache = new RangeCache(BYTES, index);
    const put = (key: string, main: number, valueBytes: number): void => {
      index.put(key as KeyString, main, 0);
      const { place } = index;
      index.placed(cache.replace(place, wireOf(key, main, valueBytes), main));
    };
    for (let main = 2; main < 102; main += 1) put(`read/${main}`, main, 100);
    for (let main = 102; main < 5000; main += 1) {
      // Never as long as before, so that each takes new memory.
      put("written", main, main % 200);
      if (main % 50 === 0) expect(read(index, cache).gaps).toBe(0);
    }
  });

  test("stops the member if a slot holds another revision than the index expects", () => {
    const index = new TreeIndex();
    const cache = new RangeCache(BYTES, index);
    index.put("a" as KeyString, 5, 0);
    index.placed(cache.add(wireOf("a", 4, 10), 4));
    expect(() => read(index, cache)).toThrow("different revision than the index");
  });

  test("yields to the event loop while it scans absent keys", () => {
    const index = new TreeIndex();
    const cache = new RangeCache(BYTES, index);
    const stretch = stretchOver(index, cache);
    for (let n = 0; n < 40_000; n += 1) index.put(`k${String(n).padStart(5, "0")}` as KeyString, 10 + n, 0);
    let steps = 0;
    for (let next: KeyString | undefined = "k" as KeyString; next !== undefined; steps += 1) {
      stretch.plan(next, { to: undefined, revision: 5, keysOnly: false }, ALL, ALL);
      next = stretch.next;
      expect(stretch.length).toBe(0);
    }
    expect(steps).toBeGreaterThan(3);
  });

  test("without memory it holds nothing", () => {
    const index = new TreeIndex();
    const cache = new RangeCache(0, index);
    index.put("a" as KeyString, 5, 0);
    index.placed(cache.replace(0, wireOf("a", 5, 10), 5));
    expect(read(index, cache)).toEqual({ mains: [], gaps: 1 });
  });
});

test("stale entries do not grow the range cache, and deleted keys release it and the index", () => {
  const index = new TreeIndex();
  const cache = new RangeCache(16 << 20, index);
  let main = 1;
  const put = (key: string, valueBytes: number): void => {
    index.put(key as KeyString, ++main, 0);
    index.placed(cache.replace(index.place, wireOf(key, main, valueBytes), main));
  };
  put("cold", 100);
  for (let i = 0; i < 1000; i++) put("hot", 20_000 + i);
  expect([cache.hasRoom, read(index, cache)]).toEqual([true, { mains: [2, main], gaps: 0 }]);
  const keys = Array.from({ length: 8000 }, (_, i) => `key/${i}` as KeyString);
  for (const key of keys) put(key, 2500);
  cache.trim();
  expect(cache.hasRoom).toBe(false);
  const { columnBytes } = index;
  for (const key of keys) index.remove(key, ++main, 0);
  for (const key of keys) index.prune(key, main + 1);
  cache.trim();
  expect([cache.hasRoom, index.keyBytes]).toEqual([true, "coldhot".length]);
  expect(index.columnBytes).toBeLessThan(columnBytes);
});
