/**
 * Lowers the concurrency of handlers that stall the event loop together. Handlers that first wait
 * for I/O and then compute can resume back to back, however they were started. The first stall can
 * already cost the worker its lease.
 */
import type { Clock, Timer } from "../../base/clock.ts";

const TICK_MS = 250;
/** A stall may have had another cause, so the limit also recovers while no handler ends. */
const RECOVERY_PER_TICK = 1 / 40;

export class StallLimit {
  readonly #clock: Clock;
  readonly #budgetMs: number;
  readonly #onRaised: () => void;
  readonly #stopped: AbortSignal;
  #limit = Number.POSITIVE_INFINITY;
  #running = 0;
  /** The most handlers that ran concurrently since the last tick. */
  #peak = 0;
  #tick: { readonly timer: Timer; readonly dueMs: number } | undefined;

  /** @param budgetMs the longest stall that is harmless */
  constructor(clock: Clock, budgetMs: number, onRaised: () => void, stopped: AbortSignal) {
    this.#stopped = stopped;
    this.#clock = clock;
    this.#budgetMs = budgetMs;
    this.#onRaised = onRaised;
  }

  get value(): number {
    return Math.floor(this.#limit);
  }

  onStarted(): void {
    this.#running += 1;
    this.#peak = Math.max(this.#peak, this.#running);
    if (this.#tick === undefined) this.#scheduleTick();
  }

  onEnded(): void {
    this.#running -= 1;
    this.#adjust(1);
  }

  stop(): void {
    this.#tick?.timer.cancel();
  }

  /** Time that a test has skipped is no stall. */
  get #nowMs(): number {
    return this.#clock.monotonicMs() - (this.#clock.skippedMs?.() ?? 0);
  }

  #adjust(raise: number): void {
    const stallMs = this.#tick === undefined ? 0 : this.#nowMs - this.#tick.dueMs;
    if (stallMs < this.#budgetMs / 4) this.#limit += raise;
    else if (stallMs > this.#budgetMs && this.#peak > 1)
      this.#limit = Math.max(1, Math.min(this.#limit, (this.#peak * this.#budgetMs) / stallMs));
  }

  #scheduleTick(): void {
    const timer = this.#clock.timer(TICK_MS, () => {
      const before = this.value;
      this.#adjust(RECOVERY_PER_TICK);
      this.#tick = undefined;
      this.#peak = this.#running;
      if (this.#running > 0 && !this.#stopped.aborted) this.#scheduleTick();
      if (this.value > before) this.#onRaised();
    });
    this.#tick = { timer, dueMs: this.#nowMs + TICK_MS };
  }
}
