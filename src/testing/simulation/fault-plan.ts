/** Which faults come when: drawn from a seed before the run begins. */
import { type Random, seededRandom } from "../../base/random.ts";

/**
 * The kinds of fault:
 * - "kill": a member's process dies, as by `kill -9`, and is restarted.
 * - "pause": a member's process is suspended, as by SIGSTOP, while time passes.
 * - "partition": some members cannot reach the others.
 * - "client-cut": a client is cut off from the cluster. Messages in flight are delayed or lost.
 * - "client-pause": a client's process is suspended, including its I/O and its timers, and so its
 *   lease keep-alives.
 */
export type FaultKind = "kill" | "pause" | "partition" | "client-cut" | "client-pause";

export const FAULT_KINDS: readonly FaultKind[] = ["kill", "pause", "partition", "client-cut", "client-pause"];

export interface PlannedFault {
  readonly kind: FaultKind;
  readonly atMs: number;
  readonly forMs: number;
  /** The target, chosen when the fault occurs: the leader, or the one that `choice` selects. */
  readonly leader: boolean;
  readonly choice: number;
  /** True if messages in flight are lost. */
  readonly loses: boolean;
}

const GAP_MS = { min: 200, max: 3000 } as const;
const LENGTH_MS = { min: 100, max: 5000 } as const;
const FIRST_MS = 300;

export function planFaults(options: { seed: number; durationMs: number; kinds: readonly FaultKind[] }): readonly PlannedFault[] {
  const random: Random = seededRandom(BigInt(options.seed) ^ 0xfa017n);
  const plan: PlannedFault[] = [];
  const { kinds, durationMs } = options;
  if (kinds.length === 0) return plan;
  const between = ({ min, max }: { min: number; max: number }): number => min + random.below(max - min + 1);
  for (let atMs = FIRST_MS + random.below(GAP_MS.max); atMs < durationMs; atMs += between(GAP_MS)) {
    plan.push({
      kind: kinds[random.below(kinds.length)] as FaultKind,
      atMs,
      forMs: Math.min(between(LENGTH_MS), durationMs - atMs),
      leader: random.chance({ of: 1, outOf: 2 }),
      choice: random.below(0x10000),
      loses: random.chance({ of: 1, outOf: 2 }),
    });
  }
  return plan;
}
