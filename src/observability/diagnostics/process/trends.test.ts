import { describe, expect, it } from "vitest";
import { recentFsync, recentLeaderChanges, steadyGrowth } from "./trends.ts";

it("calls a disk slow only if it was slow repeatedly in the last minute", () => {
  const slow = [0.256, 0.128, 0.256, null, 1.024, 0.512];
  expect(recentFsync(slow)).toEqual({ p99Seconds: 1.024, over: "minute", isSlow: true });
  expect(recentFsync(slow.slice(1))?.isSlow).toBe(false);
  expect(recentFsync([...slow, ...new Array(7).fill(0.064)])?.isSlow).toBe(false);
  expect(recentFsync([...slow, ...new Array(12).fill(null)])).toBeUndefined();
});

it("forgets leader changes after 15 minutes", () => {
  expect(recentLeaderChanges([1, 1, 5], 6)).toBe(5);
  expect(recentLeaderChanges([1, ...new Array(180).fill(5)], 6)).toBe(1);
  expect(recentLeaderChanges([], 6)).toBe(0);
});

describe("the growth of the store", () => {
  const times = Array.from({ length: 720 }, (_, at) => 1.7e12 + at * 5000);
  const growth = (bytesAt: (seconds: number) => number | null): number | undefined =>
    steadyGrowth(
      times,
      times.map((_, at) => bytesAt(at * 5)),
    )?.bytesPerSecond;

  it("is measured also in steps and with missing samples", () => {
    expect(growth((seconds) => 1e6 + 100 * seconds)).toBeCloseTo(100);
    expect(growth((seconds) => (seconds % 35 === 0 ? null : Math.floor(seconds / 100) * 10_000))).toBeCloseTo(100, -1);
  });

  it("is zero after a bulk load, and small under regular compaction", () => {
    expect(growth((seconds) => (seconds < 600 ? 1e6 : 1e9))).toBe(0);
    expect(growth((seconds) => (seconds < 3500 ? 1e6 : 1e9))).toBe(0);
    expect(growth((seconds) => 100 * (seconds % 300))).toBeLessThan(1);
  });

  it("is unknown in the first minute", () => {
    expect(steadyGrowth(times.slice(0, 11), times.slice(0, 11))).toBeUndefined();
  });
});
