/**
 * Memory for many small pieces, cut from slabs: an allocation of its own costs more than everything else that writing a small row or log entry takes, and the
 * garbage collector has to look after each. A slab lives as long as any piece of it, so whoever keeps pieces long and few must copy them.
 */
import { allocateBytes, EMPTY_BYTES } from "./bytes.ts";

const SLAB_BYTES = 65_536;
/** Larger pieces get memory of their own. */
export const SLAB_PIECE_MAX = 8192;

export class ByteArena {
  /** What the last `reserve` gave: a buffer and an offset. */
  bytes: Uint8Array = EMPTY_BYTES;
  offset = 0;
  /** What `bytes` is all of. To ask an array for its memory takes as long as making a view. */
  #memory = EMPTY_BYTES.buffer;
  readonly #slabBytes: number;
  #slab: Uint8Array = EMPTY_BYTES;
  #used = 0;

  /** @param slabBytes at least {@link SLAB_PIECE_MAX} */
  constructor(slabBytes: number = SLAB_BYTES) {
    this.#slabBytes = slabBytes;
  }

  /** Room for `size` bytes at `offset` of `bytes`, not initialised: the caller fills all of it. */
  reserve(size: number): void {
    if (size > SLAB_PIECE_MAX) {
      this.#use(allocateBytes(size));
      this.offset = 0;
      return;
    }
    if (this.#used + size > this.#slab.length) {
      this.#slab = allocateBytes(this.#slabBytes);
      this.#used = 0;
    }
    if (this.bytes !== this.#slab) this.#use(this.#slab);
    this.offset = this.#used;
    this.#used += size;
  }

  /** The same as an array. */
  take(size: number): Uint8Array {
    this.reserve(size);
    return this.view(this.offset, this.offset + size);
  }

  /** `bytes[from, to)`. */
  view(from: number, to: number): Uint8Array {
    return new Uint8Array(this.#memory, from, to - from);
  }

  #use(bytes: Uint8Array): void {
    this.bytes = bytes;
    this.#memory = bytes.buffer;
  }
}
