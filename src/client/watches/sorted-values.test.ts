import { expect, it, vi } from "vitest";
import type { KeyString } from "../../base/bytes/bytes.ts";
import { seededRandom } from "../../base/random.ts";
import { SortedValues } from "./sorted-values.ts";

it("follows any number of changes, and leaves earlier snapshots as they were", () => {
  const random = seededRandom(1);
  const map = new Map<KeyString, string>();
  const sorted = new SortedValues(map);
  const snapshots = Array.from({ length: 200 }, (_, step) => {
    for (let changes = random.below(step % 10 === 0 ? 1000 : 5); changes > 0; changes -= 1) {
      const key = String.fromCharCode(random.below(256), random.below(2)) as KeyString;
      if (random.below(3) === 0) map.delete(key);
      else map.set(key, `${key}${step}`);
      sorted.onChanged(key);
    }
    return [sorted.snapshot(), [...map.values()].sort()];
  });
  for (const [actual, expected] of snapshots) expect(actual).toEqual(expected);
});

it("reads only the changed key after one change", () => {
  const map = new Map([..."acd"].map((key) => [key as KeyString, key]));
  const sorted = new SortedValues(map);
  expect(sorted.snapshot()).toBe(sorted.snapshot());
  map.set("b" as KeyString, "b");
  sorted.onChanged("b" as KeyString);
  const get = vi.spyOn(map, "get");
  expect([sorted.snapshot(), get.mock.calls]).toEqual([[..."abcd"], [["b"]]]);
});
