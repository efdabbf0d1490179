/**
 * Decides whether a read may block the event loop. A read from the page cache should, and one that
 * waits for the disk should not, but only its duration tells them apart.
 *
 * A read is also slow if the kernel runs another process meanwhile, which the thread pool would not
 * avoid. So each fast read earns a little credit, which slow reads spend.
 *
 * Invariant: on average, slow reads take at most a sixth of the time, plus the credit. That does not
 * limit a single read, so a hung disk blocks the event loop.
 */

/** A slower read is assumed to have waited. */
const CACHED_READ_MS = 0.1;
/** Less than this thread needs for a job in the thread pool. */
const EARNED_MS = 0.005;
/** About two time slices of the kernel. */
const CREDIT_MS_MAX = 8;
/** After waits of this length without credit, no read blocks for `REST_FACTOR` times as long. */
const DEBT_MS_MAX = 2;
const REST_FACTOR = 5;

export class BlockingReads {
  #creditMs = 0;
  #restsUntilMs = Number.NEGATIVE_INFINITY;

  isAllowed(nowMs: number): boolean {
    return nowMs >= this.#restsUntilMs;
  }

  record(startMs: number, endMs: number): void {
    const tookMs = endMs - startMs;
    this.#creditMs = Math.min(CREDIT_MS_MAX, this.#creditMs + (tookMs > CACHED_READ_MS ? -tookMs : EARNED_MS));
    if (this.#creditMs >= -DEBT_MS_MAX) return;
    this.#restsUntilMs = endMs - REST_FACTOR * this.#creditMs;
    this.#creditMs = 0;
  }
}
