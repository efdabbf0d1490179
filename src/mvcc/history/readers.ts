/** Tracks reads in progress by revision, so that compaction does not remove rows that they need. */
export class Readers {
  /** Revision to number of reads. */
  readonly #open = new Map<number, number>();
  #waiting: { readonly revision: number; readonly resolve: () => void }[] = [];

  enter(revision: number): void {
    this.#open.set(revision, (this.#open.get(revision) ?? 0) + 1);
  }

  leave(revision: number): void {
    const left = (this.#open.get(revision) ?? 0) - 1;
    if (left > 0) {
      this.#open.set(revision, left);
      return;
    }
    this.#open.delete(revision);
    if (this.#waiting.length === 0) return;
    const lowest = this.#lowest();
    const ready = this.#waiting.filter((waiter) => waiter.revision <= lowest);
    this.#waiting = this.#waiting.filter((waiter) => waiter.revision > lowest);
    for (const waiter of ready) waiter.resolve();
  }

  /** True while a compaction waits for a read at this revision. */
  holdUp(revision: number): boolean {
    return this.#waiting.some((waiter) => waiter.revision > revision);
  }

  isNoneBelow(revision: number): boolean {
    return this.#lowest() >= revision;
  }

  /** Resolves when no read below `revision` is under way. */
  noneBelow(revision: number): Promise<void> {
    if (this.isNoneBelow(revision)) return Promise.resolve();
    return new Promise((resolve) => {
      this.#waiting.push({ revision, resolve });
    });
  }

  get count(): number {
    let count = 0;
    for (const n of this.#open.values()) count += n;
    return count;
  }

  #lowest(): number {
    let lowest = Number.POSITIVE_INFINITY;
    for (const revision of this.#open.keys()) if (revision < lowest) lowest = revision;
    return lowest;
  }
}
