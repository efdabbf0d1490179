/** Decides, without I/O, what a schedule does next. */
import type { Timetable } from "./timetable.ts";

/**
 * What happens to runs whose time has passed before they could start:
 * - "latest": only the most recent one runs.
 * - "all": all of them run, oldest first.
 * - "skip": the most recent one runs if it is at most `graceMs` late.
 */
export type MissedPolicy = "latest" | "all" | "skip";

/**
 * What happens when a run is due while an earlier one is unfinished:
 * - "allow": it starts.
 * - "wait": it starts when the earlier one has finished.
 * - "skip": it is dropped.
 */
export type OverlapPolicy = "allow" | "wait" | "skip";

export interface Definition {
  readonly cron: string;
  readonly timeZone: string;
  readonly missed: MissedPolicy;
  readonly overlap: OverlapPolicy;
  readonly graceMs: number;
}

/** The value of a schedule's `state` key. Times are Unix milliseconds. */
export interface ScheduleState extends Definition {
  /** Every scheduled time up to this one has been started or dropped. It never decreases. */
  readonly cursor: number;
  /** The first scheduled time after the cursor, for display. */
  readonly next: number | null;
  /** The number of runs that were started. */
  readonly runs: number;
  /** When the last run was started. */
  readonly startedAt: number;
  /** No unfinished run was scheduled before this time. */
  readonly oldest: number;
}

/** The most unfinished runs that the policy "allow" permits. Further runs wait. */
export const UNFINISHED_MAX = 16;

export type Step =
  | { readonly action: "wait" }
  | { readonly action: "start" | "drop"; readonly scheduledAt: number; readonly state: ScheduleState };

/**
 * @param dueAt the first scheduled time after the cursor. It is not after `nowMs`.
 * @param unfinished the scheduled times of unfinished runs, ascending
 */
export function nextStep(state: ScheduleState, timetable: Timetable, dueAt: number, unfinished: readonly number[], nowMs: number): Step {
  const scheduledAt = state.missed === "all" ? dueAt : timetable.latest(dueAt, nowMs);
  const moved = { ...state, cursor: scheduledAt, next: timetable.after(scheduledAt) ?? null, oldest: unfinished[0] ?? scheduledAt };
  const tooLate = state.missed === "skip" && nowMs - scheduledAt > state.graceMs;
  // A run that was due before the unfinished one started is a missed run, not an overlapping one.
  const overlaps = unfinished.length > 0 && scheduledAt >= state.startedAt;
  if (tooLate || (state.overlap === "skip" && overlaps)) return { action: "drop", scheduledAt, state: moved };
  if (unfinished.length >= (state.overlap === "allow" ? UNFINISHED_MAX : 1)) return { action: "wait" };
  return { action: "start", scheduledAt, state: { ...moved, runs: state.runs + 1, startedAt: nowMs } };
}

/** Returns the state with `definition`. A new timetable begins now, so it has no missed runs. */
export function redefined(state: ScheduleState | undefined, definition: Definition, timetable: Timetable, nowMs: number): ScheduleState {
  const sameTimes = state?.cron === definition.cron && state.timeZone === definition.timeZone;
  const cursor = sameTimes ? state.cursor : Math.max(state?.cursor ?? 0, nowMs);
  return { runs: 0, startedAt: 0, oldest: 0, ...state, ...definition, cursor, next: timetable.after(cursor) ?? null };
}
