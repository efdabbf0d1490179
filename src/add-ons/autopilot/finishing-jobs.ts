/**
 * Delays the leader's consent while jobs need the quorum. When all replicas get their stop signal
 * together, a busy one closes its workers before its member, so it still seems to stay. If the idle
 * ones stopped first, it could not acknowledge its jobs, and they would run again.
 */
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";

/**
 * More than a worker's default grace time, and less than the 20 s that a replica waits for consent.
 */
const HOLD_MS_MAX = 15_000;
/**
 * After its last job, a worker revokes its lease. Its replica then closes, which ends the delay.
 */
const LINGER_MS = 1000;
const RECOUNT_MS = 200;

export class FinishingJobs {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #hasActiveJobs: () => Promise<boolean>;
  #isCounting = false;
  /** When the last count ended, and when the last one that found a job did. */
  #countedMs = Number.NEGATIVE_INFINITY;
  #activeMs = Number.NEGATIVE_INFINITY;

  /** @param hasActiveJobs has its own deadline, and never rejects */
  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }, hasActiveJobs: () => Promise<boolean>) {
    this.#clock = clock;
    this.#logger = logger;
    this.#hasActiveJobs = hasActiveJobs;
  }

  /** Whether a member that first requested to stop at `sinceMs` must request it again. */
  holdsBack(sinceMs: number): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - sinceMs >= HOLD_MS_MAX) return false;
    if (nowMs - this.#countedMs >= RECOUNT_MS && !this.#isCounting) void this.#count();
    return this.#countedMs < sinceMs || this.#countedMs - this.#activeMs < LINGER_MS;
  }

  async #count(): Promise<void> {
    this.#isCounting = true;
    const isActive = await this.#hasActiveJobs();
    this.#isCounting = false;
    this.#countedMs = this.#clock.monotonicMs();
    if (!isActive) return;
    if (this.#countedMs - this.#activeMs >= HOLD_MS_MAX)
      this.#logger.info({}, "jobs are running, so a closing replica stays for the quorum");
    this.#activeMs = this.#countedMs;
  }
}
