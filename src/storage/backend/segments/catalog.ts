/**
 * The catalog is a small key-value store (LevelDB, in production) that says what a store consists
 * of: its sealed segments with their deleted rows, its active segment, and all rows that are not
 * kept in segments. It is read once, when the store is opened, and changed one atomic and durable
 * batch at a time.
 */
import { readUint32, writeUint32 } from "../../../base/bytes/big-endian.ts";
import { concatBytes, crc32, EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import type { Backend, BackendBatch, BackendOperation } from "../backend.ts";
import { createBatch } from "../batch.ts";
import { BackendCorruptError } from "../errors.ts";
import { slicesOf } from "../slices.ts";
import type { Footer, Segment } from "./segment.ts";

/** The first byte of a key. */
const HEAD = 0x68; // "h"
const ROW = 0x72; // "r"
const SEGMENT = 0x73; // "s"
const FOOTER_BYTES = 12;
/** About two milliseconds of work. */
const SLICE_ROWS = 512;

export interface CatalogHead {
  readonly activeId: number;
  /** So much of the active segment was durable when the catalog was saved. */
  readonly syncedBytes: number;
  /** No segment has this id or a higher one. */
  readonly nextId: number;
  /**
   * Undefined in store format 2. Otherwise the first segment that was begun in format 3, or 0. A
   * member that is rolled back converts those before it, so it never exceeds `activeId`.
   */
  readonly lz4FromId: number | undefined;
}

export interface SealedRecord {
  readonly id: number;
  readonly footer: Footer;
  /** See `RowTable.deletions`. */
  readonly deletions: Uint8Array;
}

export interface CatalogContents {
  /** Undefined if the catalog was never saved. */
  head: CatalogHead | undefined;
  readonly sealed: SealedRecord[];
}

export interface CatalogChanges {
  readonly head: CatalogHead;
  readonly rows: Iterable<BackendOperation>;
  /** New, or with more deleted rows. */
  readonly sealed: Iterable<Segment>;
  readonly dropped: Iterable<Segment>;
}

/**
 * Passes the rows that are not kept in segments to `onRows`, a slice at a time. `onDamage` may
 * return, to skip the damaged record. @throws BackendCorruptError
 */
export async function loadCatalog(
  catalog: Backend,
  onRows?: (rows: BackendBatch) => Promise<void> | void,
  onDamage: () => void = throwDamage,
): Promise<CatalogContents> {
  const contents: CatalogContents = { head: undefined, sealed: [] };
  let hasRows = false;
  for await (const records of slicesOf(catalog, { gte: EMPTY_BYTES })) {
    const rows = createBatch();
    for (const [key, record] of records) {
      const value = record.subarray(4);
      const field = (n: number): number => readUint32(value, 4 * n);
      if (record.length < 4 || readUint32(record, 0) !== crc32(value, crc32(key))) onDamage();
      else if (key[0] === ROW) rows.put(key.subarray(1), value);
      else if (key[0] === SEGMENT) {
        const footer = { offset: field(0), length: field(1), checksum: field(2) };
        contents.sealed.push({ id: readUint32(key, 1), footer, deletions: value.subarray(FOOTER_BYTES) });
      } else if (key[0] === HEAD && (field(0) === 2 || field(0) === 3)) {
        contents.head = { activeId: field(1), syncedBytes: field(2), nextId: field(3), lz4FromId: field(0) === 3 ? field(4) : undefined };
      } else {
        const message = `the store has a format of a later holdfast: start that version, or restore a backup`;
        throw new EtcdError("later-version", GrpcCode.FailedPrecondition, message);
      }
    }
    if (rows.operations.length === 0) continue;
    hasRows = true;
    await onRows?.(rows);
  }
  if (contents.head === undefined && (contents.sealed.length > 0 || hasRows)) onDamage();
  return contents;
}

/** `yieldNow` is called between slices. The changes must stay as they are meanwhile. */
export async function encodeChanges({ head, rows, sealed, dropped }: CatalogChanges, yieldNow: () => Promise<void>): Promise<BackendBatch> {
  const batch = createBatch();
  const put = (key: Uint8Array, value: Uint8Array): void => batch.put(key, concatBytes([numbers(crc32(value, crc32(key))), value]));
  const { activeId, syncedBytes, nextId, lz4FromId } = head;
  const fields = [activeId, syncedBytes, nextId];
  put(Uint8Array.of(HEAD), lz4FromId === undefined ? numbers(2, ...fields) : numbers(3, ...fields, lz4FromId));
  for (const row of rows) {
    if (row.type === "put") put(keyOf(ROW, row.key), row.value);
    else batch.delete(keyOf(ROW, row.key));
    if (batch.operations.length % SLICE_ROWS === 0) await yieldNow();
  }
  for (const { id, footer, table } of sealed) {
    const { offset, length, checksum } = footer as Footer;
    put(keyOf(SEGMENT, numbers(id)), concatBytes([numbers(offset, length, checksum), table.deletions()]));
  }
  for (const { id } of dropped) batch.delete(keyOf(SEGMENT, numbers(id)));
  return batch;
}

function keyOf(kind: number, rest: Uint8Array): Uint8Array {
  return concatBytes([Uint8Array.of(kind), rest]);
}

function numbers(...values: number[]): Uint8Array {
  const bytes = new Uint8Array(4 * values.length);
  for (const [i, value] of values.entries()) writeUint32(bytes, 4 * i, value);
  return bytes;
}

function throwDamage(): never {
  throw new BackendCorruptError(new Error("a record of the catalog is damaged or missing"));
}
