/** Decides before a run whether the machine is quiet, so that no result is judged by its value. */
import { readFileSync } from "node:fs";
import { cpus } from "node:os";
import { sleep } from "../../support/waiting.ts";

export const QUIET_PERCENT_MAX = 5;
const SAMPLE_MS = 3000;

function cpuTimes(): { idle: number; total: number } {
  const sum = (times: readonly number[]): number => times.reduce((a, b) => a + b, 0);
  if (process.platform !== "linux") {
    const all = cpus().map(({ times }) => times);
    return { idle: sum(all.map(({ idle }) => idle)), total: sum(all.flatMap((times) => Object.values(times))) };
  }
  // Unlike `cpus`, this includes the waits for I/O and the time that a hypervisor takes.
  const times = readFileSync("/proc/stat", "latin1").split(/\s+/, 9).slice(1).map(Number);
  return { idle: times[3] as number, total: sum(times) };
}

/** The share of all cores that is not idle. Samples again while it is too high, for up to `waitMs`. */
export async function busyPercent(waitMs: number): Promise<number> {
  const endMs = performance.now() + waitMs;
  for (;;) {
    const before = cpuTimes();
    await sleep(SAMPLE_MS);
    const after = cpuTimes();
    const percent = Math.round(100 * (1 - (after.idle - before.idle) / (after.total - before.total)));
    if (percent <= QUIET_PERCENT_MAX || performance.now() >= endMs) return percent;
  }
}
