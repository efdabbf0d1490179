/**
 * The records in an object's blocks (src/storage/formats.md, "Continuous backup"). Their keys
 * and values are rows of the store.
 */

import { readUint32, readUint64, writeUint32, writeUint64 } from "../../../base/bytes/big-endian.ts";
import { allocateBytes, EMPTY_BYTES, equalBytes } from "../../../base/bytes/bytes.ts";
import type { LogIndex, Revision } from "../../../base/ids.ts";
import { bumpMark, compactionMarks } from "../../../mvcc/index.ts";
import { CLUSTER_VERSION_KEY } from "../../../server/state/meta-rows.ts";
import { FORMAT_3_KEY, isLinkKey, RowSpace } from "../../../storage/backend/index.ts";

export const RecordKind = {
  /** The following records, up to the next mark, took effect atomically. */
  mark: 1,
  put: 2,
  delete: 3,
  /** A put that has no effect if the row exists. */
  putIfAbsent: 4,
  /** Deletes all rows except revisions. */
  reset: 5,
} as const;

/** The state after the records that follow it. */
export interface Mark {
  readonly index: LogIndex;
  readonly revision: Revision;
  /** In ms since 1970: when the member applied the entry. Never before its commit. */
  readonly timeMs: number;
}

export const RECORD_HEADER_BYTES = 9;
const MARK_VALUE_BYTES = 24;
export const MARK_BYTES: number = RECORD_HEADER_BYTES + MARK_VALUE_BYTES;
export const BLOCK_BYTES: number = 256 * 1024;

const META_KEYS = [compactionMarks.askedKey, bumpMark.key, CLUSTER_VERSION_KEY, FORMAT_3_KEY];

/** Members, alarms and the progress of compactions belong to the old cluster, and are left out. */
export function isArchived(key: Uint8Array): boolean {
  const space = key[0];
  if (space === RowSpace.revision) return !isLinkKey(key);
  return (
    space === RowSpace.lease || space === RowSpace.deadline || space === RowSpace.auth || META_KEYS.some((one) => equalBytes(one, key))
  );
}

export function isRevision(record: RecordReader): boolean {
  return record.kind === RecordKind.put && record.key[0] === RowSpace.revision;
}

/** A block that is being filled. Written bytes never change. */
export class Block {
  readonly #bytes: Uint8Array;
  #used = 0;

  constructor(bytesMin = 0) {
    this.#bytes = allocateBytes(Math.max(BLOCK_BYTES, bytesMin));
  }

  get capacity(): number {
    return this.#bytes.length;
  }

  get bytes(): Uint8Array {
    return this.#bytes.subarray(0, this.#used);
  }

  fits(bytes: number): boolean {
    return this.#used + bytes <= this.#bytes.length;
  }

  add(kind: number, key: Uint8Array, value: Uint8Array): void {
    const at = this.#begin(kind, key.length, value.length);
    this.#bytes.set(key, at);
    this.#bytes.set(value, at + key.length);
  }

  addMark({ index, revision, timeMs }: Mark): void {
    const at = this.#begin(RecordKind.mark, 0, MARK_VALUE_BYTES);
    writeUint64(this.#bytes, at, index);
    writeUint64(this.#bytes, at + 8, revision);
    writeUint64(this.#bytes, at + 16, timeMs);
  }

  #begin(kind: number, keyBytes: number, valueBytes: number): number {
    const at = this.#used;
    this.#bytes[at] = kind;
    writeUint32(this.#bytes, at + 1, keyBytes);
    writeUint32(this.#bytes, at + 5, valueBytes);
    this.#used += RECORD_HEADER_BYTES + keyBytes + valueBytes;
    return at + RECORD_HEADER_BYTES;
  }
}

/** Packs records into blocks. */
export class BlockWriter {
  #block = new Block();
  #full: Uint8Array[] = [];

  add(kind: number, key: Uint8Array = EMPTY_BYTES, value: Uint8Array = EMPTY_BYTES): void {
    this.#reserve(RECORD_HEADER_BYTES + key.length + value.length).add(kind, key, value);
  }

  addMark(mark: Mark): void {
    this.#reserve(MARK_BYTES).addMark(mark);
  }

  get hasFull(): boolean {
    return this.#full.length > 0;
  }

  takeFull(): Uint8Array[] {
    return this.#full.splice(0);
  }

  finish(): Uint8Array[] {
    return [...this.takeFull(), this.#block.bytes];
  }

  #reserve(bytes: number): Block {
    if (!this.#block.fits(bytes)) {
      this.#full.push(this.#block.bytes);
      this.#block = new Block(bytes);
    }
    return this.#block;
  }
}

/** Walks the records of one block. The getters describe the current record, and return views. */
export class RecordReader {
  /** The offsets of the current record in the block. */
  start = 0;
  end = 0;
  readonly #bytes: Uint8Array;
  #valueAt = 0;

  constructor(block: Uint8Array) {
    this.#bytes = block;
  }

  /** False at the end. @throws RangeError for a record that exceeds the block */
  next(): boolean {
    const bytes = this.#bytes;
    this.start = this.end;
    if (this.start === bytes.length) return false;
    this.#valueAt = this.start + RECORD_HEADER_BYTES + readUint32(bytes, this.start + 1);
    this.end = this.#valueAt + readUint32(bytes, this.start + 5);
    if (!(this.end <= bytes.length)) throw new RangeError("a record exceeds its block");
    return true;
  }

  get kind(): number {
    return this.#bytes[this.start] as number;
  }

  get key(): Uint8Array {
    return this.#bytes.subarray(this.start + RECORD_HEADER_BYTES, this.#valueAt);
  }

  get value(): Uint8Array {
    return this.#bytes.subarray(this.#valueAt, this.end);
  }

  get mark(): Mark {
    const [bytes, at] = [this.#bytes, this.#valueAt];
    return { index: readUint64(bytes, at), revision: readUint64(bytes, at + 8), timeMs: readUint64(bytes, at + 16) };
  }
}
