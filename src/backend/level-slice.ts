/**
 * Some rows of LevelDB, by an iterator of their own. Its native side keeps a copy of what it read last, and room for as many rows, until a full garbage collection, of
 * which the runtime sees no need: left to itself, a walk over a store would end with all of it in memory.
 */
import type { Level } from "level";
import { EMPTY_BYTES } from "../base/bytes.ts";
import type { BackendRange, BackendRow } from "./backend.ts";

const SLICE_BYTES = 512 << 10;
const SLICE_ROWS = 4000;
/** Rows per job of the thread pool. Their room stays behind: 64 bytes each. */
const JOB_ROWS = 256;
/** So much is not worth another job. */
const LEFT_BYTES_MAX = 8 << 10;

interface RowIterator {
  nextv(rows: number): Promise<[Uint8Array, Uint8Array | undefined][]>;
  seek(key: Uint8Array): void;
  close(): Promise<void>;
}

/** The first rows of the range, up to `limit` and about 512 KiB; none at the end. */
export async function readSlice(
  db: Pick<Level<Uint8Array, Uint8Array>, "iterator">,
  range: BackendRange,
  limit: number,
): Promise<BackendRow[]> {
  const { gte, lt, reverse = false, keysOnly = false } = range;
  const end = new AbortController();
  const options = {
    gte,
    ...(lt === undefined ? {} : { lt }),
    reverse,
    values: !keysOnly,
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
        row[1] ??= EMPTY_BYTES;
        bytes += row[0].length + row[1].length;
        rows.push(row as BackendRow);
      }
    }
    if (bytes > LEFT_BYTES_MAX) await dropCopy(iterator, (rows.at(-1) as BackendRow)[0], end);
    return rows;
  } finally {
    await iterator.close();
  }
}

/** Only a read drops it, and one that is aborted in time makes no other; else it keeps one row. At its end an iterator does not even begin one, so it is put back to a row. */
async function dropCopy(iterator: RowIterator, key: Uint8Array, end: AbortController): Promise<void> {
  iterator.seek(key);
  const read = iterator.nextv(1);
  end.abort(null);
  await Promise.allSettled([read]);
}
