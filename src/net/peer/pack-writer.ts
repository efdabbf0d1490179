import { writeUint32 } from "../../base/bytes/big-endian.ts";
import { allocateBytes } from "../../base/bytes/bytes.ts";

/** Messages are small and many: they share pieces of memory of this size. */
const SLAB_BYTES = 16 << 10;

/**
 * Writes the part of MessagePack that peer frames use, each value in the one form that PackReader
 * takes (docs/internals/peer-protocol.md, "Records"). `start` says how long the result can become,
 * `finish` gives it; what it gave is never written to again. Ranges are the caller's business.
 */
export class PackWriter {
  #slab: Uint8Array = new Uint8Array(0);
  #view = new DataView(this.#slab.buffer);
  #from = 0;
  #at = 0;

  /** `headerBytes` are left free in front, and are part of the result. */
  start(bytesMax: number, headerBytes: number): void {
    const needed = headerBytes + bytesMax;
    if (needed > this.#slab.length - this.#at) {
      this.#slab = allocateBytes(Math.max(SLAB_BYTES, needed));
      this.#view = new DataView(this.#slab.buffer);
      this.#at = 0;
    }
    this.#from = this.#at;
    this.#at += headerBytes;
  }

  /** Runs `write` on the caller's memory instead of `start` and `finish`, and returns the result. */
  writeIn(memory: Uint8Array, headerBytes: number, write: () => void): Uint8Array {
    const [slab, view, at] = [this.#slab, this.#view, this.#at];
    this.#slab = memory;
    this.#view = new DataView(memory.buffer, memory.byteOffset, memory.length);
    this.#at = headerBytes;
    try {
      write();
      return memory.subarray(0, this.#at);
    } finally {
      [this.#slab, this.#view, this.#at] = [slab, view, at];
    }
  }

  finish(): Uint8Array {
    return this.#slab.subarray(this.#from, this.#at);
  }

  /** A whole number in [0, 2^53). */
  counter(value: number): void {
    const slab = this.#slab;
    const at = this.#at;
    if (value < 0x40) {
      slab[at] = value;
      this.#at = at + 1;
    } else if (value < 0x100) {
      slab[at] = 0xcc;
      slab[at + 1] = value;
      this.#at = at + 2;
    } else if (value < 0x10000) {
      slab[at] = 0xcd;
      slab[at + 1] = value >>> 8;
      slab[at + 2] = value;
      this.#at = at + 3;
    } else if (value < 0x100000000) {
      slab[at] = 0xce;
      writeUint32(slab, at + 1, value);
      this.#at = at + 5;
    } else {
      slab[at] = 0xcb;
      this.#view.setFloat64(at + 1, value);
      this.#at = at + 9;
    }
  }

  /** 64 bits. */
  id(value: bigint): void {
    const at = this.#at;
    this.#view.setBigUint64(at + 1, value);
    // As a signed number where that is the same.
    this.#slab[at] = (this.#slab[at + 1] as number) < 0x80 ? 0xd3 : 0xcf;
    this.#at = at + 9;
  }

  flag(value: boolean): void {
    this.#slab[this.#at++] = value ? 0xc3 : 0xc2;
  }

  bytes(value: Uint8Array): void {
    const slab = this.#slab;
    const { length } = value;
    let at = this.#at;
    if (length < 0x100) {
      slab[at] = 0xc4;
      slab[at + 1] = length;
      at += 2;
    } else if (length < 0x10000) {
      slab[at] = 0xc5;
      slab[at + 1] = length >>> 8;
      slab[at + 2] = length;
      at += 3;
    } else {
      slab[at] = 0xc6;
      writeUint32(slab, at + 1, length);
      at += 5;
    }
    slab.set(value, at);
    this.#at = at + length;
  }

  /** Before so many values. */
  array(length: number): void {
    const slab = this.#slab;
    const at = this.#at;
    if (length < 0x10) {
      slab[at] = 0x90 + length;
      this.#at = at + 1;
    } else if (length < 0x10000) {
      slab[at] = 0xdc;
      slab[at + 1] = length >>> 8;
      slab[at + 2] = length;
      this.#at = at + 3;
    } else {
      slab[at] = 0xdd;
      writeUint32(slab, at + 1, length);
      this.#at = at + 5;
    }
  }

  /** Before the fields of a record, whose number is below 64. */
  record(number: number): void {
    this.#slab[this.#at++] = 0x40 + number;
  }
}
