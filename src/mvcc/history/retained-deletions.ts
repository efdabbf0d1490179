/**
 * A compaction keeps the deletions of its own revision, because a watch from there must see them.
 * After a compaction at the current revision, only another write can make them removable.
 */

import type { TreeIndex } from "../key-index/tree-index.ts";
import { deletionRowBytes } from "../usage/row-bytes.ts";

export interface RetainedDeletions {
  readonly keys: number;
  readonly keyBytes: number;
  /** Their part of `bytesInUse`. Never more, and less than 2 % too low if keys are long. */
  readonly bytes: number;
}

export const NO_DELETIONS: RetainedDeletions = { keys: 0, keyBytes: 0, bytes: 0 };

/** The index must be compacted at its newest revision. */
export function measureDeletions(index: TreeIndex): RetainedDeletions {
  const keys = index.size - index.live;
  if (keys === 0) return NO_DELETIONS;
  const keyBytes = index.keyBytes - index.liveKeyBytes;
  return { keys, keyBytes, bytes: keys * deletionRowBytes(0) + keyBytes };
}
