/** A wrong clock neither expires data nor misplaces a restore by time. */
import { expect, it } from "vitest";
import { objectAt } from "../../../src/add-ons/continuous-backup/format/names.ts";
import { placeTime, planRestore } from "../../../src/add-ons/continuous-backup/restore/plan.ts";
import { Timeline } from "../../../src/add-ons/continuous-backup/restore/timeline.ts";
import { Expiry } from "../../../src/add-ons/continuous-backup/upload/expiry.ts";
import type { Clock } from "../../../src/base/clock.ts";

const SNAPSHOTS = [100, 110, 120, 130, 140, 150, 160, 170];

// The retention is 60, and the true time is 175.
it.each<[string, readonly number[], number, number, number]>([
  ["a correct clock", SNAPSHOTS, 170, 175, 2],
  ["a clock that has just jumped ahead", [...SNAPSHOTS, 9000], 170, 9000, 2],
  ["a clock that was ahead at the start", SNAPSHOTS, 9000, 175, 2],
  ["a clock that stays ahead", [...SNAPSHOTS, 9000], 9000, 9005, 4],
  ["a correct clock and several long pauses", [10, 50, 90, 130, 170], 170, 175, 3],
  ["a clock that stays ahead, after a long pause", [100, 120, 150, 9000], 9000, 9005, 1],
  ["an old snapshot from the future", [9000, ...SNAPSHOTS], 170, 175, 3],
  ["a new snapshot from the past", [...SNAPSHOTS, 1], 170, 175, 2],
])("limits what expires with %s", (_, times, startMs, nowMs, count) => {
  let [wallMs, monotonicMs] = [startMs, 0];
  const expiry = new Expiry({ wallMs: () => wallMs, monotonicMs: () => monotonicMs } as Clock, { retentionMs: 60, snapshotIntervalMs: 10 });
  expect(expiry.isDue).toBe(false);
  [wallMs, monotonicMs] = [nowMs, 6];
  expect(expiry.isDue).toBe(true);
  expect(expiry.expired(times.map((timeMs) => ({ timeMs })))).toHaveLength(count);
});

it.each([
  [175, 2],
  [9000, 2],
  [150, 0],
])("just after a start at %i, no time counts that an earlier process has not seen", (wallMs, count) => {
  const expiry = new Expiry({ wallMs: () => wallMs, monotonicMs: () => 0 } as Clock, { retentionMs: 60, snapshotIntervalMs: 10 });
  const snapshots = [...SNAPSHOTS, wallMs].map((timeMs) => ({ timeMs }));
  expect(expiry.expired(snapshots, 170)).toHaveLength(count);
});

it.each<[readonly number[], number, number]>([
  [[10, 20, 9000, 30, 40, 50], 35, 4],
  [[10, 20, 9000, 30, 40, 50], 15, 1],
  [[10, 20, 9000, 30], 35, 3],
  [[10, 20, 30, 1, 40, 50], 15, 1],
  [[10, 20, 30, 1, 40, 50], 45, 5],
])("with the times %j, a restore to %i ends in object %i", (times, target, last) => {
  const objects = times.map((timeMs, at) =>
    objectAt(
      "t",
      { sequence: at, index: at, revision: at + 1, timeMs, id: `${at}`, parent: `${at - 1}` },
      at === 0 ? "snapshot" : "changes",
    ),
  );
  const timeline = new Timeline("t", objects, -1);
  expect(planRestore(timeline, placeTime(timeline, { timeMs: target }))).toEqual(objects.slice(0, last + 1));
});
