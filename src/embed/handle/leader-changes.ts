/** Leader changes as an async iterable, and as calls to listeners. */

/**
 * Yields the hex ID of the current leader, if any, and then of each new one. A slow reader skips
 * intermediate leaders but never the latest. Each loop is independent, and all end when the member
 * is closed.
 */
export class LeaderChanges implements AsyncIterable<string> {
  readonly #current: () => string | undefined;
  readonly #readers = new Set<() => void>();
  readonly #listeners = new Set<(leader: string) => void>();
  #last: string | undefined;
  #number = 0;
  #ended = false;

  /** @param current returns the current leader */
  constructor(current: () => string | undefined) {
    this.#current = current;
  }

  /** Returns a function that removes the listener. */
  listen(listener: (leader: string) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  changed(leader: string): void {
    this.#last = leader;
    this.#number += 1;
    this.#wake();
    for (const listener of [...this.#listeners]) listener(leader);
  }

  end(): void {
    this.#ended = true;
    this.#wake();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<string, void, undefined> {
    let seen = this.#number;
    const now = this.#current();
    if (now !== undefined && !this.#ended) yield now;
    for (;;) {
      if (this.#ended) return;
      if (seen !== this.#number) {
        seen = this.#number;
        if (this.#last !== undefined) yield this.#last;
        continue;
      }
      await new Promise<void>((resolve) => this.#readers.add(resolve));
    }
  }

  #wake(): void {
    const readers = [...this.#readers];
    this.#readers.clear();
    for (const wake of readers) wake();
  }
}
