/**
 * Cuts the values of a frame into blocks, and compresses those for which that pays. A block that is
 * shorter than its values is compressed, and its first byte says how.
 *
 * Store format 2 uses Brotli, on many rows at a time. Format 3 uses LZ4 on each row by itself, with
 * the segment's dictionary (`dictionary.ts`).
 */
import { allocateBytes, EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { looksCompressible } from "../../../base/bytes/compressible.ts";
import { type BlockCodec, decompressNow, type Pieces } from "./codec.ts";
import type { DictionaryWriter } from "./dictionary.ts";
import { lz4 } from "./lz4.ts";

/** No Brotli stream starts with this byte, because its window size is reserved (RFC 7932, 9.1). */
const LZ4_MARK = 0x91;

/** Reading one row costs a whole block, so blocks are only as large as compression needs. */
const BROTLI_BLOCK_BYTES = 32 << 10;
const PLAIN_BLOCK_BYTES = 4 << 10;
const BLOCK_ROWS = 32;
const LZ4_FRAME_BYTES = 256 << 10;
/** Smaller rows would save little, and take much longer to read or need more memory to locate. */
export const COMPRESSED_ROW_BYTES_MIN = 512;
/** A block stays uncompressed unless it shrinks below this share. */
export const COMPRESSED_SHARE_MAX = 0.875;

export interface Block {
  /** A block without rows is a copy of the dictionary. */
  readonly rowEnd: number;
  pieces: Pieces;
}

export interface BlockEncoder {
  /** A frame of this size takes about a millisecond of this thread. */
  readonly frameBytes: number;
  /** The blocks of the frame at that offset. They are valid until the next call. */
  encode(values: readonly Uint8Array[], frameOffset: number): Block[] | Promise<Block[]>;
}

/** For the merges that free disk space while a conversion waits (`merger.ts`). */
export class BrotliEncoder implements BlockEncoder {
  readonly frameBytes: number = 2 << 20;
  readonly #codec: BlockCodec;

  constructor(codec: BlockCodec) {
    this.#codec = codec;
  }

  async encode(values: readonly Uint8Array[]): Promise<Block[]> {
    const blocks: Block[] = [];
    const compressible: Block[] = [];
    for (let row = 0; row < values.length;) {
      const run = blockFrom(values, row, values.length, BROTLI_BLOCK_BYTES);
      if (isWorthCompressing(run.pieces)) {
        blocks.push(run);
        compressible.push(run);
      } else addPlain(blocks, values, row, run.rowEnd);
      row = run.rowEnd;
    }
    if (compressible.length === 0) return blocks;
    const results = await this.#codec.compress(compressible.map(({ pieces }) => pieces));
    for (const [i, block] of compressible.entries()) {
      const result = results[i] as Uint8Array;
      if (result.length < lengthOf(block.pieces) * COMPRESSED_SHARE_MAX) block.pieces = [result];
    }
    return blocks;
  }
}

export class Lz4Encoder implements BlockEncoder {
  readonly #dictionary: DictionaryWriter;
  #buffer: Uint8Array = EMPTY_BYTES;

  constructor(dictionary: DictionaryWriter) {
    this.#dictionary = dictionary;
  }

  /** A copy of the dictionary can only start a frame, so frames are short while rows wait for one. */
  get frameBytes(): number {
    return this.#dictionary.awaitsCopy ? LZ4_FRAME_BYTES / 16 : LZ4_FRAME_BYTES;
  }

  encode(values: readonly Uint8Array[], frameOffset: number): Block[] {
    const copy = this.#dictionary.copyFor(frameOffset);
    const blocks: Block[] = copy === undefined ? [] : [{ rowEnd: 0, pieces: [copy] }];
    let buffer: Uint8Array | undefined;
    let at = 0;
    let plainFrom = 0;
    for (let row = 0; row < values.length; row += 1) {
      const value = values[row] as Uint8Array;
      if (value.length < COMPRESSED_ROW_BYTES_MIN || !looksCompressible(value)) continue;
      buffer ??= this.#bufferOf(lengthOf(values));
      buffer[at] = LZ4_MARK;
      const end = lz4().compress(value, this.#dictionary.usable, buffer, at + 1, at + value.length * COMPRESSED_SHARE_MAX);
      this.#dictionary.sample(value);
      if (end < 0) continue;
      addPlain(blocks, values, plainFrom, row);
      blocks.push({ rowEnd: row + 1, pieces: [buffer.subarray(at, end)] });
      at = end;
      plainFrom = row + 1;
    }
    addPlain(blocks, values, plainFrom, values.length);
    return blocks;
  }

  /** The buffer of a frame with a large value is not kept. */
  #bufferOf(bytes: number): Uint8Array {
    if (bytes > 2 * LZ4_FRAME_BYTES) return allocateBytes(bytes);
    if (this.#buffer.length === 0) this.#buffer = allocateBytes(2 * LZ4_FRAME_BYTES);
    return this.#buffer;
  }
}

function blockFrom(values: readonly Uint8Array[], row: number, end: number, bytesMax: number): Block {
  const last = Math.min(end, row + BLOCK_ROWS);
  let rowEnd = row + 1;
  for (let bytes = (values[row] as Uint8Array).length; rowEnd < last; rowEnd += 1) {
    bytes += (values[rowEnd] as Uint8Array).length;
    if (bytes > bytesMax) break;
  }
  return { rowEnd, pieces: values.slice(row, rowEnd) };
}

function addPlain(blocks: Block[], values: readonly Uint8Array[], from: number, to: number): void {
  for (let row = from; row < to;) {
    const block = blockFrom(values, row, to, PLAIN_BLOCK_BYTES);
    blocks.push(block);
    row = block.rowEnd;
  }
}

function isWorthCompressing(values: Pieces): boolean {
  if (lengthOf(values) < values.length * COMPRESSED_ROW_BYTES_MIN) return false;
  return looksCompressible(values.reduce((largest, value) => (value.length > largest.length ? value : largest)));
}

export function lengthOf(pieces: Pieces): number {
  let length = 0;
  for (const piece of pieces) length += piece.length;
  return length;
}

/** `size` is that of the block's values. */
export function isBrotli(stored: Uint8Array, size: number): boolean {
  return stored.length < size && stored[0] !== LZ4_MARK;
}

/**
 * The values of a block that has matched its checksum: `stored` itself, the start of `buffer` if
 * they fit, or new memory. Undefined if the block needs another dictionary.
 */
export function decodeBlock(stored: Uint8Array, size: number, dictionary: Uint8Array, buffer?: Uint8Array): Uint8Array | undefined {
  if (stored.length === size) return stored;
  if (isBrotli(stored, size)) return decompressNow(stored, size);
  const target = buffer !== undefined && size <= buffer.length ? buffer : allocateBytes(size);
  return lz4().decompress(stored, 1, dictionary, target, size) ? target : undefined;
}
