/**
 * Reusable buffers for bytes in transit. New ones would be allocated outside the V8 heap, and every
 * 64 MB of those cause a full garbage collection.
 *
 * Invariants:
 * 1. A buffer has one owner from `take` until `release`. No view of it is used afterwards.
 * 2. Releasing is optional. An owner that cannot prove 1, as after an error, leaves its buffer to
 *    the garbage collector.
 * 3. A released buffer is poisoned immediately. Tests and the simulator overwrite every byte, so a
 *    breach of 1 fails the first test that reaches it. Production skips most of a long buffer.
 *
 * A write allocates only the two copies of its value that outlive the call: the log entry and the
 * row. Watchers and readers share the row. A program in the member's process never gets a pooled
 * buffer.
 *
 * The owners, and when they release:
 * - Bytes from a socket: the connection, once its frames are parsed.
 * - A gRPC put or transaction: the call, once its successful response is encoded.
 * - A gRPC response that must wait: the stream, once it is copied for the socket.
 * - Large HTTP/2 frames: the connection, once the socket has written them.
 * - An encoded list: the response, once it is sent.
 * - A frame for a peer or a segment: its writer, once the write has completed.
 * - Rows and pages of a backup: the backup, when it reads the next ones.
 */
import { allocateBytes } from "./bytes.ts";

export const POISON = 0xdb;
/** Overwriting all of a longer buffer would slow a cached list by a tenth, so it gets one byte per stride. */
const FULL_POISON_BYTES_MAX = 16_384;
const POISON_STRIDE = 512;

const CAPACITY_MIN = 256;
/** Longer buffers are not reused. */
const CAPACITY_MAX = 2 << 20;
/** Four capacities for each power of two, so a buffer wastes at most a fifth. */
const STEP_BITS = 2;
/** What a free buffer takes besides its bytes. */
const OVERHEAD_BYTES = 256;

export interface LentBuffer {
  /** The caller must fill all of it, because it may hold the bytes of an earlier owner. */
  readonly bytes: Uint8Array;
  /** Idempotent. */
  release(): void;
}

/** For memory that is not from a pool. */
export function unpooled(bytes: Uint8Array): LentBuffer {
  return new Loan(bytes, undefined, undefined);
}

class Loan implements LentBuffer {
  readonly bytes: Uint8Array;
  readonly #pool: BufferPool | undefined;
  #memory: ArrayBufferLike | undefined;

  constructor(bytes: Uint8Array, pool: BufferPool | undefined, memory: ArrayBufferLike | undefined) {
    this.bytes = bytes;
    this.#pool = pool;
    this.#memory = memory;
  }

  release(): void {
    const memory = this.#memory;
    if (memory === undefined) return;
    this.#memory = undefined;
    poison(this.bytes);
    this.#pool?.keep(memory, capacityFor(this.bytes.length));
  }
}

export class BufferPool {
  readonly #freeBytesMax: number;
  /** By capacity. */
  readonly #free = new Map<number, ArrayBufferLike[]>();
  #freeBytes = 0;

  constructor(freeBytesMax: number) {
    this.#freeBytesMax = freeBytesMax;
  }

  take(length: number): LentBuffer {
    if (length > CAPACITY_MAX) return unpooled(allocateBytes(length));
    const capacity = capacityFor(length);
    const free = this.#free.get(capacity)?.pop();
    if (free !== undefined) this.#freeBytes -= capacity + OVERHEAD_BYTES;
    const memory = free ?? allocateBytes(capacity).buffer;
    return new Loan(new Uint8Array(memory, 0, length), this, memory);
  }

  copy(bytes: Uint8Array): LentBuffer {
    const lent = this.take(bytes.length);
    lent.bytes.set(bytes);
    return lent;
  }

  /** Only for `LentBuffer.release`. A full pool drops the other capacities, which an earlier load may have left. */
  keep(memory: ArrayBufferLike, capacity: number): void {
    const bytes = capacity + OVERHEAD_BYTES;
    if (bytes > this.#freeBytesMax) return;
    const free = this.#free.get(capacity) ?? [];
    if (this.#freeBytes + bytes > this.#freeBytesMax) {
      this.#free.clear();
      this.#freeBytes = free.length * bytes;
    }
    this.#free.set(capacity, free);
    if (this.#freeBytes + bytes > this.#freeBytesMax) return;
    free.push(memory);
    this.#freeBytes += bytes;
  }
}

let isFullPoison = false;

/** Makes this thread poison every byte of long buffers too. */
export function setFullPoison(on: boolean): void {
  isFullPoison = on;
}

function poison(bytes: Uint8Array): void {
  if (isFullPoison || bytes.length <= FULL_POISON_BYTES_MAX) bytes.fill(POISON);
  else for (let at = 0; at < bytes.length; at += POISON_STRIDE) bytes[at] = POISON;
}

function capacityFor(length: number): number {
  if (length <= CAPACITY_MIN) return CAPACITY_MIN;
  const shift = 31 - Math.clz32(length - 1) - STEP_BITS;
  return (((length - 1) >>> shift) + 1) << shift;
}

/** The pool of this thread's sockets and files. It holds the requests of 64 clients with 64 KB each. */
export const transitBuffers: BufferPool = new BufferPool(6 << 20);
