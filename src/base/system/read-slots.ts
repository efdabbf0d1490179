/**
 * Limits the file reads in Node's thread pool to half of its threads. On a slow disk, reads would
 * otherwise take every thread, and the WAL's fsync would wait behind them.
 *
 * Waiting reads start in order. Each of them belongs to an admitted call or to a background task,
 * which bounds their number.
 */

/** libuv's default. */
const POOL_THREADS = 4;

interface Waiting {
  readonly start: () => void;
  next: Waiting | undefined;
}

export class ReadSlots {
  #free: number;
  #first: Waiting | undefined;
  #last: Waiting | undefined;

  /** `poolSize` is the value of `UV_THREADPOOL_SIZE`. */
  constructor(poolSize: string | undefined) {
    const threads = poolSize === undefined ? POOL_THREADS : Number.parseInt(poolSize, 10) || 1;
    this.#free = Math.max(1, Math.floor(threads / 2));
  }

  /** Undefined if a slot was free. Call `release` afterwards. */
  take(): Promise<void> | undefined {
    if (this.#free > 0) {
      this.#free -= 1;
      return undefined;
    }
    return new Promise((start) => {
      const waiting: Waiting = { start, next: undefined };
      if (this.#last === undefined) this.#first = waiting;
      else this.#last.next = waiting;
      this.#last = waiting;
    });
  }

  release(): void {
    const waiting = this.#first;
    if (waiting === undefined) {
      this.#free += 1;
      return;
    }
    this.#first = waiting.next;
    if (this.#first === undefined) this.#last = undefined;
    waiting.start();
  }
}
