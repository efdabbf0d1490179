/** Iterates over the rows in segments. */
import { assert } from "../../../base/assert.ts";
import { type LentBuffer, transitBuffers } from "../../../base/bytes/buffer-pool.ts";
import { allocateBytes } from "../../../base/bytes/bytes.ts";
import type { BackendIterator, BackendRow } from "../backend.ts";
import type { ReadLimits } from "./segment.ts";

/** See `SegmentList.read`. */
type ReadFrom = (gte: Uint8Array, limits: ReadLimits) => Promise<Read>;
type Read = { readonly rows: BackendRow[]; readonly rest: Uint8Array } | undefined;

interface Piece {
  readonly read: Read;
  /** Holds the values, if the caller only borrows them. */
  readonly memory: LentBuffer | undefined;
}

const READ_BYTES_MAX = 1 << 20;
const READ_ROWS_MAX = 4096;

/**
 * The first two reads take only what the caller requests, because many callers stop there. After
 * them the next piece is read, and decompressed, while the caller works on the current one.
 */
export class SegmentIterator implements BackendIterator {
  readonly #read: ReadFrom;
  readonly #borrows: boolean;
  /** Undefined at the end. */
  #rest: Uint8Array | undefined;
  #rows: readonly BackendRow[] = [];
  #taken = 0;
  #reads = 0;
  #ahead: Promise<Piece> | undefined;
  #memory: LentBuffer | undefined;

  constructor(gte: Uint8Array, borrows: boolean, read: ReadFrom) {
    this.#borrows = borrows;
    this.#rest = gte;
    this.#read = read;
  }

  async next(limit: number, bytesMax = Number.POSITIVE_INFINITY): Promise<readonly BackendRow[]> {
    assert(limit > 0, "iterator's limit is not positive");
    while (this.#taken === this.#rows.length) {
      this.#memory?.release();
      if (this.#rest === undefined) return [];
      const { read, memory } = await (this.#ahead ??
        this.#piece(this.#rest, Math.min(limit, READ_ROWS_MAX), Math.min(bytesMax, READ_BYTES_MAX)));
      this.#memory = memory;
      this.#rows = read?.rows ?? [];
      this.#taken = 0;
      this.#rest = read?.rest;
      this.#reads += 1;
      this.#ahead = read === undefined || this.#reads < 2 ? undefined : this.#piece(read.rest, READ_ROWS_MAX, READ_BYTES_MAX);
      // The next call reports a failure.
      this.#ahead?.catch(() => undefined);
    }
    const from = this.#taken;
    const end = Math.min(this.#rows.length, from + limit);
    for (let bytes = 0; this.#taken < end && bytes < bytesMax; this.#taken += 1) {
      const [key, value] = this.#rows[this.#taken] as BackendRow;
      bytes += key.length + value.length;
    }
    return this.#rows.slice(from, this.#taken);
  }

  async #piece(gte: Uint8Array, rowsMax: number, bytesMax: number): Promise<Piece> {
    let memory: LentBuffer | undefined;
    const borrow = (bytes: number): Uint8Array => {
      memory = transitBuffers.take(bytes);
      return memory.bytes;
    };
    const read = await this.#read(gte, { rowsMax, bytesMax, allocate: this.#borrows ? borrow : allocateBytes });
    return { read, memory };
  }

  async close(): Promise<void> {
    this.#rest = undefined;
    this.#rows = [];
    this.#taken = 0;
  }
}
