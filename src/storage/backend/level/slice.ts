/**
 * Reads one slice of rows with a short-lived LevelDB iterator. The native iterator keeps a copy of
 * its last read, and capacity for as many rows, until a full garbage collection. The runtime does
 * not see that memory, so a naive scan would end with the whole store in memory.
 */
import type { Level } from "level";
import type { BackendRange, BackendRow } from "../backend.ts";

const SLICE_BYTES = 512 << 10;
const SLICE_ROWS = 4000;
/** Rows per thread pool job. The iterator retains 64 bytes for each. */
const JOB_ROWS = 256;
/** A retained copy up to this size is not worth another job to free. */
const LEFT_BYTES_MAX = 8 << 10;

interface RowIterator {
  nextv(rows: number): Promise<BackendRow[]>;
  seek(key: Uint8Array): void;
  close(): Promise<void>;
}

/** The first rows of the range, up to `limit` and about 512 KiB; none at the end. */
export async function readSlice(
  db: Pick<Level<Uint8Array, Uint8Array>, "iterator">,
  range: BackendRange,
  limit: number,
): Promise<BackendRow[]> {
  const { gte, lt } = range;
  const end = new AbortController();
  const options = {
    gte,
    ...(lt === undefined ? {} : { lt }),
    highWaterMarkBytes: SLICE_BYTES,
    signal: end.signal,
  };
  const iterator = db.iterator(options) as unknown as RowIterator;
  try {
    const rowsMax = Math.min(limit, SLICE_ROWS);
    const rows: BackendRow[] = [];
    let bytes = 0;
    while (rows.length < rowsMax && bytes < SLICE_BYTES) {
      const some = await iterator.nextv(Math.min(JOB_ROWS, rowsMax - rows.length));
      if (some.length === 0) break;
      for (const row of some) {
        bytes += row[0].length + row[1].length;
        rows.push(row);
      }
    }
    if (bytes > LEFT_BYTES_MAX) await dropCopy(iterator, (rows.at(-1) as BackendRow)[0], end);
    return rows;
  } finally {
    await iterator.close();
  }
}

/**
 * Frees the iterator's copy. Only a read does that. A read that is aborted in time copies nothing,
 * and otherwise one row. An exhausted iterator starts no read, so it first seeks back to a row.
 */
async function dropCopy(iterator: RowIterator, key: Uint8Array, end: AbortController): Promise<void> {
  iterator.seek(key);
  const read = iterator.nextv(1);
  end.abort(null);
  await Promise.allSettled([read]);
}
