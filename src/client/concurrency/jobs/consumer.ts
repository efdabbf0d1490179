/** One handler, and the jobs that it is running. */
import type { Attempt } from "./attempt.ts";

export interface ConsumerOptions<V, K> {
  readonly handler: (attempt: Attempt<V, K>) => unknown;
  readonly concurrency: number;
  /** The time limit of one attempt; 0 for none. */
  readonly timeoutMs: number;
  /** Returns a job's name in error reports. */
  readonly describe: (id: string) => string;
}

export class Consumer<V, K> {
  readonly options: ConsumerOptions<V, K>;
  readonly running = new Set<Attempt<V, K>>();
  /** Jobs that are being claimed or run. */
  busy = 0;
  /** Once set, the handler is not called again. */
  closing = false;
  /** Like {@link busy}, but also counts jobs whose outcome is being written. */
  #unsettled = 0;
  #onSettled: (() => void) | undefined;

  constructor(options: ConsumerOptions<V, K>) {
    this.options = options;
  }

  get free(): number {
    return this.closing ? 0 : this.options.concurrency - this.busy;
  }

  begin(): void {
    this.busy += 1;
    this.#unsettled += 1;
  }

  settle(): void {
    this.#unsettled -= 1;
    if (this.#unsettled === 0) this.#onSettled?.();
  }

  /** Stops taking jobs. Resolves when the outcomes of all its jobs are written. Call it once. */
  close(): Promise<void> {
    this.closing = true;
    return new Promise((resolve) => {
      this.#onSettled = resolve;
      if (this.#unsettled === 0) resolve();
    });
  }
}
