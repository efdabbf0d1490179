/**
 * Tells all live views of the console at the same moments: whoever asks for something because of it asks together with the others, and gets the same answer (`SharedAnswers`).
 */

import type { Clock, Timer } from "../../../base/clock.ts";
import { nextTurn } from "../../../base/next-turn-system.ts";

/** A page shows news no more often. */
const BEAT_MS = 200;

interface Flushing {
  /** False: it could not, and wants to be asked again. */
  flush(): boolean;
}

export class Beat<View extends Flushing> {
  readonly #clock: Clock;
  readonly #views = new Set<View>();
  /** Their moment has come. */
  readonly #due = new Set<View>();
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** At the next moment it is flushed, once. */
  join(view: View): void {
    this.#views.add(view);
    this.#timer ??= this.#clock.timer(BEAT_MS, () => this.#now());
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

  /** One in a turn: each is a write to a socket, and others' requests come in between. */
  async #flush(): Promise<void> {
    for (const view of this.#due) {
      this.#due.delete(view);
      if (!view.flush()) this.join(view);
      await nextTurn();
    }
  }
}
