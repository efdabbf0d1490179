/**
 * The backend interface: an ordered, atomic key-value store that holds the state machine's rows as
 * a rebuildable view of the WAL. Keys compare as unsigned bytes. Two implementations, `level.ts`
 * and `memory.ts`, pass one contract suite (test/support/backend.contract.ts).
 *
 * Durability: batches are atomic and ordered (a crash keeps a prefix of them), but nothing is
 * fsynced until `checkpoint`. After any write error the backend is poisoned: every call fails with
 * BackendFailedError until it is closed and reopened (catalogue BW14, BW15).
 */
export interface Backend {
  get(key: Uint8Array): Promise<Uint8Array | undefined>;
  /** Blocks the thread (about 9 us in level). For a few keys on the synchronous apply path only. */
  getSync(key: Uint8Array): Uint8Array | undefined;
  /** Returns the values in the order of `keys`, each as of some moment during the call. */
  getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]>;
  /**
   * An optional fast path for reading many put rows by main and sub revision. It may miss rows or
   * return removed ones. The caller verifies the checksums and reads the rest with `getMany`.
   */
  findPuts?(mains: readonly number[], subs: readonly number[]): Promise<(Uint8Array | undefined)[]>;
  /**
   * Iterates over [gte, lt) in slices. Concurrent writes and deletions may or may not be seen,
   * because there are no long-lived snapshots (`views.ts` explains why). Revisions are immutable,
   * so a caller that needs a stable view only has to block their removal (`StateCopy`).
   */
  iterate(range: BackendRange): BackendIterator;
  /**
   * Atomic. Resolves when the write is in the store (in the OS for `level`), not when it is on
   * disk. Calls must not overlap.
   */
  write(batch: BackendBatch): Promise<void>;
  /** Resolves when everything written before the call survives power loss. */
  checkpoint(): Promise<void>;
  /** Rewrites the store compactly without changing its content. Reads and writes continue. */
  defragment(): Promise<void>;
  /**
   * Compares the store's files with their checksums, and yields the number of bytes after each
   * piece. Rejects with BackendCorruptError. Left out where there are no files.
   */
  checkFiles?(): AsyncIterable<number>;
  /** `listener` is called once when the backend finds its files damaged. All later calls fail. */
  onDamage?(listener: (error: Error) => void): void;
  /** Estimated bytes on disk (or in memory). */
  sizeBytes(): Promise<number>;
  close(): Promise<void>;
}

export interface BackendRange {
  readonly gte: Uint8Array;
  /** Exclusive; undefined = to the end. */
  readonly lt?: Uint8Array | undefined;
  readonly reverse?: boolean | undefined;
  /** Leave the values out (they come as empty bytes). */
  readonly keysOnly?: boolean | undefined;
}

export interface BackendIterator {
  /** The next rows, at most `limit` and about `bytesMax` bytes; an empty list means the end. */
  next(limit: number, bytesMax?: number): Promise<readonly BackendRow[]>;
  close(): Promise<void>;
}

export type BackendRow = readonly [key: Uint8Array, value: Uint8Array];

/** Rows collected for one atomic write; applied in the order of the calls. */
export interface BackendBatch {
  put(key: Uint8Array, value: Uint8Array): void;
  delete(key: Uint8Array): void;
  readonly operations: BackendOperations;
  readonly bytes: number;
  /** Where `operations` makes many rows of revisions on demand: all operations but those. */
  readonly listedOperations?: Iterable<BackendOperation>;
}

/** A list, or something that makes its rows when they are written. */
export interface BackendOperations extends Iterable<BackendOperation> {
  readonly length: number;
}

export type BackendOperation =
  | { readonly type: "put"; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly type: "del"; readonly key: Uint8Array };
