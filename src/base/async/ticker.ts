import type { Clock, Timer } from "../clock.ts";

/**
 * One repeating timer for many callbacks. Waking an idle process costs more than most callbacks
 * do. The timer runs only while there is a callback.
 */
export class Ticker {
  readonly #clock: Clock;
  readonly #intervalMs: number;
  readonly #callbacks = new Set<() => void>();
  #timer: Timer | undefined;
  #dueMs = 0;

  constructor(clock: Clock, intervalMs: number) {
    this.#clock = clock;
    this.#intervalMs = intervalMs;
  }

  get size(): number {
    return this.#callbacks.size;
  }

  /** The time until the first call of a callback that is added now. */
  get delayMs(): number {
    return this.#timer === undefined ? this.#intervalMs : this.#dueMs - this.#clock.monotonicMs();
  }

  add(callback: () => void): Timer {
    this.#callbacks.add(callback);
    if (this.#timer === undefined) this.#arm();
    return { cancel: () => this.#remove(callback) };
  }

  #remove(callback: () => void): void {
    this.#callbacks.delete(callback);
    if (this.#callbacks.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #arm(): void {
    this.#dueMs = this.#clock.monotonicMs() + this.#intervalMs;
    this.#timer = this.#clock.timer(this.#intervalMs, () => {
      this.#arm();
      for (const callback of this.#callbacks) callback();
    });
  }
}
