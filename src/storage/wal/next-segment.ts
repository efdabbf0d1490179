/**
 * Prepares the next segment under a temporary name. The file starts sparse. An fsync that must also
 * allocate blocks was measured to cost 1.4 times as much, so the file is filled with real zeros at
 * the rate at which small groups are written to the current segment. Bulk data causes no filling,
 * which would double the bytes written. When disk space is low, the file stays sparse.
 *
 * Invariant: a segment has its durable full size and reads as zeros, whether it is filled or not.
 * The rules in repair.ts need nothing else, so filling affects only speed.
 */
import type { Disk, DiskFile } from "../../base/disk.ts";
import type { Logger } from "../../base/logger.ts";
import { BLOCK_BYTES } from "./record.ts";
import { segmentBytesAt, temporaryName } from "./segment.ts";

export interface NextSegmentOptions {
  readonly disk: Disk;
  readonly directory: string;
  /** The full segment size. The first segments of a log are smaller. */
  readonly segmentBytes: number;
  readonly logger: Logger;
}

export interface MadeSegment {
  readonly name: string;
  readonly file: DiskFile;
  readonly sizeBytes: number;
}

interface Made extends MadeSegment {
  filledBytes: number;
  /** Disk space was too low to preallocate blocks. The file stays sparse even if space is freed. */
  isSparse: boolean;
}

export const FILL_BYTES = 256 << 10;
export const FILL_ZEROS: Uint8Array = new Uint8Array(FILL_BYTES);
/** Disk space counts as low when fewer than this many segments would fit. */
const ROOM_SEGMENTS = 2;

/** From this size on, transferring a group's bytes outweighs allocating their blocks. */
const BULK_GROUP_BYTES = 32 << 10;

/** True for a large group, and for a group whose entries average a block or more. */
export function isBulk(payloadBytes: number, entryCount: number): boolean {
  return payloadBytes >= Math.min(BULK_GROUP_BYTES, entryCount * BLOCK_BYTES);
}

export class NextSegment {
  readonly #options: NextSegmentOptions;
  /** Undefined while the file is being created, or if that failed. */
  #made: Made | undefined;
  #making: Promise<void> = Promise.resolve();
  /** Undefined while no fill runs. */
  #filling: Promise<void> | undefined;

  constructor(options: NextSegmentOptions) {
    this.#options = options;
  }

  /**
   * Starts creating segment `sequence`. An error is only logged, because `get` tries again and
   * throws if that fails too.
   */
  prepare(sequence: number): void {
    this.#making = this.#make(sequence).then(
      (made) => {
        this.#made = made;
      },
      (error: unknown) => this.#options.logger.warn({ error }, "could not prepare the next log segment"),
    );
  }

  /**
   * Returns the segment once all background work on it has finished. The caller writes and renames
   * it, then calls `taken`.
   */
  async get(sequence: number): Promise<MadeSegment> {
    await this.#making;
    await this.#filling;
    const { disk, directory } = this.#options;
    if (this.#made !== undefined && !(await disk.exists(`${directory}/${this.#made.name}`))) {
      await this.#remove(this.#made);
      this.#made = undefined;
    }
    this.#made ??= await this.#make(sequence);
    return this.#made;
  }

  taken(): void {
    this.#made = undefined;
  }

  /**
   * Allocates blocks in the background, up to the fraction of the current segment that small groups
   * use. The current segment may be smaller than this one.
   */
  fill(usedShare: number): void {
    const made = this.#made;
    if (made === undefined || made.isSparse || this.#filling !== undefined) return;
    if (made.filledBytes >= Math.min(1, usedShare) * made.sizeBytes) return;
    this.#filling = this.#fill(made).then(() => {
      this.#filling = undefined;
    });
  }

  /** True when disk space is so low that the log should use only what it needs. */
  async isShort(): Promise<boolean> {
    const { disk, directory, segmentBytes } = this.#options;
    try {
      const freeBytes = await disk.freeBytes?.(directory);
      return freeBytes !== undefined && freeBytes < ROOM_SEGMENTS * segmentBytes;
    } catch {
      // If the disk is broken, the next write reports it.
      return false;
    }
  }

  /** Removes the preallocated file. */
  async close(): Promise<void> {
    await this.#making;
    await this.#filling;
    if (this.#made !== undefined) await this.#remove(this.#made);
  }

  async #make(sequence: number): Promise<Made> {
    const { disk, directory, segmentBytes, logger } = this.#options;
    const sizeBytes = segmentBytesAt(sequence, segmentBytes);
    const name = temporaryName(sequence);
    const path = `${directory}/${name}`;
    await disk.remove(path);
    const file = await disk.open(path, { create: true });
    try {
      await file.truncate(sizeBytes);
      await file.sync();
    } catch (error) {
      await closeQuietly(file, logger);
      throw error;
    }
    return { name, file, sizeBytes, filledBytes: 0, isSparse: false };
  }

  async #fill(made: Made): Promise<void> {
    const { logger } = this.#options;
    const { sizeBytes } = made;
    try {
      if (await this.isShort()) {
        made.isSparse = true;
        if (made.filledBytes === 0) return;
        await made.file.truncate(0);
        await made.file.truncate(sizeBytes);
        await made.file.sync();
        return;
      }
      const bytes = Math.min(FILL_BYTES, sizeBytes - made.filledBytes);
      await made.file.write(made.filledBytes, FILL_ZEROS.subarray(0, bytes));
      await made.file.sync();
      made.filledBytes += bytes;
    } catch (error) {
      // Never use a file after a failed write or fsync (test/failure-catalogue.md: BW19).
      logger.warn({ error }, "could not fill the next log segment");
      await this.#remove(made);
      this.#made = undefined;
    }
  }

  async #remove({ name, file }: Made): Promise<void> {
    const { disk, directory, logger } = this.#options;
    await closeQuietly(file, logger);
    try {
      await disk.remove(`${directory}/${name}`);
    } catch (error) {
      logger.warn({ error, name }, "could not remove a prepared log segment");
    }
  }
}

export async function closeQuietly(file: DiskFile, logger: Logger): Promise<void> {
  try {
    await file.close();
  } catch (error) {
    logger.warn({ error }, "could not close a log segment");
  }
}
