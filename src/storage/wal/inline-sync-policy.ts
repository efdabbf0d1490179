/**
 * Decides whether to fsync on the main thread (inline) or in the thread pool. On a fast disk the
 * round trip to the pool takes longer than the fsync, but an inline fsync blocks the event loop.
 *
 * The policy keeps a balance. Each fsync adds the limit and subtracts its own duration, and inline
 * fsyncs are allowed while the balance is positive. A stall creates a debt that fast fsyncs in the
 * pool must pay off. A pool fsync that is slow but not a stall leaves the balance unchanged: it
 * blocked nothing, and a busy event loop also makes it look slow.
 */

/**
 * The maximum balance, in multiples of the limit. An fsync that takes longer than this is a stall.
 */
const CREDIT_MAX = 32;
/**
 * The initial debt, in multiples of the limit. Also the maximum debt from fsyncs that are not
 * stalls.
 */
const DEBT_USUAL = 16;
const DEBT_OF_STALLS_MAX = 10_000;

export type SyncPlace = "inline" | "pool";

export class InlineSyncPolicy {
  readonly #limitMs: number;
  #balanceMs: number;

  /** @param limitMs the highest average fsync duration for inline fsyncs; 0 disables them */
  constructor(limitMs: number) {
    this.#limitMs = limitMs;
    this.#balanceMs = -DEBT_USUAL * limitMs;
  }

  get allowsInline(): boolean {
    return this.#balanceMs > 0;
  }

  record(ms: number, where: SyncPlace): void {
    const limitMs = this.#limitMs;
    const isStall = ms > CREDIT_MAX * limitMs;
    if (where === "pool" && ms > limitMs && !isStall) return;
    const leastMs = isStall ? -DEBT_OF_STALLS_MAX * limitMs : Math.min(this.#balanceMs, -DEBT_USUAL * limitMs);
    this.#balanceMs = Math.min(CREDIT_MAX * limitMs, Math.max(leastMs, this.#balanceMs + limitMs - ms));
  }
}
