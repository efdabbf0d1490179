import type { Clock, Timer } from "../clock.ts";

/** A set of timers that can be cancelled together. */
export class Timers {
  readonly #clock: Pick<Clock, "timer">;
  readonly #open = new Set<Timer>();

  constructor(clock: Pick<Clock, "timer">) {
    this.#clock = clock;
  }

  after(ms: number, fn: () => void): void {
    const timer = this.#clock.timer(ms, () => {
      this.#open.delete(timer);
      fn();
    });
    this.#open.add(timer);
  }

  cancel(): void {
    for (const timer of this.#open) timer.cancel();
    this.#open.clear();
  }
}
