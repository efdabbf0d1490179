/**
 * The store of a simulated machine, whose operations take time. It is either the real segment store
 * on the model disk, with its catalog in memory, or wholly in memory. Each store directory holds
 * one file that names that memory, so that renaming, removing and losing the directory does to the
 * store what it does to a real one.
 */

import { utf8Bytes, utf8Text } from "../../../src/base/bytes/bytes.ts";
import type { Disk } from "../../../src/base/disk.ts";
import type { Random } from "../../../src/base/random.ts";
import type {
  Backend,
  BackendBatch,
  BackendIterator,
  BackendRange,
  MergeThrottle,
  RowVisitor,
} from "../../../src/storage/backend/backend.ts";
import { MemoryBackend, MemoryStorage } from "../../../src/storage/backend/memory.ts";
import { openModelStore } from "../../support/model-store.ts";

const NAME = "STORE";

/** All stores that one machine ever had. */
export class StoreRack {
  readonly #stores = new Map<string, MemoryStorage>();
  #made = 0;

  /** Those with something in them. */
  get all(): MemoryStorage[] {
    return [...this.#stores.values()];
  }

  kill(): void {
    for (const storage of this.#stores.values()) storage.kill();
  }

  powerLoss(random: Random): void {
    for (const storage of this.#stores.values()) storage.powerLoss(random);
  }

  clear(): void {
    this.#stores.clear();
  }

  /** Independent copies of all stores, by the name in their directory. */
  copy(): ReadonlyMap<string, MemoryStorage> {
    return new Map([...this.#stores].map(([id, storage]) => [id, storage.copy()]));
  }

  revertTo(copies: ReadonlyMap<string, MemoryStorage>): void {
    this.#stores.clear();
    for (const [id, storage] of copies) this.#stores.set(id, storage);
  }

  async open(
    disk: Disk,
    directory: string,
    delay: BackendDelay,
    segmentBytes: number | undefined,
    reads?: InlineReads,
  ): Promise<SimBackend> {
    const storage = await this.#storageIn(disk, directory);
    const inner =
      segmentBytes === undefined
        ? new MemoryBackend(storage, () => Promise.resolve())
        : await openModelStore(disk, directory, storage, segmentBytes);
    return new SimBackend(inner, disk, directory, delay, reads);
  }

  async #storageIn(disk: Disk, directory: string): Promise<MemoryStorage> {
    await disk.makeDirectory(directory);
    const path = `${directory}/${NAME}`;
    const storage = await this.#find(disk, path);
    if (storage !== undefined) {
      // The life before may have ended in the middle of this, or with a failed sync; LevelDB, too,
      // writes its current file anew at every start.
      await this.#name(disk, path, directory, storage.id);
      return storage.storage;
    }
    this.#made += 1;
    const id = `store-${String(this.#made).padStart(8, "0")}`;
    const made = new MemoryStorage();
    this.#stores.set(id, made);
    await this.#name(disk, path, directory, id);
    return made;
  }

  async #name(disk: Disk, path: string, directory: string, id: string): Promise<void> {
    const file = await disk.open(path, { create: true });
    try {
      await file.write(0, utf8Bytes(id));
      await file.sync();
    } finally {
      await file.close();
    }
    await disk.syncDirectory(directory);
    await disk.syncDirectory(directory.slice(0, directory.lastIndexOf("/")));
  }

  async #find(disk: Disk, path: string): Promise<{ readonly id: string; readonly storage: MemoryStorage } | undefined> {
    if (!(await disk.exists(path))) return undefined;
    const file = await disk.open(path);
    const id = utf8Text(await file.read(0, 64));
    await file.close();
    // Torn while it was being made: nothing had been promised.
    const storage = this.#stores.get(id);
    return storage === undefined ? undefined : { id, storage };
  }
}

/**
 * Resolves when the disk of the machine has done that; undefined for at once. `bytes` are those
 * written. May throw, which then is the operation's error.
 */
export type BackendDelay = (what: "write" | "checkpoint" | "read" | "scan", bytes: number) => Promise<void> | undefined;

/** The reads on the event loop of a member. */
export interface InlineReads {
  /** Whether the next row is in the page cache. */
  isCached(): boolean;
  onBlocking(): void;
}

export class SimBackend implements Backend {
  readonly #inner: Backend;
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #delay: BackendDelay;
  readonly #reads: InlineReads | undefined;

  constructor(inner: Backend, disk: Disk, directory: string, delay: BackendDelay, reads: InlineReads | undefined) {
    this.#reads = reads;
    this.#inner = inner;
    this.#disk = disk;
    this.#directory = directory;
    this.#delay = delay;
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#inner.getSync(key);
  }

  getSync(key: Uint8Array): Uint8Array | undefined {
    this.#reads?.onBlocking();
    return this.#inner.getSync(key);
  }

  getQuickly(key: Uint8Array): Uint8Array | undefined {
    return this.#reads?.isCached() === false ? undefined : this.#inner.getQuickly?.(key);
  }

  async getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    const values = await this.#inner.getMany(keys);
    const wait = this.#delay("read", 0);
    if (wait !== undefined) await wait;
    return values;
  }

  valueBytes(key: Uint8Array): number | undefined {
    return this.#inner.valueBytes(key);
  }

  visitRows(range: BackendRange, visitor: RowVisitor): AsyncIterable<void> {
    return this.#inner.visitRows(range, visitor);
  }

  async reclaim(afterStep?: MergeThrottle): Promise<void> {
    await this.#inner.reclaim?.(afterStep);
  }

  onFailure(listener: (error: Error) => void): void {
    this.#inner.onFailure?.(listener);
  }

  iterate(range: BackendRange): BackendIterator {
    const rows = this.#inner.iterate(range);
    return {
      next: (limit, bytesMax) => this.#delay("scan", 0)?.then(() => rows.next(limit, bytesMax)) ?? rows.next(limit, bytesMax),
      close: () => rows.close(),
    };
  }

  /** What a process that dies meanwhile leaves is the store before the write or after it. */
  async write(batch: BackendBatch): Promise<void> {
    const wait = this.#delay("write", batch.bytes);
    if (wait !== undefined) await wait;
    return this.#inner.write(batch);
  }

  async checkpoint(): Promise<void> {
    const wait = this.#delay("checkpoint", 0);
    if (wait !== undefined) await wait;
    await this.#inner.checkpoint();
    await this.#disk.syncDirectory(this.#directory);
  }

  defragment(): Promise<void> {
    return this.#inner.defragment();
  }

  sizeBytes(): Promise<number> {
    return this.#inner.sizeBytes();
  }

  close(): Promise<void> {
    return this.#inner.close();
  }
}
