/**
 * Adds up the rows of each key in a range, as `bytesInUse` counts them. It reads no row, because the
 * index has their positions and the backend their lengths.
 *
 * Invariant: the result depends only on the selection, whatever is written or removed meanwhile.
 * The caller pins `compacted`, so a compaction removes only rows that the walk leaves out.
 */
import type { Slicer } from "../../base/async/slicer.ts";
import type { KeyString } from "../../base/bytes/bytes.ts";
import type { Revision } from "../../base/ids.ts";
import type { HistoryParts } from "../history/history.ts";
import { changeAt, findChange } from "../key-index/key-changes.ts";
import { beginAt, endAt, keyAt, type Leaf } from "../key-index/tree-node.ts";
import { walkLeaves } from "../key-index/tree-walks.ts";
import { deletionRowBytes, putRowBytes } from "./row-bytes.ts";

/** Each limits a step to about a millisecond. */
const STEP_LEAVES = 2048;
const STEP_ROWS = 2048;

/** The rows that a compaction at `compacted` does not free. */
export type RowSelection = { readonly compacted: Revision } & (
  | { readonly upTo: Revision; readonly removedAt?: undefined }
  /** Only those that a later compaction at `removedAt` frees. */
  | { readonly removedAt: Revision }
);

/** `currentBytes` is 0 for a key that does not exist. */
export type KeyVisitor = (leaf: Leaf, slot: number, currentBytes: number, historyBytes: number) => void;

/** Visits each key of [from, to) that has selected rows, in order. @throws the slicer's reason */
export async function walkUsage(
  { index, rows }: HistoryParts,
  [from, to]: readonly [KeyString, KeyString],
  selection: RowSelection,
  slicer: Slicer,
  visit: KeyVisitor,
): Promise<void> {
  // Of the key at which the last step has stopped.
  let counted = 0;
  let historyBytes = 0;
  let rowsLeft = 0;
  let stoppedAt: KeyString | undefined;

  function addKey(leaf: Leaf, slot: number): boolean {
    const first = countFreed(leaf, slot, selection.compacted);
    const end =
      selection.removedAt === undefined ? findChange(leaf, slot, selection.upTo) + 1 : countFreed(leaf, slot, selection.removedAt);
    let currentBytes = 0;
    for (; first + counted < end; counted += 1) {
      if (rowsLeft-- <= 0) return false;
      const { main, sub, version } = changeAt(leaf, slot, first + counted);
      if (version === 0) historyBytes += deletionRowBytes(endAt(leaf, slot) - beginAt(leaf, slot));
      else if (selection.removedAt === undefined && first + counted === end - 1) currentBytes = putRowBytes(rows, main, sub);
      else historyBytes += putRowBytes(rows, main, sub);
    }
    if (counted > 0) visit(leaf, slot, currentBytes, historyBytes);
    counted = 0;
    historyBytes = 0;
    return true;
  }

  function addLeaf(leaf: Leaf, begin: number, end: number): boolean {
    if (selection.removedAt !== undefined && leaf.histories === undefined && leaf.live === leaf.size) return false;
    for (let slot = begin; slot < end && stoppedAt === undefined; slot += 1) if (!addKey(leaf, slot)) stoppedAt = keyAt(leaf, slot);
    rowsLeft -= (end - begin) >> 3;
    return stoppedAt !== undefined;
  }

  for (let next: KeyString | undefined = from; next !== undefined;) {
    rowsLeft = STEP_ROWS;
    stoppedAt = undefined;
    next = walkLeaves(index.root, next, to, STEP_LEAVES, addLeaf) ?? stoppedAt;
    if (next !== undefined && slicer.due) await slicer.pause();
  }
}

/**
 * How many of the key's oldest rows a compaction frees. That includes a deletion which it keeps
 * (`retained-deletions.ts`), because a full prefix could otherwise not be emptied in an idle store.
 */
function countFreed(leaf: Leaf, slot: number, revision: Revision): number {
  const last = findChange(leaf, slot, revision);
  return last < 0 || changeAt(leaf, slot, last).version === 0 ? last + 1 : last;
}
