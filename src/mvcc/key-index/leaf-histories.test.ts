import { expect, test } from "vitest";
import { seededRandom } from "../../base/random.ts";
import { HistoryPool } from "./history-pool.ts";
import { QUAD } from "./key-index.ts";
import { LeafHistories } from "./leaf-histories.ts";

const SLOTS = 40;

function historyAt(histories: LeafHistories, slot: number): Float64Array | undefined {
  const start = histories.startAt(slot);
  const count = histories.countAt(slot);
  return count === 0 ? undefined : histories.numbersAt(slot).subarray(start, start + count * QUAD);
}

test.for([1, 2, 3])("histories that share a pool keep their own changes, seed %i", (seed) => {
  const random = seededRandom(seed);
  const histories = new LeafHistories(new HistoryPool(), SLOTS);
  const expected = Array.from({ length: SLOTS }, (): number[] => []);
  let next = 0;
  for (let step = 0; step < 2000; step += 1) {
    const slot = random.below(SLOTS);
    const numbers = expected[slot] as number[];
    if (random.chance({ of: 3, outOf: 5 })) {
      const count = 1 + random.below(2 ** random.below(12));
      const added = Float64Array.from({ length: count * QUAD }, () => next++);
      histories.append(slot, added, 0, count);
      numbers.push(...added);
    } else {
      const count = Math.min(numbers.length / QUAD, random.below(2 ** random.below(14)));
      histories.dropOldest(slot, count);
      numbers.splice(0, count * QUAD);
    }
    if (step % 200 === 199)
      expect(expected.map((_, at) => historyAt(histories, at)?.join() ?? "")).toEqual(expected.map((one) => one.join()));
  }
});

test("the pool releases its memory when the histories are compacted", () => {
  const pool = new HistoryPool();
  const change = new Float64Array(QUAD);
  const leaves = Array.from({ length: 1000 }, () => new LeafHistories(pool, SLOTS));
  const eachKey = (visit: (leaf: LeafHistories, slot: number) => void): void => {
    for (const leaf of leaves) for (let slot = 0; slot < SLOTS; slot += 1) visit(leaf, slot);
  };
  for (let round = 0; round < 8; round += 1) eachKey((leaf, slot) => leaf.append(slot, change, 0, 1));
  const needed = 8 * leaves.length * SLOTS * change.byteLength;
  expect(pool.bytes / needed).toBeCloseTo(1, 1);
  eachKey((leaf, slot) => leaf.dropOldest(slot, 8));
  expect(leaves.every(({ isEmpty }) => isEmpty)).toBe(true);
  expect(pool.bytes).toBeLessThan(needed / 50);
});

test("dropping a long history in slices copies each change about once", () => {
  const CHANGES = 100_000;
  const SLICE = 250;
  const histories = new LeafHistories(new HistoryPool(), 1);
  histories.append(0, new Float64Array(CHANGES * QUAD), 0, CHANGES);
  let copied = 0;
  while (histories.countAt(0) > SLICE) {
    const rest = historyAt(histories, 0)?.subarray(SLICE * QUAD);
    histories.dropOldest(0, SLICE);
    const now = historyAt(histories, 0);
    if (now?.buffer !== rest?.buffer || now?.byteOffset !== rest?.byteOffset) copied += histories.countAt(0);
  }
  expect(copied).toBeLessThan(2 * CHANGES);
});
