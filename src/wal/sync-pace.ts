/**
 * Whether the disk is so quick that a sync is better waited for on the spot. The way to a thread of the pool and back takes longer than the sync of a good disk, but nothing
 * else is done meanwhile. So the disk has an account: each sync earns the limit and pays what it took, and one that stalled is paid off in the pool.
 */

/** In syncs at the limit: what a disk can save up. One that takes longer than this has stalled. */
const CREDIT_MAX = 32;
/** What it owes at the start, and at most for syncs that were only slow: in the pool they also seem so when it is the event loop that is busy. */
const DEBT_USUAL = 16;
const DEBT_OF_STALLS_MAX = 10_000;

export class SyncPace {
  readonly #limitMs: number;
  #balanceMs: number;

  /** @param limitMs what syncs may take on average; with 0 no disk is quick */
  constructor(limitMs: number) {
    this.#limitMs = limitMs;
    this.#balanceMs = -DEBT_USUAL * limitMs;
  }

  get isQuick(): boolean {
    return this.#balanceMs > 0;
  }

  took(ms: number): void {
    const limitMs = this.#limitMs;
    const leastMs = ms > CREDIT_MAX * limitMs ? -DEBT_OF_STALLS_MAX * limitMs : Math.min(this.#balanceMs, -DEBT_USUAL * limitMs);
    this.#balanceMs = Math.min(CREDIT_MAX * limitMs, Math.max(leastMs, this.#balanceMs + limitMs - ms));
  }
}
