/**
 * Row keys (layout: src/storage/formats.md, "MVCC rows"). Numbers are big-endian, so keys sort
 * in the order of the changes:
 *
 *     "k", main revision (8 bytes), sub revision (4 bytes), "t" for a deletion
 *
 * etcd stores and hashes the same key in this form:
 *
 *     main (8 bytes), "_", sub (8 bytes), "t" for a deletion
 */

import { readUint32, readUint64, writeUint32, writeUint64 } from "../../base/bytes/big-endian.ts";
import type { ByteArena } from "../../base/bytes/byte-arena.ts";
import type { Revision } from "../../base/ids.ts";
import { RowSpace } from "../../storage/backend/row-spaces.ts";

/** Position of one change: revision and its number inside the revision. */
export interface RevisionPosition {
  readonly main: Revision;
  readonly sub: number;
  /** Where the range cache may still have the key-value. */
  readonly place?: number;
}

const TWO_32 = 0x100000000;
const TOMBSTONE_MARK = 0x74; // "t"

export const ROW_KEY_BYTES = 13;
export const TOMBSTONE_KEY_BYTES = 14;
/** A sub revision takes four bytes. */
export const SUB_MAX = TWO_32 - 1;

export function writePosition(key: Uint8Array, main: number, sub: number): void {
  key[0] = RowSpace.revision;
  writeUint64(key, 1, main);
  writeUint32(key, 9, sub);
}

/**
 * {@link rowKey} allocated in an arena, for keys passed to native code in bulk. V8 moves a small
 * array off the heap when native code reads it, which takes four allocations. For a million keys
 * these are all freed in one garbage collection, and the C library's next large allocation then
 * spends 50 ms coalescing them.
 */
export function rowKeyIn(arena: ByteArena, main: number, sub: number): Uint8Array {
  const key = arena.take(ROW_KEY_BYTES);
  writePosition(key, main, sub);
  return key;
}

export function rowKey(main: number, sub: number): Uint8Array {
  const key = new Uint8Array(ROW_KEY_BYTES);
  writePosition(key, main, sub);
  return key;
}

/** {@link tombstoneKey}, as `rowKeyIn`. */
export function tombstoneKeyIn(arena: ByteArena, main: number, sub: number): Uint8Array {
  return asTombstone(arena.take(TOMBSTONE_KEY_BYTES), main, sub);
}

export function tombstoneKey(main: number, sub: number): Uint8Array {
  return asTombstone(new Uint8Array(TOMBSTONE_KEY_BYTES), main, sub);
}

function asTombstone(key: Uint8Array, main: number, sub: number): Uint8Array {
  writePosition(key, main, sub);
  key[ROW_KEY_BYTES] = TOMBSTONE_MARK;
  return key;
}

/** The first key that the changes from `main` on can have. */
export function rowKeyFrom(main: number): Uint8Array {
  return rowKey(main, 0);
}

/** True if `key` is a row key of either kind. */
export function isRowKey(key: Uint8Array): boolean {
  return (
    key[0] === RowSpace.revision &&
    (key.length === ROW_KEY_BYTES || (key.length === TOMBSTONE_KEY_BYTES && key[ROW_KEY_BYTES] === TOMBSTONE_MARK))
  );
}

export function mainOf(key: Uint8Array): number {
  return readUint64(key, 1);
}

export function subOf(key: Uint8Array): number {
  return readUint32(key, 9);
}

export function isTombstoneKey(key: Uint8Array): boolean {
  return key.length === TOMBSTONE_KEY_BYTES;
}

/**
 * The key of a change as etcd stores it: what HashKV hashes. `into` must have 18 bytes; the result
 * is a view of it.
 */
export function hashedKey(into: Uint8Array, main: number, sub: number, tombstone: boolean): Uint8Array {
  writeUint64(into, 0, main);
  into[8] = 0x5f; // "_"
  writeUint64(into, 9, sub);
  if (tombstone) into[17] = TOMBSTONE_MARK;
  const length = tombstone ? 18 : 17;
  // A view costs more than all of the above.
  return into.length === length ? into : into.subarray(0, length);
}
