/**
 * A worker's share of its queue's rate limit. The worker takes a permit before each claim, so a job
 * that waits for the limit is never written.
 *
 * Permits come from a fixed window that all workers share. A worker requests only as many as it can
 * use immediately, and they expire with their window.
 */
import type { Clock } from "../../../base/clock.ts";
import { OptionNames } from "../../option-names.ts";
import { isOutage } from "../outages.ts";
import { counted, type Window, Windows } from "../rate-limit/windows.ts";
import { integer } from "../recipe-input.ts";
import type { RecordClient } from "../records.ts";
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
    if (left === 0 && wanted > 0 && this.waitMs === 0) this.#request(wanted).then(this.#onChanged, this.#onError);
    return Math.min(left, wanted);
  }

  /** Uses a permit. Returns the function that gives it back if the claim fails. */
  take(): () => void {
    const grant = this.#grant;
    grant.left -= 1;
    return () => {
      grant.left += 1;
    };
  }

  async #request(wanted: number): Promise<void> {
    const { limit, windowMs } = this.#rate;
    this.#nextRequestMs = Number.POSITIVE_INFINITY;
    try {
      const { before, after } = await this.#windows.change(`limit/${windowMs}`, (window, nowMs) => {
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
      this.#nextRequestMs = arrivedMs + (count < limit ? 0 : leftMs);
    } catch (error) {
      if (!isOutage(error)) throw error;
      this.#nextRequestMs = this.#clock.monotonicMs() + OUTAGE_PAUSE_MS;
    }
  }
}
