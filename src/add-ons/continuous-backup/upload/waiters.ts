import type { Clock } from "../../../base/clock.ts";

/** Waits for conditions, which are evaluated whenever the owner calls {@link check}. */
export class Waiters {
  readonly #clock: Clock;
  readonly #waiting = new Set<{ readonly condition: () => boolean; readonly end: () => void }>();
  #closed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when the condition holds, after `ms`, or at `close`. */
  until(condition: () => boolean, ms: number): Promise<void> {
    if (this.#closed || ms <= 0 || condition()) return Promise.resolve();
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel();
        this.#waiting.delete(waiter);
        resolve();
      };
      const waiter = { condition, end };
      const timer = this.#clock.timer(ms, end);
      this.#waiting.add(waiter);
    });
  }

  check(): void {
    for (const waiter of this.#waiting) if (waiter.condition()) waiter.end();
  }

  close(): void {
    this.#closed = true;
    for (const waiter of this.#waiting) waiter.end();
  }
}
