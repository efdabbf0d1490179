/** The size of a row as `bytesInUse` counts it, without reading the row. */
import { ROW_KEY_BYTES, TOMBSTONE_KEY_BYTES } from "../rows/revision.ts";
import { CHECKSUM_BYTES, tombstoneBytes } from "../rows/row.ts";
import type { Rows } from "../rows/rows.ts";

/** Counted for every row besides its key and value. */
const ROW_OVERHEAD_BYTES = 16;

export function rowBytes(keyBytes: number, valueBytes: number): number {
  return keyBytes + valueBytes + ROW_OVERHEAD_BYTES;
}

/** The put may belong to the request that is being executed. */
export function putRowBytes(rows: Rows, main: number, sub: number): number {
  const open = main === rows.openMain ? rows.open?.changeAt(sub)?.pair : undefined;
  return rowBytes(ROW_KEY_BYTES, CHECKSUM_BYTES + (open?.wireLength ?? rows.bytesAt(main, sub)));
}

export function deletionRowBytes(keyLength: number): number {
  return rowBytes(TOMBSTONE_KEY_BYTES, tombstoneBytes({ length: keyLength }));
}
