/** Reads a store's log position and known terms from its links, the rows that end each batch. */

import { readUint64 } from "../../../base/bytes/big-endian.ts";
import type { LogIndex, Revision, Term } from "../../../base/ids.ts";
import { REVISION_ROWS } from "../../../mvcc/index.ts";
import { type BackendPosition, type Digests, digestsIn, readLink } from "../../../server/state/backend-writer.ts";
import { type Backend, isLinkKey, slicesOf } from "../../../storage/backend/index.ts";
import type { LogPosition } from "./history.ts";
import { ALL_ROWS } from "./rows.ts";

/** Where a store stands, as its newest intact link says. */
export interface StorePosition extends BackendPosition {
  /** The newest one at that time. */
  readonly revision: Revision;
  /** Of the rows that the store had then. */
  readonly digests: Digests | undefined;
}

export interface StoreLinks {
  /** Undefined when there is no intact link. */
  readonly newest: StorePosition | undefined;
  readonly terms: KnownTerms;
}

/** Reads all rows, so that a store with unreadable parts shows here. @throws the store's error */
export async function readLinks(source: Backend): Promise<StoreLinks> {
  let newest: StorePosition | undefined;
  // The digests of a batch are in its last link but one.
  let before: Pick<StorePosition, "sequence" | "digests"> | undefined;
  const terms = new KnownTerms();
  for await (const rows of slicesOf(source, ALL_ROWS)) {
    for (const [key, value] of rows) {
      const link = isLinkKey(key) ? readLink(key, value) : undefined;
      if (link === undefined) continue;
      terms.add(link);
      const digests = digestsIn(value) ?? (before?.sequence === link.sequence - 1 ? before.digests : undefined);
      before = { sequence: link.sequence, digests: digestsIn(value) };
      if (link.sequence > (newest?.sequence ?? 0)) newest = { ...link, revision: readUint64(key, 1), digests };
    }
  }
  return { newest, terms };
}

/**
 * The store's revision at that log index, or at the nearest earlier index with a link. 0 if there
 * is none.
 * @throws the store's error
 */
export async function revisionAt(source: Backend, index: LogIndex): Promise<Revision> {
  let revision = 0;
  for await (const rows of slicesOf(source, REVISION_ROWS)) {
    for (const [key, value] of rows) {
      if (isLinkKey(key) && (readLink(key, value)?.index ?? Number.POSITIVE_INFINITY) <= index)
        revision = Math.max(revision, readUint64(key, 1));
    }
  }
  return revision;
}

/** Some entries of a history. Terms never go back along a log, so they rule out others. */
export class KnownTerms {
  readonly #ranges = new Map<Term, { first: LogIndex; last: LogIndex }>();

  add({ index, term }: LogPosition): void {
    const range = this.#ranges.get(term);
    if (range === undefined) this.#ranges.set(term, { first: index, last: index });
    else {
      range.first = Math.min(range.first, index);
      range.last = Math.max(range.last, index);
    }
  }

  /** False when an entry of that term at that index cannot belong to the history. */
  allow({ index, term }: LogPosition): boolean {
    for (const [other, { first, last }] of this.#ranges) {
      if (other > term ? first <= index : other < term && last >= index) return false;
    }
    return true;
  }
}
