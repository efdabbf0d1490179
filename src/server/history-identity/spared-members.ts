/**
 * Tracks the members that `--force-new-cluster` removed while they had a quorum
 * (`Identity.spared`). They keep dialling this member, which shows that the cluster is still split.
 */
import type { Clock } from "../../base/clock.ts";
import type { MemberId } from "../../base/ids.ts";

/** A member dials several times per second. */
const SILENCE_MS = 3000;

export class SparedMembers {
  readonly #clock: Clock;
  readonly #heardMs: Map<MemberId, number>;

  constructor(clock: Clock, ids: readonly MemberId[] = []) {
    this.#clock = clock;
    this.#heardMs = new Map(ids.map((id) => [id, Number.NEGATIVE_INFINITY]));
  }

  get running(): MemberId[] {
    return [...this.#heardMs].flatMap(([id, heardMs]) => (this.#clock.monotonicMs() - heardMs < SILENCE_MS ? id : []));
  }

  /** Returns whether `peer` is one of them. */
  onContact(peer: MemberId): boolean {
    const isSpared = this.#heardMs.has(peer);
    if (isSpared) this.#heardMs.set(peer, this.#clock.monotonicMs());
    return isSpared;
  }
}
