import { expect, test } from "vitest";
import { type Instruments, type Reading, SeriesRing } from "./series.ts";

const INSTRUMENTS: Instruments = {
  gauges: ["keys"],
  counters: ["writes-per-second"],
  histograms: [{ quantiles: { "fsync-p50-seconds": 0.5, "fsync-p99-seconds": 0.99 }, bounds: [0.001, 0.002] }],
};

function reading(n: number, fast: number, slow: number, beyond = 0): Reading {
  return { gauges: [n], counters: [n * 10], histograms: [[fast, slow, beyond]] };
}

test("the ring keeps an hour of gauges, per-second rates and percentiles", () => {
  const ring = new SeriesRing(INSTRUMENTS);
  ring.add(reading(1, 0, 0), 5000);
  ring.add(reading(2, 98, 2), 10_000);
  ring.add(reading(4, 98, 2), 15_000);
  expect(ring.after(0)).toEqual({
    times: [5000, 10_000, 15_000],
    series: {
      keys: [1, 2, 4],
      "writes-per-second": [null, 2, 4],
      "fsync-p50-seconds": [null, 0.001, null],
      "fsync-p99-seconds": [null, 0.002, null],
    },
  });
  for (let i = 4; i <= 1000; i += 1) ring.add(reading(i, 0, 0), i * 5000);
  const { times, series } = ring.after(0);
  expect([times.length, times[0], times.at(-1), series.keys?.[0]]).toEqual([720, 281 * 5000, 5_000_000, 281]);
  expect(series["writes-per-second"]?.[0]).toBe(2);
  expect(ring.after(999 * 5000).times).toEqual([5_000_000]);
  expect(ring.after(999 * 5000, ["keys", "no such series"]).series).toEqual({ keys: [1000] });
  // A process that began anew counts from nothing.
  ring.add(reading(1, 0, 0), 5_005_000);
  expect(ring.after(5_000_000).series["writes-per-second"]).toEqual([0]);
  ring.add(reading(1, 1, 0, 9), 5_010_000);
  expect(ring.after(5_005_000).series["fsync-p50-seconds"]).toEqual([0.002]);
});
