/** The links that a store holds, so that a compaction can remove old ones without searching. */
import { type BackendBatch, linkKey } from "../../backend/index.ts";
import type { Revision } from "../../base/ids.ts";

export class LinkList {
  /** The revision and the sequence number of each link, oldest first. */
  readonly #links: number[] = [];

  add(revision: Revision, sequence: number): void {
    this.#links.push(revision, sequence);
  }

  /**
   * Puts the deletions of up to `max` links into the batch: those up to `revision` and before
   * `sequence` that `isKept` does not name. True if no such link is left.
   */
  remove(
    batch: BackendBatch,
    { revision, sequence }: { revision: Revision; sequence: number },
    isKept: (sequence: number) => boolean,
    max: number,
  ): boolean {
    const links = this.#links;
    const kept: number[] = [];
    let at = 0;
    const isOld = (): boolean => at < links.length && (links[at] as number) <= revision && (links[at + 1] as number) < sequence;
    for (; isOld() && at - kept.length < 2 * max; at += 2) {
      const link = [links[at] as number, links[at + 1] as number] as const;
      if (isKept(link[1])) kept.push(...link);
      else batch.delete(linkKey(...link));
    }
    const isDone = !isOld();
    links.splice(0, at, ...kept);
    return isDone;
  }
}
