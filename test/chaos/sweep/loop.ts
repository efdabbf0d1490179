/**
 * Simulated time for one process or several: it jumps to the next timer when nothing else is left to do, so nobody ever waits. What a process deferred and what its timers set
 * off runs in turns of the real event loop, one at a time, because only they let everything happen that hangs on promises. To end a process, drop its loop.
 */
import { SimClock } from "../../../src/testing/simulation/sim-clock.ts";

/** What a turn takes, so that one who defers again and again does not stop the time. */
const STEP_MS = 0.01;

/** Nothing is left that could ever happen, or what was waited for takes too long. */
export class StuckError extends Error {
  constructor(what: string) {
    super(what);
    this.name = "StuckError";
  }
}

export class Loop {
  readonly clock = new SimClock(1000);
  readonly #deferred: (() => void)[] = [];

  readonly defer = (fn: () => void): void => {
    this.#deferred.push(fn);
  };

  after(ms: number): Promise<void> {
    return new Promise((resolve) => void this.clock.timer(ms, resolve));
  }

  /** Lets things happen until `done`. `between` is called when everything that the last step set off has happened. */
  async run(done: () => boolean, options: { withinMs?: number; between?: (() => Promise<void>) | undefined } = {}): Promise<void> {
    const { between, withinMs = 60_000 } = options;
    const end = this.clock.nowMs + withinMs;
    for (;;) {
      await turn();
      if (between !== undefined) await between();
      if (done()) return;
      this.clock.nowMs += STEP_MS;
      if (this.clock.nowMs > end) throw new StuckError(`not within ${withinMs} simulated ms`);
      if (this.clock.fireNext(this.clock.nowMs)) continue;
      const next = this.#deferred.shift();
      if (next !== undefined) next();
      else if (!this.clock.fireNext()) throw new StuckError("nothing happens any more");
    }
  }

  /** The outcome of `work`, which happens in this loop. */
  async finish<T>(work: Promise<T>, options: { withinMs?: number; between?: (() => Promise<void>) | undefined } = {}): Promise<T> {
    let settled = false;
    const note = (): void => {
      settled = true;
    };
    work.then(note, note);
    await this.run(() => settled, options);
    return work;
  }
}

function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
