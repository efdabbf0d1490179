/**
 * Rows in the form in which etcd keeps them, for backups that etcd's own tools read and for
 * restoring etcd's: the revision key of 17 or 18 bytes, and the bare KeyValue message without our
 * checksum. The order of the keys is the same in both forms.
 */

import { readUint64 } from "../../base/bytes/big-endian.ts";
import { ByteArena } from "../../base/bytes/byte-arena.ts";
import type { LeaseId, Revision } from "../../base/ids.ts";
import { RowSpace } from "../../storage/backend/row-spaces.ts";
import { RowCorruptError } from "../errors.ts";
import { hashedKey, isRowKey, isTombstoneKey, mainOf, rowKeyIn, SUB_MAX, subOf, tombstoneKeyIn } from "../rows/revision.ts";
import { CHECKSUM_BYTES, RowReader, sealRow } from "../rows/row.ts";
import { COMPACT_ASKED_KEY, COMPACT_FINISHED_KEY, decodeMark, encodeMark } from "./compaction.ts";

/** The key range of all revision rows, for the backend's `iterate`. */
export const REVISION_ROWS: { readonly gte: Uint8Array; readonly lt: Uint8Array } = {
  gte: Uint8Array.of(RowSpace.revision),
  lt: Uint8Array.of(RowSpace.revision + 1),
};

/** Keys and codec of the rows that say how far compactions have come. */
export const compactionMarks = {
  askedKey: COMPACT_ASKED_KEY,
  finishedKey: COMPACT_FINISHED_KEY,
  encode: encodeMark,
  /** -1 for no row. @throws RowCorruptError */
  decode: decodeMark,
} as const;

const REVISION_KEY_BYTES = 17;
const TOMBSTONE_KEY_BYTES = 18;
const SEPARATOR = 0x5f; // "_"
const TOMBSTONE_MARK = 0x74; // "t"

/** `main`, "_", `sub`: the form of a revision outside the store's rows, too. */
export function revisionKey(main: Revision, sub: number, tombstone: boolean): Uint8Array {
  return hashedKey(new Uint8Array(tombstone ? TOMBSTONE_KEY_BYTES : REVISION_KEY_BYTES), main, sub, tombstone);
}

/** Parses a revision key. Undefined if the bytes are not one. */
export function parseRevisionKey(key: Uint8Array): { main: Revision; sub: number; tombstone: boolean } | undefined {
  const tombstone = key.length === TOMBSTONE_KEY_BYTES && key[REVISION_KEY_BYTES] === TOMBSTONE_MARK;
  if ((key.length !== REVISION_KEY_BYTES && !tombstone) || key[8] !== SEPARATOR) return undefined;
  const main = readUint64(key, 0);
  const sub = readUint64(key, 9);
  // Rounded when above 2^53, but never to something below it.
  if (main > Number.MAX_SAFE_INTEGER || sub > SUB_MAX) return undefined;
  return { main, sub, tombstone };
}

/**
 * One row, in both directions. The fields hold the last row ("registers"): a walk over millions of
 * rows makes no objects for them.
 */
export class EtcdRows {
  main: Revision = 0;
  sub = 0;
  tombstone = false;
  readonly #reader = new RowReader();
  readonly #arena = new ByteArena();

  /** @throws RowCorruptError when the stored row is not as it was written */
  check(key: Uint8Array, value: Uint8Array): void {
    this.#place(mainOf(key), subOf(key), isTombstoneKey(key));
    if (!isRowKey(key)) throw new RowCorruptError({ main: this.main, sub: this.sub, problem: "has an odd key" });
    this.#reader.read(value, this.main, this.sub, this.tombstone);
  }

  /** The stored row as etcd's pair; views of `value`. @throws as `check` */
  toEtcd(key: Uint8Array, value: Uint8Array): readonly [Uint8Array, Uint8Array] {
    this.check(key, value);
    return [revisionKey(this.main, this.sub, this.tombstone), value.subarray(CHECKSUM_BYTES)];
  }

  /**
   * Reads etcd's pair into the fields. @throws RowCorruptError when it is not a change as etcd
   * stores it
   */
  checkEtcd(key: Uint8Array, value: Uint8Array): void {
    const revision = parseRevisionKey(key);
    if (revision === undefined) throw new RowCorruptError({ main: 0, sub: 0, problem: "has an odd key" });
    const { main, sub, tombstone } = revision;
    this.#place(main, sub, tombstone);
    this.#reader.readMessage(value, 0, value.length, main, sub, tombstone);
  }

  /** Converts etcd's key and value to a holdfast row, by copying. @throws as `checkEtcd` */
  fromEtcd(key: Uint8Array, value: Uint8Array): readonly [Uint8Array, Uint8Array] {
    this.checkEtcd(key, value);
    const { main, sub, tombstone } = this;
    const arena = this.#arena;
    return [tombstone ? tombstoneKeyIn(arena, main, sub) : rowKeyIn(arena, main, sub), sealRow(arena, value, main, sub, tombstone)];
  }

  /** Lease of the row that was handled last; 0n for none. */
  get lease(): LeaseId {
    return this.#reader.lease as LeaseId;
  }

  /** The key of the row that was handled last, from the value that was passed in. */
  keyString(row: Uint8Array): string {
    return this.#reader.keyString(row);
  }

  #place(main: Revision, sub: number, tombstone: boolean): void {
    this.main = main;
    this.sub = sub;
    this.tombstone = tombstone;
  }
}
