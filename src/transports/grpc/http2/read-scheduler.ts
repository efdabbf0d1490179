import type { Clock } from "../../../base/clock.ts";
import { realTimers } from "../../../base/system/timers.ts";

/**
 * How long requests are read per event-loop iteration, across all connections. Timers, peer
 * messages and responses run in between.
 */
const SLICE_MS = 20;
/** The time slice of one connection. */
const SHARE_MS = 5;
/**
 * Reads within this interval are not tracked. Scheduling the end of an iteration would add about 10
 * % to a sequential client's request.
 */
const UNCOUNTED_MS = 2;

export interface ScheduledReader {
  /** Continues reading until `untilMs` (monotonic) at the latest. */
  runSlice(untilMs: number): void;
}

/**
 * Shares the thread fairly among busy connections. Each connection is read for at most one time
 * slice. If it has more data, it continues in the next event-loop iteration, after the connections
 * that have waited longer. A client that sends thousands of requests in a burst therefore does not
 * delay the others.
 */
export class ReadScheduler {
  readonly #clock: Clock;
  #waiting: ScheduledReader[] = [];
  /** The end of the read budget of this event-loop iteration, in monotonic ms. */
  #endsMs = 0;
  #running = false;
  /** The start of the untracked interval, in monotonic ms. */
  #uncountedFromMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Returns until when data received at `nowMs` may be read. If that is not after `nowMs`, the
   * caller must {@link wait}.
   */
  untilMs(nowMs: number): number {
    if (!this.#running) {
      if (nowMs - this.#uncountedFromMs < UNCOUNTED_MS) return nowMs + SHARE_MS;
      this.#uncountedFromMs = nowMs;
      this.#begin(nowMs);
    }
    return Math.min(this.#endsMs, nowMs + SHARE_MS);
  }

  /** Queues the reader for one time slice. */
  wait(reader: ScheduledReader): void {
    this.#waiting.push(reader);
    if (!this.#running) this.#begin(this.#clock.monotonicMs());
  }

  #begin(nowMs: number): void {
    this.#running = true;
    this.#endsMs = nowMs + SLICE_MS;
    realTimers.setImmediate(this.#next);
  }

  readonly #next = (): void => {
    this.#running = false;
    if (this.#waiting.length === 0) return;
    let nowMs = this.#clock.monotonicMs();
    this.#begin(nowMs);
    const readers = this.#waiting;
    this.#waiting = [];
    for (let i = 0; i < readers.length; i++) {
      if (nowMs >= this.#endsMs) {
        // These go before the readers that already had a slice in this iteration.
        this.#waiting = readers.slice(i).concat(this.#waiting);
        return;
      }
      (readers[i] as ScheduledReader).runSlice(Math.min(this.#endsMs, nowMs + SHARE_MS));
      nowMs = this.#clock.monotonicMs();
    }
  };
}
