import type { WalAppend, WriteAheadLog } from "../../storage/wal/index.ts";

/**
 * The WAL of an `inMemory` member. It stores nothing, and appends complete in the next event-loop
 * iteration.
 */
export class MemoryWal implements WriteAheadLog {
  readonly bytesWritten = 0;
  readonly queuedBytes = 0;
  readonly #defer: (fn: () => void) => void;
  #queue: ((error?: Error) => void)[] = [];

  constructor(defer: (fn: () => void) => void) {
    this.#defer = defer;
  }

  append(_append: WalAppend, done: (error?: Error) => void): void {
    this.#queue.push(done);
    if (this.#queue.length > 1) return;
    this.#defer(() => {
      const queue = this.#queue;
      this.#queue = [];
      for (const one of queue) one();
    });
  }

  async purge(): Promise<void> {
    // Nothing is kept.
  }

  async close(): Promise<void> {
    // Nothing is open.
  }
}
