/**
 * When the console may work: everybody else's requests go first. All of its calls together do one slice in a turn of the event loop, however many people ask, and while others
 * have work it pauses after each.
 */
import type { ServiceCore } from "../services/core.ts";

/** A turn in which others did so much, or in which the machine gave us no processor for as long. To read one request takes about that, and its work follows. */
const BUSY_MS = 0.06;
/** After a slice, on a busy member. */
const PAUSE_MS = 2;

export class Turns {
  readonly #core: Pick<ServiceCore, "clock" | "yieldNow">;
  readonly #waiting: (() => void)[] = [];
  #isRunning = false;
  /** Since when no slice is known to have worked. One that was the last of its call says nothing, and is taken for the work of others. */
  #sinceMs = 0;

  constructor(core: Pick<ServiceCore, "clock" | "yieldNow">) {
    this.#core = core;
  }

  /** Resolves when it is the caller's turn, in the order of the calls. */
  next(): Promise<void> {
    this.#sinceMs = this.#core.clock.monotonicMs();
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      if (!this.#isRunning) void this.#run();
    });
  }

  async #run(): Promise<void> {
    const { clock } = this.#core;
    this.#isRunning = true;
    // Goes round once more after the last: that one has its slice yet to do, and may ask for another.
    for (await this.#core.yieldNow(); this.#waiting.length > 0; await this.#core.yieldNow()) {
      if (clock.monotonicMs() - this.#sinceMs > BUSY_MS) await this.#pause();
      this.#sinceMs = clock.monotonicMs();
      this.#waiting.shift()?.();
    }
    this.#isRunning = false;
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => void this.#core.clock.timer(PAUSE_MS, resolve));
  }
}
