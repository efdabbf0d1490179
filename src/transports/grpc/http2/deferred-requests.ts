import type { Clock, Timer } from "../../../base/clock.ts";
import type { Flow } from "../../../base/scheduler/flow.ts";
import type { Scheduler } from "../../../base/scheduler/scheduler.ts";
import type { Stream } from "./stream.ts";

/** The initial number of deferred calls that may run concurrently. */
const AT_WORK_MIN = 4;
/**
 * A running call may depend on a later one, so more calls are started after each interval of this
 * length.
 */
const PATIENCE_MS = 100;
/** With less unsent data than this, responses are not piling up, and one more call may run. */
const LITTLE_BYTES = 1024 * 1024;

export interface DeferredRequestsOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly flow: Flow;
  /** True while the client is reading its responses. */
  readonly mayBegin: () => boolean;
}

/**
 * Backpressure: requests that arrived while the client was not reading its responses. When the
 * client reads again, they are started in order and a few at a time, because each response may be
 * as large as the unread ones.
 */
export class DeferredRequests {
  readonly #options: DeferredRequestsOptions;
  #calls: Stream[] = [];
  /** The index in `#calls` of the first call that has not started. */
  #next = 0;
  /**
   * Streams whose calls need no concurrency limit, such as streaming calls, which have their own
   * backpressure.
   */
  #others: Stream[] = [];
  #atWork = 0;
  #atWorkMax = AT_WORK_MIN;
  #patience: Timer | undefined;
  #scheduled = false;

  constructor(options: DeferredRequestsOptions) {
    this.#options = options;
  }

  /** The number of deferred calls that have not started. */
  get calls(): number {
    return this.#calls.length - this.#next;
  }

  /** Adds a stream that has buffered request data. */
  add(stream: Stream): void {
    (stream.handler?.respondsImmediately === true ? this.#calls : this.#others).push(stream);
  }

  /** Schedules more calls if they can start now. */
  wake(): void {
    if (this.#scheduled || (this.#others.length === 0 && (this.calls === 0 || this.#atWork >= this.#atWorkMax))) return;
    if (!this.#options.mayBegin()) return;
    this.#scheduled = true;
    this.#options.scheduler.later(this.#options.flow, () => this.#runSlice());
  }

  #runSlice(): void {
    const { clock, scheduler, mayBegin } = this.#options;
    this.#scheduled = false;
    const others = this.#others;
    this.#others = [];
    for (const stream of others) stream.deliverInbox();
    while (this.calls > 0 && this.#atWork < this.#atWorkMax && mayBegin() && scheduler.hasTime()) {
      const stream = this.#calls[this.#next++] as Stream;
      if (stream.localClosed) continue;
      this.#atWork += 1;
      stream.wasDeferred = true;
      stream.deliverInbox();
    }
    if (this.calls === 0) {
      this.#calls = [];
      this.#next = 0;
      this.#atWorkMax = AT_WORK_MIN;
      this.close();
      return;
    }
    this.#patience ??= clock.timer(PATIENCE_MS, () => {
      this.#patience = undefined;
      this.#atWorkMax += AT_WORK_MIN;
      this.wake();
    });
    this.wake();
  }

  /**
   * Reports that a call started here has ended. `unsentBytes` is the connection's total of unsent
   * data.
   */
  ended(unsentBytes: number): void {
    this.#atWork -= 1;
    if (unsentBytes < LITTLE_BYTES) this.#atWorkMax += 1;
    this.wake();
  }

  close(): void {
    this.#patience?.cancel();
    this.#patience = undefined;
  }
}
