/**
 * Which faults come when: chosen by the seed alone, so that every server gets the same ones at the
 * same times.
 */
import type { Random } from "../../../src/base/random.ts";

/**
 * How it is done: SIGKILL, SIGSTOP, SIGTERM, or the lead is moved to another member. Who was ended
 * is started again.
 */
export type FaultKind = "kill" | "freeze" | "stop" | "hand-over";

export interface Fault {
  readonly kind: FaultKind;
  readonly target: "leader" | "follower";
  /** Since the beginning of the load. */
  readonly atMs: number;
  /** How long a member stays dead or frozen. */
  readonly awayMs: number;
}

/** Twelve, those to the leader twice: it is whom the others wait for. */
const EACH: readonly (readonly [FaultKind, Fault["target"]])[] = [
  ["kill", "leader"],
  ["kill", "leader"],
  ["kill", "follower"],
  ["freeze", "leader"],
  ["freeze", "leader"],
  ["freeze", "follower"],
  ["stop", "leader"],
  ["stop", "leader"],
  ["stop", "follower"],
  ["hand-over", "leader"],
  ["hand-over", "leader"],
  ["hand-over", "leader"],
];

/** Until the first fault, and after the last one. */
const QUIET_MS = 3000;

export function makeSchedule(random: Random, durationMs: number): Fault[] {
  const left = [...EACH];
  const everyMs = (durationMs - QUIET_MS) / EACH.length;
  return EACH.map((_, at) => {
    const [[kind, target]] = left.splice(random.below(left.length), 1) as [(typeof EACH)[number]];
    const awayMs = kind === "freeze" ? 1000 + random.below(2000) : kind === "kill" ? 200 + random.below(600) : 0;
    return { kind, target, atMs: QUIET_MS + Math.round(at * everyMs), awayMs };
  });
}
