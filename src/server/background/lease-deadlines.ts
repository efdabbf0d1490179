/**
 * Ends deadline leases by the wall clock. The leader counts them down like other leases, and
 * shortens the countdown whenever it may have missed time: after an election, a restart or a
 * suspension. Linearizable reads then wait until the overdue leases are revoked, so that the first
 * read after downtime does not return an expired key.
 */
import { deadlineOf } from "../../api/index.ts";
import type { Clock } from "../../base/clock.ts";
import type { LeaseId } from "../../base/ids.ts";
import type { Lessor } from "../../lease/index.ts";
import { CLOCK_TOLERANCE_MS, type QuorumClock, wallOffsetMs } from "./quorum-clock.ts";

export interface LeaseDeadlinesOptions {
  readonly clock: Clock;
  /** See `ServerDependencies.realMs`. */
  realMs(): number;
  readonly quorumClock: QuorumClock;
  readonly electionMs: number;
  lessor(): Lessor;
  /** See `LeaseKeeper.applyDeadlines`. */
  applyDeadlines(wallMs: number): void;
  /** Reads no longer have to wait. */
  onSettled(): void;
}

// All in election timeouts.
/** Reads wait no longer for the next revocation, because the leader may not know deadlines. */
const REVOCATION_WAIT = 2;
const TOTAL_WAIT = 5;
/** A longer gap between two ticks is downtime. */
const DOWNTIME_FROM = 2;
/** The leader compares the clocks again, because the other voters' may have been corrected. */
const COMPARE_EVERY = 60;
/** The same while no quorum agrees on the time. */
const RETRY_AFTER = 2;

export class LeaseDeadlines {
  readonly #options: LeaseDeadlinesOptions;
  /** The leases that reads wait for. */
  readonly #overdue = new Set<LeaseId>();
  #wait: { readonly settled: Promise<void>; readonly end: () => void; readonly startedMs: number; progressMs: number } | undefined;
  #tickedMs: number;
  #wallOffsetMs: number;
  #compareAtMs = 0;

  constructor(options: LeaseDeadlinesOptions) {
    this.#options = options;
    this.#tickedMs = options.realMs();
    this.#wallOffsetMs = wallOffsetMs(options.clock);
  }

  /** Defined while linearizable reads must wait. It stays pending if the member stops. */
  get settled(): Promise<void> | undefined {
    return this.#wait?.settled;
  }

  /** To be called once per heartbeat interval. */
  tick(): void {
    const { clock, electionMs } = this.#options;
    const nowMs = this.#options.realMs();
    const offsetMs = wallOffsetMs(clock);
    const missedTime = nowMs - this.#tickedMs > DOWNTIME_FROM * electionMs || offsetMs - this.#wallOffsetMs > CLOCK_TOLERANCE_MS;
    this.#tickedMs = nowMs;
    this.#wallOffsetMs = offsetMs;
    const wait = this.#wait;
    if (wait !== undefined && nowMs > Math.min(wait.progressMs + REVOCATION_WAIT * electionMs, wait.startedMs + TOTAL_WAIT * electionMs))
      this.#endWait();
    if (missedTime) this.catchUp();
    else if (nowMs >= this.#compareAtMs) void this.#compareClocks();
  }

  /** To be called when time may have passed in which no leader revoked leases. */
  catchUp(): void {
    const lessor = this.#options.lessor();
    // A follower does not wait for the leases that the leader's next scan will find.
    const wallMs = this.#options.clock.wallMs() - (lessor.primary ? 0 : CLOCK_TOLERANCE_MS);
    for (const id of lessor.pastDeadline(wallMs)) this.#overdue.add(id);
    if (this.#overdue.size > 0) this.#beginWait();
    void this.#compareClocks();
  }

  /** Reads need not wait for this lease: it was revoked, or it is not overdue after all. */
  forget(id: LeaseId): void {
    if (this.#wait === undefined || !this.#overdue.delete(id)) return;
    this.#wait.progressMs = this.#options.realMs();
    if (this.#overdue.size === 0) this.#endWait();
  }

  #endWait(): void {
    this.#overdue.clear();
    this.#wait?.end();
    this.#wait = undefined;
    this.#options.onSettled();
  }

  /** A wait that is under way continues with new time limits. */
  #beginWait(): void {
    let end = this.#wait?.end ?? ((): void => undefined);
    const settled =
      this.#wait?.settled ??
      new Promise<void>((resolve) => {
        end = resolve;
      });
    const startedMs = this.#options.realMs();
    this.#wait = { settled, end, startedMs, progressMs: startedMs };
  }

  async #compareClocks(): Promise<void> {
    const options = this.#options;
    const { primary, deadlineCount } = options.lessor();
    if (!(primary && deadlineCount > 0) && this.#wait === undefined) return;
    this.#compareAtMs = options.realMs() + COMPARE_EVERY * options.electionMs;
    const time = await options.quorumClock.reached();
    if (time?.isAgreed !== true) this.#compareAtMs = options.realMs() + RETRY_AFTER * options.electionMs;
    if (time === undefined) return;
    const { wallMs } = time;
    options.applyDeadlines(wallMs);
    for (const id of this.#overdue) if ((deadlineOf(id) as number) > wallMs) this.forget(id);
  }
}
