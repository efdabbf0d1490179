import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";

/** Where a container finds its quota and the period that it is for: cgroup v2, and v1. */
const QUOTA_FILES = [["cpu.max"], ["cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us"]];

/**
 * The number of CPUs that this process can use: the machine's, or the container's quota if that is
 * less. `availableParallelism` ignores a quota below one CPU.
 */
export function processors(cgroups = "/sys/fs/cgroup"): number {
  return Math.min(availableParallelism(), ...QUOTA_FILES.map((names) => shareIn(names.map((name) => `${cgroups}/${name}`))));
}

function shareIn(files: readonly string[]): number {
  try {
    const [quota = 0, period = 0] = files.flatMap((file) => readFileSync(file, "latin1").split(" ")).map(Number);
    // "max" and -1: no limit.
    return quota > 0 ? quota / period : Number.POSITIVE_INFINITY;
  } catch {
    return Number.POSITIVE_INFINITY; // The other version, or no Linux.
  }
}
