/** The fake clock for unit tests. For whole members, use `VirtualClock` or the simulator. */
import type { Clock, Timer } from "../../src/base/clock.ts";

interface PendingTimer {
  readonly atMs: number;
  readonly fn: () => void;
}

/** Time moves only when the test moves it. Timers due together fire in the order they were set. */
export class ManualClock implements Clock {
  /** Changing it fires no timer, as if the process had been busy. */
  nowMs: number;
  /** The pending timers, oldest first. */
  readonly timers: PendingTimer[] = [];
  readonly #wallOffsetMs: number;

  constructor({ nowMs = 0, wallMs = nowMs }: { nowMs?: number; wallMs?: number } = {}) {
    this.nowMs = nowMs;
    this.#wallOffsetMs = wallMs - nowMs;
  }

  monotonicMs(): number {
    return this.nowMs;
  }

  wallMs(): number {
    return this.nowMs + this.#wallOffsetMs;
  }

  timer(ms: number, fn: () => void): Timer {
    const timer = { atMs: this.nowMs + ms, fn };
    this.timers.push(timer);
    return { cancel: () => this.#remove(timer) };
  }

  /** The number of pending timers. */
  get pending(): number {
    return this.timers.length;
  }

  /** Moves time forward, and fires each due timer at its own time. */
  advance(ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.#fireNext(endMs));
    this.nowMs = endMs;
  }

  /** Like `advance`, but lets promise callbacks run before and after each timer. */
  async advanceAsync(ms: number): Promise<void> {
    const endMs = this.nowMs + ms;
    do await settle();
    while (this.#fireNext(endMs));
    this.nowMs = endMs;
  }

  /** Jumps forward as if the process had been paused: due timers fire late. */
  stall(ms: number): void {
    this.nowMs += ms;
    this.advance(0);
  }

  /** Moves to the only pending timer and fires it. Returns the time that was left on it. */
  async fire(): Promise<number> {
    const [timer] = this.timers;
    if (timer === undefined || this.pending > 1) throw new Error(`expected 1 pending timer, found ${this.pending}`);
    const waitedMs = timer.atMs - this.nowMs;
    this.#fireNext(timer.atMs);
    await settle();
    return waitedMs;
  }

  #fireNext(endMs: number): boolean {
    let next: PendingTimer | undefined;
    for (const timer of this.timers) if (timer.atMs <= endMs && (next === undefined || timer.atMs < next.atMs)) next = timer;
    if (next === undefined) return false;
    this.#remove(next);
    this.nowMs = Math.max(this.nowMs, next.atMs);
    next.fn();
    return true;
  }

  #remove(timer: PendingTimer): void {
    const at = this.timers.indexOf(timer);
    if (at >= 0) this.timers.splice(at, 1);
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
