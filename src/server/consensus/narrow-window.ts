/**
 * Sizes the write window beside a quiet client, whose write waits for all others in the window.
 *
 * A fixed size would not do, because members differ tenfold in their rate. So the size follows a
 * target for the time that a write spends in a full window. The target is a multiple of the time
 * that a commit takes by itself, so the member still works most of the time on a slow disk.
 */

export const NARROW_WRITES_MIN = 64;
const TARGET_MS_MIN = 4;
const TARGET_COMMITS = 4;
/** A burst may end before its first fit, so the window has at least this many for each ms of a commit. */
const WRITES_PER_COMMIT_MS = 50;
/** Members apply more than this, even with too little CPU time. */
const WRITES_PER_MS_MIN = 3;

export class NarrowWindow {
  #fitted = 0;
  /** An estimate of the commit time without queueing, which errs low. */
  #commitMs = Number.POSITIVE_INFINITY;
  #fastestMs = Number.POSITIVE_INFINITY;
  #totalMs = 0;
  #writes = 0;

  /** In small writes. */
  get capacity(): number {
    return Math.max(NARROW_WRITES_MIN, WRITES_PER_COMMIT_MS * this.#commitMs, this.#fitted);
  }

  /** `wasAlone`: it was small, and entered an empty window. */
  onApplied(tookMs: number, wasAlone: boolean): void {
    this.#totalMs += tookMs;
    this.#writes += 1;
    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    // One slow commit proves little.
    this.#commitMs = Math.min(tookMs, wasAlone ? 1.25 * Math.max(1, this.#commitMs) : this.#commitMs);
  }

  beginPeriod(): void {
    this.#totalMs = 0;
    this.#writes = 0;
    this.#fastestMs = Number.POSITIVE_INFINITY;
  }

  /** Ends a period in which a window of that capacity was full. */
  fit(capacity: number): void {
    if (this.#totalMs > 0) {
      // Under a lasting load no write is alone. Time that the window cannot explain shows a slow disk.
      this.#commitMs = Math.max(this.#commitMs, this.#fastestMs - capacity / WRITES_PER_MS_MIN);
      const targetMs = Math.max(TARGET_MS_MIN, TARGET_COMMITS * this.#commitMs);
      this.#fitted = (capacity * targetMs) / (this.#totalMs / this.#writes);
    }
    this.beginPeriod();
  }
}
