/**
 * The time that leases count down by: monotonic time, minus the time during which this member was
 * stalled. A stalled member cannot read or respond to keep-alives, and that is not the client's
 * fault.
 *
 * Invariant: lease time never decreases and never runs faster than the clock, so a lease can only
 * expire later than its TTL says, never earlier. It advances after every sign of progress, so
 * abandoned leases also expire on a member that is permanently slow.
 * See docs/internals/adr/0007-leases-and-slow-disks.md.
 */
import type { Clock } from "../../base/clock.ts";

export interface LeaseTimeOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  /** Stalls are measured in this time, so that a test clock that jumps ahead is not a stall. */
  realMs(): number;
  /** `nowMs` must be called at least this often, unless the event loop is blocked. */
  readonly heartbeatMs: number;
  readonly electionMs: number;
  /** This much more time was not counted. */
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
  #stalledMs = 0;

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
    this.#clockMs = clockMs;
    this.#realMs = realMs;
    this.#stalledMs += stalledMs;
    if (stalledMs > 0) this.#options.onStalled(stalledMs, cause);
    return clockMs - this.#stalledMs;
  }

  /** Reports whether a wait is under way, and whether it has progressed since the last report. */
  report(wait: Wait, { waiting, progressed }: { waiting: boolean; progressed: boolean }): void {
    this.nowMs();
    if (!waiting) this.#waitingSinceMs.delete(wait);
    else if (progressed || !this.#waitingSinceMs.has(wait)) this.#waitingSinceMs.set(wait, this.#realMs);
  }
}
