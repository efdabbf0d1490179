/**
 * Rate limits the frames of a connection that cost CPU time without being requests: frame floods
 * (CVE-2019-9512 and related) and rapid resets (CVE-2023-44487). A client over the limit is read
 * more slowly, and its calls continue, as with etcd. One unit is about the cost of the smallest
 * frame, half a microsecond, which limits such a client to a few percent of the thread.
 */
const CREDIT_MAX = 50_000;
const CREDIT_PER_MS = 100;
/** The credit for each DATA frame sent, because clients respond with window updates and pings. */
const CREDIT_PER_DATA = 4;

/** How long reading pauses when a client has used up its credit. */
export const REST_MS = 10;

export const Cost = {
  /** PRIORITY, unknown types, nearly empty DATA, WINDOW_UPDATE, and frames for closed streams. */
  frame: 1,
  /** PING, which needs a response. */
  ping: 2,
  /** SETTINGS, which needs a response and may affect every stream. */
  settings: 20,
  /** A call that the client cancelled or that we reset. Work on it may already have started. */
  reset: 20,
} as const;

export class FrameRateLimiter {
  #credit = CREDIT_MAX;
  #sinceMs: number;

  constructor(nowMs: number) {
    this.#sinceMs = nowMs;
  }

  get tooFast(): boolean {
    return this.#credit < 0;
  }

  spend(cost: number): void {
    this.#credit -= cost;
  }

  /** Adds credit for the elapsed time and for the DATA frames sent meanwhile. */
  elapsed(nowMs: number, dataFrames: number): void {
    const earned = (nowMs - this.#sinceMs) * CREDIT_PER_MS + dataFrames * CREDIT_PER_DATA;
    // Keep it an integer, so that V8 does not deoptimize the frame reader at the first fraction.
    this.#credit = Math.min(CREDIT_MAX, Math.round(this.#credit + earned));
    this.#sinceMs = nowMs;
  }
}
