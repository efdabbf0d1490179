/**
 * The backend interface: an ordered, atomic key-value store that holds the state machine's rows as
 * a rebuildable view of the WAL. Keys compare as unsigned bytes. Rows with `SEGMENT_KEYS` must be
 * put in ascending order, and never replaced. All implementations pass one contract suite
 * (test/support/backend.contract.ts).
 *
 * Durability: batches are atomic and ordered (a crash keeps a prefix of them), but nothing is
 * durable until `checkpoint`. After any write error the backend is poisoned: every call fails with
 * BackendFailedError until it is closed and reopened (catalogue BW14, BW15).
 */
export interface Backend {
  get(key: Uint8Array): Promise<Uint8Array | undefined>;
  /** May block the thread for a read from the disk, which a serving member must avoid. */
  getSync(key: Uint8Array): Uint8Array | undefined;
  /** Like `getSync` for a revision, but undefined if that would wait for the disk or take long. */
  getQuickly?(key: Uint8Array): Uint8Array | undefined;
  /**
   * Returns the values in the order of `keys`, each as of some moment during the call. See
   * `DiskFile.read` for `isUrgent`.
   */
  getMany(keys: readonly Uint8Array[], isUrgent?: boolean): Promise<(Uint8Array | undefined)[]>;
  /** True while `getMany` or `readRows` waits for a row that may not be in the page cache. */
  isWaitingForDisk?(): boolean;
  /**
   * To be called at a fixed interval. Returns for how many calls the disk has left one read
   * unfinished. Time in a queue does not count.
   */
  tickReads?(): number;
  /** Like `getMany` for revisions, without a copy of each. Left out where that saves nothing. */
  readRows?(wanted: WantedRows): Promise<void>;
  /** The length of a row's value. A store of segments knows it without reading the row. */
  valueBytes(key: Uint8Array): number | undefined;
  /** Shows the key and length of each row in order, and yields after each slice of them. */
  visitRows(range: BackendRange, visitor: RowVisitor): AsyncIterable<void>;
  /**
   * Iterates over [gte, lt) in slices. Concurrent writes and deletions may or may not be seen.
   * Revisions are immutable, so a caller that needs a stable view only has to block their removal
   * (`StateCopy`). With `borrows`, the values of a slice are valid only until the next call of the
   * iterator, which can then reuse their memory.
   */
  iterate(range: BackendRange, options?: IterateOptions): BackendIterator;
  /**
   * Atomic. Resolves when the write is in the store (in the page cache), not when it is on
   * disk. Calls must not overlap.
   */
  write(batch: BackendBatch): Promise<void>;
  /** Resolves when everything written before the call survives power loss. */
  checkpoint(): Promise<void>;
  /**
   * Returns the disk space of deleted rows where that is worth the copying. Reads and writes
   * continue. Left out where the backend does this by itself. It also converts one segment to
   * store format 3, and replaces poor dictionaries unless it `keepsDictionaries`.
   */
  reclaim?(afterStep?: MergeThrottle, keepsDictionaries?: boolean): Promise<void>;
  /** True if so much was written since the last `reclaim` that another is due. */
  isReclaimDue?(): boolean;
  /** Left out where there are no segments. */
  formatStatus?(): FormatStatus;
  /**
   * Rewrites the store compactly without changing its content. Reads and writes continue. When it
   * resolves, no file holds a row that was deleted or replaced before the call.
   * @throws BackendSpaceError, DeletedFileError
   */
  defragment(): Promise<void>;
  /**
   * Compares the store's files with their checksums, and yields the number of bytes after each
   * piece. Rejects with BackendCorruptError. Left out where there are no files.
   */
  checkFiles?(): AsyncIterable<number>;
  /** The name of a deleted file that the next open would need. It does not make the store fail. */
  deletedFile?(): Promise<string | undefined>;
  /**
   * Bounds the bookkeeping files that grow with each checkpoint. Call it after a checkpoint, with no
   * write, checkpoint, defragmentation or synchronous read beside it.
   */
  rotateLogs?(): Promise<void>;
  /** Removes the keys of deleted rows from those files. Call it likewise, after `defragment`. */
  eraseLogs?(): Promise<void>;
  /**
   * `listener` is called once when the backend finds its files damaged, or fails to read or change
   * them. All later calls fail.
   */
  onFailure?(listener: (error: Error) => void): void;
  /** The memory of the tables that locate the rows on disk. Left out where there are none. */
  tableBytes?(): number;
  /** Estimated bytes on disk (or in memory). */
  sizeBytes(): Promise<number>;
  close(): Promise<void>;
}

/** See docs/internals/adr/0014-segment-store.md. Format 1 has no segments. */
export type StoreFormat = 2 | 3;

export interface FormatStatus {
  /** The format that the catalog names. It is 3 from the first write on. */
  readonly format: StoreFormat;
  /** The uncompressed size of the rows in segments that have Brotli blocks, and are slow to read. */
  readonly brotliBytes: number;
  /** Set while the conversion waits until so much disk space is free. */
  readonly awaitedFreeBytes?: number | undefined;
}

export interface BackendRange {
  readonly gte: Uint8Array;
  /** Exclusive; undefined = to the end. */
  readonly lt?: Uint8Array | undefined;
}

export interface MergeStep {
  /** A merge first samples its rows to choose their dictionaries. */
  readonly kind: "plan" | "copy";
  readonly bytes: number;
}

/** Called after each step of a merge, with its duration. It may return a pause. */
export type MergeThrottle = (busyMs: number, step: MergeStep) => Promise<void> | undefined;

/** The key is `bytes[from, to)`, and is valid only during the call. */
export type RowVisitor = (bytes: Uint8Array, from: number, to: number, valueBytes: number) => void;

/** The rows that `readRows` reads, and their receiver. */
export interface WantedRows {
  readonly isUrgent?: boolean;
  readonly length: number;
  /** The result may be overwritten by the next call. */
  keyAt(slot: number): Uint8Array;
  /**
   * Receives each row that exists, in any order. The value is `bytes[from, to)`, and is valid only
   * during the call. It must not throw.
   */
  take(slot: number, bytes: Uint8Array, from: number, to: number): void;
}

export interface IterateOptions {
  readonly borrows?: boolean | undefined;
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
  { readonly type: "put"; readonly key: Uint8Array; readonly value: Uint8Array } | { readonly type: "del"; readonly key: Uint8Array };
