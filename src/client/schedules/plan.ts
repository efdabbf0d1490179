/**
 * Decides, without I/O, what a schedule does next.
 *
 * A clock that is far ahead moves the cursor into the future. Moving it back could repeat runs,
 * because the process that does so may be the one with the wrong clock. The state therefore lists
 * the gaps that the cursor has jumped over, and continues in one if all processes find the cursor
 * to be in the future.
 *
 * Invariant: no run was started for a time within a gap. Gaps are disjoint and only shrink.
 */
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

/** The times after `from` and before `to`. */
export interface Gap {
  readonly from: number;
  readonly to: number;
  /** The schedule continues here, with `from` as its cursor. */
  readonly isOpen?: boolean;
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
  /** The number of scheduled times that did not run. */
  readonly dropped?: number;
  readonly gaps?: readonly Gap[] | undefined;
  /** The signatures of definitions that newer code has replaced. */
  readonly replaced?: readonly string[];
}

/** Clocks that differ by less count as equal. */
export const SKEW_MS = 60_000;
const GAPS_MAX = 4;
/** Counting the times of a long downtime would block the process. */
const COUNTED_MAX = 100;

/** The most unfinished runs that the policy "allow" permits. Further runs wait. */
export const UNFINISHED_MAX = 16;

export type Step =
  { readonly action: "wait" } | { readonly action: "start" | "drop"; readonly scheduledAt: number; readonly state: ScheduleState };

export function gapAt({ gaps }: ScheduleState, ms: number): Gap | undefined {
  return gaps?.find(({ from, to }) => from - SKEW_MS <= ms && ms < to);
}

/** The next time that has been neither started nor dropped, or undefined if there is none. */
export function nextTime(state: ScheduleState, timetable: Timetable, nowMs: number): number | undefined {
  const gap = gapAt(state, nowMs);
  const inGap = gap?.isOpen === true ? timetable.after(gap.from) : undefined;
  return gap !== undefined && inGap !== undefined && inGap < gap.to ? inGap : timetable.after(state.cursor);
}

/** Continues the schedule in a gap, from about now. */
export function opened(state: ScheduleState, gap: Gap, timetable: Timetable, nowMs: number): ScheduleState {
  const gaps = state.gaps?.map((one) => (one === gap ? { ...gap, isOpen: true } : one));
  return movedTo({ ...state, gaps }, timetable, Math.max(gap.from, nowMs - SKEW_MS));
}

/** Marks the times up to `ms` as dealt with. */
export function movedTo(state: ScheduleState, timetable: Timetable, ms: number, skipsTimes = true): ScheduleState {
  const { cursor } = state;
  const gaps = (state.gaps ?? []).map((gap) =>
    gap.from < ms && ms < gap.to ? { ...gap, from: ms } : ms > cursor ? { ...gap, isOpen: false } : gap,
  );
  if (skipsTimes && ms - cursor > SKEW_MS) gaps.push({ from: cursor, to: ms });
  const moved = { ...state, cursor: Math.max(cursor, ms), gaps: gaps.slice(-GAPS_MAX) };
  return { ...moved, next: nextTime(moved, timetable, ms) ?? null };
}

/**
 * @param dueAt the result of {@link nextTime} for `nowMs`. It is not after `nowMs`.
 * @param allUnfinished the scheduled times of unfinished runs, ascending
 */
export function nextStep(state: ScheduleState, timetable: Timetable, dueAt: number, allUnfinished: readonly number[], nowMs: number): Step {
  const scheduledAt = state.missed === "all" ? dueAt : timetable.latest(dueAt, nowMs);
  // A run that a wrong clock has created may wait for its time, and must not block the others.
  const unfinished = allUnfinished.filter((ms) => ms < scheduledAt);
  const dropped = (state.dropped ?? 0) + timetable.count(dueAt, scheduledAt, COUNTED_MAX);
  const moved = { ...movedTo(state, timetable, scheduledAt, scheduledAt > dueAt), dropped, oldest: unfinished[0] ?? scheduledAt };
  const tooLate = state.missed === "skip" && nowMs - scheduledAt > state.graceMs;
  // A run that was due before the unfinished one started is a missed run, not an overlapping one.
  const overlaps = unfinished.length > 0 && scheduledAt >= state.startedAt;
  if (tooLate || (state.overlap === "skip" && overlaps)) return { action: "drop", scheduledAt, state: { ...moved, dropped: dropped + 1 } };
  if (unfinished.length >= (state.overlap === "allow" ? UNFINISHED_MAX : 1)) return { action: "wait" };
  return { action: "start", scheduledAt, state: { ...moved, runs: state.runs + 1, startedAt: nowMs } };
}
