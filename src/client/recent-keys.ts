import type { Clock } from "../base/clock.ts";

const KEYS_MAX = 10_000;

/** Remembers each key for one to two periods, or less if there are very many. */
export class RecentKeys {
  readonly #clock: Clock;
  readonly #periodMs: number;
  #current = new Set<string>();
  #previous = new Set<string>();
  #sinceMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, periodMs: number) {
    this.#clock = clock;
    this.#periodMs = periodMs;
  }

  /** Returns true if the key was there already. */
  add(key: string): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#sinceMs >= this.#periodMs || this.#current.size >= KEYS_MAX) {
      this.#previous = nowMs - this.#sinceMs < 2 * this.#periodMs ? this.#current : new Set();
      this.#current = new Set();
      this.#sinceMs = nowMs;
    }
    const isKnown = this.#current.has(key) || this.#previous.has(key);
    this.#current.add(key);
    return isKnown;
  }
}
