/**
 * Whether the disk is so quick that a sync is better waited for on the spot. The way to a thread of the pool and back takes longer than the sync of a good disk, but nothing
 * else is done meanwhile. So the disk has an account: each sync earns the limit and pays what it took, and one that stalled is paid off in the pool.
 */

/** In syncs at the limit: what a disk owes before anything is known of it, what it can save up, and what it can owe. */
const DEBT_AT_START = 16;
const CREDIT_MAX = 32;
const DEBT_MAX = 10_000;

export class SyncPace {
  readonly #limitMs: number;
  #balanceMs: number;

  /** @param limitMs what syncs may take on average; with 0 no disk is quick */
  constructor(limitMs: number) {
    this.#limitMs = limitMs;
    this.#balanceMs = -DEBT_AT_START * limitMs;
  }

  get isQuick(): boolean {
    return this.#balanceMs > 0;
  }

  took(ms: number): void {
    const limitMs = this.#limitMs;
    this.#balanceMs = Math.min(CREDIT_MAX * limitMs, Math.max(-DEBT_MAX * limitMs, this.#balanceMs + limitMs - ms));
  }
}
