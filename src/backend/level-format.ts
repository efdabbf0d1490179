/** What LevelDB's tables are made of: doc/table_format.md of LevelDB. */

export const TABLE = /\.(ldb|sst)$/;
export const FOOTER_BYTES = 48;
/** The last four bytes of a table that is complete. */
export const FOOTER_END = 0xdb477524;
/** Compression and checksum behind each block. */
export const TRAILER_BYTES = 5;
/** Behind a key of a table: the kind of the write and its number. */
export const KEY_END_BYTES = 8;
/** The kind of write that is no deletion. */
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
