/**
 * A compaction keeps the deletions of its own revision, because a watch from there must see them.
 * After a compaction at the current revision, only another write can make them removable.
 */
import type { Revision } from "../base/ids.ts";
import { QUAD } from "./key-index.ts";
import { TOMBSTONE_KEY_BYTES } from "./revision.ts";
import { tombstoneBytes } from "./row.ts";
import { beginAt, endAt, MAIN, type Node, VERSION } from "./tree-node.ts";
import { rowBytes } from "./write-txn.ts";

export interface RetainedDeletions {
  readonly keys: number;
  readonly keyBytes: number;
  /** Their part of the store's size in use. */
  readonly bytes: number;
}

export const NO_DELETIONS: RetainedDeletions = { keys: 0, keyBytes: 0, bytes: 0 };

/** The index must be compacted at `revision`. This visits only the leaves that changed there. */
export function measureDeletions(root: Node, revision: Revision): RetainedDeletions {
  const sum = { ...NO_DELETIONS };
  const visit = (node: Node): void => {
    if (node.lastMain < revision) return;
    if (!node.isLeaf) {
      for (const child of node.children) visit(child);
      return;
    }
    for (let slot = 0; slot < node.size; slot += 1) {
      const at = node.base + slot * QUAD;
      // A long transaction may already be deleting keys at the next revision.
      if (node.columns[at + VERSION] !== 0 || node.columns[at + MAIN] !== revision) continue;
      const length = endAt(node, slot) - beginAt(node, slot);
      sum.keys += 1;
      sum.keyBytes += length;
      sum.bytes += rowBytes(TOMBSTONE_KEY_BYTES, tombstoneBytes({ length }));
    }
  };
  visit(root);
  return sum;
}
