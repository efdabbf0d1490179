/** Time-slices work that is too long for one event-loop iteration. */

/** What this needs of an AbortSignal; any AbortSignal fits. */
export interface CancelSignal {
  readonly aborted: boolean;
  readonly reason: unknown;
}

/** The longest run without yielding, in ms. */
export const SLICE_MS = 2;

/** Tracks the time slice of one job. */
export class Slicer {
  readonly #nowMs: () => number;
  readonly #yieldNow: () => Promise<void>;
  readonly #signal: CancelSignal | undefined;
  #startMs: number;

  constructor(options: { nowMs: () => number; yieldNow: () => Promise<void>; signal?: CancelSignal | undefined }) {
    this.#nowMs = options.nowMs;
    this.#yieldNow = options.yieldNow;
    this.#signal = options.signal;
    this.#startMs = options.nowMs();
  }

  /** True when it is time for `pause`. */
  get due(): boolean {
    return this.#nowMs() - this.#startMs >= SLICE_MS;
  }

  /** Yields to the event loop. @throws the signal's reason */
  async pause(): Promise<void> {
    this.throwIfAborted();
    await this.#yieldNow();
    this.throwIfAborted();
    this.#startMs = this.#nowMs();
  }

  /** Starts a new slice after the job has awaited something else. @throws the signal's reason */
  resumed(): void {
    this.throwIfAborted();
    this.#startMs = this.#nowMs();
  }

  throwIfAborted(): void {
    if (this.#signal?.aborted === true) throw this.#signal.reason;
  }
}
