/**
 * Decides when watch events are batched. Under a light load, a synced watcher gets one response per
 * revision, as in etcd, even if a delayed follower applies several revisions together. All streams
 * share one token bucket for these additional responses, so their cost does not grow with the
 * number of watchers.
 */
import type { Clock } from "../base/clock.ts";
import type { Revision } from "../base/ids.ts";

/** The rate and the burst size. */
const UNBATCHED_PER_SECOND = 200;

export class BatchingThreshold {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #perSecond: number;
  #tokens: number;
  #refilledMs: number;
  #revision: Revision = 0;

  constructor(clock: Pick<Clock, "monotonicMs">, perSecond: number = UNBATCHED_PER_SECOND) {
    this.#clock = clock;
    this.#perSecond = perSecond;
    this.#tokens = perSecond;
    this.#refilledMs = clock.monotonicMs();
  }

  /** Call when a revision could join an unread response. If false, it gets a response of its own. */
  shouldBatch(revision: Revision): boolean {
    // Reading the clock for each watcher would add a tenth to the cost of an event.
    if (revision !== this.#revision) this.#refill();
    this.#revision = revision;
    if (this.#tokens < 1) return true;
    this.#tokens -= 1;
    return false;
  }

  #refill(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#tokens = Math.min(this.#perSecond, this.#tokens + ((nowMs - this.#refilledMs) * this.#perSecond) / 1000);
    this.#refilledMs = nowMs;
  }
}
