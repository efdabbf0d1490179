/** One handler, and the jobs that it is running. */
import type { Attempt, HandlerOptions } from "./attempt.ts";
import type { StallLimit } from "./stall-limit.ts";

export interface ConsumerOptions<V, K> extends HandlerOptions<V, K> {
  readonly concurrency: number;
}

export class Consumer<V, K> {
  readonly options: ConsumerOptions<V, K>;
  readonly limit: StallLimit;
  readonly running = new Set<Attempt<V, K>>();
  /** Jobs that are being claimed or run. */
  busy = 0;
  /** Once set, the handler is not called again. */
  closing = false;
  /** Like {@link busy}, but also counts jobs whose outcome is being written. */
  #unsettled = 0;
  #onSettled: (() => void) | undefined;
  #onWritten: (() => void) | undefined;

  constructor(options: ConsumerOptions<V, K>, limit: StallLimit) {
    this.limit = limit;
    this.options = options;
  }

  get free(): number {
    return this.closing ? 0 : Math.max(0, Math.min(this.options.concurrency, this.limit.value) - this.busy);
  }

  get lingering(): number {
    return [...this.running].filter(({ isLingering }) => isLingering).length;
  }

  begin(): void {
    this.busy += 1;
    this.#unsettled += 1;
  }

  settle(): void {
    this.#unsettled -= 1;
    if (this.#unsettled === 0) this.#onSettled?.();
    if (this.#onWritten !== undefined && this.#unsettled === this.lingering) this.#onWritten();
  }

  /** Stops taking jobs. Resolves when the outcomes of all its jobs are written. Call it once. */
  close(): Promise<void> {
    this.closing = true;
    return new Promise((resolve) => {
      this.#onSettled = resolve;
      if (this.#unsettled === 0) resolve();
    });
  }

  /** Resolves when all outcomes are written, except for those of lingering handlers. Call it once. */
  written(): Promise<void> {
    return new Promise((resolve) => {
      this.#onWritten = resolve;
      if (this.#unsettled === this.lingering) resolve();
    });
  }
}
