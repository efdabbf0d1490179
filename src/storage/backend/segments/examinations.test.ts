import { expect, test } from "vitest";
import { ALIKE_SEGMENTS, Examinations } from "./examinations.ts";

/** Returns the positions of the segments that are examined, each in vain. */
function examine(examinations: Examinations, segments: readonly { share: number }[]): number[] {
  return segments.flatMap((segment, at) => {
    if (examinations.stateOf(segment, segment.share) !== "due") return [];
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

test("a segment that compresses differently is examined immediately, and those that were skipped before it later", () => {
  const examinations = new Examinations();
  const segments = segmentsOf([0.3, 0.3, 0.5, 0.5]);
  expect(examine(examinations, segments)).toEqual([0, 2]);
  expect(examine(examinations, segments)).toEqual([1]);
  segments.push({ share: 0.1 });
  expect([...examine(examinations, segments), ...examine(examinations, segments)]).toEqual([4, 3]);
});

test("a useful examination makes the skipped segments due again", () => {
  const examinations = new Examinations();
  const segments = segmentsOf([0.3, 0.3]);
  expect(examine(examinations, segments)).toEqual([0]);
  examinations.loadChanged();
  expect(examine(examinations, segments)).toEqual([1]);
});
