/**
 * Reads, in the background, the rows that a store skipped by opening from a saved index. This
 * detects the same corruption and warms the range cache in the same way as a full open.
 */

import type { Slicer } from "../base/async/slicer.ts";
import type { Revision } from "../base/ids.ts";
import { walkChanges } from "./change-walk.ts";
import { RowCorruptError } from "./errors.ts";
import type { HistoryParts } from "./history.ts";
import { isTombstoneKey, mainOf, rowKeyFrom, subOf } from "./revision.ts";
import { CHECKSUM_BYTES } from "./row.ts";

const READ_ROWS = 1024;
const READ_BYTES = 1 << 20;
const SLICE_ROWS = 128;

export interface UnreadContext {
  /** A compaction was requested since the store was opened. */
  readonly isCompactedSince: () => boolean;
  readonly bytesInUse: number;
}

/** @throws RowCorruptError if a row is altered or missing, or a removed row has reappeared */
export async function readUnread(parts: HistoryParts, upTo: Revision, context: UnreadContext, slicer: Slicer): Promise<void> {
  const { index, rows } = parts;
  const { reader, wire } = rows;
  // If not all rows fit, cache the newest, as a full open does.
  const cacheFrom = upTo * Math.max(0, 1 - wire.bytesMax / context.bytesInUse);
  const walk = walkChanges(rows, { gte: rowKeyFrom(0), lt: rowKeyFrom(upTo + 1) });
  let count = 0;
  try {
    for (let chunk = await walk.next(READ_ROWS, READ_BYTES); chunk.length > 0; chunk = await walk.next(READ_ROWS, READ_BYTES)) {
      slicer.resumed();
      for (const [key, value] of chunk) {
        const main = mainOf(key);
        const sub = subOf(key);
        const tombstone = isTombstoneKey(key);
        reader.read(value, main, sub, tombstone);
        count += 1;
        const name = reader.keyString(value);
        const isNewest = index.seek(name, main, sub);
        // The rows that a compaction removes leave the index first.
        if (!isNewest && !index.isEarlier(name, main, sub) && !context.isCompactedSince())
          throw new RowCorruptError({ main, sub, problem: "was removed, but is there" });
        if (isNewest && !tombstone && main >= cacheFrom && wire.hasRoom && !index.isPlaced(wire.floor))
          index.placed(wire.add(value.subarray(CHECKSUM_BYTES), main));
        if (count % SLICE_ROWS === 0 && slicer.due) await slicer.pause();
      }
      await slicer.pause();
    }
  } finally {
    await walk.close();
  }
}

/** Verifies all written rows; yields the bytes of each slice. @throws RowCorruptError */
export async function* checkRows({ rows }: HistoryParts): AsyncGenerator<number, void, undefined> {
  const walk = walkChanges(rows, { gte: rowKeyFrom(0), lt: rowKeyFrom(rows.recent.writtenUpTo + 1) });
  try {
    for (let chunk = await walk.next(READ_ROWS, READ_BYTES); chunk.length > 0; chunk = await walk.next(READ_ROWS, READ_BYTES)) {
      let bytes = 0;
      for (const [key, value] of chunk) {
        rows.reader.read(value, mainOf(key), subOf(key), isTombstoneKey(key));
        bytes += key.length + value.length;
      }
      yield bytes;
    }
  } finally {
    await walk.close();
  }
}
