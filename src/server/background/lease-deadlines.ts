/**
 * Ends deadline leases by the wall clock. The leader counts them down like other leases, and
 * shortens the countdown whenever it may have missed time: after its election or a suspension.
 *
 * Invariant: a keep-alive is acknowledged only after its deadline is applied. etcd does not do
 * that, so the stored deadlines are dropped when an etcd member starts. A key can then expire late,
 * but not early.
 */
import type { Clock } from "../../base/clock.ts";
import type { LeaseId } from "../../base/ids.ts";
import type { Lessor } from "../../lease/index.ts";
import { CLOCK_TOLERANCE_MS, type QuorumClock } from "./quorum-clock.ts";

export interface LeaseDeadlinesOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly quorumClock: QuorumClock;
  readonly electionMs: number;
  lessor(): Lessor;
  /** See `LeaseKeeper.nowMs`. */
  nowMs(): number;
  onShortened(): void;
}

// Both in election timeouts.
/** The leader compares the clocks again, because the other voters' may have been corrected. */
const COMPARE_EVERY = 60;
/** The same while no quorum agrees on the time. */
const RETRY_AFTER = 2;

export class LeaseDeadlines {
  readonly #options: LeaseDeadlinesOptions;
  /** The number of keep-alives whose new deadline is on its way through the log, by lease. */
  readonly #moving = new Map<LeaseId, number>();
  #catchingUp: Promise<void> | undefined;
  #wallOffsetMs: number;
  #compareAtMs = 0;

  constructor(options: LeaseDeadlinesOptions) {
    this.#options = options;
    this.#wallOffsetMs = options.quorumClock.ownOffsetMs();
  }

  /** To be called once per heartbeat interval. */
  tick(): void {
    this.#noticeSuspension();
    if (this.#options.clock.monotonicMs() >= this.#compareAtMs && this.#hasWork) void this.#compareClocks();
  }

  /** To be called when time may have passed that the countdowns lack. */
  catchUp(): void {
    if (!this.#hasWork) return;
    const catchingUp = this.#compareClocks().finally(() => {
      if (this.#catchingUp === catchingUp) this.#catchingUp = undefined;
    });
    this.#catchingUp = catchingUp;
  }

  /** Defined while the lease's countdown may be too long, so that it must not be reported or renewed. */
  catchingUp(id: LeaseId): Promise<void> | undefined {
    if (this.#options.lessor().deadlineMs(id) === undefined) return undefined;
    this.#noticeSuspension();
    return this.#catchingUp;
  }

  /**
   * Calls `replicate` with the deadline after a keep-alive. Until that is applied, the former
   * deadline does not shorten the countdown.
   */
  async move(id: LeaseId, ttlSeconds: number, replicate: (deadlineMs: number) => Promise<unknown>): Promise<void> {
    this.#moving.set(id, (this.#moving.get(id) ?? 0) + 1);
    try {
      await replicate(await this.#options.quorumClock.deadlineAfter(ttlSeconds));
    } finally {
      const others = (this.#moving.get(id) as number) - 1;
      if (others === 0) this.#moving.delete(id);
      else this.#moving.set(id, others);
    }
  }

  get #hasWork(): boolean {
    const { primary, deadlineCount } = this.#options.lessor();
    return primary && deadlineCount > 0;
  }

  #noticeSuspension(): void {
    const before = this.#wallOffsetMs;
    this.#wallOffsetMs = this.#options.quorumClock.ownOffsetMs();
    if (this.#wallOffsetMs - before > CLOCK_TOLERANCE_MS) this.catchUp();
  }

  async #compareClocks(): Promise<void> {
    const options = this.#options;
    const { clock, electionMs } = options;
    this.#compareAtMs = clock.monotonicMs() + COMPARE_EVERY * electionMs;
    const time = await options.quorumClock.reached();
    if (time?.isAgreed !== true) this.#compareAtMs = clock.monotonicMs() + RETRY_AFTER * electionMs;
    if (time === undefined) return;
    const { wallMs } = time;
    options.lessor().applyDeadlines(wallMs, options.nowMs(), (id) => this.#moving.has(id));
    options.onShortened();
  }
}
