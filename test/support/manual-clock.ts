/** The fake clock for unit tests. For whole members, use `VirtualClock` or the simulator. */
import { SimClock } from "../../src/testing/simulation/sim-clock.ts";

/** Time moves only when the test moves it. */
export class ManualClock extends SimClock {
  constructor({ nowMs = 0, wallMs = nowMs }: { nowMs?: number; wallMs?: number } = {}) {
    super(nowMs, wallMs - nowMs);
  }

  /** Moves time forward, and fires each due timer at its own time. */
  advance(ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.fireNext(endMs));
    this.nowMs = endMs;
  }

  /** Like `advance`, but lets promise callbacks run before and after each timer. */
  async advanceAsync(ms: number): Promise<void> {
    const endMs = this.nowMs + ms;
    do await settle();
    while (this.fireNext(endMs));
    this.nowMs = endMs;
  }

  /** Jumps forward as if the process had been paused: due timers fire late. */
  stall(ms: number): void {
    this.nowMs += ms;
    this.advance(0);
  }

  /** Moves to the only pending timer and fires it. Returns the time that was left on it. */
  async fire(): Promise<number> {
    if (this.pending !== 1) throw new Error(`expected 1 pending timer, found ${this.pending}`);
    const startMs = this.nowMs;
    this.fireNext();
    const waitedMs = this.nowMs - startMs;
    await settle();
    return waitedMs;
  }
}

/**
 * Each reading takes a millisecond, so code that works in time slices ends after so many readings.
 */
export class BusyClock extends ManualClock {
  override monotonicMs(): number {
    this.advance(1);
    return super.monotonicMs();
  }
}

/** Lets pending promise callbacks run. */
export async function settle(): Promise<void> {
  for (let i = 0; i < 20; i++) await Promise.resolve();
}
