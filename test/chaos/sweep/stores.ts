/**
 * The stores of a modelled machine: real segments on the model disk, with catalogs in memory. Each
 * directory holds one file that names its catalog, so that renaming, removing and losing the
 * directory does to the catalog what it does to a real one.
 */

import { bytesOfKey, keyStringOf, utf8Bytes, utf8Text } from "../../../src/base/bytes/bytes.ts";
import type { Disk } from "../../../src/base/disk.ts";
import type { Random } from "../../../src/base/random.ts";
import type {
  Backend,
  BackendBatch,
  BackendIterator,
  BackendRange,
  FormatStatus,
  RowVisitor,
} from "../../../src/storage/backend/backend.ts";
import { MemoryBackend, MemoryStorage } from "../../../src/storage/backend/memory.ts";
import { TreeCursor } from "../../../src/storage/backend/memory-tree.ts";
import { openModelStore, rewriteModelStoreAsFormat2 } from "../../support/model-store.ts";

const NAME = "STORE";
/** A short workload then seals and merges several segments. */
const SEGMENT_BYTES = 1500;

/** Told before a batch is written or a checkpoint made; what it gives is waited for. */
export type StoreHook = (kind: "batch" | "checkpoint" | "defragment", path: string) => Promise<void> | undefined;

export class Stores {
  readonly #stores = new Map<string, MemoryStorage>();
  #made = 0;

  clone(): Stores {
    const copy = new Stores();
    copy.#made = this.#made;
    for (const [id, storage] of this.#stores) copy.#stores.set(id, storage.copy());
    return copy;
  }

  /** Of the store that is used most: there is one, except in the middle of a change. */
  get #main(): MemoryStorage {
    const [largest] = [...this.#stores.values()].sort((a, b) => b.tree.size - a.tree.size);
    if (largest === undefined) throw new Error("there is no store");
    return largest;
  }

  /** All records of the catalog, in order. */
  rows(): [Uint8Array, Uint8Array][] {
    const { tree } = this.#main;
    const cursor = new TreeCursor(tree.snapshot());
    const rows: [Uint8Array, Uint8Array][] = [];
    cursor.seek(keyStringOf(new Uint8Array(0)));
    for (; cursor.key !== undefined; cursor.next()) rows.push([bytesOfKey(cursor.key), cursor.value]);
    return rows;
  }

  /** As if the medium had changed it. */
  putRow(key: Uint8Array, value: Uint8Array): void {
    this.#main.tree.put(keyStringOf(key), value);
  }

  /** Equal for equal contents, as long as they are copies of one machine's. */
  signature(): string {
    return [...this.#stores].map(([id, { tree }]) => `${id}:${identityOf(tree.snapshot().root)}`).join(",");
  }

  crash(how: "kill" | "power-loss", random: Random): void {
    for (const storage of this.#stores.values()) {
      if (how === "kill") storage.kill();
      else storage.powerLoss(random);
    }
  }

  async open(disk: Disk, directory: string, hook: StoreHook): Promise<Backend> {
    await disk.makeDirectory(directory);
    const path = `${directory}/${NAME}`;
    const found = await this.#find(disk, path);
    if (found !== undefined) return new HookedBackend(await openModelStore(disk, directory, found, SEGMENT_BYTES), directory, hook);
    const id = `store-${this.#made}`;
    this.#made += 1;
    const storage = new MemoryStorage();
    this.#stores.set(id, storage);
    const file = await disk.open(path, { create: true });
    await file.truncate(0);
    await file.write(0, utf8Bytes(id));
    await file.sync();
    await file.close();
    await disk.syncDirectory(directory);
    await disk.syncDirectory(directory.slice(0, directory.lastIndexOf("/")));
    return new HookedBackend(await openModelStore(disk, directory, storage, SEGMENT_BYTES), directory, hook);
  }

  async rewriteAsFormat2(disk: Disk, directory: string): Promise<void> {
    await rewriteModelStoreAsFormat2(disk, directory, this.#main, SEGMENT_BYTES);
  }

  async catalogIn(disk: Disk, directory: string): Promise<Backend> {
    return new MemoryBackend(await this.#find(disk, `${directory}/${NAME}`));
  }

  async #find(disk: Disk, path: string): Promise<MemoryStorage | undefined> {
    if (!(await disk.exists(path))) return undefined;
    const file = await disk.open(path);
    const id = utf8Text(await file.read(0, 64));
    await file.close();
    // Torn while it was being made: nothing had been promised.
    return this.#stores.get(id);
  }
}

const identities = new WeakMap<object, number>();
let identitiesGiven = 0;

/** Trees share their nodes: equal roots are equal contents. */
function identityOf(root: object): number {
  let identity = identities.get(root);
  if (identity === undefined) {
    identitiesGiven += 1;
    identity = identitiesGiven;
    identities.set(root, identity);
  }
  return identity;
}

class HookedBackend implements Backend {
  readonly #inner: Backend;
  readonly #directory: string;
  readonly #hook: StoreHook;

  constructor(inner: Backend, directory: string, hook: StoreHook) {
    this.#inner = inner;
    this.#directory = directory;
    this.#hook = hook;
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#inner.getSync(key);
  }

  getSync(key: Uint8Array): Uint8Array | undefined {
    return this.#inner.getSync(key);
  }

  getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    return this.#inner.getMany(keys);
  }

  valueBytes(key: Uint8Array): number | undefined {
    return this.#inner.valueBytes(key);
  }

  visitRows(range: BackendRange, visitor: RowVisitor): AsyncIterable<void> {
    return this.#inner.visitRows(range, visitor);
  }

  formatStatus(): FormatStatus {
    return this.#inner.formatStatus?.() as FormatStatus;
  }

  async reclaim(): Promise<void> {
    await this.#inner.reclaim?.();
  }

  onFailure(listener: (error: Error) => void): void {
    this.#inner.onFailure?.(listener);
  }

  iterate(range: BackendRange): BackendIterator {
    return this.#inner.iterate(range);
  }

  /** What a process that dies meanwhile leaves is the store before the write or after it. */
  async write(batch: BackendBatch): Promise<void> {
    const wait = this.#hook("batch", this.#directory);
    if (wait !== undefined) await wait;
    return this.#inner.write(batch);
  }

  async checkpoint(): Promise<void> {
    const wait = this.#hook("checkpoint", this.#directory);
    if (wait !== undefined) await wait;
    return this.#inner.checkpoint();
  }

  async defragment(): Promise<void> {
    const wait = this.#hook("defragment", this.#directory);
    if (wait !== undefined) await wait;
    return this.#inner.defragment();
  }

  sizeBytes(): Promise<number> {
    return this.#inner.sizeBytes();
  }

  close(): Promise<void> {
    return this.#inner.close();
  }
}
