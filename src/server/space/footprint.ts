/**
 * Counts the memory that a member's data takes. For a member on a program's heap, this is its
 * usage. Any other is measured, and these figures say how much of that rejecting writes can
 * influence. `npm run suite -- memory` checks them on real processes.
 */
import type { MemoryAmount, OwnMemory } from "../../base/memory-gauge.ts";
import type { MemberBase } from "../member/parts.ts";

/** A lease, user or role: its objects, map entries and row hash. */
const RECORD_BYTES = 700;
/** A lease's deadline row counts as this part of a record. */
const DEADLINE_SHARE = 0.25;
/** A key's entries in the maps of the lessor, besides the key. */
const ATTACHMENT_BYTES = 128;
/** A key's share of the objects of its leaf. */
const KEY_HEAP_BYTES = 8;
/** A leaf has about so many bytes of long keys, and two strings as long as one of them. */
const LEAF_KEY_BYTES = 32 * 1024;
/** A leaf's keys have spare capacity. */
const KEY_CAPACITY = 1.5;
/** A deleted key's slot in the index and its row, besides the key. */
const DELETED_KEY_BYTES = 128;

/** A start and a backup decode all users and roles together, which takes this much more for each. */
const AUTH_COPY_BYTES = 1500;

export interface Footprint extends OwnMemory {
  /** The part of `stored` that cannot be freed before the next write (`retained-deletions.ts`). */
  readonly retained: MemoryAmount;
}

export function footprintOf({ state, config, pool }: Pick<MemberBase, "state" | "config" | "pool">): Footprint {
  const { store, lessor, writer } = state;
  const { size, live, keyBytes, liveKeyBytes } = store.indexSize;
  // The rows of new leases are written seconds later.
  const records = Math.max(lessor.size, writer.smallRowCount - Math.floor(lessor.storedDeadlineCount * (1 - DEADLINE_SHARE)));
  const attachedBytes = lessor.attachedCount * (ATTACHMENT_BYTES + Math.ceil(liveKeyBytes / Math.max(1, live)));
  const deleted = store.retainedDeletions;
  // A cache whose size the user has set never shrinks, so it counts like data.
  const [cacheBytes, fixedBytes] = config.hasFixedCaches === true ? [0, store.caches.bytes] : [store.caches.bytes, 0];
  return {
    stored: {
      heapBytes: records * RECORD_BYTES + attachedBytes + indexHeapBytes(size, keyBytes),
      bufferBytes: store.tableBytes + (config.inMemory ? store.bytesInUse : 0) + fixedBytes,
    },
    retained: {
      heapBytes: indexHeapBytes(deleted.keys, deleted.keyBytes),
      bufferBytes: deleted.keyBytes * KEY_CAPACITY + deleted.keys * DELETED_KEY_BYTES + (config.inMemory ? deleted.bytes : 0),
    },
    cacheBytes,
    inFlightBytes: pool.usedBytes,
  };
}

/** The memory that a start or a backup needs for a short time, besides the footprint. */
export function authCopyBytes({ state: { lessor, writer } }: Pick<MemberBase, "state">): number {
  return Math.max(0, writer.smallRowCount - lessor.size - lessor.storedDeadlineCount) * AUTH_COPY_BYTES;
}

function indexHeapBytes(keys: number, keyBytes: number): number {
  const leaves = Math.min(keys, Math.floor(keyBytes / LEAF_KEY_BYTES));
  return keys * KEY_HEAP_BYTES + 2 * leaves * Math.ceil(keyBytes / Math.max(1, keys));
}
