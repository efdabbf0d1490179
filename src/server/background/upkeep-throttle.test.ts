import { expect, test } from "vitest";
import type { MemberId } from "../../base/ids.ts";
import { staggerMsOf, UpkeepThrottle } from "./upkeep-throttle.ts";

test("a step is followed by a pause only while writes arrive, and far more slowly than the steps", () => {
  const throttle = new UpkeepThrottle();
  const totals = [1000, 1010, 1010, 1110, 1120];
  expect(totals.map((written) => throttle.pauseMs(2, 250, written))).toEqual([0, 6, 6, 0, 6]);
  expect(throttle.pauseMs(10_000, 250, 1121)).toBe(50);
});

test("the pauses continue between the writes of a light load, and end after the last one", () => {
  const throttle = new UpkeepThrottle();
  const totals = [0, 0, 1, 1, 1, 1, 1];
  expect(totals.map((written) => throttle.pauseMs(40, 250, written))).toEqual([0, 0, 50, 50, 50, 0, 0]);
});

test("after a burst of writes, no step is followed by a pause until the steps have caught up", () => {
  const throttle = new UpkeepThrottle();
  expect([0, 250, 250, 250, 250].map((written) => throttle.pauseMs(2, 250, written))).toEqual([0, 0, 0, 0, 6]);
});

test("each member first takes the longest pauses for a time of its own, unless it falls behind", () => {
  const voters = [7n, 3n, 5n] as MemberId[];
  expect(voters.map((id) => staggerMsOf(id, voters))).toEqual([4000, 0, 2000]);
  const throttle = new UpkeepThrottle(100);
  expect([0, 1, 101, 102, 103].map((written) => throttle.pauseMs(2, 250, written))).toEqual([0, 50, 0, 50, 6]);
});

test("a member stops waiting for its turn soon after the last write", () => {
  const throttle = new UpkeepThrottle(4000);
  expect([0, 1, 1, 1, 1].map((written) => throttle.pauseMs(1, 250, written))).toEqual([0, 50, 50, 0, 0]);
});
