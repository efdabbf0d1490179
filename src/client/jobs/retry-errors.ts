/** The errors with which a handler decides about its retry. */

import { flag } from "../concurrency/recipe-input.ts";
import { OptionNames } from "../option-names.ts";
import type { Instant } from "../values/instant.ts";
import { type DueOptions, requiredDueTime } from "./due-time.ts";
import { propertyOf } from "./error-text.ts";

/**
 * Holds the earliest time and the shortest delay of the retry and `usesAttempt`, or "never". The
 * symbol is shared, because the handler and the worker may use different copies of the package.
 */
const RETRY = Symbol.for("holdfast.retry");

export type RetryAfterOptions = ({ readonly delayMs: number } | { readonly runAt: Date | Instant }) & {
  readonly cause?: unknown;
  /** If false, the job is only postponed: it uses no attempt, and is not reported. Default true. */
  readonly usesAttempt?: boolean | undefined;
};

const OPTIONS = new OptionNames<RetryAfterOptions & DueOptions>({ delayMs: true, runAt: true, cause: true, usesAttempt: true });

/** Thrown by a handler to give its job or scheduled run up, however many attempts remain. */
export class NonRetryableError extends Error {
  constructor(message: string, options?: { readonly cause?: unknown }) {
    super(message, options);
    this.name = "NonRetryableError";
    Object.defineProperty(this, RETRY, { value: "never" });
  }
}

/**
 * Thrown by a handler to set the time of the next attempt, instead of the backoff. The attempt
 * still counts as failed, unless `usesAttempt` is false.
 */
export class RetryAfterError extends Error {
  /** @throws InvalidUseError unless exactly one of `delayMs` and `runAt` is given, and valid */
  constructor(message: string, options: RetryAfterOptions) {
    super(message, options);
    this.name = "RetryAfterError";
    OPTIONS.check("RetryAfterError", options);
    const due: { delayMs?: number; runAt?: Date | Instant } = { ...options };
    // A delay that was computed from a past date means now, as that date does.
    if (typeof due.delayMs === "number" && due.delayMs < 0) due.delayMs = 0;
    const ms = requiredDueTime(due, 0);
    const time = due.runAt === undefined ? { atMs: 0, delayMs: ms } : { atMs: ms, delayMs: 0 };
    Object.defineProperty(this, RETRY, { value: { ...time, usesAttempt: flag("usesAttempt", options.usesAttempt ?? true) } });
  }
}

/** The time of the retry that the handler has chosen by throwing `error`, if any. */
export function chosenRetry(error: unknown, nowMs: number): number | "never" | undefined {
  const retry = propertyOf(error, RETRY);
  if (retry === "never") return retry;
  const [atMs, delayMs] = [propertyOf(retry, "atMs"), propertyOf(retry, "delayMs")];
  return typeof atMs === "number" && typeof delayMs === "number" ? Math.max(atMs, nowMs + delayMs) : undefined;
}

/** Whether the handler has thrown `error` to wait, and has not failed. */
export function isPostponement(error: unknown): boolean {
  return propertyOf(propertyOf(error, RETRY), "usesAttempt") === false;
}
