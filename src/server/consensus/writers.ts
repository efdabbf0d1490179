/** Finds out whether a quiet client shares the log with one that writes much more. */

const PERIOD_MS = 250;
/** A writer is quiet if another has written this many times as much in a period. */
const QUIET_FACTOR = 8;
/** Kubernetes' controllers renew their leases every two seconds. */
export const QUIET_MS = 5000;
/** A period never ends on a member without writes of its own, so its writers need a bound. */
export const WRITERS_MAX = 16_384;

export class Writers {
  /** The weight of each writer in this period. */
  readonly #weights = new Map<string, number>();
  #periodEndMs = Number.NEGATIVE_INFINITY;
  #quietUntilMs = 0;

  /** `writer` is a client of this member, or the user of a write that another member has proposed. */
  add(writer: string, weight: number): void {
    if (this.#weights.size >= WRITERS_MAX) this.#weights.clear();
    this.#weights.set(writer, (this.#weights.get(writer) ?? 0) + weight);
  }

  includeQuiet(nowMs: number): boolean {
    if (nowMs >= this.#periodEndMs) this.#endPeriod(nowMs);
    return nowMs < this.#quietUntilMs;
  }

  #endPeriod(nowMs: number): void {
    let least = Number.POSITIVE_INFINITY;
    let most = 0;
    for (const weight of this.#weights.values()) {
      least = Math.min(least, weight);
      most = Math.max(most, weight);
    }
    // A period ends only at a write to this member, so its writers may have stopped long ago.
    const isRecent = nowMs < this.#periodEndMs + QUIET_MS;
    if (isRecent && least * QUIET_FACTOR <= most) this.#quietUntilMs = nowMs + QUIET_MS;
    this.#weights.clear();
    this.#periodEndMs = nowMs + PERIOD_MS;
  }
}
