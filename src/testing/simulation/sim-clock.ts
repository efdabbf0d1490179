/** Time that moves only when the simulation moves it: to the next timer, however far that is. */
import TinyQueue from "tinyqueue";
import type { Clock, Timer } from "../../base/clock.ts";
import { compareEvents } from "./event-order.ts";

/** Some day in 2025. */
export const WALL_START_MS = 1_750_000_000_000;

class SimTimer implements Timer {
  readonly at: number;
  readonly sequence: number;
  fn: (() => void) | undefined;

  constructor(at: number, sequence: number, fn: () => void) {
    this.at = at;
    this.sequence = sequence;
    this.fn = fn;
  }

  cancel(): void {
    this.fn = undefined;
  }
}

/** Timers of one instant fire in the order in which they were set. */
export class SimClock implements Clock {
  /** Changing it fires no timer, as if the process had been busy. */
  nowMs: number;
  readonly #wallOffsetMs: number;
  #sequence = 0;
  #fingerprint = 0x811c9dc5;
  readonly #timers = new TinyQueue<SimTimer>([], compareEvents);

  constructor(nowMs = 0, wallOffsetMs = WALL_START_MS) {
    this.nowMs = nowMs;
    this.#wallOffsetMs = wallOffsetMs;
  }

  monotonicMs(): number {
    return this.nowMs;
  }

  wallMs(): number {
    return this.#wallOffsetMs + this.nowMs;
  }

  timer(ms: number, fn: () => void): Timer {
    const timer = new SimTimer(this.nowMs + Math.max(0, ms), this.#sequence, fn);
    this.#sequence += 1;
    this.#timers.push(timer);
    return timer;
  }

  /** The number of timers that have neither fired nor been cancelled. */
  get pending(): number {
    return this.#timers.data.filter(({ fn }) => fn !== undefined).length;
  }

  /** A hash of all timer activity so far, to detect runs that diverge. */
  get fingerprint(): string {
    return (this.#fingerprint >>> 0).toString(16).padStart(8, "0");
  }

  /** Moves to the next timer and fires it. Returns false if none is due by `untilMs`. */
  fireNext(untilMs = Number.POSITIVE_INFINITY): boolean {
    for (;;) {
      const timer = this.#timers.peek();
      if (timer === undefined || timer.at > untilMs) return false;
      this.#timers.pop();
      const { fn } = timer;
      if (fn === undefined) continue;
      this.nowMs = Math.max(this.nowMs, timer.at);
      this.#mix(timer.sequence);
      this.#mix(Math.floor(timer.at * 1000));
      timer.fn = undefined;
      fn();
      return true;
    }
  }

  /** FNV-1a over 32-bit words. */
  #mix(word: number): void {
    this.#fingerprint = Math.imul(this.#fingerprint ^ word, 0x01000193);
  }
}
