import { afterEach, expect, test, vi } from "vitest";
import { seededRandom } from "../random.ts";
import { hashOfText, LargeMap } from "./large-map.ts";
import { LongKeys } from "./long-keys.ts";
import { TextMap } from "./text-map.ts";

const LENGTHS = [0, 5, 16_382, 16_383, 16_384, 32_765, 32_766, 32_767, 50_000];
/** Keys that are prefixes of each other, or differ only at one end. */
const KEYS = LENGTHS.flatMap((length) => ["x".repeat(length), `${"x".repeat(length)}y`, `y${"x".repeat(length)}`]);

afterEach(() => vi.restoreAllMocks());

test("behaves like a Map, whatever the length of the keys", () => {
  const random = seededRandom(1);
  const map = new TextMap<string, number>();
  const plain = new Map<number, number>();
  for (let step = 0; step < 2000; step += 1) {
    const key = KEYS[random.below(KEYS.length)] as string;
    const id = KEYS.indexOf(key);
    expect([map.has(key), map.get(key)]).toEqual([plain.has(id), plain.get(id)]);
    if (random.below(2) === 0) expect(map.delete(key)).toBe(plain.delete(id));
    else {
      map.set(key, step);
      plain.set(id, step);
    }
    if (step % 20 !== 0) continue;
    expect(Array.from(map, ([one, value]) => [KEYS.indexOf(one), value])).toEqual([...plain]);
    expect(map.allKeys().map((one) => KEYS.indexOf(one))).toEqual([...plain.keys()]);
    expect(Array.from(map.keys(), (one) => KEYS.indexOf(one))).toEqual([...plain.keys()]);
  }
});

test("released keys leave nothing behind", () => {
  const keys = new LongKeys<string>();
  const handles = KEYS.filter(({ length }) => length > 16_383).map((key) => keys.findOrAdd(key));
  for (const handle of handles) {
    expect(keys.isEmpty).toBe(false);
    keys.release(handle);
  }
  expect(keys.isEmpty).toBe(true);
});

test.each([
  ["TextMap", () => new TextMap<string, number>()],
  ["LargeMap", () => new LargeMap<string, number>(hashOfText)],
])("%s gives V8 no string that it would hash by its length", (_name, create) => {
  const map = create();
  const set = vi.spyOn(Map.prototype, "set");
  for (const key of KEYS) map.set(key, 1);
  const lengths = set.mock.calls.map(([key]) => (typeof key === "string" ? key.length : 0));
  expect(Math.max(...lengths)).toBe(16_383);
});
