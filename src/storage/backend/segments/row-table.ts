/**
 * The rows of one segment, without their values: each row's key, length and block, and whether it
 * has been deleted. Keys ascend. Everything is in typed arrays, outside the JavaScript heap, at
 * 5 bytes per row besides its key (`row-keys.ts`). The table is stored in a segment's frames and at
 * its end (src/storage/formats.md, "Segments").
 */
import { assert } from "../../../base/assert.ts";
import { concatBytes, EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { NO_NUMBERS, trimmed, withLength } from "./growing-arrays.ts";
import { RowKeys } from "./row-keys.ts";

/** The numbers of rows, blocks and key bytes. */
export const COUNTS_BYTES = 12;
/** The fields of a block: the row after its last, and its offset, length and CRC as stored. */
const ROW_END = 0;
const OFFSET = 1;
const LENGTH = 2;
const CHECKSUM = 3;
const BLOCK_FIELDS = 4;
const UINT32_MAX = 0xffffffff;
/** Rows per piece of an encoded table. */
const PIECE_ROWS = 16_384;

export class RowTable {
  rows = 0;
  blocks = 0;
  /** The rows that are not deleted, and the bytes of their keys and values. */
  liveRows = 0;
  liveBytes = 0;
  /** The part of the stored blocks that those rows take. Within a block it is an estimate. */
  liveBlockBytes = 0;
  hasCompressedBlock = false;
  readonly keys = new RowKeys();
  /** Where each value would end if all were uncompressed and concatenated. */
  #valueEnds = NO_NUMBERS;
  #blocks = NO_NUMBERS;
  /** One bit per row. */
  #deleted: Uint8Array = EMPTY_BYTES;

  /** The caller has verified the checksum. The result does not refer to `bytes`. */
  static decode(bytes: Uint8Array): RowTable {
    const { buffer, byteOffset } = bytes.byteOffset % 4 === 0 ? bytes : new Uint8Array(bytes);
    const [rows = 0, blocks = 0, keyBytes = 0] = new Uint32Array(buffer, byteOffset, COUNTS_BYTES / 4);
    const start = byteOffset + COUNTS_BYTES;
    const table = new RowTable();
    table.rows = rows;
    table.blocks = blocks;
    table.#valueEnds = new Uint32Array(buffer, start + rows * 4, rows).slice();
    table.#blocks = new Uint32Array(buffer, start + rows * 8, blocks * BLOCK_FIELDS).slice();
    const keyEnds = new Uint32Array(buffer, start, rows);
    const keys = new Uint8Array(buffer, start + rows * 8 + blocks * BLOCK_FIELDS * 4, keyBytes);
    for (let row = 0, from = 0; row < rows; from = keyEnds[row++] as number) table.keys.add(keys, from, keyEnds[row] as number);
    table.keys.trim();
    table.#deleted = new Uint8Array(Math.ceil(rows / 8));
    table.liveRows = rows;
    table.liveBytes = table.bytes;
    for (let block = 0; block < blocks; block += 1) table.#count(block);
    return table;
  }

  /** The length of `encode`'s result once the table has so many blocks. */
  encodedBytes(blocks: number): number {
    return COUNTS_BYTES + this.rows * 8 + blocks * BLOCK_FIELDS * 4 + this.keys.bytes;
  }

  /** Without the deletions. */
  encode(): Uint8Array {
    return concatBytes([...this.encodeInPieces()]);
  }

  /** The same in pieces of bounded size, because the keys take far more bytes than in memory. */
  *encodeInPieces(): Generator<Uint8Array, void, undefined> {
    const { rows, blocks, keys } = this;
    yield bytesOf(Uint32Array.of(rows, blocks, keys.bytes));
    for (let from = 0, end = 0; from < rows; from += PIECE_ROWS) {
      const ends = new Uint32Array(Math.min(PIECE_ROWS, rows - from));
      for (let i = 0; i < ends.length; i += 1) {
        end += keys.lengthAt(from + i);
        ends[i] = end;
      }
      yield bytesOf(ends);
    }
    for (const numbers of [this.#valueEnds.subarray(0, rows), this.#blocks.subarray(0, blocks * BLOCK_FIELDS)]) {
      for (let from = 0; from < numbers.length; from += PIECE_ROWS) yield bytesOf(numbers.subarray(from, from + PIECE_ROWS));
    }
    for (let from = 0; from < rows; from += PIECE_ROWS) yield keys.joined(from, Math.min(rows, from + PIECE_ROWS));
  }

  /** The size of its arrays, with their spare capacity. */
  get memoryBytes(): number {
    return this.keys.memoryBytes + this.#valueEnds.byteLength + this.#blocks.byteLength + this.#deleted.length;
  }

  /** The size of all keys and values, deleted or not. */
  get bytes(): number {
    return this.keys.bytes + this.valueStart(this.rows);
  }

  // -- growing --

  addRow(key: Uint8Array, valueBytes: number): void {
    const { rows } = this;
    this.#reserve(1, key.length + valueBytes);
    this.keys.add(key, 0, key.length);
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
    this.#count(this.blocks - 1);
  }

  #count(block: number): void {
    this.liveBlockBytes += this.storedBytes(block);
    this.hasCompressedBlock ||= this.storedBytes(block) < this.plainBytes(block);
  }

  /** Appends the tables of frames, whose block offsets count from their `blocksOffset`. */
  addAll(parts: readonly { readonly table: RowTable; readonly blocksOffset: number }[]): void {
    // Growing by doubling would take up to three times the memory of a large batch.
    const sum = (count: (table: RowTable) => number): number => parts.reduce((total, { table }) => total + count(table), 0);
    this.#reserve(
      sum(({ rows }) => rows),
      sum(({ bytes }) => bytes),
    );
    this.#blocks = withLength(this.#blocks, (this.blocks + sum(({ blocks }) => blocks)) * BLOCK_FIELDS, Uint32Array);
    for (const { table, blocksOffset } of parts) this.#addTable(table, blocksOffset);
  }

  #addTable(part: RowTable, offset: number): void {
    const { rows } = this;
    const valueStart = this.valueStart(rows);
    this.keys.addAll(part.keys);
    for (let row = 0; row < part.rows; row += 1) this.#valueEnds[rows + row] = valueStart + (part.#valueEnds[row] as number);
    for (let block = 0; block < part.blocks; block += 1) {
      this.addBlock(rows + part.firstRow(block + 1), offset + part.offset(block), part.storedBytes(block), part.checksum(block));
    }
    this.rows += part.rows;
    this.liveRows += part.rows;
    this.liveBytes += part.bytes;
  }

  /** Frees the spare capacity of a table that no longer grows. */
  trim(): void {
    this.keys.trim();
    this.#valueEnds = trimmed(this.#valueEnds, this.rows);
    this.#blocks = trimmed(this.#blocks, this.blocks * BLOCK_FIELDS);
  }

  #reserve(rows: number, bytes: number): void {
    assert(this.bytes + bytes <= UINT32_MAX, "segment holds more than 4 GiB");
    const count = this.rows + rows;
    this.#valueEnds = withLength(this.#valueEnds, count, Uint32Array);
    this.#deleted = withLength(this.#deleted, Math.ceil(count / 8), Uint8Array);
  }

  // -- rows --

  valueStart(row: number): number {
    return row === 0 ? 0 : (this.#valueEnds[row - 1] as number);
  }

  valueBytes(row: number): number {
    return (this.#valueEnds[row] as number) - this.valueStart(row);
  }

  /** The row with this key, or -1 if there is none or it is deleted. */
  find(key: Uint8Array): number {
    const row = this.keys.lowerBound(key);
    return row < this.rows && this.keys.compare(row, key) === 0 && !this.isDeleted(row) ? row : -1;
  }

  // -- deletions --

  isDeleted(row: number): boolean {
    return ((this.#deleted[row >>> 3] as number) & (1 << (row & 7))) !== 0;
  }

  delete(row: number): void {
    if (this.isDeleted(row)) return;
    this.#deleted[row >>> 3] = (this.#deleted[row >>> 3] as number) | (1 << (row & 7));
    this.liveRows -= 1;
    this.liveBytes -= this.keys.lengthAt(row) + this.valueBytes(row);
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

  /** The blocks without rows, which are copies of the segment's dictionary. */
  dictionaryBlocks(): number[] {
    const found: number[] = [];
    for (let block = 0; block < this.blocks; block += 1) if (this.firstRow(block) === this.firstRow(block + 1)) found.push(block);
    return found;
  }

  /** The row's value, as a view of its uncompressed block. */
  valueIn(plain: Uint8Array, block: number, row: number): Uint8Array {
    const start = this.valueStart(row) - this.valueStart(this.firstRow(block));
    return new Uint8Array(plain.buffer, plain.byteOffset + start, this.valueBytes(row));
  }
}

function bytesOf({ buffer, byteOffset, byteLength }: Uint32Array): Uint8Array {
  return new Uint8Array(buffer, byteOffset, byteLength);
}
