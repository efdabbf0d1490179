/**
 * The store that is built from a received snapshot, next to the live one. A failure here, such as a
 * full disk, does not stop the member.
 */

import type { Disk } from "../../base/disk.ts";
import type { LogIndex } from "../../base/ids.ts";
import { type Backend, type BackendBatch, createBatch } from "../../storage/backend/index.ts";
import { shortageIn } from "../failures/storage-failure.ts";
import { NoRoomError } from "./errors.ts";
import { dropIncoming, prepareIncoming, prepareSwap } from "./swap.ts";

export interface IncomingStoreOptions {
  readonly disk: Disk;
  /** The parent directory of both stores. Undefined for an in-memory member. */
  readonly directory: string | undefined;
  readonly openBackend: (directory: string) => Promise<Backend>;
}

/** An estimate of the store's overhead. The free space is also checked while it is written. */
const OVERHEAD_BYTES = 8 * 1024 * 1024;
const OVERHEAD_SHARE = 0.02;
/** Disk space reserved for the member's own WAL. */
const LEFT_BYTES_MIN = 4 * 1024 * 1024;
const BYTES_PER_CHECK = 8 * 1024 * 1024;

const BATCH_BYTES = 1024 * 1024;
const BATCH_ROWS = 1024;

/** The parent directory, and the index that names the incoming store. */
interface Place {
  readonly directory: string;
  readonly index: LogIndex;
}

export class IncomingStore {
  readonly backend: Backend;
  readonly #disk: Disk;
  /** Undefined in memory. */
  readonly #place: Place | undefined;
  #batch: BackendBatch = createBatch();
  #uncheckedBytes = 0;

  /**
   * Rejects with NoRoomError if the disk has no space for `sizeBytes`, or with the disk's or the
   * store's error.
   */
  static async open({ disk, directory, openBackend }: IncomingStoreOptions, index: LogIndex, sizeBytes: number): Promise<IncomingStore> {
    if (directory === undefined) return new IncomingStore(await openBackend(""), disk, undefined);
    return mapDiskFull(async () => {
      // This also removes earlier attempts.
      const store = await prepareIncoming(disk, directory, index);
      await disk.makeDirectory(directory);
      const neededBytes = Math.ceil(sizeBytes * (1 + OVERHEAD_SHARE)) + OVERHEAD_BYTES;
      const freeBytes = await disk.freeBytes?.(directory);
      if (freeBytes !== undefined && freeBytes < neededBytes) throw new NoRoomError({ neededBytes, freeBytes });
      try {
        return new IncomingStore(await openBackend(store), disk, { directory, index });
      } catch (error) {
        await dropIncoming(disk, directory, index);
        throw error;
      }
    });
  }

  private constructor(backend: Backend, disk: Disk, place: Place | undefined) {
    this.backend = backend;
    this.#disk = disk;
    this.#place = place;
  }

  /** Adds a row to the current batch. The bytes must stay unchanged until `flush`. */
  async put(key: Uint8Array, value: Uint8Array): Promise<void> {
    this.#batch.put(key, value);
    if (this.#batch.bytes >= BATCH_BYTES || this.#batch.operations.length >= BATCH_ROWS) await this.flush();
  }

  async flush(): Promise<void> {
    const batch = this.#batch;
    this.#batch = createBatch();
    if (batch.operations.length === 0) return;
    await mapDiskFull(() => this.backend.write(batch));
    this.#uncheckedBytes += batch.bytes;
    if (this.#place === undefined || this.#uncheckedBytes < BYTES_PER_CHECK) return;
    this.#uncheckedBytes = 0;
    const freeBytes = await this.#disk.freeBytes?.(this.#place.directory);
    if (freeBytes !== undefined && freeBytes < LEFT_BYTES_MIN) throw new NoRoomError({ neededBytes: LEFT_BYTES_MIN, freeBytes });
  }

  /**
   * Makes the complete store durable and, if it is on disk, closes it. Call this before passing the
   * snapshot to Raft.
   */
  async finish(): Promise<void> {
    await this.flush();
    await mapDiskFull(async () => {
      await this.backend.checkpoint();
      if (this.#place === undefined) return;
      await this.backend.close();
      await prepareSwap(this.#disk, this.#place.directory, this.#place.index);
    });
  }

  /** Deletes the store. Must not be called after the swap is decided. */
  async remove(): Promise<void> {
    await this.backend.close();
    if (this.#place !== undefined) await dropIncoming(this.#disk, this.#place.directory, this.#place.index);
  }
}

/** Converts disk-full errors to NoRoomError, which is clear in both members' logs. */
async function mapDiskFull<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    throw shortageIn(error) === "space" ? new NoRoomError({ cause: error }) : error;
  }
}
