/** Background reads of a whole store: warming the range cache after a start, and the scrub. */

import type { Slicer } from "../../base/async/slicer.ts";
import type { Revision } from "../../base/ids.ts";
import { walkChanges } from "../rows/change-walk.ts";
import { isTombstoneKey, mainOf, rowKeyFrom, subOf } from "../rows/revision.ts";
import { CHECKSUM_BYTES } from "../rows/row.ts";
import type { HistoryParts } from "./history.ts";

const READ_ROWS = 1024;
const READ_BYTES = 1 << 20;
const SLICE_ROWS = 128;

/**
 * Reads the rows up to `upTo`, or as many of the newest as the cache holds. Reads none if the cache
 * would not keep a row of the average size.
 * @throws RowCorruptError if a row is altered or missing
 */
export async function readUnread(parts: HistoryParts, upTo: Revision, bytesInUse: number, slicer: Slicer): Promise<void> {
  const { index, rows } = parts;
  const { reader, wire } = rows;
  if (!wire.keepsUnread(bytesInUse / rows.list.size)) return;
  const from = Math.floor(upTo * Math.max(0, 1 - wire.unreadBytesMax / Math.max(1, bytesInUse)));
  const walk = walkChanges(rows, { gte: rowKeyFrom(from), lt: rowKeyFrom(upTo + 1) });
  let count = 0;
  let bytes = 0;
  try {
    for (let chunk = await walk.next(READ_ROWS, READ_BYTES); chunk.length > 0; chunk = await walk.next(READ_ROWS, READ_BYTES)) {
      slicer.resumed();
      for (const [key, value] of chunk) {
        const main = mainOf(key);
        const sub = subOf(key);
        const tombstone = isTombstoneKey(key);
        reader.read(value, main, sub, tombstone);
        count += 1;
        if (
          !tombstone &&
          wire.hasRoom &&
          wire.bytes < wire.unreadBytesMax &&
          index.seek(reader.keyString(value), main, sub) &&
          index.placeFound < wire.floor
        ) {
          index.placed(wire.add(value.subarray(CHECKSUM_BYTES), main));
        }
        if (count % SLICE_ROWS === 0 && slicer.due) await slicer.pause();
      }
      // The estimate above assumes revisions of equal size.
      for (const [, value] of chunk) bytes += value.length;
      if (bytes > 2 * wire.unreadBytesMax) return;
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
