/**
 * A frame is one append to a segment: a header, a table of its rows, the batch's other changes,
 * and the rows' values in blocks (src/storage/formats.md, "Segments"). A large batch takes
 * several frames, and counts only if its last frame is there.
 */
import { readUint32, writeUint32 } from "../../../base/bytes/big-endian.ts";
import { type LentBuffer, transitBuffers } from "../../../base/bytes/buffer-pool.ts";
import { crc32, crc32In } from "../../../base/bytes/bytes.ts";
import type { BackendOperation } from "../backend.ts";
import { type BlockEncoder, lengthOf } from "./blocks.ts";
import { RowTable } from "./row-table.ts";

/** "HFG1" */
const MAGIC = 0x48464731;
/** Offsets of the header's fields. */
const CHECKSUM = 4;
const ENDS_BATCH = 8;
const SYNCED = 12;
const TABLE_BYTES = 16;
const CHANGES_BYTES = 20;
const BLOCKS_BYTES = 24;
export const HEADER_BYTES = 28;
/** The value length that marks a deletion among the changes. */
const DELETION = 0xffffffff;

const FRAME_OPERATIONS = 4096;

/** Where a frame is. Its checksum covers this, so a frame in another place is invalid. */
export interface FramePlace {
  readonly segment: number;
  readonly offset: number;
}

export interface FrameFacts {
  readonly endsBatch: boolean;
  /** This much of the segment was durable when the frame was written. */
  readonly syncedBytes: number;
}

export interface Frame extends FrameFacts {
  /** Its block offsets count from `blocksOffset`. */
  readonly table: RowTable;
  /** Deletions, and puts of rows that are not kept in segments. */
  readonly changes: readonly BackendOperation[];
  /** Offsets in the segment. */
  readonly blocksOffset: number;
  readonly end: number;
}

export class FrameBuilder {
  readonly #encoder: BlockEncoder;
  readonly #table = new RowTable();
  readonly #values: Uint8Array[] = [];
  readonly #changes: BackendOperation[] = [];
  #changesBytes = 0;

  constructor(encoder: BlockEncoder) {
    this.#encoder = encoder;
  }

  get isFull(): boolean {
    const operations = this.#values.length + this.#changes.length;
    return this.#table.bytes + this.#changesBytes >= this.#encoder.frameBytes || operations >= FRAME_OPERATIONS;
  }

  addRow(key: Uint8Array, value: Uint8Array): void {
    this.#table.addRow(key, value.length);
    this.#values.push(value);
  }

  addChange(change: BackendOperation): void {
    this.#changes.push(change);
    this.#changesBytes += 8 + change.key.length + (change.type === "put" ? change.value.length : 0);
  }

  /** Call it once. The frame has no view of `memory`, which holds its bytes. */
  async encode(place: FramePlace, facts: FrameFacts): Promise<{ memory: LentBuffer; frame: Frame }> {
    const table = this.#table;
    const blocks = await this.#encoder.encode(this.#values, place.offset);
    const blocksBytes = blocks.reduce((total, { pieces }) => total + lengthOf(pieces), 0);
    const tableBytes = table.encodedBytes(blocks.length);
    const start = HEADER_BYTES + tableBytes + this.#changesBytes;
    const memory = transitBuffers.take(start + blocksBytes);
    const { bytes } = memory;
    let at = start;
    for (const { rowEnd, pieces } of blocks) {
      const from = at;
      for (const piece of pieces) at = append(bytes, at, piece);
      table.addBlock(rowEnd, from - start, at - from, crc32In(bytes, from, at));
    }
    at = append(bytes, HEADER_BYTES, table.encode());
    for (const change of this.#changes) {
      writeUint32(bytes, at, change.key.length);
      writeUint32(bytes, at + 4, change.type === "put" ? change.value.length : DELETION);
      at = append(bytes, at + 8, change.key);
      if (change.type === "put") at = append(bytes, at, change.value);
    }
    writeUint32(bytes, 0, MAGIC);
    writeUint32(bytes, ENDS_BATCH, facts.endsBatch ? 1 : 0);
    writeUint32(bytes, SYNCED, facts.syncedBytes);
    writeUint32(bytes, TABLE_BYTES, tableBytes);
    writeUint32(bytes, CHANGES_BYTES, this.#changesBytes);
    writeUint32(bytes, BLOCKS_BYTES, blocksBytes);
    writeUint32(bytes, CHECKSUM, checksumOf(bytes, start, place));
    const offsets = { blocksOffset: place.offset + start, end: place.offset + bytes.length };
    return { memory, frame: { ...facts, ...offsets, table, changes: this.#changes } };
  }
}

/**
 * The length of the frame that starts with these bytes, according to its unverified header.
 * Undefined if they are not a header.
 */
export function claimedBytes(bytes: Uint8Array): number | undefined {
  if (bytes.length < HEADER_BYTES || readUint32(bytes, 0) !== MAGIC) return undefined;
  return HEADER_BYTES + readUint32(bytes, TABLE_BYTES) + readUint32(bytes, CHANGES_BYTES) + readUint32(bytes, BLOCKS_BYTES);
}

/** The first offset from `from` on at which a frame may start, or -1. */
export function nextFrameStart(bytes: Uint8Array, from: number): number {
  return bytes.indexOf(MAGIC >>> 24, from);
}

/** The frame that `bytes`, read at that place, start with, if all but its blocks is intact. */
export function decodeFrame(bytes: Uint8Array, place: FramePlace): Frame | undefined {
  if (claimedBytes(bytes) === undefined) return undefined;
  const tableEnd = HEADER_BYTES + readUint32(bytes, TABLE_BYTES);
  const start = tableEnd + readUint32(bytes, CHANGES_BYTES);
  if (start > bytes.length || checksumOf(bytes, start, place) !== readUint32(bytes, CHECKSUM)) return undefined;
  const changes: BackendOperation[] = [];
  for (let at = tableEnd; at < start;) {
    const valueBytes = readUint32(bytes, at + 4);
    const key = bytes.subarray(at + 8, at + 8 + readUint32(bytes, at));
    at += 8 + key.length;
    changes.push(valueBytes === DELETION ? { type: "del", key } : { type: "put", key, value: bytes.subarray(at, at + valueBytes) });
    if (valueBytes !== DELETION) at += valueBytes;
  }
  return {
    endsBatch: readUint32(bytes, ENDS_BATCH) === 1,
    syncedBytes: readUint32(bytes, SYNCED),
    table: RowTable.decode(bytes.subarray(HEADER_BYTES, tableEnd)),
    changes,
    blocksOffset: place.offset + start,
    end: place.offset + start + readUint32(bytes, BLOCKS_BYTES),
  };
}

/** The frames that `decodeFrame` accepts from that place on. It skips over damage. */
export function* framesFrom(segment: Uint8Array, place: FramePlace): Generator<Frame, void, undefined> {
  for (let { offset } = place; offset >= 0;) {
    const frame = decodeFrame(segment.subarray(offset), { ...place, offset });
    if (frame !== undefined) yield frame;
    offset = nextFrameStart(segment, frame?.end ?? offset + 1);
  }
}

/** Whether `stored` is exactly that block. */
export function isIntactBlock(table: RowTable, block: number, stored: Uint8Array): boolean {
  return stored.length === table.storedBytes(block) && crc32(stored) === table.checksum(block);
}

/** The block as it is stored in `bytes`, where the table's offsets count from `base`. */
export function storedBlock(table: RowTable, block: number, bytes: Uint8Array, base: number): Uint8Array {
  const from = base + table.offset(block);
  return bytes.subarray(from, from + table.storedBytes(block));
}

function checksumOf(frame: Uint8Array, end: number, { segment, offset }: FramePlace): number {
  const seed = new Uint8Array(8);
  writeUint32(seed, 0, segment);
  writeUint32(seed, 4, offset);
  return crc32In(frame, CHECKSUM + 4, end, crc32(seed));
}

function append(target: Uint8Array, at: number, bytes: Uint8Array): number {
  target.set(bytes, at);
  return at + bytes.length;
}
