/**
 * How often a stream is read on which many watchers hear of the same change. Each of them is told in a response of its own, which costs a client five times as much as
 * another event in one. Beyond what clients keep up with, the stream rests for a moment, in which further events join the responses that wait.
 */
import type { WatchResponse } from "../api/index.ts";
import { EventsAnswer } from "./answer.ts";

/** What a response weighs that repeats the revision of the one before: 5,000 a second are free. */
const REPEAT_MS = 0.2;
/** With fewer at a time a client is through before the next change comes. */
const REPEATS_MIN = 32;
/** What a stream can save up. */
const CREDIT_MS = 100;
/** No event waits longer. */
const REST_MS_MAX = 25;

export class FanOutPace {
  /** When all that was sent is paid for. */
  #paidMs = Number.NEGATIVE_INFINITY;

  /** Takes note of what was just taken from the stream. Returns how long it should rest; 0 for not at all. */
  restAfter(responses: readonly WatchResponse[], nowMs: number): number {
    const repeats = repeatsIn(responses);
    if (repeats < REPEATS_MIN) return 0;
    this.#paidMs = Math.min(nowMs + REST_MS_MAX, Math.max(this.#paidMs, nowMs - CREDIT_MS) + repeats * REPEAT_MS);
    return Math.max(0, this.#paidMs - nowMs);
  }
}

/** Answers to requests and what comes out of the history do not count: nothing joins those. */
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
