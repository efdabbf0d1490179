import { readUint32, readUint64 } from "../../base/bytes/big-endian.ts";
import { Cursor, KEY_END_BYTES, uint32, VALUE } from "../level-format.ts";
import { RowSpace } from "../row-spaces.ts";

/**
 * Row space, main and sub revision: all of the key of a put, and the beginning of all others among
 * the revisions.
 */
const POSITION_BYTES = 13;

/** Iterates over the entries of a block and parses their keys as positions, without allocating. */
export class BlockWalk {
  /** The entry's revision: -1 in row spaces before the revisions, Infinity in those after them. */
  main = 0;
  sub = 0;
  /** The entry is the row of a put, and not its removal. */
  isPut = false;
  valueFrom = 0;
  valueTo = 0;
  readonly #cursor: Cursor;
  #end = 0;
  /** As much of the key as is looked at. */
  readonly #key = new Uint8Array(POSITION_BYTES + 1);
  readonly #padded = new Uint8Array(POSITION_BYTES);

  constructor(bytes: Uint8Array) {
    this.#cursor = new Cursor(bytes);
  }

  /** Positions the walk before the first entry of the block in `bytes[from, to)`. */
  begin(from: number, to: number): this {
    this.main = -1;
    this.valueTo = from;
    this.#end = to - 4 - 4 * uint32(this.#cursor.bytes, to - 4);
    return this;
  }

  /** False at the end, or if the bytes are malformed. */
  next(): boolean {
    const cursor = this.#cursor;
    if (this.valueTo >= this.#end) return false;
    cursor.at = this.valueTo;
    const shared = cursor.number();
    const own = cursor.number();
    const length = cursor.number();
    const { bytes, at } = cursor;
    if (!(at + own + length <= this.#end)) return false;
    const key = this.#key;
    for (let i = Math.min(own, key.length - shared) - 1; i >= 0; i -= 1) key[shared + i] = bytes[at + i] as number;
    this.valueFrom = at + own;
    this.valueTo = at + own + length;
    this.#readKey(shared + own - KEY_END_BYTES);
    return true;
  }

  /** Advances to that put; false if the block lacks it. Positions must be requested in order. */
  seek(main: number, sub: number): boolean {
    while (this.main < main || (this.main === main && this.sub < sub)) if (!this.next()) return false;
    return this.isPut && this.main === main && this.sub === sub;
  }

  #readKey(length: number): void {
    let key = this.#key;
    this.isPut = length === POSITION_BYTES && key[POSITION_BYTES] === VALUE;
    if (length < POSITION_BYTES) {
      // Keys in a table's index are shortened to the minimum that separates two blocks.
      for (let i = 0; i < POSITION_BYTES; i += 1) this.#padded[i] = i < length ? (key[i] as number) : 0;
      key = this.#padded;
    }
    const space = key[0] as number;
    if (space === RowSpace.revision) this.main = readUint64(key, 1);
    else this.main = space < RowSpace.revision ? -1 : Number.POSITIVE_INFINITY;
    this.sub = readUint32(key, 9);
  }
}
