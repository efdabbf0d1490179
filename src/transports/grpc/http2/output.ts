import { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { soon } from "../../../base/async/waiting.ts";
import { type LentBuffer, transitBuffers } from "../../../base/bytes/buffer-pool.ts";
import { allocateBytes } from "../../../base/bytes/bytes.ts";
import { FRAME_HEADER_BYTES } from "./frame.ts";

const SLAB_BYTES = 16_384;
/** Holds seven of the largest frames. */
const LARGE_SLAB_BYTES = 128 * 1024;
/** Up to this size a loop copies faster than `set`. */
const SHORT_BYTES = 16;
/** Frames from this length on are laid out in memory that all connections share. */
const LARGE_FRAME_BYTES = 4096;
/**
 * The unsent bytes at which streams must wait. It is small because buffered frames cannot be
 * reordered, and a watch event must not wait for megabytes of another call's range response.
 */
const BUFFERED_BYTES_MAX = 256 * 1024;

/** A full slab from the pool, and the number of the last write that uses it. */
interface Leaving {
  readonly slab: LentBuffer;
  readonly write: number;
}

/**
 * Buffers outgoing frames. The frames of all streams in one event-loop iteration are laid out
 * consecutively in a slab and sent in one write at the end of the iteration. Later frames continue
 * in the same slab, which is reused from its start once the socket has written everything. A Duplex
 * that is not a real socket may retain the buffers it receives, so its slabs are never reused.
 */
export class Output {
  readonly #socket: Duplex;
  readonly #flushed: () => void;
  /**
   * True while write callbacks arrive in order and mean that the memory is free. Permanently false
   * after an error, whose callback can overtake pending writes.
   */
  #reuses: boolean;
  #slab: Uint8Array | undefined;
  #from = 0;
  #at = 0;
  /** This connection's own slab, for small frames. It is not always the current slab. */
  #own: Uint8Array | undefined;
  /** The current slab, if it is from the pool. */
  #lent: LentBuffer | undefined;
  #full: Uint8Array[] = [];
  #fullBytes = 0;
  readonly #leaving: Leaving[] = [];
  /** The number of writes issued and completed. */
  #writes = 0;
  #written = 0;
  #scheduled = false;

  /** `flushed` is called after each flush. */
  constructor(socket: Duplex, flushed: () => void) {
    this.#socket = socket;
    this.#flushed = flushed;
    this.#reuses = socket instanceof Socket;
  }

  /**
   * The bytes that may be added before streams must wait. May be negative. Control frames ignore
   * it.
   */
  get freeBytes(): number {
    return BUFFERED_BYTES_MAX - this.#fullBytes - (this.#at - this.#from) - this.#socket.writableLength;
  }

  /** Bytes not yet handed to the kernel. */
  get pending(): number {
    return this.#fullBytes + (this.#at - this.#from) + this.#socket.writableLength;
  }

  /** Adds a complete frame. */
  frame(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    const at = this.header(payload.length, type, flags, streamId);
    const { slab } = this;
    // Headers and trailers of most responses.
    if (payload.length <= SHORT_BYTES) for (let i = 0; i < payload.length; i += 1) slab[at + i] = payload[i] as number;
    else slab.set(payload, at);
  }

  /** Like `frame`, but does not schedule a flush. The caller must ensure that one happens. */
  frameWithNext(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    const at = this.#layOut(payload.length, type, flags, streamId);
    this.slab.set(payload, at);
  }

  /**
   * Reserves space for a frame and writes its header. Returns the payload's offset in {@link slab}.
   */
  header(length: number, type: number, flags: number, streamId: number): number {
    if (!this.#scheduled) {
      this.#scheduled = true;
      soon(this.#flushSoon);
    }
    return this.#layOut(length, type, flags, streamId);
  }

  /**
   * Ticks run before promises unless a promise schedules them. Scheduling from a promise lets the
   * responses to the requests just read share this write.
   */
  readonly #flushSoon = (): void => process.nextTick(flush, this);

  #layOut(length: number, type: number, flags: number, streamId: number): number {
    const slab = this.#reserve(FRAME_HEADER_BYTES + length);
    const at = this.#at;
    slab[at] = length >>> 16;
    slab[at + 1] = length >>> 8;
    slab[at + 2] = length;
    slab[at + 3] = type;
    slab[at + 4] = flags;
    slab[at + 5] = streamId >>> 24;
    slab[at + 6] = streamId >>> 16;
    slab[at + 7] = streamId >>> 8;
    slab[at + 8] = streamId;
    this.#at = at + FRAME_HEADER_BYTES + length;
    return at + FRAME_HEADER_BYTES;
  }

  /** The buffer for the payload of the last {@link header}. */
  get slab(): Uint8Array {
    return this.#slab as Uint8Array;
  }

  /** Hands everything to the socket now. */
  flush(): void {
    this.#scheduled = false;
    const slab = this.#slab;
    const socket = this.#socket;
    if (slab === undefined || (this.#at === this.#from && this.#full.length === 0)) return;
    const last = slab.subarray(this.#from, this.#at);
    this.#from = this.#at;
    if (socket.destroyed || socket.writableEnded) {
      this.#reuses = false;
      this.#full = [];
      this.#fullBytes = 0;
      return;
    }
    if (this.#full.length === 0) this.#write(last);
    else {
      const full = this.#full;
      this.#full = [];
      this.#fullBytes = 0;
      socket.cork();
      for (const part of full) this.#write(part);
      if (last.length > 0) this.#write(last);
      socket.uncork();
    }
    this.#flushed();
  }

  /** Releases the idle buffers. */
  release(): void {
    if (this.#at !== this.#from || this.#full.length > 0) return;
    this.#slab = undefined;
    this.#own = undefined;
    this.#lent = undefined;
  }

  #write(part: Uint8Array): void {
    this.#writes += 1;
    if (this.#reuses) this.#socket.write(part, this.#onWritten);
    else this.#socket.write(part);
  }

  readonly #onWritten = (error?: Error | null): void => {
    if (error !== undefined && error !== null) this.#reuses = false;
    this.#written += 1;
    this.#reclaim();
  };

  /** Frees the memory of what has been written. */
  #reclaim(): void {
    if (!this.#reuses) return;
    const leaving = this.#leaving;
    while (leaving.length > 0 && (leaving[0] as Leaving).write <= this.#written) (leaving.shift() as Leaving).slab.release();
    if (this.#written < this.#writes || this.#at > this.#from || this.#full.length > 0) return;
    this.#from = 0;
    this.#at = 0;
    this.#lent?.release();
    this.#lent = undefined;
    this.#slab = this.#own;
  }

  #reserve(bytes: number): Uint8Array {
    const slab = this.#slab;
    if (slab !== undefined && slab.length - this.#at >= bytes) return slab;
    let isLarge = bytes >= LARGE_FRAME_BYTES;
    if (slab !== undefined && this.#at > this.#from) {
      this.#full.push(slab.subarray(this.#from, this.#at));
      this.#fullBytes += this.#at - this.#from;
      isLarge = true;
    }
    if (this.#reuses && this.#lent !== undefined) this.#leaving.push({ slab: this.#lent, write: this.#writes + this.#full.length });
    this.#lent = isLarge ? transitBuffers.take(LARGE_SLAB_BYTES) : undefined;
    const next = this.#lent?.bytes ?? allocateBytes(SLAB_BYTES);
    if (!isLarge) this.#own = next;
    this.#slab = next;
    this.#from = 0;
    this.#at = 0;
    return next;
  }
}

function flush(output: Output): void {
  output.flush();
}
