import { expect, test } from "vitest";
import { ALIKE_SEGMENTS, Examinations } from "./examinations.ts";

/** Returns the positions of the segments that are examined, each in vain. */
function examine(examinations: Examinations, segments: readonly { share: number }[]): number[] {
  return segments.flatMap((segment, at) => {
    if (examinations.isDone(segment) || examinations.skips(segment, segment.share)) return [];
    examinations.wasFutile(segment, segment.share);
    return [at];
  });
}

const segmentsOf = (shares: readonly number[]): { share: number }[] => shares.map((share) => ({ share }));

test("a steady load has one in eight segments examined, however often the store looks", () => {
  const examinations = new Examinations();
  const segments = segmentsOf(Array.from({ length: 3 * ALIKE_SEGMENTS }, (_, at) => 0.3 + (at % 3) / 100));
  expect(examine(examinations, segments)).toEqual([0, 8, 16]);
  expect(examine(examinations, segments)).toEqual([]);
});

test("a segment that compresses differently is examined immediately", () => {
  expect(examine(new Examinations(), segmentsOf([0.3, 0.3, 0.5, 0.5, 0.3]))).toEqual([0, 2, 4]);
});

test("a useful examination makes the skipped segments due again", () => {
  const examinations = new Examinations();
  const segments = segmentsOf([0.3, 0.3]);
  expect(examine(examinations, segments)).toEqual([0]);
  examinations.wasUseful();
  expect(examine(examinations, segments)).toEqual([1]);
});
