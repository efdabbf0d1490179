/**
 * The wall-clock time according to a quorum of the voters.
 *
 * Invariant: a deadline is computed from a time that a quorum has not passed, and is over at a time
 * that a quorum has reached. A minority of wrong clocks therefore cannot make it pass early.
 */
import type { Clock } from "../../base/clock.ts";
import type { MemberId } from "../../base/ids.ts";
import { CallDeadline } from "../calls/call-deadline.ts";

export interface QuorumClockOptions {
  readonly clock: Clock;
  /** This member's wall clock. */
  wallMs(): number;
  /** How long a grant waits for the voters. */
  readonly grantTimeoutMs: number;
  /** Longer, so that a member with a busy event loop still learns the time. */
  readonly expiryTimeoutMs: number;
  voters(): readonly MemberId[];
  /** Reads the wall clock of a voter, which may be this member. */
  wallMsOf(id: MemberId, deadline: CallDeadline): Promise<number | undefined>;
}

/** Each is added to this member's monotonic time. */
interface Offsets {
  readonly reachedMs: number;
  readonly notPassedMs: number;
  readonly isAgreed: boolean;
}

/** Clocks that differ by less agree, and a clock that is set by less has not jumped. */
export const CLOCK_TOLERANCE_MS = 1000;
/** How long grants share one measurement. */
const REUSE_MS = 10_000;

export class QuorumClock {
  readonly #options: QuorumClockOptions;
  #last: { readonly atMs: number; readonly ownMs: number; readonly offsets: Promise<Offsets | undefined> } | undefined;

  constructor(options: QuorumClockOptions) {
    this.#options = options;
  }

  /** A time that a quorum has reached, and whether it agrees. Undefined if no quorum responds. */
  async reached(): Promise<{ readonly wallMs: number; readonly isAgreed: boolean } | undefined> {
    const offsets = await this.#measure(this.#options.expiryTimeoutMs);
    return offsets && { wallMs: this.#options.clock.monotonicMs() + offsets.reachedMs, isAgreed: offsets.isAgreed };
  }

  /** Changes when this member's wall clock is set, or when the machine was suspended. */
  ownOffsetMs(): number {
    return this.#options.wallMs() - this.#options.clock.monotonicMs();
  }

  /** Counts from a time that a quorum has not passed, or from its own if no quorum responds. */
  async deadlineAfter(ttlSeconds: number): Promise<number> {
    const { clock } = this.#options;
    const atMs = clock.monotonicMs();
    const ownMs = this.ownOffsetMs();
    if (this.#last === undefined || atMs - this.#last.atMs > REUSE_MS || Math.abs(ownMs - this.#last.ownMs) > CLOCK_TOLERANCE_MS)
      this.#last = { atMs, ownMs, offsets: this.#measure(this.#options.grantTimeoutMs) };
    const offsets = await this.#last.offsets;
    if (offsets === undefined) this.#last = undefined;
    return Math.max(Math.ceil(clock.monotonicMs() + (offsets?.notPassedMs ?? ownMs)), 0) + ttlSeconds * 1000;
  }

  /** Does not wait for the other voters once a quorum agrees. */
  #measure(timeoutMs: number): Promise<Offsets | undefined> {
    const { clock } = this.#options;
    const voters = this.#options.voters();
    const quorum = Math.floor(voters.length / 2) + 1;
    const deadline = new CallDeadline(clock, timeoutMs, undefined);
    const sentMs = clock.monotonicMs();
    // A voter reads its clock at some point during the request, which gives two bounds.
    const lower: number[] = [];
    const upper: number[] = [];
    let offsets: Offsets | undefined;
    return new Promise((resolve) => {
      const readings = voters.map(async (id) => {
        const wallMs = await this.#options.wallMsOf(id, deadline);
        if (wallMs === undefined) return;
        lower.push(wallMs - clock.monotonicMs());
        upper.push(wallMs - sentMs);
        if (lower.length < quorum) return;
        for (const bounds of [lower, upper]) bounds.sort((a, b) => a - b);
        const isAgreed = (lower[quorum - 1] as number) - (upper.at(-quorum) as number) < CLOCK_TOLERANCE_MS;
        offsets = { reachedMs: lower.at(-quorum) as number, notPassedMs: upper[quorum - 1] as number, isAgreed };
        if (isAgreed) resolve(offsets);
      });
      void Promise.allSettled(readings).then(() => {
        deadline.done();
        resolve(offsets);
      });
    });
  }
}
