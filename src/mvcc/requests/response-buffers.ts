/**
 * Reusable buffers for encoded responses. New ones would be allocated outside the V8 heap, and
 * every few dozen megabytes of those cause a full garbage collection.
 */
import { ByteArena, SLAB_PIECE_MAX } from "../../base/bytes/byte-arena.ts";
import { allocateBytes } from "../../base/bytes/bytes.ts";

const KEPT_BUFFER_BYTES_MAX = 2 << 20;

export class ResponseBuffers {
  readonly #freeBytesMax: number;
  readonly #arena = new ByteArena();
  /** The free buffers of each length, which is a power of two. */
  readonly #free = new Map<number, ArrayBufferLike[]>();
  #freeBytes = 0;

  constructor(freeBytesMax: number) {
    this.#freeBytesMax = freeBytesMax;
  }

  /** The caller must fill all of it, because it holds the bytes of earlier responses. */
  take(length: number): Uint8Array {
    if (length <= SLAB_PIECE_MAX) return this.#arena.take(length);
    if (length > KEPT_BUFFER_BYTES_MAX) return allocateBytes(length);
    const capacity = 2 ** (32 - Math.clz32(length - 1));
    const free = this.#free.get(capacity)?.pop();
    if (free !== undefined) this.#freeBytes -= capacity;
    return new Uint8Array(free ?? allocateBytes(capacity).buffer, 0, length);
  }

  /** Returns a result of `take`, which must not be used afterwards. Calling it is optional. */
  give(bytes: Uint8Array): void {
    if (bytes.length <= SLAB_PIECE_MAX) return;
    const capacity = bytes.buffer.byteLength;
    if (capacity > KEPT_BUFFER_BYTES_MAX || this.#freeBytes + capacity > this.#freeBytesMax) return;
    this.#freeBytes += capacity;
    const free = this.#free.get(capacity) ?? [];
    free.push(bytes.buffer);
    this.#free.set(capacity, free);
  }
}
