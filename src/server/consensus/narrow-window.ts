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
const WRITES_PER_COMMIT_MS = 25;
/**
 * Under a lasting load, no write shows that the disk has become slow. So the window also has this
 * many writes for each millisecond in it. Members apply more than that, so it cannot feed itself.
 */
const WRITES_PER_MS_MIN = 3;

export class NarrowWindow {
  #fitted = 0;
  /** An estimate of the commit time without queueing, which errs low. */
  #commitMs: number;
  #totalMs = 0;
  #writes = 0;

  constructor(commitMs: number) {
    this.#commitMs = commitMs;
  }

  /** In small writes. */
  get capacity(): number {
    return Math.max(NARROW_WRITES_MIN, WRITES_PER_COMMIT_MS * this.#commitMs, this.#fitted);
  }

  /** `wasAlone`: it was small, and entered an empty window. */
  onApplied(tookMs: number, wasAlone: boolean): void {
    this.#totalMs += tookMs;
    this.#writes += 1;
    // One slow commit proves little.
    this.#commitMs = Math.min(tookMs, wasAlone ? 1.25 * Math.max(1, this.#commitMs) : this.#commitMs);
  }

  beginPeriod(): void {
    this.#totalMs = 0;
    this.#writes = 0;
  }

  /** Ends a period in which a window of that capacity was full. */
  fit(capacity: number): void {
    const meanMs = this.#totalMs / this.#writes;
    const targetMs = Math.max(TARGET_MS_MIN, TARGET_COMMITS * this.#commitMs);
    if (meanMs > 0) this.#fitted = Math.max((capacity * targetMs) / meanMs, WRITES_PER_MS_MIN * meanMs);
    this.beginPeriod();
  }
}
