import { allocateBytes } from "../../../base/bytes.ts";
import { FRAME_BYTES_MAX, FRAME_HEADER_BYTES } from "./frame.ts";

/** Holds eight of the largest frames. */
const LARGE_SLAB_BYTES = 8 * (FRAME_HEADER_BYTES + FRAME_BYTES_MAX);
/** 4 MiB: what sixteen connections have on their way at once. */
const FREE_MAX = 32;

/**
 * Memory that large answers pass through on their way to a socket, shared by all connections of a transport. Fresh memory for each would lie outside of the runtime's
 * heap, of which every few dozen megabytes bring about a full garbage collection.
 */
export class SlabPool {
  readonly #free: Uint8Array[] = [];

  take(): Uint8Array {
    return this.#free.pop() ?? allocateBytes(LARGE_SLAB_BYTES);
  }

  /** Nobody may read or write it any more. */
  give(slab: Uint8Array): void {
    if (this.#free.length < FREE_MAX) this.#free.push(slab);
  }
}
