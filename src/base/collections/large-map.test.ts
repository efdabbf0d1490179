import { expect, test } from "vitest";
import { seededRandom } from "../random.ts";
import { hashOfId, hashOfText, LargeMap } from "./large-map.ts";

test("behaves like a Map before and after it is split", () => {
  const random = seededRandom(1);
  const large = new LargeMap<string, number>(hashOfText);
  const plain = new Map<string, number>();
  for (let step = 0; step < 120_000; step += 1) {
    const key = `key/${random.below(80_000)}`;
    if (random.below(5) === 0) expect(large.delete(key)).toBe(plain.delete(key));
    else {
      large.set(key, step);
      plain.set(key, step);
    }
    if (step % 1000 === 0) expect([large.size, large.has(key), large.get(key)]).toEqual([plain.size, plain.has(key), plain.get(key)]);
  }
  expect(large.size).toBeGreaterThan(40_000);
  const sorted = <Item>(items: Iterable<Item>): Item[] => [...items].sort((a, b) => (a < b ? -1 : 1));
  expect(sorted(large.keys())).toEqual(sorted(plain.keys()));
  expect(sorted(large.values())).toEqual(sorted(plain.values()));
  expect(sorted(large.allKeys())).toEqual(sorted(plain.keys()));
  expect(sorted(large.allValues())).toEqual(sorted(plain.values()));
  large.clear();
  expect([large.size, [...large.keys()]]).toEqual([0, []]);
});

test("keys of the usual forms are spread evenly", () => {
  const worst = (hashes: readonly number[]): number => {
    const counts = new Array<number>(256).fill(0);
    for (const hash of hashes) counts[hash & 255] = (counts[hash & 255] as number) + 1;
    return Math.max(...counts) / (hashes.length / 256);
  };
  const numbers = Array.from({ length: 50_000 }, (_, n) => n);
  expect(worst(numbers.map((n) => hashOfText(`k/${String(n).padStart(9, "0")}`)))).toBeLessThan(1.5);
  expect(worst(numbers.map((n) => hashOfText(`/registry/pods/space-${n}/the-same-name-for-all`)))).toBeLessThan(1.5);
  expect(worst(numbers.map((n) => hashOfText(`${"x".repeat(300)}${n}${"y".repeat(300)}`)))).toBeLessThan(3);
  expect(worst(numbers.map((n) => hashOfId(0x694d_7a12_0000_0000n + BigInt(n))))).toBeLessThan(1.5);
  expect(worst(numbers.map((n) => hashOfId(BigInt(n) << 8n)))).toBeLessThan(1.5);
});
