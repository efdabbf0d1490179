/** Smaller pieces share memory with those that follow. */
const SHARED_BYTES_MAX = 4096;

interface Piece {
  readonly memory: Uint8Array;
  filled: number;
}

/**
 * Buffers request bytes that the call cannot accept yet. Small pieces are coalesced, so that a
 * one-byte frame does not cost a hundred bytes of memory.
 */
export class Inbox {
  readonly #pieces: Piece[] = [];
  /** The allocated memory. */
  bytes = 0;

  get empty(): boolean {
    return this.#pieces.length === 0;
  }

  /** Copies `bytes[from, to)`. */
  push(bytes: Uint8Array, from: number, to: number): void {
    const length = to - from;
    if (length === 0) return;
    let last = this.#pieces.at(-1);
    if (last === undefined || length > last.memory.byteLength - last.filled) {
      // The first buffer fits the data exactly. Later buffers grow geometrically.
      const capacity = last === undefined ? length : Math.max(length, Math.min(SHARED_BYTES_MAX, 2 * last.memory.byteLength));
      last = { memory: new Uint8Array(capacity), filled: 0 };
      this.#pieces.push(last);
      this.bytes += capacity;
    }
    last.memory.set(bytes.subarray(from, to), last.filled);
    last.filled += length;
  }

  /** The next piece; undefined when there is none. */
  shift(): Uint8Array | undefined {
    const piece = this.#pieces.shift();
    if (piece === undefined) return undefined;
    this.bytes -= piece.memory.byteLength;
    return piece.memory.subarray(0, piece.filled);
  }
}
