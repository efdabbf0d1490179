/**
 * A slab allocator for small buffers. A separate allocation would cost more than the rest of
 * writing a small row or log entry, and would add garbage collection work. A slab lives as long as
 * any of its pieces, so copy a piece that is kept for long.
 */
import { allocateBytes, EMPTY_BYTES } from "./bytes.ts";

const SLAB_BYTES = 65_536;
/** Larger pieces get memory of their own. */
export const SLAB_PIECE_MAX = 8192;

export class ByteArena {
  /** The buffer and offset from the last `reserve`. */
  bytes: Uint8Array = EMPTY_BYTES;
  offset = 0;
  /** The buffer of `bytes`, cached because reading `.buffer` is as slow as creating a view. */
  #memory = EMPTY_BYTES.buffer;
  readonly #slabBytes: number;
  #slab: Uint8Array = EMPTY_BYTES;
  #used = 0;

  /** @param slabBytes at least {@link SLAB_PIECE_MAX} */
  constructor(slabBytes: number = SLAB_BYTES) {
    this.#slabBytes = slabBytes;
  }

  /**
   * Reserves `size` uninitialized bytes at `offset` of `bytes`. The caller must fill all of them.
   */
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

  /** Like `reserve`, but returns a view. */
  take(size: number): Uint8Array {
    this.reserve(size);
    return this.view(this.offset, this.offset + size);
  }

  copy(bytes: Uint8Array): Uint8Array {
    const copy = this.take(bytes.length);
    copy.set(bytes);
    return copy;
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
