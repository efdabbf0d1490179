/**
 * A compaction keeps the deletions of its own revision, because a watch from there must see them.
 * After a compaction at the current revision, only another write can make them removable.
 */

import type { TreeIndex } from "../key-index/tree-index.ts";
import { TOMBSTONE_KEY_BYTES } from "../rows/revision.ts";
import { tombstoneBytes } from "../rows/row.ts";
import { rowBytes } from "../usage/row-bytes.ts";

export interface RetainedDeletions {
  readonly keys: number;
  readonly keyBytes: number;
  /** About their part of the store's size in use. */
  readonly bytes: number;
}

export const NO_DELETIONS: RetainedDeletions = { keys: 0, keyBytes: 0, bytes: 0 };

/** The index must be compacted at its newest revision. */
export function measureDeletions(index: TreeIndex): RetainedDeletions {
  const keys = index.size - index.live;
  if (keys === 0) return NO_DELETIONS;
  const keyBytes = index.keyBytes - index.liveKeyBytes;
  return { keys, keyBytes, bytes: keys * rowBytes(TOMBSTONE_KEY_BYTES, tombstoneBytes({ length: Math.ceil(keyBytes / keys) })) };
}
