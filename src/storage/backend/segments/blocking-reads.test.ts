import { expect, test } from "vitest";
import { BlockingReads } from "./blocking-reads.ts";

const CACHED_MS = 0.005;
/** The work between two reads. */
const WORK_MS = 0.04;

/** Tries 100,000 reads on a simulated clock. `durationOf` gets the number of the blocking read. */
function simulate(durationOf: (read: number) => number): { rejected: number; blockedShare: number; longestRunMs: number } {
  const reads = new BlockingReads();
  let [nowMs, blockedMs, runMs, longestRunMs, allowed, rejected] = [0, 0, 0, 0, 0, 0];
  for (; allowed + rejected < 100_000; nowMs += WORK_MS) {
    if (!reads.isAllowed(nowMs)) {
      rejected += 1;
      runMs = 0;
      continue;
    }
    const tookMs = durationOf(allowed++);
    reads.record(nowMs, nowMs + tookMs);
    nowMs += tookMs;
    blockedMs += tookMs;
    runMs = tookMs > CACHED_MS ? runMs + tookMs : 0;
    longestRunMs = Math.max(longestRunMs, runMs);
  }
  return { rejected, blockedShare: blockedMs / nowMs, longestRunMs };
}

test("cached reads keep blocking if the thread is sometimes preempted during one", () => {
  expect(simulate((read) => (read % 1000 === 999 ? 4 : CACHED_MS)).rejected).toBe(0);
});

test.each([0.2, 1, 10])("reads that wait %d ms for the disk block for a sixth of the time", (waitMs) => {
  expect(simulate(() => waitMs).blockedShare).toBeLessThan(0.17);
});

test.each([
  [20, 0.5],
  [200, 5],
])("if one in %i reads waits %d ms, reads block for less than a quarter of the time", (period, waitMs) => {
  expect(simulate((read) => (read % period === 0 ? waitMs : CACHED_MS)).blockedShare).toBeLessThan(0.25);
});

test("a long time of cached reads allows only a short run of waits", () => {
  expect(simulate((read) => (read < 50_000 ? CACHED_MS : 1)).longestRunMs).toBeLessThanOrEqual(11);
});
