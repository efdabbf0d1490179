/** The two ways to say when a job is due. */

import { milliseconds } from "../concurrency/recipe-input.ts";
import { InvalidUseError } from "../errors.ts";
import { type Instant, instantToDate } from "../values/instant.ts";

/** Times in keys have 15 digits. */
const TIME_MS_MAX = 1e15 - 1;

export interface DueOptions {
  /** The job is not delivered before this time has passed. Default 0. */
  readonly delayMs?: number | undefined;
  /** Instead of `delayMs`: the job is not delivered before this date. A past date means now. */
  readonly runAt?: Date | Instant | undefined;
}

/**
 * Returns Unix milliseconds, at least `nowMs`.
 * @throws InvalidUseError
 */
export function dueTime({ delayMs, runAt }: DueOptions, nowMs: number): number {
  if (runAt === undefined) return nowMs + (delayMs === undefined ? 0 : milliseconds("delayMs", delayMs));
  if (delayMs !== undefined) throw new InvalidUseError("pass either delayMs or runAt, not both");
  const date = instantToDate<Date>(runAt);
  // Fake timers and test sandboxes have their own Date class.
  const timeMs = typeof date?.getTime === "function" ? date.getTime() : Number.NaN;
  if (timeMs <= TIME_MS_MAX) return Math.max(timeMs, nowMs);
  throw new InvalidUseError(
    `runAt must be a valid Date or Temporal.Instant before the year 33658, not the ${typeof runAt} ${String(runAt)}`,
  );
}

/** Like {@link dueTime}, where one of the options is required. */
export function requiredDueTime(options: DueOptions, nowMs: number): number {
  return options.runAt === undefined ? nowMs + milliseconds("delayMs", options.delayMs as number) : dueTime(options, nowMs);
}
