/**
 * Finds a read of the store that hangs.
 *
 * A read may also wait for a thread, which a slow disk alone can make long. Reads start in order,
 * urgent ones first, so only the first of them is sure to be waiting for the disk itself.
 */

interface PendingRead {
  ticks: number;
}

export class PendingReads {
  /** Oldest first. */
  readonly #urgent = new Set<PendingRead>();
  readonly #others = new Set<PendingRead>();

  async track<Result>(reading: Promise<Result>, isUrgent: boolean): Promise<Result> {
    const reads = isUrgent ? this.#urgent : this.#others;
    const read = { ticks: 0 };
    reads.add(read);
    try {
      return await reading;
    } finally {
      reads.delete(read);
    }
  }

  /** See `Backend.tickReads`. */
  tick(): number {
    const [[urgent], [other]] = [this.#urgent, this.#others];
    const first = urgent ?? other;
    if (first !== undefined) first.ticks += 1;
    return Math.max(urgent?.ticks ?? 0, other?.ticks ?? 0);
  }
}
