/**
 * A worker's share of its queue's rate limit. The worker takes a permit before each claim, so a job
 * that waits for the limit is never written.
 *
 * Permits come from a fixed window that all workers share. A worker requests only as many as it can
 * use immediately, and they expire with their window. If other workers win the jobs, it returns the
 * permits, so that they do not end with its process.
 *
 * Invariant: a window's count is never less than the attempts that started with its permits. A
 * worker gives up a permit before it returns it, returns it only to its own window, and never
 * repeats that request.
 */
import { settlesWithin } from "../../base/async/waiting.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { isOutage } from "../concurrency/outages.ts";
import { integer } from "../concurrency/recipe-input.ts";
import type { RecordClient } from "../concurrency/records.ts";
import { OptionNames } from "../option-names.ts";
import { counted, type Window, Windows } from "../rate-limits/windows.ts";
import type { QueueLayout } from "./layout.ts";

export interface QueueRateLimit {
  /** The number of attempts that may start per window. */
  readonly limit: number;
  /** The length of a window. It starts with its first attempt. */
  readonly windowMs: number;
}

const OPTIONS = new OptionNames<QueueRateLimit>({ limit: true, windowMs: true });
/** A window can end before the response arrives. Its permits must still be usable. */
const VALID_MS_MIN = 100;
const OUTAGE_PAUSE_MS = 100;
/** How long a worker keeps permits that it has no job for. */
const KEEP_MS = 200;
/** How often a waiting worker reads a full window, because another may have returned permits. */
const RECHECK_MS = 2000;
/** How long the end of a session waits for the return of its permits. */
const RELEASE_MS = 2000;

interface Grant {
  left: number;
  /** Identifies the window. */
  readonly resetAt: number;
  /** In monotonic time. */
  endMs: number;
}

/** @throws InvalidUseError */
export function checkedRateLimit(rate: QueueRateLimit): QueueRateLimit {
  OPTIONS.check("rateLimit", rate);
  return { limit: integer("rateLimit.limit", rate?.limit, 1), windowMs: integer("rateLimit.windowMs", rate.windowMs, 1) };
}

export class Permits {
  readonly #clock: Clock;
  readonly #rate: QueueRateLimit;
  readonly #windows: Windows;
  readonly #onChanged: () => void;
  readonly #onError: (error: unknown) => void;
  #grant: Grant = { left: 0, resetAt: 0, endMs: 0 };
  /** Infinity during a request. */
  #nextRequestMs = Number.NEGATIVE_INFINITY;
  #requesting: Promise<void> | undefined;
  #returning: Promise<unknown> | undefined;
  #returnTimer: Timer | undefined;

  /** @param onChanged is called when a request has ended */
  constructor(client: RecordClient, layout: QueueLayout, rate: QueueRateLimit, onChanged: () => void, onError: (error: unknown) => void) {
    this.#clock = client.clock;
    this.#rate = rate;
    this.#windows = new Windows(client, layout.prefix, {});
    this.#onChanged = onChanged;
    this.#onError = onError;
  }

  /** The time until the worker may request permits again. */
  get waitMs(): number {
    return Math.max(0, this.#nextRequestMs - this.#clock.monotonicMs());
  }

  /** Returns how many of `wanted` claims may be made now, and requests permits if that is none. */
  allow(wanted: number): number {
    const left = this.#clock.monotonicMs() < this.#grant.endMs ? this.#grant.left : 0;
    if (left === 0 && wanted > 0 && this.waitMs === 0) this.#requesting = this.#request(wanted).then(this.#onChanged, this.#onError);
    return Math.min(left, wanted);
  }

  /** Uses a permit. Returns the function that gives it back if no attempt starts. */
  take(): () => void {
    const grant = this.#grant;
    grant.left -= 1;
    return () => {
      grant.left += 1;
      this.#returnSoon();
    };
  }

  /** Returns the unused permits now, also those of a request in progress. Never rejects. */
  async release(): Promise<void> {
    const returned = Promise.resolve(this.#requesting).then(() => this.#returnUnused());
    await settlesWithin(this.#clock, RELEASE_MS, returned);
  }

  get #key(): string {
    return `limit/${this.#rate.windowMs}`;
  }

  #returnSoon(): void {
    this.#returnTimer ??= (this.#clock.background ?? this.#clock).timer(KEEP_MS, () => void this.#returnUnused());
  }

  async #returnUnused(): Promise<void> {
    this.#returnTimer?.cancel();
    this.#returnTimer = undefined;
    const { left, resetAt, endMs } = this.#grant;
    if (left > 0 && this.#clock.monotonicMs() < endMs) {
      this.#grant.left = 0;
      // A failure only leaves the permits unused.
      this.#returning = this.#windows.refund(this.#key, left, resetAt).catch(() => undefined);
      // The next request follows the refund, so it finds the permits again.
      if (this.#nextRequestMs !== Number.POSITIVE_INFINITY) this.#nextRequestMs = Number.NEGATIVE_INFINITY;
    }
    await this.#returning;
  }

  async #request(wanted: number): Promise<void> {
    const { limit, windowMs } = this.#rate;
    this.#nextRequestMs = Number.POSITIVE_INFINITY;
    try {
      const { before, after } = await this.#windows.change(this.#key, (window, nowMs) => {
        const count = Math.min(wanted, limit - (window?.count ?? 0));
        return count > 0 ? counted(window, count, windowMs, nowMs) : window;
      });
      const { count, resetAt } = after as Window;
      const arrivedMs = this.#clock.monotonicMs();
      // The window of a clock that is far ahead ends with its lease.
      const leftMs = Math.min(resetAt - this.#clock.wallMs(), windowMs);
      if (resetAt !== this.#grant.resetAt) this.#grant = { left: 0, resetAt, endMs: 0 };
      this.#grant.left += count - (before?.count ?? 0);
      if (after !== before) this.#grant.endMs = arrivedMs + Math.max(leftMs, VALID_MS_MIN);
      this.#nextRequestMs = arrivedMs + (count < limit ? 0 : Math.min(leftMs, RECHECK_MS));
      if (this.#grant.left > 0) this.#returnSoon();
    } catch (error) {
      if (!isOutage(error)) throw error;
      this.#nextRequestMs = this.#clock.monotonicMs() + OUTAGE_PAUSE_MS;
    }
  }
}
