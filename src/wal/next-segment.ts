/**
 * The next segment of the log, made beside the current one under a temporary name. Its blocks are filled with real zeros while the current one is written, in step with
 * it, because a sync that must also allocate blocks was measured at 1.4 times the cost of one that need not. Where the disk is short of room, it stays without blocks.
 */
import type { Disk, DiskFile } from "../base/disk.ts";
import type { Logger } from "../base/logger.ts";
import { segmentBytesAt, temporaryName } from "./segment.ts";

export interface NextSegmentOptions {
  readonly disk: Disk;
  readonly directory: string;
  /** Of a grown log. */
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
  /** There was no room for blocks that are not needed yet: it has none, whatever room there is later. */
  isSparse: boolean;
}

export const FILL_BYTES = 256 << 10;
export const FILL_ZEROS: Uint8Array = new Uint8Array(FILL_BYTES);
/** The disk is short of room when it has none for so many segments. */
const ROOM_SEGMENTS = 2;

export class NextSegment {
  readonly #options: NextSegmentOptions;
  /** Undefined while it is made, or when that failed. */
  #made: Made | undefined;
  #making: Promise<void> = Promise.resolve();
  /** Undefined while no fill runs. */
  #filling: Promise<void> | undefined;

  constructor(options: NextSegmentOptions) {
    this.#options = options;
  }

  /** Begins to make the segment `sequence`. Errors only cost time: `get` tries again and then fails by itself. */
  prepare(sequence: number): void {
    this.#making = this.#make(sequence).then(
      (made) => {
        this.#made = made;
      },
      (error: unknown) => this.#options.logger.warn({ error }, "could not prepare the next log segment"),
    );
  }

  /** The segment, to be written and renamed; call `taken` then. Nothing is done to it any more. */
  async get(sequence: number): Promise<MadeSegment> {
    await this.#making;
    await this.#filling;
    this.#made ??= await this.#make(sequence);
    return this.#made;
  }

  taken(): void {
    this.#made = undefined;
  }

  /** Allocates blocks in the background, for as large a share as is used of the current segment, which may be smaller. */
  fill(usedShare: number): void {
    const made = this.#made;
    if (made === undefined || made.isSparse || this.#filling !== undefined) return;
    if (made.filledBytes >= Math.min(1, usedShare) * made.sizeBytes) return;
    this.#filling = this.#fill(made).then(() => {
      this.#filling = undefined;
    });
  }

  /** True when the disk is so full that the log takes only what it must. */
  async isShort(): Promise<boolean> {
    const { disk, directory, segmentBytes } = this.#options;
    try {
      const freeBytes = await disk.freeBytes?.(directory);
      return freeBytes !== undefined && freeBytes < ROOM_SEGMENTS * segmentBytes;
    } catch {
      // Whether the disk works is found out by those who write.
      return false;
    }
  }

  /** Removes it. */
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
      // A file with a failed write or sync is not used (docs/internals/failure-catalogue.md: BW19).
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
