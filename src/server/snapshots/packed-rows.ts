import { readUint32, writeUint32 } from "../../base/bytes/big-endian.ts";
import { allocateBytes, equalBytes } from "../../base/bytes/bytes.ts";
import type { BackendRow } from "../../storage/backend/backend.ts";

const PIECE_BYTES = 64 * 1024;
const PREFIX_BYTES = 8;

/**
 * Rows packed contiguously in memory. A million leases take about 40 MB, a tenth of what separate
 * arrays would.
 */
export class PackedRows {
  count = 0;
  readonly #pieces: Uint8Array[] = [];
  #open: Uint8Array = allocateBytes(PIECE_BYTES);
  #used = 0;

  /** Copies. */
  push(key: Uint8Array, value: Uint8Array): void {
    const bytes = PREFIX_BYTES + key.length + value.length;
    if (this.#used + bytes > this.#open.length) {
      this.#pieces.push(this.#open.subarray(0, this.#used));
      this.#open = allocateBytes(Math.max(PIECE_BYTES, bytes));
      this.#used = 0;
    }
    writeUint32(this.#open, this.#used, key.length);
    writeUint32(this.#open, this.#used + 4, value.length);
    this.#open.set(key, this.#used + PREFIX_BYTES);
    this.#open.set(value, this.#used + PREFIX_BYTES + key.length);
    this.#used += bytes;
    this.count += 1;
  }

  /** Yields views of the rows in insertion order, in slices so that the reader can pause. */
  *slices(): Generator<BackendRow[], void, undefined> {
    for (const piece of [...this.#pieces, this.#open.subarray(0, this.#used)]) {
      const rows: BackendRow[] = [];
      for (let at = 0; at < piece.length;) {
        const value = at + PREFIX_BYTES + readUint32(piece, at);
        const end = value + readUint32(piece, at + 4);
        rows.push([piece.subarray(at + PREFIX_BYTES, value), piece.subarray(value, end)]);
        at = end;
      }
      if (rows.length > 0) yield rows;
    }
  }

  get(wanted: Uint8Array): Uint8Array | undefined {
    for (const rows of this.slices()) for (const [key, value] of rows) if (equalBytes(key, wanted)) return value;
    return undefined;
  }
}
