/**
 * Throttles a stream on which many watchers receive the same change. Each watcher gets its own
 * response, and a response costs the client five times as much as one more event in a response.
 * Above the rate that clients can handle, the stream pauses briefly, so that further events are
 * batched into the queued responses.
 */
import type { WatchResponse } from "../api/index.ts";
import { EventsAnswer } from "./answer.ts";

/** The cost of a response with the same revision as the previous one. Allows 5,000 per second. */
const REPEAT_MS = 0.2;
/** With fewer repeats in a batch, the client finishes before the next change arrives. */
const REPEATS_MIN = 32;
/** The burst allowance. */
const CREDIT_MS = 100;
/** The longest delay that throttling adds to an event. */
const REST_MS_MAX = 25;

export class FanOutThrottle {
  /** The time at which the cost of all sent responses is paid off. */
  #paidMs = Number.NEGATIVE_INFINITY;

  /** Accounts for responses just taken from the stream. Returns how long to pause, or 0. */
  pauseAfter(responses: readonly WatchResponse[], nowMs: number): number {
    const repeats = repeatsIn(responses);
    if (repeats < REPEATS_MIN) return 0;
    this.#paidMs = Math.min(nowMs + REST_MS_MAX, Math.max(this.#paidMs, nowMs - CREDIT_MS) + repeats * REPEAT_MS);
    return Math.max(0, this.#paidMs - nowMs);
  }
}

/**
 * Control responses and catch-up responses do not count, because no events are appended to them.
 */
function repeatsIn(responses: readonly WatchResponse[]): number {
  let repeats = 0;
  let revision = 0;
  for (const response of responses) {
    if (!(response instanceof EventsAnswer)) continue;
    if (response.header.revision === revision) repeats += 1;
    revision = response.header.revision;
  }
  return repeats;
}
