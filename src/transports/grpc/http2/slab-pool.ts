import { allocateBytes } from "../../../base/bytes/bytes.ts";
import { FRAME_BYTES_MAX, FRAME_HEADER_BYTES } from "./frame.ts";

/** Holds eight of the largest frames. */
const LARGE_SLAB_BYTES = 8 * (FRAME_HEADER_BYTES + FRAME_BYTES_MAX);
/** 4 MiB, enough for the pending output of sixteen connections. */
const FREE_MAX = 32;

/**
 * Reusable buffers for large responses, shared by all connections of a transport. New buffers would
 * be allocated outside the V8 heap, and every few dozen megabytes of those trigger a full garbage
 * collection.
 */
export class SlabPool {
  readonly #free: Uint8Array[] = [];

  take(): Uint8Array {
    return this.#free.pop() ?? allocateBytes(LARGE_SLAB_BYTES);
  }

  /** Returns a slab to the pool. It must not be read or written afterwards. */
  give(slab: Uint8Array): void {
    if (this.#free.length < FREE_MAX) this.#free.push(slab);
  }
}
