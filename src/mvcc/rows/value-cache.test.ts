import { describe, expect, it } from "vitest";
import { ByteArena } from "../../base/bytes/byte-arena.ts";
import { utf8Bytes } from "../../base/bytes/bytes.ts";
import { seededRandom } from "../../base/random.ts";
import { encodePut, type StoredPair } from "./row.ts";
import { CACHED_PAIR_OVERHEAD_BYTES, ValueCache } from "./value-cache.ts";

const arena = new ByteArena();

function nameOf(kv: StoredPair | undefined): string | undefined {
  return kv?.keyString;
}

function pair(main: number, sub: number, valueBytes = 10): StoredPair {
  return encodePut(arena, utf8Bytes(`key-${main}-${sub}`), main, main, sub, 1, new Uint8Array(valueBytes), 0n).pair;
}

describe("ValueCache", () => {
  it("finds by position, also several rows of one revision", () => {
    const cache = new ValueCache(1_000_000);
    for (let sub = 0; sub < 3; sub += 1) cache.add(7, sub, pair(7, sub));
    expect(nameOf(cache.get(7, 0))).toBe("key-7-0");
    expect(nameOf(cache.get(7, 2))).toBe("key-7-2");
    expect(cache.get(7, 3)).toBeUndefined();
    expect(cache.get(8, 0)).toBeUndefined();
  });

  it("deletes young and old entries, but still counts their slab bytes", () => {
    const cache = new ValueCache(20 * (CACHED_PAIR_OVERHEAD_BYTES + 60));
    for (let main = 1; main <= 15; main += 1) cache.add(main, 0, pair(main, 0));
    for (let main = 0; main <= 14; main += 1) cache.delete(main, 0);
    expect(cache.get(14, 0)).toBeUndefined();
    expect(nameOf(cache.get(15, 0))).toBe("key-15-0");
    cache.delete(15, 0);
    cache.delete(15, 0);
    expect(cache.bytes).toBe(Array.from({ length: 15 }, (_, i) => pair(i + 1, 0).wireLength).reduce((a, b) => a + b));
  });

  it("counts the buffers of small key-values that arrive between large ones", () => {
    const cache = new ValueCache(64 << 20);
    const mains = Array.from({ length: 200 }, (_, i) => i + 2);
    for (const main of mains) {
      cache.add(main, 0, pair(main, 0));
      cache.add(main, 1, pair(main, 1, 7000));
      cache.delete(main, 1);
    }
    const slabs = new Set(mains.map((main) => cache.get(main, 0)?.wireBytes.buffer));
    expect((slabs.size - 1) * 65_536).toBeLessThanOrEqual(cache.bytes);
  });

  it("never holds more bytes than it may, keeps what is used, forgets what is not", () => {
    const random = seededRandom(1);
    const bytesMax = 100 * (CACHED_PAIR_OVERHEAD_BYTES + 60);
    const cache = new ValueCache(bytesMax);
    cache.add(2, 0, pair(2, 0));
    for (let main = 3; main < 3000; main += 1) {
      cache.add(main, 0, pair(main, 0, random.below(60)));
      expect(cache.bytes).toBeLessThanOrEqual(bytesMax);
      expect(nameOf(cache.get(2, 0))).toBe("key-2-0");
      expect(cache.get(main, 0)?.modRevision).toBe(main);
    }
    expect(cache.get(3, 0)).toBeUndefined();
    expect(cache.get(2999, 0)).toBeDefined();
  });

  it("does not keep a key-value larger than a generation", () => {
    const cache = new ValueCache(2000);
    cache.add(2, 0, pair(2, 0, 5000));
    expect(cache.get(2, 0)).toBeUndefined();
    expect(cache.bytes).toBe(0);
  });

  it("a key-value that is used again does not hold the memory it came with", () => {
    const cache = new ValueCache(4 * (CACHED_PAIR_OVERHEAD_BYTES + 50));
    const first = pair(2, 0);
    cache.add(2, 0, first);
    for (let main = 3; main < 5; main += 1) cache.add(main, 0, pair(main, 0));
    const again = cache.get(2, 0);
    expect(again?.toKeyValue()).toEqual(first.toKeyValue());
    expect(again?.wireBytes.buffer).not.toBe(first.wireBytes.buffer);
  });

  it("finds every key-value that fits, however large it is and however many maps it has", () => {
    const pairs = Array.from({ length: 3000 }, (_, i) => pair(i + 2, 0));
    for (const bytesMax of [4_000_000, 16_000_000, 64_000_000, 256_000_000]) {
      const cache = new ValueCache(bytesMax);
      for (const one of pairs) cache.add(one.modRevision, 0, one);
      expect(pairs.filter((one) => nameOf(cache.get(one.modRevision, 0)) !== one.keyString)).toEqual([]);
    }
  });
});
