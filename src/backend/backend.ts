/**
 * The backend port: an ordered, atomic key-value store that holds the state machine's rows as a rebuildable view of the WAL.
 * Keys compare as unsigned bytes. Two implementations, `level.ts` and `memory.ts`, pass one contract suite (test/support/backend.contract.ts).
 *
 * Durability: a batch is atomic and ordered (a crash keeps a prefix of the batches), but nothing is synced until `checkpoint`.
 * After any write error the backend is poisoned: every call fails with BackendFailedError until it is closed and opened again
 * (catalogue BW14, BW15).
 */
export interface Backend {
  get(key: Uint8Array): Promise<Uint8Array | undefined>;
  /** Blocks the thread (about 9 us in level). For a few keys on the synchronous apply path only. */
  getSync(key: Uint8Array): Uint8Array | undefined;
  /** Answers in the order of `keys`; each as of some moment of the call. */
  getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]>;
  /**
   * A cheaper way to many rows of puts, by their main and sub revisions. It may miss any of them, and may find one that was removed; the caller checks their sums, and
   * asks `getMany` for the rest. Left out where there is none.
   */
  findPuts?(mains: readonly number[], subs: readonly number[]): Promise<(Uint8Array | undefined)[]>;
  /**
   * An ordered walk over [gte, lt), to be read in slices, each as of some moment of its reading: what is written or removed meanwhile may be seen or not. There is
   * no lasting view of the store (`views.ts` says why); who needs one keeps rows from being removed (`StateCopy`), as revisions never change.
   */
  iterate(range: BackendRange): BackendIterator;
  /** Atomic. Resolves when the write is in the store (in the OS for `level`), not when it is on disk. Calls must not overlap. */
  write(batch: BackendBatch): Promise<void>;
  /** Resolves when everything written before the call survives power loss. */
  checkpoint(): Promise<void>;
  /** Rewrites the store compactly; content unchanged. Reads and writes go on. */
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
