/**
 * The time that leases count down by: monotonic time, minus the time during which this member knew
 * no leader. It also measures this member's stalls, for which the lessor grants a grace period.
 *
 * Invariant: lease time never decreases and never runs faster than the clock, so a lease can only
 * expire later than its TTL says, never earlier. Some time after every sign of progress is not a
 * stall, so a grace period also ends on a member that is permanently slow.
 * See docs/internals/adr/0007-leases-and-slow-disks.md.
 *
 * Invariant: a lease expires no earlier than its TTL, and no later than its TTL plus one grace
 * period, however often the leader stalls. The grace period begins when the leader finds the TTL
 * over. It lasts five election timeouts, and at least until one was free of stalls.
 */
import type { Clock } from "../../base/clock.ts";

export interface LeaseTimeOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  /** Stalls are measured in this time, so that a test clock that jumps ahead is not a stall. */
  realMs(): number;
  /** `nowMs` must be called at least this often, unless the event loop is blocked. */
  readonly heartbeatMs: number;
  readonly electionMs: number;
  /** `nowMs` should also be called when this changes. */
  hasLeader(): boolean;
  /** This member could not serve keep-alives for this much more time. */
  onStalled(milliseconds: number, cause: StallCause): void;
}

/** A wait that counts as a stall once it has made no progress for an election timeout. */
type Wait = "log not applied" | "keep-alive held up";
export type StallCause = Wait | "event loop blocked";

/** A heartbeat timer that is later than this means that the event loop was blocked. */
const TIMER_TOLERANCE_MS = 200;

export class LeaseTime {
  readonly #options: LeaseTimeOptions;
  /** The last progress of each wait that is under way. */
  readonly #waitingSinceMs = new Map<Wait, number>();
  #clockMs: number;
  #realMs: number;
  #nowMs = 0;
  #hadLeader = false;

  constructor(options: LeaseTimeOptions) {
    this.#options = options;
    this.#clockMs = options.clock.monotonicMs();
    this.#realMs = options.realMs();
  }

  nowMs(): number {
    const { clock, heartbeatMs, electionMs } = this.#options;
    const clockMs = clock.monotonicMs();
    const realMs = this.#options.realMs();
    const passedMs = realMs - this.#realMs;
    let stalledMs = passedMs > heartbeatMs + TIMER_TOLERANCE_MS ? passedMs - heartbeatMs : 0;
    let cause: StallCause = "event loop blocked";
    for (const [wait, sinceMs] of this.#waitingSinceMs) {
      const overdueMs = Math.min(passedMs, realMs - sinceMs - electionMs);
      if (overdueMs <= stalledMs) continue;
      stalledMs = overdueMs;
      cause = wait;
    }
    stalledMs = Math.min(stalledMs, clockMs - this.#clockMs);
    if (this.#hadLeader) this.#nowMs += clockMs - this.#clockMs;
    this.#hadLeader = this.#options.hasLeader();
    this.#clockMs = clockMs;
    this.#realMs = realMs;
    if (stalledMs > 0) this.#options.onStalled(stalledMs, cause);
    return this.#nowMs;
  }

  /** Reports whether a wait is under way, and whether it has progressed since the last report. */
  report(wait: Wait, { waiting, progressed }: { waiting: boolean; progressed: boolean }): void {
    this.nowMs();
    if (!waiting) this.#waitingSinceMs.delete(wait);
    else if (progressed || !this.#waitingSinceMs.has(wait)) this.#waitingSinceMs.set(wait, this.#realMs);
  }
}
