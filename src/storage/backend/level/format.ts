/** What LevelDB's tables are made of: doc/table_format.md of LevelDB. */
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { crc32c } from "../../../base/bytes/crc32c.ts";

export const LOG = /^\d+\.log$/;
export const TABLE = /\.(ldb|sst)$/;
export const FOOTER_BYTES = 48;
/** The last four bytes of a table that is complete. */
export const FOOTER_END = 0xdb477524;
/** The four bytes before them. */
export const FOOTER_MAGIC = 0x8b80fb57;
/** The compression type and checksum after each block. */
export const TRAILER_BYTES = 5;
/** The suffix of a key in a table: the write's type and sequence number. */
export const KEY_END_BYTES = 8;
/** The write type of a put. */
export const VALUE = 1;

export interface Handle {
  readonly offset: number;
  readonly length: number;
}

export class Cursor {
  readonly bytes: Uint8Array;
  at: number;

  constructor(bytes: Uint8Array, at = 0) {
    this.bytes = bytes;
    this.at = at;
  }

  number(): number {
    let value = 0;
    for (let factor = 1; ; factor *= 128) {
      const byte = this.bytes[this.at] ?? 0;
      this.at += 1;
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value;
    }
  }

  take(length: number): Uint8Array {
    this.at += length;
    return this.bytes.subarray(this.at - length, this.at);
  }

  handle(): Handle {
    return { offset: this.number(), length: this.number() };
  }
}

export function uint32(bytes: Uint8Array, at: number): number {
  return (
    ((bytes[at] as number) | ((bytes[at + 1] as number) << 8) | ((bytes[at + 2] as number) << 16) | ((bytes[at + 3] as number) << 24)) >>> 0
  );
}

/**
 * The keys and values of a block. Keys are prefix-compressed except at the restart points listed at
 * the block's end, so reading can resume at each restart point after damage.
 */
export function* entriesOf(block: Uint8Array): Generator<readonly [Uint8Array, Uint8Array]> {
  const count = block.length < 4 ? 0 : uint32(block, block.length - 4);
  const end = block.length - 4 - 4 * count;
  for (let i = 0; i < count && end > 0; i += 1) {
    const from = uint32(block, end + 4 * i);
    const to = i + 1 < count ? uint32(block, end + 4 * (i + 1)) : end;
    if (to > end) continue;
    const cursor = new Cursor(block, from);
    let key: Uint8Array = EMPTY_BYTES;
    while (cursor.at < to) {
      const shared = cursor.number();
      const own = cursor.number();
      const length = cursor.number();
      if (shared > key.length || cursor.at + own + length > to) break;
      key = Buffer.concat([key.subarray(0, shared), cursor.take(own)]);
      yield [key, cursor.take(length)];
    }
  }
}

/** True if the block of that length at `from`, and its trailer, are as they were written. */
export function isIntactBlock(bytes: Uint8Array, from: number, length: number): boolean {
  const end = from + length;
  return end + TRAILER_BYTES <= bytes.length && bytes[end] === 0 && maskedSum(bytes, from, end + 1) === uint32(bytes, end + 1);
}

export function maskedSum(bytes: Uint8Array, from: number, to: number): number {
  return masked(crc32c(bytes, 0, from, to));
}

/** LevelDB masks its CRCs, because they are often part of data that is checksummed again. */
export function masked(sum: number): number {
  return (((sum >>> 15) | (sum << 17)) + 0xa282ead8) >>> 0;
}
