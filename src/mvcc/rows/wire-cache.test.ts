import { describe, expect, test } from "vitest";
import { KeyValue, RangeResponse } from "../../api/index.ts";
import type { KeyString } from "../../base/bytes/bytes.ts";
import { seededRandom } from "../../base/random.ts";
import { PlaceList } from "../key-index/place-list.ts";
import { TreeIndex } from "../key-index/tree-index.ts";
import { WireCache } from "./wire-cache.ts";
import { frameBytes, NOTED_BYTES, type WireSlab } from "./wire-slab.ts";

const BYTES = 64_000;

function wireOf(key: string, main: number, valueBytes: number): Uint8Array {
  return KeyValue.encode(
    KeyValue.create({ key: Buffer.from(key), createRevision: main, modRevision: main, version: 1, value: Buffer.alloc(valueBytes, main) }),
  );
}

/** What the cache has of all keys, by revision, and how many it lacks. */
function read(index: TreeIndex, cache: WireCache, list: PlaceList): { mains: number[]; gaps: number } {
  const mains: number[] = [];
  let gaps = 0;
  for (let next: KeyString | undefined = "a" as KeyString; next !== undefined; ) {
    list.begin(Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY);
    next = index.placeSlice(next, undefined, Number.MAX_SAFE_INTEGER, list, cache.floor);
    const gapsAt: number[] = [];
    const held: WireSlab[] = [];
    const pieces = cache.read(list, gapsAt, held);
    mains.push(...pieces.flatMap((piece) => RangeResponse.decode(piece).kvs.map((kv) => kv.modRevision)));
    cache.release(held);
    gaps += gapsAt.length;
  }
  return { mains, gaps };
}

describe("the cache of key-values in wire form", () => {
  test("has the newest change of a key or none, however often its memory is used again", () => {
    const random = seededRandom(1);
    const index = new TreeIndex();
    const cache = new WireCache(BYTES, index);
    const list = new PlaceList();
    const newest = new Map<string, number>();
    let full = 0;
    for (let main = 2; main < 8000; main += 1) {
      const key = `key/${random.below(600)}`;
      index.put(key as KeyString, main, 0);
      const { place } = index;
      index.placed(cache.replace(place, wireOf(key, main, random.below(3) === 0 ? 40 : random.below(300)), main));
      newest.set(key, main);
      if (main % 100 !== 0) continue;
      const { mains, gaps } = read(index, cache, list);
      expect(mains.length + gaps).toBe(newest.size);
      const good = new Set(newest.values());
      expect(mains.every((one) => good.has(one))).toBe(true);
      if (gaps === 0) full += 1;
    }
    // Most of 600 pairs of 190 bytes on average do not fit.
    expect(full).toBeLessThan(20);
    index.check();
  });

  test("counts per-entry overhead against its size limit", () => {
    const index = new TreeIndex();
    const cache = new WireCache(BYTES, index);
    for (let main = 1000; main < 9000; main += 1) {
      index.put(`k${main}` as KeyString, main, 0);
      index.placed(cache.add(wireOf(`k${main}`, main, 1), main));
    }
    const kept = read(index, cache, new PlaceList()).mains.length * (frameBytes(wireOf("k1000", 1000, 1).length) + NOTED_BYTES);
    expect(kept).toBeLessThanOrEqual(BYTES);
    expect(kept).toBeGreaterThan(0.8 * BYTES);
  });

  test("keeps what is read while others come and go", () => {
    const index = new TreeIndex();
    const cache = new WireCache(BYTES, index);
    const list = new PlaceList();
    const put = (key: string, main: number, valueBytes: number): void => {
      index.put(key as KeyString, main, 0);
      const { place } = index;
      index.placed(cache.replace(place, wireOf(key, main, valueBytes), main));
    };
    for (let main = 2; main < 102; main += 1) put(`read/${main}`, main, 100);
    for (let main = 102; main < 5000; main += 1) {
      // Never as long as before, so that each takes new memory.
      put("written", main, main % 200);
      if (main % 50 === 0) expect(read(index, cache, list).gaps).toBe(0);
    }
  });

  test("does not reuse a response's memory until the response is sent", () => {
    const random = seededRandom(3);
    const index = new TreeIndex();
    const cache = new WireCache(1_000_000, index);
    const list = new PlaceList();
    const put = (key: string, main: number): void => {
      index.put(key as KeyString, main, 0);
      const { place } = index;
      index.placed(cache.replace(place, wireOf(key, main, 1100), main));
    };
    let main = 2;
    for (let n = 0; n < 100; n += 1, main += 1) put(`key/${n}`, main);
    const answers: { readonly pieces: Uint8Array[]; readonly bytes: Buffer; readonly held: WireSlab[] }[] = [];
    let lent = 0;
    for (let round = 0; round < 120; round += 1) {
      list.begin(Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY);
      index.placeSlice("key/" as KeyString, undefined, Number.MAX_SAFE_INTEGER, list, cache.floor);
      const held: WireSlab[] = [];
      const pieces = cache.read(list, [], held);
      answers.push({ pieces, bytes: Buffer.concat(pieces), held });
      if (held.length > 0) lent += 1;
      // Values of one length take over memory; others make the cache go round.
      for (let n = 0; n < 30; n += 1, main += 1) put(`key/${random.below(round % 20 === 0 ? 1000 : 100)}`, main);
      while (answers.length > random.below(12)) {
        const [left] = answers.splice(random.below(answers.length), 1);
        if (left === undefined) break;
        expect(Buffer.concat(left.pieces).equals(left.bytes)).toBe(true);
        cache.release(left.held);
      }
    }
    expect(lent).toBeGreaterThan(50);
    index.check();
  });

  test("stops the member if a slot holds another revision than the index expects", () => {
    const index = new TreeIndex();
    const cache = new WireCache(BYTES, index);
    index.put("a" as KeyString, 5, 0);
    index.placed(cache.add(wireOf("a", 4, 10), 4));
    expect(() => read(index, cache, new PlaceList())).toThrow("different revision than the index");
  });

  test("yields to the event loop while it scans absent keys", () => {
    const index = new TreeIndex();
    const cache = new WireCache(BYTES, index);
    const list = new PlaceList();
    for (let n = 0; n < 40_000; n += 1) index.put(`k${String(n).padStart(5, "0")}` as KeyString, 10 + n, 0);
    let steps = 0;
    for (let next: KeyString | undefined = "k" as KeyString; next !== undefined; steps += 1) {
      list.begin(Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY);
      next = index.placeSlice(next, undefined, 5, list, cache.floor);
      expect(list.length).toBe(0);
    }
    expect(steps).toBeGreaterThan(3);
  });

  test("without memory it holds nothing", () => {
    const index = new TreeIndex();
    const cache = new WireCache(0, index);
    index.put("a" as KeyString, 5, 0);
    index.placed(cache.replace(0, wireOf("a", 5, 10), 5));
    expect(read(index, cache, new PlaceList())).toEqual({ mains: [], gaps: 1 });
  });
});

test("stale entries do not grow the range cache, and deleted keys release it and the index", () => {
  const index = new TreeIndex();
  const cache = new WireCache(16 << 20, index);
  let main = 1;
  const put = (key: string, valueBytes: number): void => {
    index.put(key as KeyString, ++main, 0);
    index.placed(cache.replace(index.place, wireOf(key, main, valueBytes), main));
  };
  put("cold", 100);
  for (let i = 0; i < 1000; i++) put("hot", 20_000 + i);
  expect([cache.hasRoom, read(index, cache, new PlaceList())]).toEqual([true, { mains: [2, main], gaps: 0 }]);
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
