/**
 * Indexes a store's links, the rows that end each batch, so that old ones can be removed without a
 * search.
 *
 * Invariant: before the last checkpoint, the store keeps the links of one batch per revision, and
 * those of the saved index. Failed transactions and leases write batches but create no revision, so
 * neither the quota nor a compaction would limit their links.
 */

import type { Revision } from "../../base/ids.ts";
import { type BackendBatch, linkKey } from "../../storage/backend/index.ts";

/** Each batch ends with two links: one with its digests, then an ordinary one. */
export const LINKS_PER_BATCH = 2;
const REPEATED_REMOVALS_MAX = 256;

export class LinkList {
  /** True for a link that must stay although it is old. */
  isKept: (sequence: number) => boolean = () => false;
  /** Of the first batch at each revision: each link's revision and number, oldest first. */
  readonly #first: number[] = [];
  /** The same for all other batches. */
  readonly #repeated: number[] = [];

  add(revision: Revision, sequence: number): void {
    (this.#first.at(-2 * LINKS_PER_BATCH) === revision ? this.#repeated : this.#first).push(revision, sequence);
  }

  /**
   * For a compaction: puts the deletions of up to `max` links into the batch, of those up to
   * `revision` and before `sequence`. True if no such link is left.
   */
  removeCompacted(batch: BackendBatch, revision: Revision, sequence: number, max: number): boolean {
    return this.#remove(this.#first, batch, revision, sequence, max);
  }

  /** The same for the batches that created no revision and precede the checkpoint's. */
  removeRepeated(batch: BackendBatch, checkpointSequence: number): boolean {
    return this.#remove(this.#repeated, batch, Number.POSITIVE_INFINITY, checkpointSequence - LINKS_PER_BATCH + 1, REPEATED_REMOVALS_MAX);
  }

  #remove(links: number[], batch: BackendBatch, revision: Revision, sequence: number, max: number): boolean {
    const kept: number[] = [];
    let at = 0;
    const isOld = (): boolean => at < links.length && (links[at] as number) <= revision && (links[at + 1] as number) < sequence;
    for (; isOld() && at - kept.length < 2 * max; at += 2) {
      const link = [links[at] as number, links[at + 1] as number] as const;
      if (this.isKept(link[1])) kept.push(...link);
      else batch.delete(linkKey(...link));
    }
    const isDone = !isOld();
    links.splice(0, at, ...kept);
    return isDone;
  }
}
