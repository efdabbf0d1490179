/**
 * How fast a client may send what is no request: frames that cost us time and help nobody (CVE-2019-9512 and its kin), and calls that are taken back as soon as they
 * were made (CVE-2023-44487). Whoever is faster is read more slowly; its calls live on, as they do with etcd. The unit is about what the smallest frame costs, half a
 * microsecond, so that such a client has a few hundredths of the thread's time.
 */
const CREDIT_MAX = 50_000;
const CREDIT_PER_MS = 100;
/** Data that went out earns this much: clients answer it with windows and pings. */
const CREDIT_PER_DATA = 4;

/** How long a client rests that has used up its credit. */
export const REST_MS = 10;

export const Cost = {
  /** PRIORITY, unknown types, DATA with next to nothing in it, WINDOW_UPDATE, frames for streams that are no more. */
  frame: 1,
  /** PING: wants an answer. */
  ping: 2,
  /** SETTINGS: wants an answer, and may make us look at every stream. */
  settings: 20,
  /** A call that was taken back, or that we had to reset: somebody may have begun to work for it. */
  reset: 20,
} as const;

export class Pace {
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

  /** So many frames of data went out meanwhile. */
  elapsed(nowMs: number, dataFrames: number): void {
    const earned = (nowMs - this.#sinceMs) * CREDIT_PER_MS + dataFrames * CREDIT_PER_DATA;
    // Whole, so that the code which reads frames is not compiled anew when it first is less than full.
    this.#credit = Math.min(CREDIT_MAX, Math.round(this.#credit + earned));
    this.#sinceMs = nowMs;
  }
}
