/**
 * The backend in memory: for members that keep nothing, and for the simulator, whose
 * {@link MemoryStorage} outlives crashes.
 */

import { assert } from "../../base/assert.ts";
import { bytesOfKey, copyBytes, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import type { Random } from "../../base/random.ts";
import { nextTurn } from "../../base/system/next-turn.ts";
import type { Backend, BackendBatch, BackendIterator, BackendRange, BackendRow, RowVisitor } from "./backend.ts";
import { BackendClosedError, BackendFailedError } from "./errors.ts";
import { MemoryTree, TreeCursor, type TreeSnapshot } from "./memory-tree.ts";
import { visitByReading } from "./slices.ts";

interface Version {
  readonly snapshot: TreeSnapshot;
  readonly bytes: number;
  readonly size: number;
}

/** What one batch (or several) did, in order; undefined for a row that it removed. */
type Changes = readonly (readonly [KeyString, Uint8Array | undefined])[];

interface Journal {
  readonly changes: Changes;
  /** The resulting version, cached so that copies of a storage share a tree after the same loss. */
  after: Version | undefined;
}

const JOURNALS_MAX = 64;
/** Rows of a batch written per event-loop iteration: about 2 ms. */
const WRITE_SLICE_ROWS = 2000;

/**
 * The simulated disk of a {@link MemoryBackend}: open another backend on it after a crash. A
 * process crash loses nothing. `powerLoss` keeps a prefix of the batches since the last checkpoint.
 */
export class MemoryStorage {
  /** @internal */ tree = new MemoryTree();
  /** @internal The backend that has it open; older ones are dead. */
  holder: object | undefined;
  /** Thrown by the next write, which then has no effect; for fault injection. */
  failNextWrite: Error | undefined;
  /** As of the last checkpoint. */
  #durable = versionOf(this.tree);
  /** What was written since: a power loss leaves the first of them. */
  #journals: Journal[] = [];

  /** How many states a power loss may leave. */
  get statesLeft(): number {
    return this.#journals.length + 1;
  }

  /** The storage as it is, for a run of its own. */
  copy(): MemoryStorage {
    const copy = new MemoryStorage();
    copy.tree = MemoryTree.of(this.tree.snapshot(), this.tree);
    copy.#durable = this.#durable;
    copy.#journals = [...this.#journals];
    return copy;
  }

  /**
   * The machine died: as `kill`, and a prefix of what was written since the last checkpoint is
   * left.
   */
  powerLoss(random: Random): void {
    const left = this.#after(random.below(this.statesLeft));
    this.tree = MemoryTree.of(left.snapshot, left);
    this.holder = undefined;
    this.checkpointed();
  }

  /** The process died: its backend is dead and the lock free; nothing is lost. */
  kill(): void {
    this.holder = undefined;
  }

  /** @internal */
  written(changes: Changes): void {
    const journals = this.#journals;
    journals.push({ changes, after: undefined });
    if (journals.length <= JOURNALS_MAX) return;
    // Merge adjacent journals. This drops intermediate states but no writes.
    this.#journals = [];
    for (let i = 0; i < journals.length; i += 2) {
      const first = journals[i] as Journal;
      const second = journals[i + 1];
      this.#journals.push(second === undefined ? first : { changes: [...first.changes, ...second.changes], after: second.after });
    }
  }

  /** @internal */
  checkpointed(): void {
    this.#durable = versionOf(this.tree);
    this.#journals = [];
  }

  /** The state after so many journals. */
  #after(count: number): Version {
    let from = count;
    while (from > 0 && this.#journals[from - 1]?.after === undefined) from -= 1;
    const start = this.#journals[from - 1]?.after ?? this.#durable;
    if (from === count) return start;
    const tree = MemoryTree.of(start.snapshot, start);
    for (const { changes } of this.#journals.slice(from, count)) for (const [key, value] of changes) change(tree, key, value);
    const version = versionOf(tree);
    (this.#journals[count - 1] as Journal).after = version;
    return version;
  }
}

function versionOf(tree: MemoryTree): Version {
  return { snapshot: tree.snapshot(), bytes: tree.bytes, size: tree.size };
}

function change(tree: MemoryTree, key: KeyString, value: Uint8Array | undefined): void {
  if (value === undefined) tree.delete(key);
  else tree.put(key, value);
}

export class MemoryBackend implements Backend {
  readonly #storage: MemoryStorage | undefined;
  readonly #tree: MemoryTree;
  readonly #nextTurn: () => Promise<void>;
  #failure: BackendFailedError | undefined;
  #closed = false;
  #writing = false;

  /**
   * With a `storage`, each write is journaled until the next checkpoint, because a crash may undo
   * it. Without one, nothing outlives this object. `turn` resolves in a later event-loop iteration.
   */
  constructor(storage?: MemoryStorage, turn: () => Promise<void> = nextTurn) {
    assert(storage?.holder === undefined, "the storage is in use");
    this.#nextTurn = turn;
    this.#storage = storage;
    this.#tree = storage?.tree ?? new MemoryTree();
    if (storage !== undefined) storage.holder = this;
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.getSync(key);
  }

  getSync(key: Uint8Array): Uint8Array | undefined {
    this.#assertUsable();
    return this.#tree.get(keyStringOf(key));
  }

  getQuickly(key: Uint8Array): Uint8Array | undefined {
    return this.getSync(key);
  }

  async getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    this.#assertUsable();
    return keys.map((key) => this.#tree.get(keyStringOf(key)));
  }

  valueBytes(key: Uint8Array): number | undefined {
    return this.getSync(key)?.length;
  }

  visitRows(range: BackendRange, visitor: RowVisitor): AsyncIterable<void> {
    return visitByReading(this, range, visitor);
  }

  iterate(range: BackendRange): BackendIterator {
    this.#assertUsable();
    return new MemoryBackendIterator(range, () => {
      this.#assertUsable();
      return this.#tree;
    });
  }

  async write(batch: BackendBatch): Promise<void> {
    this.#assertUsable();
    assert(!this.#writing, "writes to the backend overlap");
    const storage = this.#storage;
    if (storage?.failNextWrite !== undefined) {
      this.#failure = new BackendFailedError(storage.failNextWrite);
      storage.failNextWrite = undefined;
      throw this.#failure;
    }
    this.#writing = true;
    const isLong = batch.operations.length > WRITE_SLICE_ROWS;
    // A long batch is applied to a copy, so that reads never see part of it.
    const tree = isLong ? MemoryTree.of(this.#tree.snapshot(), this.#tree) : this.#tree;
    const changes: [KeyString, Uint8Array | undefined][] | undefined = storage === undefined ? undefined : [];
    let rows = 0;
    for (const operation of batch.operations) {
      const key = keyStringOf(operation.key);
      const value = operation.type === "put" ? copyBytes(operation.value) : undefined;
      change(tree, key, value);
      changes?.push([key, value]);
      rows += 1;
      if (rows % WRITE_SLICE_ROWS !== 0) continue;
      await this.#nextTurn();
      this.#assertUsable();
    }
    if (isLong) this.#tree.become(tree);
    if (changes !== undefined) storage?.written(changes);
    // Yield for short batches too, so that overlapping writes are also detected with this backend.
    await Promise.resolve();
    this.#writing = false;
  }

  async checkpoint(): Promise<void> {
    this.#assertUsable();
    this.#storage?.checkpointed();
  }

  async defragment(): Promise<void> {
    this.#assertUsable();
  }

  async sizeBytes(): Promise<number> {
    this.#assertUsable();
    return this.#tree.bytes;
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    if (this.#storage?.holder === this) this.#storage.holder = undefined;
  }

  #assertUsable(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#closed || (this.#storage !== undefined && this.#storage.holder !== this)) throw new BackendClosedError();
  }
}

/** Sees the tree as it is at each slice, as an iterator on a disk does. */
class MemoryBackendIterator implements BackendIterator {
  readonly #range: BackendRange;
  readonly #tree: () => MemoryTree;
  /** The last row handed out. */
  #last: KeyString | undefined;
  #closed = false;

  constructor(range: BackendRange, tree: () => MemoryTree) {
    this.#range = range;
    this.#tree = tree;
  }

  async next(limit: number, bytesMax = Number.POSITIVE_INFINITY): Promise<readonly BackendRow[]> {
    const tree = this.#tree();
    assert(limit > 0 && !this.#closed, "iterator is closed, or the limit is not positive");
    const { gte, lt } = this.#range;
    const from = keyStringOf(gte);
    const to = lt === undefined ? undefined : keyStringOf(lt);
    const cursor = new TreeCursor(tree.now);
    cursor.seek(this.#last ?? from);
    if (this.#last !== undefined && cursor.key === this.#last) cursor.next();
    const rows: BackendRow[] = [];
    let bytes = 0;
    while (rows.length < limit && bytes < bytesMax) {
      const { key } = cursor;
      if (key === undefined || (to !== undefined && key >= to)) break;
      const { value } = cursor;
      rows.push([bytesOfKey(key), value]);
      bytes += key.length + value.length;
      this.#last = key;
      cursor.next();
    }
    return rows;
  }

  async close(): Promise<void> {
    this.#closed = true;
  }
}
