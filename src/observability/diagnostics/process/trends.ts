/** Derives the health checks' inputs from the recorded hour of metrics. */
import type { FsyncLatency, Growth } from "../../../api/diagnostics.contract.ts";
import { SLOW_FSYNC_SECONDS } from "../../doctor/index.ts";

/** Five seconds apart, oldest first. Null marks an unknown value. */
type Samples = readonly (number | null)[];

const SAMPLES_PER_MINUTE = 12;
/** How many samples of a minute must be slow. One slow fsync is no reason to act. */
const SLOW_SAMPLES = 4;
const ELECTION_MINUTES = 15;
const GROWTH_MINUTES_MIN = 1;

function lastMinutes(samples: Samples, minutes: number): number[] {
  return samples.slice(-minutes * SAMPLES_PER_MINUTE).filter((value) => value !== null);
}

/** Undefined if the member has not written in the last minute. */
export function recentFsync(p99Seconds: Samples): FsyncLatency | undefined {
  const samples = lastMinutes(p99Seconds, 1);
  if (samples.length === 0) return undefined;
  const isSlow = samples.filter((seconds) => seconds > SLOW_FSYNC_SECONDS).length >= SLOW_SAMPLES;
  return { p99Seconds: Math.max(...samples), over: "minute", isSlow };
}

/** The increase of the counter, which is `now` at present, over the last 15 minutes. */
export function recentLeaderChanges(counter: Samples, now: number): number {
  return now - (lastMinutes(counter, ELECTION_MINUTES)[0] ?? now);
}

/** Undefined with less than a minute of samples. */
export function meanOfLastMinute(values: Samples): number | undefined {
  const samples = lastMinutes(values, 1);
  return samples.length < SAMPLES_PER_MINUTE ? undefined : samples.reduce((sum, value) => sum + value, 0) / samples.length;
}

/**
 * The lowest slope of all samples, their first half and their second half. A finished bulk load or
 * a recent burst therefore does not count as growth. Undefined if there are too few samples.
 */
export function steadyGrowth(times: readonly number[], bytes: Samples): Growth | undefined {
  const points = times.flatMap((time, at) => (typeof bytes[at] === "number" ? [{ seconds: time / 1000, bytes: bytes[at] }] : []));
  if (points.length < GROWTH_MINUTES_MIN * SAMPLES_PER_MINUTE) return undefined;
  const half = points.length >> 1;
  const slope = Math.min(slopeOf(points), slopeOf(points.slice(0, half)), slopeOf(points.slice(half)));
  return { bytesPerSecond: Math.max(0, slope), overSeconds: (points.at(-1)?.seconds ?? 0) - (points[0]?.seconds ?? 0) };
}

/** A least-squares fit. */
function slopeOf(points: readonly { readonly seconds: number; readonly bytes: number }[]): number {
  const mean = (of: (point: (typeof points)[0]) => number): number => points.reduce((sum, point) => sum + of(point), 0) / points.length;
  const [time, size] = [mean(({ seconds }) => seconds), mean(({ bytes }) => bytes)];
  return mean(({ seconds, bytes }) => (seconds - time) * (bytes - size)) / mean(({ seconds }) => (seconds - time) ** 2);
}
