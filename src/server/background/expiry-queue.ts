/**
 * Expired leases that wait for their revocation. The leases of one scan form a batch and keep their
 * order. Batches take turns, so a lease that expires after thousands of others need not wait for
 * them.
 */
import { hashOfId, LargeMap } from "../../base/collections/large-map.ts";
import type { LeaseId } from "../../base/ids.ts";

interface Batch {
  readonly ids: LeaseId[];
  taken: number;
}

export class ExpiryQueue {
  /** In the order of their turns. None is used up. */
  readonly #batches: Batch[] = [];
  /** The lessor offers a lease again while it waits here. */
  readonly #queued = new LargeMap<LeaseId, undefined>(hashOfId);
  #open: Batch | undefined;

  /** Later leases go into a new batch. */
  endBatch(): void {
    this.#open = undefined;
  }

  add(ids: readonly LeaseId[]): void {
    for (const id of ids) {
      if (this.#queued.has(id)) continue;
      this.#queued.set(id, undefined);
      if (this.#open === undefined) {
        this.#open = { ids: [], taken: 0 };
        this.#batches.push(this.#open);
      }
      this.#open.ids.push(id);
    }
  }

  take(): LeaseId | undefined {
    const batch = this.#batches.shift();
    if (batch === undefined) return undefined;
    const id = batch.ids[batch.taken++] as LeaseId;
    this.#queued.delete(id);
    if (batch.taken < batch.ids.length) this.#batches.push(batch);
    else if (batch === this.#open) this.#open = undefined;
    return id;
  }
}
