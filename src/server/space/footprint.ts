/**
 * The memory that a member's stored data takes, and the memory that removing it will take.
 *
 * The gauge measures the whole thread. These figures say how much of that rejecting writes can
 * influence, and how much must stay free. `npm run suite -- memory` checks them on real processes.
 */
import type { MemoryAmount } from "../../base/memory-gauge.ts";
import type { State } from "../state/state.ts";

/** A lease, user or role: its objects, map entries and row hash. */
const RECORD_BYTES = 700;
/** A lease's deadline row counts as this part of a record. */
const DEADLINE_SHARE = 0.25;
/** A start and a backup hold each record's row, in several forms, beside the record. */
const RECORD_COPY: MemoryAmount = { heapBytes: 600, bufferBytes: 1000 };
/** A backup streams the leases, but decodes and encodes all users and roles together. */
const AUTH_COPY_HEAP_BYTES = 1400;
/** A key's entries in the maps of the lessor, besides the key. A start builds them twice. */
const ATTACHMENT_BYTES = 128;
/** A key's share of the objects of its leaf. */
const KEY_HEAP_BYTES = 8;
/** A row in the row list and in the table of its segment. */
const ROW_BYTES = 32;
/** Deleting a key adds a row, a history and an entry in `PackedPositions`, besides the key. */
const DELETION_BYTES = 128;

export interface Footprint {
  readonly held: MemoryAmount;
  /** The part of `held` that cannot be freed before the next write (`retained-deletions.ts`). */
  readonly retained: MemoryAmount;
  /** For deleting everything, for a backup and for a restart. */
  readonly reserve: MemoryAmount;
}

export function footprintOf({ store, lessor, writer }: State, inMemory: boolean): Footprint {
  const { size, live, keyBytes, columnBytes } = store.indexSize;
  const deadlines = lessor.storedDeadlineCount;
  const authRecords = Math.max(0, writer.smallRowCount - lessor.size - deadlines);
  const records = writer.smallRowCount - Math.floor(deadlines * (1 - DEADLINE_SHARE));
  const deleted = store.retainedDeletions;
  return {
    held: {
      heapBytes: records * RECORD_BYTES + lessor.attachedCount * (ATTACHMENT_BYTES + meanKeyBytes(store)) + size * KEY_HEAP_BYTES,
      bufferBytes: keyBytes + columnBytes + store.rowCount * ROW_BYTES + (inMemory ? store.bytesInUse : 0),
    },
    retained: {
      heapBytes: deleted.keys * KEY_HEAP_BYTES,
      bufferBytes:
        deleted.keyBytes + deleted.keys * (Math.floor(columnBytes / Math.max(1, size)) + ROW_BYTES) + (inMemory ? deleted.bytes : 0),
    },
    reserve: {
      heapBytes: records * RECORD_COPY.heapBytes + authRecords * AUTH_COPY_HEAP_BYTES + lessor.attachedCount * ATTACHMENT_BYTES,
      bufferBytes: records * RECORD_COPY.bufferBytes + deletionBytes(store, live),
    },
  };
}

export function deletionBytes(store: State["store"], keys: number): number {
  return keys * (DELETION_BYTES + meanKeyBytes(store));
}

/** Of the live keys, so that deleting long keys releases their whole reserve. */
function meanKeyBytes({ indexSize }: State["store"]): number {
  return Math.ceil(indexSize.liveKeyBytes / Math.max(1, indexSize.live));
}
