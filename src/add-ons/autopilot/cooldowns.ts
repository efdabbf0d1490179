/**
 * Keeps leadership from returning to a member that cannot hold it, such as one that crashes in a
 * loop or whose disk is slow only under a leader's load. Every member keeps this record, because
 * any of them can be the next leader.
 */
import type { MemberId } from "../../base/ids.ts";

/** The cooldown doubles with each loss, at most this many times. */
const DOUBLINGS_MAX = 6;

export class Cooldowns {
  readonly #firstMs: number;
  readonly #losses = new Map<MemberId, { readonly atMs: number; readonly doublings: number }>();

  constructor(firstMs: number) {
    this.#firstMs = firstMs;
  }

  /** The member has lost leadership, or a transfer to it has failed. */
  start(id: MemberId, nowMs: number): void {
    const forgottenMs = 2 * this.#firstMs * 2 ** DOUBLINGS_MAX;
    for (const [other, { atMs }] of this.#losses) if (nowMs - atMs > forgottenMs) this.#losses.delete(other);
    const doublings = Math.min((this.#losses.get(id)?.doublings ?? -1) + 1, DOUBLINGS_MAX);
    this.#losses.set(id, { atMs: nowMs, doublings });
  }

  has(id: MemberId, nowMs: number): boolean {
    const loss = this.#losses.get(id);
    return loss !== undefined && nowMs - loss.atMs < this.#firstMs * 2 ** loss.doublings;
  }
}
