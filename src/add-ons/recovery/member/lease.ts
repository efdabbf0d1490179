/**
 * A member's lease on the cluster record.
 *
 * The rates of clocks may differ by up to 5 %, which a member takes off its lease. A member counts
 * the greater of the elapsed monotonic and wall time, because a suspended machine may stop its
 * monotonic clock.
 */

import type { LogIndex } from "../../../base/ids.ts";
import { type MemberBase, realWallMs } from "../../../server/member/parts.ts";
import type { ClusterRecord } from "../protocol/record.ts";

/** The clocks of two machines may differ in their rate by this much. */
const DRIFT = 0.05;

/** Counts the time of a suspended machine too, if either clock shows it. */
export class Stopwatch {
  readonly #member: Pick<MemberBase, "deps">;
  readonly #monotonicMs: number;
  readonly #wallMs: number;

  constructor(member: Pick<MemberBase, "deps">) {
    this.#member = member;
    this.#monotonicMs = member.deps.clock.monotonicMs();
    this.#wallMs = realWallMs(member);
  }

  get elapsedMs(): number {
    return Math.max(this.#member.deps.clock.monotonicMs() - this.#monotonicMs, realWallMs(this.#member) - this.#wallMs);
  }
}

/** A point in time that only moves forward. Members pass it on as an age. */
export class Moment {
  #last: { readonly since: Stopwatch; readonly earlierMs: number } | undefined;

  /** Invariant: never less than the real age. Undefined until it has been set. */
  get ageMs(): number | undefined {
    return this.#last && this.#last.earlierMs + this.#last.since.elapsedMs;
  }

  /** By any member's clock. */
  isWithin(ms: number): boolean {
    return (this.ageMs ?? ms) < ms * (1 - DRIFT);
  }

  /** Moves to `earlierMs` before the start of `since`. Returns false unless that is later. */
  advance(since: Stopwatch, earlierMs: number | undefined): boolean {
    if (earlierMs === undefined || !(earlierMs + since.elapsedMs < (this.ageMs ?? Number.POSITIVE_INFINITY))) return false;
    this.#last = { since, earlierMs };
    return true;
  }
}

export interface Beat extends Pick<ClusterRecord, "leaseMs" | "failover" | "inSync" | "id" | "pair"> {
  /** Invariant: never less than the time since its write was sent. */
  readonly ageMs: number;
  /** It has listed no replica that the log did not list at this index. */
  readonly listIndex?: LogIndex | undefined;
}

export class Lease {
  /** The greatest `listIndex` of a heartbeat. */
  recordedIndex: LogIndex = 0;
  readonly #sent = new Moment();
  #beat: Beat | undefined;

  get ageMs(): number {
    return this.#sent.ageMs ?? Number.POSITIVE_INFINITY;
  }

  get beat(): Beat | undefined {
    return this.#beat && { ...this.#beat, ageMs: this.ageMs };
  }

  get isValid(): boolean {
    return this.#sent.isWithin(this.#beat?.leaseMs ?? 0);
  }

  /** `since` began before the request that returned the heartbeat. Returns true for a later one. */
  extend(beat: Beat, since: Stopwatch): boolean {
    this.recordedIndex = Math.max(this.recordedIndex, beat.listIndex ?? 0);
    const isLater = this.#sent.advance(since, beat.ageMs);
    if (isLater) this.#beat = beat;
    return isLater;
  }
}
