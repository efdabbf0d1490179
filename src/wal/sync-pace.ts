/**
 * Whether the disk is so quick that a sync is better waited for on the spot. The way to a thread of the pool and back takes longer than the sync of a good disk, but nothing
 * else is done meanwhile. So the disk has an account: each sync earns the limit and pays what it took, and one that stalled is paid off in the pool.
 * One that was merely slow in the pool pays no more than it earns: it has held up nobody, and seems so also when it is the event loop that is busy.
 */

/** In syncs at the limit: what a disk can save up. One that takes longer than this has stalled. */
const CREDIT_MAX = 32;
/** What it owes at the start, and at most for syncs that were only slow. */
const DEBT_USUAL = 16;
const DEBT_OF_STALLS_MAX = 10_000;

export type SyncPlace = "inline" | "pool";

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

  took(ms: number, where: SyncPlace): void {
    const limitMs = this.#limitMs;
    const isStall = ms > CREDIT_MAX * limitMs;
    if (where === "pool" && ms > limitMs && !isStall) return;
    const leastMs = isStall ? -DEBT_OF_STALLS_MAX * limitMs : Math.min(this.#balanceMs, -DEBT_USUAL * limitMs);
    this.#balanceMs = Math.min(CREDIT_MAX * limitMs, Math.max(leastMs, this.#balanceMs + limitMs - ms));
  }
}
