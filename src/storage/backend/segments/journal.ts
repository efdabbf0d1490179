/**
 * Reads back the active segment, which is the store's journal.
 *
 * A crash may leave a torn tail, which is dropped, because the WAL still has its entries. Bytes
 * that are known to have been durable are never dropped: the catalog or a later frame says how far
 * that is, and a bad frame before that point is damage.
 *
 * The file is read in pieces. One batch, such as a deletion of all keys, can make it as large as
 * the member's memory.
 */
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import type { DiskFile } from "../../../base/disk.ts";
import { claimedBytes, decodeFrame, type Frame, HEADER_BYTES, isIntactBlock, nextFrameStart, storedBlock } from "./frame.ts";
import { rethrowFor, segmentDamage } from "./segment.ts";

const READ_BYTES = 1 << 20;

export interface Journal {
  /** The complete batches, in order. */
  readonly batches: readonly (readonly Frame[])[];
  /** So much of them is known to be durable. */
  readonly syncedBytes: number;
}

/** @throws BackendCorruptError, the system's error */
export async function readJournal(file: DiskFile, segment: number, catalogSyncedBytes: number): Promise<Journal> {
  const reader = new FrameReader(file, segment, await file.sizeBytes());
  const batches: Frame[][] = [];
  let syncedBytes = catalogSyncedBytes;
  let frames: Frame[] = [];
  let end = 0;
  let frame = await reader.frameAt(0);
  while (frame !== undefined && reader.hasIntactBlocks(frame)) {
    syncedBytes = Math.max(syncedBytes, frame.syncedBytes);
    frames.push(frame);
    if (frame.endsBatch) {
      batches.push(frames);
      frames = [];
      end = frame.end;
    }
    frame = await reader.frameAt(frame.end);
  }
  for await (const later of reader.framesFrom(frames.at(-1)?.end ?? end)) syncedBytes = Math.max(syncedBytes, later.syncedBytes);
  if (end < syncedBytes) throw segmentDamage(segment, `is damaged or truncated after offset ${end}`);
  return { batches, syncedBytes };
}

/** Reads the frames of a file, and holds about one of them. */
class FrameReader {
  readonly #file: DiskFile;
  readonly #segment: number;
  readonly #sizeBytes: number;
  /** The file's bytes from `#offset` on. */
  #bytes: Uint8Array = EMPTY_BYTES;
  #offset = 0;

  constructor(file: DiskFile, segment: number, sizeBytes: number) {
    this.#file = file;
    this.#segment = segment;
    this.#sizeBytes = sizeBytes;
  }

  /** See `decodeFrame`. */
  async frameAt(offset: number): Promise<Frame | undefined> {
    const length = claimedBytes(await this.#read(offset, HEADER_BYTES));
    return length === undefined ? undefined : decodeFrame(await this.#read(offset, length), { segment: this.#segment, offset });
  }

  /** For the last result of `frameAt`. */
  hasIntactBlocks({ table, blocksOffset }: Frame): boolean {
    for (let block = 0; block < table.blocks; block += 1) {
      if (!isIntactBlock(table, block, storedBlock(table, block, this.#bytes, blocksOffset - this.#offset))) return false;
    }
    return true;
  }

  /** Skips over damage. */
  async *framesFrom(from: number): AsyncGenerator<Frame, void, undefined> {
    for (let offset = from; offset < this.#sizeBytes;) {
      const frame = await this.frameAt(offset);
      if (frame !== undefined) yield frame;
      offset = frame?.end ?? offset + 1;
      const bytes = await this.#read(offset, 1);
      const start = nextFrameStart(bytes, 0);
      offset += start < 0 ? bytes.length : start;
    }
  }

  /** At least `length` bytes from `offset` on, or all that the file has. */
  async #read(offset: number, length: number): Promise<Uint8Array> {
    const left = this.#sizeBytes - offset;
    if (left <= 0) return EMPTY_BYTES;
    if (offset < this.#offset || offset + Math.min(length, left) > this.#offset + this.#bytes.length) {
      const reading = this.#file.read(offset, Math.min(Math.max(length, READ_BYTES), left));
      this.#bytes = await reading.catch((error: unknown) => rethrowFor(this.#segment, error));
      this.#offset = offset;
    }
    return this.#bytes.subarray(offset - this.#offset);
  }
}
