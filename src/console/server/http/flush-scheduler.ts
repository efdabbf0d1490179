/**
 * Flushes all live views on a shared tick. The requests that the updates trigger then arrive
 * together and can share one response (see `ResponseCache`).
 */

import type { Clock, Timer } from "../../../base/clock.ts";
import { nextTurn } from "../../../base/system/next-turn.ts";

/** The minimum interval between updates to a page. */
const FLUSH_INTERVAL_MS = 200;

interface Flushable {
  /** Returns false if the view could not be flushed and needs another attempt. */
  flush(): boolean;
}

export class FlushScheduler<View extends Flushable> {
  readonly #clock: Clock;
  readonly #views = new Set<View>();
  /** The views whose tick has passed and that await their flush. */
  readonly #due = new Set<View>();
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Schedules one flush of `view` at the next tick. */
  join(view: View): void {
    this.#views.add(view);
    this.#timer ??= this.#clock.timer(FLUSH_INTERVAL_MS, () => this.#now());
  }

  leave(view: View): void {
    this.#due.delete(view);
    this.#views.delete(view);
    if (this.#views.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #now(): void {
    this.#timer = undefined;
    const isFlushing = this.#due.size > 0;
    for (const view of this.#views) this.#due.add(view);
    this.#views.clear();
    if (!isFlushing) void this.#flush();
  }

  /** Flushes one view per event-loop iteration, so other requests run between the socket writes. */
  async #flush(): Promise<void> {
    for (const view of this.#due) {
      this.#due.delete(view);
      if (!view.flush()) this.join(view);
      await nextTurn();
    }
  }
}
