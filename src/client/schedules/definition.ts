/**
 * Decides whose definition is in force while the processes of a schedule disagree.
 *
 * Invariant: if all running processes have one definition, it comes into force. Before that, a new
 * definition applies from its first start, and a restart of the code that it replaced changes nothing.
 */
import { type Definition, movedTo, type ScheduleState } from "./plan.ts";
import type { Timetable } from "./timetable.ts";

const REPLACED_MAX = 4;

export function signatureOf({ cron, timeZone, missed, overlap, graceMs }: Definition): string {
  return [cron, timeZone, missed, overlap, graceMs].join(" ");
}

export interface Proposal {
  readonly definition: Definition;
  readonly timetable: Timetable;
  /** The process has just started. */
  readonly isNew: boolean;
  /** The signatures of all running processes. */
  readonly running: readonly (string | undefined)[];
}

/**
 * The state with a process's own definition, which differs from the stored one. Undefined if the
 * process must follow the stored one.
 */
export function redefined(state: ScheduleState | undefined, proposal: Proposal, nowMs: number): ScheduleState | undefined {
  const { definition, timetable, isNew, running } = proposal;
  if (state === undefined) return movedTo({ runs: 0, startedAt: 0, oldest: 0, cursor: 0, next: null, ...definition }, timetable, nowMs);
  const [own, stored] = [signatureOf(definition), signatureOf(state)];
  const isHeld = running.includes(stored);
  const before = state.replaced ?? [];
  if (isHeld && (!isNew || before.includes(own))) return undefined;
  const replaced = [...before.filter((one) => one !== own), ...(isHeld || isNew ? [stored] : [])].slice(-REPLACED_MAX);
  const changed = { ...state, ...definition, replaced };
  // A new timetable begins now, so it has no missed runs.
  return state.cron === definition.cron && state.timeZone === definition.timeZone ? changed : movedTo(changed, timetable, nowMs);
}
