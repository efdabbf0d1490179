/**
 * The rows of one segment, without their values: each row's key, length and block, and whether it
 * has been deleted. Keys ascend. Everything is in typed arrays, outside the JavaScript heap, at
 * about 22 bytes per row. The same columns are stored in a segment's frames and at its end
 * (docs/internals/formats.md, "Segments").
 */
import { assert } from "../../base/assert.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";

/** The numbers of rows, blocks and key bytes. */
const COUNTS_BYTES = 12;
/** The fields of a block: the row after its last, and its offset, length and CRC as stored. */
const ROW_END = 0;
const OFFSET = 1;
const LENGTH = 2;
const CHECKSUM = 3;
const BLOCK_FIELDS = 4;
const UINT32_MAX = 0xffffffff;
const NO_NUMBERS: Uint32Array = new Uint32Array(0);

export class RowTable {
  rows = 0;
  blocks = 0;
  /** The rows that are not deleted, and the bytes of their keys and values. */
  liveRows = 0;
  liveBytes = 0;
  /** The part of the stored blocks that those rows take. Within a block it is an estimate. */
  liveBlockBytes = 0;
  /** All keys, one after the other. */
  keys: Uint8Array = EMPTY_BYTES;
  #keyEnds = NO_NUMBERS;
  /** Where each value would end if all were uncompressed and concatenated. */
  #valueEnds = NO_NUMBERS;
  #blocks = NO_NUMBERS;
  /** One bit per row. */
  #deleted: Uint8Array = EMPTY_BYTES;

  /** Takes over `bytes`, whose checksum the caller has verified. */
  static decode(bytes: Uint8Array): RowTable {
    const { buffer, byteOffset } = bytes.byteOffset % 4 === 0 ? bytes : new Uint8Array(bytes);
    const [rows = 0, blocks = 0, keyBytes = 0] = new Uint32Array(buffer, byteOffset, COUNTS_BYTES / 4);
    const start = byteOffset + COUNTS_BYTES;
    const table = new RowTable();
    table.rows = rows;
    table.blocks = blocks;
    table.#keyEnds = new Uint32Array(buffer, start, rows);
    table.#valueEnds = new Uint32Array(buffer, start + rows * 4, rows);
    table.#blocks = new Uint32Array(buffer, start + rows * 8, blocks * BLOCK_FIELDS);
    table.keys = new Uint8Array(buffer, start + rows * 8 + blocks * BLOCK_FIELDS * 4, keyBytes);
    table.#deleted = new Uint8Array(Math.ceil(rows / 8));
    table.liveRows = rows;
    table.liveBytes = table.bytes;
    for (let block = 0; block < blocks; block += 1) table.liveBlockBytes += table.storedBytes(block);
    return table;
  }

  /** The length of `encode`'s result once the table has so many blocks. */
  encodedBytes(blocks: number): number {
    return COUNTS_BYTES + this.rows * 8 + blocks * BLOCK_FIELDS * 4 + this.keyStart(this.rows);
  }

  /** Without the deletions. */
  encode(): Uint8Array {
    const { rows, blocks } = this;
    const keyBytes = this.keyStart(rows);
    const bytes = new Uint8Array(this.encodedBytes(blocks));
    const numbersEnd = bytes.length - keyBytes;
    const numbers = new Uint32Array(bytes.buffer, 0, numbersEnd / 4);
    numbers.set([rows, blocks, keyBytes]);
    numbers.set(this.#keyEnds.subarray(0, rows), COUNTS_BYTES / 4);
    numbers.set(this.#valueEnds.subarray(0, rows), COUNTS_BYTES / 4 + rows);
    numbers.set(this.#blocks.subarray(0, blocks * BLOCK_FIELDS), COUNTS_BYTES / 4 + 2 * rows);
    bytes.set(this.keys.subarray(0, keyBytes), numbersEnd);
    return bytes;
  }

  /** Of all keys and values, deleted or not. */
  get bytes(): number {
    return this.keyStart(this.rows) + this.valueStart(this.rows);
  }

  // -- growing --

  addRow(key: Uint8Array, valueBytes: number): void {
    const { rows } = this;
    const keyStart = this.keyStart(rows);
    this.#reserve(1, key.length, valueBytes);
    for (let i = 0; i < key.length; i += 1) this.keys[keyStart + i] = key[i] as number;
    this.#keyEnds[rows] = keyStart + key.length;
    this.#valueEnds[rows] = this.valueStart(rows) + valueBytes;
    this.rows += 1;
    this.liveRows += 1;
    this.liveBytes += key.length + valueBytes;
  }

  /** The block holds the rows after those of the previous block and before `rowEnd`. */
  addBlock(rowEnd: number, offset: number, length: number, checksum: number): void {
    assert(offset + length <= UINT32_MAX, "segment is larger than 4 GiB");
    const at = this.blocks * BLOCK_FIELDS;
    this.#blocks = withLength(this.#blocks, at + BLOCK_FIELDS, Uint32Array);
    this.#blocks[at + ROW_END] = rowEnd;
    this.#blocks[at + OFFSET] = offset;
    this.#blocks[at + LENGTH] = length;
    this.#blocks[at + CHECKSUM] = checksum;
    this.blocks += 1;
    this.liveBlockBytes += length;
  }

  /** Appends a frame's table, whose block offsets count from `offset`. */
  addAll(part: RowTable, offset: number): void {
    const { rows } = this;
    const keyStart = this.keyStart(rows);
    const valueStart = this.valueStart(rows);
    const keyBytes = part.keyStart(part.rows);
    this.#reserve(part.rows, keyBytes, part.valueStart(part.rows));
    this.keys.set(part.keys.subarray(0, keyBytes), keyStart);
    for (let row = 0; row < part.rows; row += 1) {
      this.#keyEnds[rows + row] = keyStart + (part.#keyEnds[row] as number);
      this.#valueEnds[rows + row] = valueStart + (part.#valueEnds[row] as number);
    }
    for (let block = 0; block < part.blocks; block += 1) {
      this.addBlock(rows + part.firstRow(block + 1), offset + part.offset(block), part.storedBytes(block), part.checksum(block));
    }
    this.rows += part.rows;
    this.liveRows += part.rows;
    this.liveBytes += part.bytes;
  }

  /** Frees the spare capacity of a table that no longer grows. */
  trim(): void {
    this.keys = this.keys.slice(0, this.keyStart(this.rows));
    this.#keyEnds = this.#keyEnds.slice(0, this.rows);
    this.#valueEnds = this.#valueEnds.slice(0, this.rows);
    this.#blocks = this.#blocks.slice(0, this.blocks * BLOCK_FIELDS);
  }

  #reserve(rows: number, keyBytes: number, valueBytes: number): void {
    assert(this.bytes + keyBytes + valueBytes <= UINT32_MAX, "segment holds more than 4 GiB");
    const count = this.rows + rows;
    this.keys = withLength(this.keys, this.keyStart(this.rows) + keyBytes, Uint8Array);
    this.#keyEnds = withLength(this.#keyEnds, count, Uint32Array);
    this.#valueEnds = withLength(this.#valueEnds, count, Uint32Array);
    this.#deleted = withLength(this.#deleted, Math.ceil(count / 8), Uint8Array);
  }

  // -- rows --

  /** Where the row's key starts in `keys`. It ends where the next row's starts. */
  keyStart(row: number): number {
    return row === 0 ? 0 : (this.#keyEnds[row - 1] as number);
  }

  key(row: number): Uint8Array {
    return this.keys.subarray(this.keyStart(row), this.#keyEnds[row]);
  }

  valueStart(row: number): number {
    return row === 0 ? 0 : (this.#valueEnds[row - 1] as number);
  }

  valueBytes(row: number): number {
    return (this.#valueEnds[row] as number) - this.valueStart(row);
  }

  /** Negative if the row's key is less than `key`, 0 if it is equal, and otherwise positive. */
  compare(row: number, key: Uint8Array): number {
    const { keys } = this;
    const start = this.keyStart(row);
    const length = (this.#keyEnds[row] as number) - start;
    const common = Math.min(length, key.length);
    for (let i = 0; i < common; i += 1) {
      const difference = (keys[start + i] as number) - (key[i] as number);
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }

  /** The first row whose key is not less than `key`, deleted or not. */
  lowerBound(key: Uint8Array): number {
    let low = 0;
    let high = this.rows;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.compare(middle, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The row with this key, or -1 if there is none or it is deleted. */
  find(key: Uint8Array): number {
    const row = this.lowerBound(key);
    return row < this.rows && this.compare(row, key) === 0 && !this.isDeleted(row) ? row : -1;
  }

  // -- deletions --

  isDeleted(row: number): boolean {
    return ((this.#deleted[row >>> 3] as number) & (1 << (row & 7))) !== 0;
  }

  delete(row: number): void {
    if (this.isDeleted(row)) return;
    this.#deleted[row >>> 3] = (this.#deleted[row >>> 3] as number) | (1 << (row & 7));
    this.liveRows -= 1;
    this.liveBytes -= this.keyStart(row + 1) - this.keyStart(row) + this.valueBytes(row);
    const block = this.blockOf(row);
    this.liveBlockBytes -= (this.storedBytes(block) * this.valueBytes(row)) / Math.max(1, this.plainBytes(block));
  }

  /** A copy of the bits, which is empty if no row is deleted. */
  deletions(): Uint8Array {
    return this.liveRows === this.rows ? EMPTY_BYTES : this.#deleted.slice(0, Math.ceil(this.rows / 8));
  }

  /** Applies the result of `deletions`. */
  deleteAll(bits: Uint8Array): void {
    const end = Math.min(this.rows, bits.length * 8);
    for (let row = 0; row < end; row += 1) if (((bits[row >>> 3] as number) & (1 << (row & 7))) !== 0) this.delete(row);
  }

  // -- blocks --

  blockOf(row: number): number {
    let low = 0;
    let high = this.blocks;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#blocks[middle * BLOCK_FIELDS + ROW_END] as number) <= row) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The block's rows end where the next block's start. */
  firstRow(block: number): number {
    return block === 0 ? 0 : (this.#blocks[(block - 1) * BLOCK_FIELDS + ROW_END] as number);
  }

  offset(block: number): number {
    return this.#blocks[block * BLOCK_FIELDS + OFFSET] as number;
  }

  storedBytes(block: number): number {
    return this.#blocks[block * BLOCK_FIELDS + LENGTH] as number;
  }

  checksum(block: number): number {
    return this.#blocks[block * BLOCK_FIELDS + CHECKSUM] as number;
  }

  /** The size of the block's values. It is compressed if that is more than it stores. */
  plainBytes(block: number): number {
    return this.valueStart(this.firstRow(block + 1)) - this.valueStart(this.firstRow(block));
  }

  /** The row's value, as a view of its uncompressed block. */
  valueIn(plain: Uint8Array, block: number, row: number): Uint8Array {
    const start = this.valueStart(row) - this.valueStart(this.firstRow(block));
    return new Uint8Array(plain.buffer, plain.byteOffset + start, this.valueBytes(row));
  }
}

/** The array itself, or a larger copy with capacity to spare. */
function withLength<Items extends Uint8Array | Uint32Array>(items: Items, length: number, Kind: new (length: number) => Items): Items {
  if (items.length >= length) return items;
  const larger = new Kind(Math.max(length, 2 * items.length, 128));
  larger.set(items);
  return larger;
}
