/** A member's lease on the cluster record. The clock assumption is in ADR 19. */
import { type MemberBase, realWallMs } from "../../../server/member/parts.ts";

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

export interface Beat {
  /** Invariant: never less than the time since its write was sent. */
  readonly ageMs: number;
  /** These two are as in the record. */
  readonly leaseMs: number;
  readonly failover: boolean;
}

export class Lease {
  #last: { readonly beat: Beat; readonly since: Stopwatch } | undefined;

  get ageMs(): number {
    return this.#last === undefined ? Number.POSITIVE_INFINITY : this.#last.beat.ageMs + this.#last.since.elapsedMs;
  }

  get beat(): Beat | undefined {
    return this.#last && { ...this.#last.beat, ageMs: this.ageMs };
  }

  get isValid(): boolean {
    return this.ageMs < (this.#last?.beat.leaseMs ?? 0) * (1 - DRIFT);
  }

  /** `since` began before the request that returned the heartbeat. */
  extend(beat: Beat, since: Stopwatch): void {
    if (beat.ageMs + since.elapsedMs < this.ageMs) this.#last = { beat, since };
  }
}
