import { describe, expect, test } from "vitest";
import { RevisionTimes } from "./revision-times.ts";

const START = 1_700_000_000_000;
const SECOND = 1000;
const HOUR = 3600 * SECOND;

/** Notes once a second, from `from` to `to`, what `revisionAt` gives. */
function watch(times: RevisionTimes, from: number, to: number, revisionAt: (ms: number) => number): void {
  for (let ms = from; ms <= to; ms += SECOND) times.note(revisionAt(ms), ms);
}

describe("times of revisions", () => {
  test("are accurate to the second while being watched, even after an idle period", () => {
    const times = new RevisionTimes();
    watch(times, START, START + 10 * SECOND, () => 5);
    watch(times, START + 11 * SECOND, START + 600 * SECOND, (ms) => (ms < START + 500 * SECOND ? 8 : 20));
    const now = START + 600 * SECOND;
    expect([
      times.timeOf(5, now),
      times.timeOf(6, now),
      times.timeOf(8, now),
      times.timeOf(9, now),
      times.timeOf(20, now),
      times.timeOf(21, now),
    ]).toEqual([undefined, START + 11 * SECOND, START + 11 * SECOND, START + 500 * SECOND, START + 500 * SECOND, undefined]);
    expect([START - 1, START, START + 499 * SECOND, START + 500 * SECOND, now, now + 1].map((at) => times.revisionAt(at))).toEqual([
      undefined,
      5,
      8,
      20,
      20,
      undefined,
    ]);
    // Nothing is noted while nothing moves.
    expect(times.size).toBeLessThan(6);
  });

  test("are not guessed for revisions written while unwatched", () => {
    const before = new RevisionTimes();
    watch(before, START, START + 20 * SECOND, (ms) => 2 + (ms - START) / SECOND);
    const times = RevisionTimes.from(JSON.parse(JSON.stringify(before.image)));
    watch(times, START + HOUR, START + HOUR + 5 * SECOND, (ms) => (ms < START + HOUR + 3 * SECOND ? 100 : 101));
    const now = START + HOUR + 5 * SECOND;
    expect([times.timeOf(10, now), times.timeOf(50, now), times.timeOf(100, now), times.timeOf(101, now)]).toEqual([
      START + 8 * SECOND,
      undefined,
      undefined,
      START + HOUR + 3 * SECOND,
    ]);
  });

  test("get coarser with age, and never many", () => {
    const times = new RevisionTimes();
    const end = START + 4 * HOUR;
    watch(times, START, end, (ms) => 1 + (ms - START) / SECOND);
    expect(times.size).toBeLessThan(3600 + 600 + 3 * 60 + 10);
    for (const [age, within] of [
      [10 * SECOND, SECOND],
      [HOUR / 2, SECOND],
      [3 * HOUR, 60 * SECOND],
    ] as const) {
      const real = end - age;
      const told = times.timeOf(1 + (real - START) / SECOND, end) ?? 0;
      expect([age, told >= real && told <= real + within]).toEqual([age, true]);
    }
  });

  test("are reset by another store, a clock that was set back, or an invalid file", () => {
    const times = new RevisionTimes();
    watch(times, START, START + 5 * SECOND, (ms) => 100 + (ms - START) / SECOND);
    times.note(7, START + 6 * SECOND);
    expect(times.oldest).toEqual({ revision: 7, time: START + 6 * SECOND });
    times.note(8, START - HOUR);
    expect(times.oldest).toEqual({ revision: 8, time: START - HOUR });
    for (const wrong of [
      undefined,
      5,
      {},
      { revisions: [2, 1], times: [1, 2] },
      { revisions: [1], times: [] },
      { revisions: ["1"], times: [1] },
    ])
      expect(RevisionTimes.from(wrong).size).toBe(0);
  });
});
