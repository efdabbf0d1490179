import { expect, it } from "vitest";
import { Seeds } from "./seeds.ts";

it.each([
  ["the minimum without a budget", undefined, 1000, 3],
  ["more than the minimum while the budget lasts", "10", 1000, 10],
  ["the minimum on a machine that is too slow for the budget", "10", 60_000, 3],
])("a suite runs %s", (_, budget, msEach, count) => {
  let nowMs = 0;
  const seeds = new Seeds({ seed: "7", budget }, 3, () => nowMs);
  nowMs += 500_000;
  const taken: number[] = [];
  for (const seed of seeds) {
    taken.push(seed);
    nowMs += msEach;
  }
  expect(taken).toEqual(Array.from({ length: count }, (_, at) => 7 + at));
  expect(seeds.describe()).toBe(`seeds: ${count} from 7`);
});

it("fresh seeds differ between runs, and a given seed overrides them", () => {
  expect(new Seeds({ fresh: true }, 1).first).not.toBe(new Seeds({ fresh: true }, 1).first);
  expect(new Seeds({ fresh: true, seed: "5" }, 1).first).toBe(5);
});

it("a mistyped number is rejected, instead of running no seed", () => {
  expect(() => new Seeds({ budget: "5m" }, 1)).toThrow("--budget");
  expect(() => new Seeds({ seed: "x" }, 1)).toThrow("--seed");
  expect(() => new Seeds({}, Number("many"))).toThrow("at least 1");
});
