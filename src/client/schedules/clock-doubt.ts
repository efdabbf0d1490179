/**
 * Keeps a process whose wall clock is briefly wrong from moving a schedule far. A run that seems
 * long overdue is left to the oldest process at first, and none acts straight after a clock step.
 *
 * A process waits 35 seconds before a run that seems over a minute late, if its clock has just
 * jumped or another process has been running the schedule for longer.
 */
import type { Clock } from "../../base/clock.ts";
import { SKEW_MS } from "./plan.ts";

export class ClockDoubt {
  readonly #clock: Clock;
  readonly #waitMs: number;
  /** The wall clock minus the monotonic clock, as last trusted. */
  #offsetMs: number;
  #doubted: { readonly revision: number; readonly untilMs: number } | undefined;

  constructor(clock: Clock, waitMs: number) {
    this.#clock = clock;
    this.#waitMs = waitMs;
    this.#offsetMs = clock.wallMs() - clock.monotonicMs();
  }

  /** How long to wait before a far move from the state of this revision. */
  delayMs(revision: number, isOldest: boolean): number {
    const nowMs = this.#clock.monotonicMs();
    const offsetMs = this.#clock.wallMs() - nowMs;
    if (isOldest && Math.abs(offsetMs - this.#offsetMs) <= SKEW_MS) return 0;
    // While other processes advance the schedule, the wait begins again and again.
    if (this.#doubted?.revision !== revision) this.#doubted = { revision, untilMs: nowMs + this.#waitMs };
    if (nowMs >= this.#doubted.untilMs) this.#offsetMs = offsetMs;
    return Math.max(0, this.#doubted.untilMs - nowMs);
  }

  /** The schedule agrees with this clock again. */
  reset(): void {
    this.#doubted = undefined;
  }
}
