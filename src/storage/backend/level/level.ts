/**
 * The backend on LevelDB, through `level`. It holds the catalog of a segment store, stores of
 * format 1 until they are converted, and the temporary stores of `salvage`.
 *
 * Reads and writes never overlap. If a row is replaced or deleted during a read, LevelDB 1.20 keeps
 * both versions, and a later compaction may bring the older one back (google/leveldb#320).
 *
 * LevelDB maps its tables into memory, and `level` cannot turn that off. If another program
 * truncates one, LevelDB's next read of it ends the process with SIGBUS. `open` finds the damage.
 *
 * Durability. Writes go to LevelDB's log without fsync, and `checkpoint` makes them durable. A sync
 * write is not enough: it fsyncs only the current log file, and misses an older log whose memtable
 * is still being flushed. `checkpoint` therefore takes two steps:
 * 1. Compact an empty range. This flushes the memtable and waits until its table and the manifest
 *    are fsynced (db_impl.cc: CompactRange calls TEST_CompactMemTable before it looks at the range;
 *    version_set.cc: LogAndApply fsyncs the directory and the manifest).
 * 2. Make a sync write. The compaction reports no errors, but LevelDB rejects writes after a failed
 *    flush.
 *
 * On macOS, LevelDB's fsync leaves the data in the drive's cache. Node's fsync uses `F_FULLFSYNC`,
 * which empties that cache, so a checkpoint ends with one there.
 */

import { mkdir, readdir, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Level } from "level";
import { assert } from "../../../base/assert.ts";
import { Serializer } from "../../../base/async/serializer.ts";
import { concatBytes, EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { systemDisk } from "../../../base/system/disk.ts";
import { nextTurn } from "../../../base/system/next-turn.ts";
import type { Backend, BackendBatch, BackendIterator, BackendOperation, BackendRange, BackendRow, RowVisitor } from "../backend.ts";
import { BackendClosedError, BackendCorruptError, BackendFailedError, BackendReadError, DataDirectoryLockedError } from "../errors.ts";
import { visitByReading } from "../slices.ts";
import { checkStore } from "./check.ts";
import { type LiveTables, parseLiveTables } from "./manifest.ts";
import { readSlice } from "./slice.ts";
import { splitRows } from "./split-rows.ts";
import { TableChecker, tableIn } from "./table-check.ts";

/** "buffer" would make a Buffer of each key and value first, and gives the same back. */
const ENCODINGS = { keyEncoding: "view", valueEncoding: "view" } as const;
/** `files.ts` reads only uncompressed tables. */
const OPTIONS = { ...ENCODINGS, compression: false, maxFileSize: 8 << 20 } as const;
/**
 * Keys per job of the thread pool, so that neither it nor the conversion on this thread takes long.
 */
const GET_SLICE = 1000;
/** Rows of a batch passed to LevelDB per event-loop iteration: about 2 ms. */
const WRITE_SLICE_ROWS = 2000;
/** A reused batch keeps its peak memory, so it is replaced beyond this size. */
const KEPT_BATCH_BYTES_MAX = 4 << 20;
/** A checkpoint adds about 1 KB to the files LOG and MANIFEST. */
const CHECKPOINTS_PER_ROTATION = 64;
/** A flushed table goes to the level above the first that it overlaps, and at most to level 2. */
const FLUSH_LEVELS = 3;
/** An option missing from the cross-platform types of `level`. */
const SYNC: object = { sync: true };
/** After all row keys: no row space begins with 0xff. */
const END_OF_KEYS: Uint8Array = new Uint8Array(16).fill(0xff);

/**
 * The implementer's interface of an `abstract-level` chained batch. Through the public interface a
 * batch can be written only once, and its native copy of the rows then stays in memory, invisible
 * to the runtime, until the next full garbage collection.
 */
interface NativeBatch {
  _put(key: Uint8Array, value: Uint8Array): void;
  _del(key: Uint8Array): void;
  _clear(): void;
  _write(options: object): Promise<void>;
  close(): Promise<void>;
}

/** The parts of `level` that are used, including Node-only methods that its types lack. */
export interface LevelStore
  extends Pick<Level<Uint8Array, Uint8Array>, "get" | "getSync" | "getMany" | "iterator" | "del" | "open" | "close"> {
  batch(): NativeBatch;
  compactRange(start: Uint8Array, end: Uint8Array): Promise<void>;
  approximateSize(start: Uint8Array, end: Uint8Array): Promise<number>;
  getProperty(name: string): string;
}

export interface LevelBackendOptions {
  /** Created with mode 0700 when absent. */
  readonly directory: string;
}

export class LevelBackend implements Backend {
  readonly #db: LevelStore;
  readonly #directory: string;
  readonly #jobs = new Serializer();
  #failure: BackendFailedError | BackendCorruptError | undefined;
  #onFailure: ((error: Error) => void) | undefined;
  #writing = false;
  #checkpoints = 0;
  /** Empty, between two writes. */
  #spareBatch: NativeBatch | undefined;
  #closing: Promise<void> | undefined;

  /** `db` is open. */
  constructor(db: LevelStore, directory: string) {
    this.#db = db;
    this.#directory = directory;
  }

  /**
   * Checks all tables first, so it takes time in proportion to the store.
   * @throws DataDirectoryLockedError, BackendCorruptError, BackendFailedError, the system's error
   */
  static async open(options: LevelBackendOptions): Promise<LevelBackend> {
    const { directory } = options;
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await checkStore(directory);
    // Loaded lazily: in-memory members do not need its dozen files and native code.
    const { Level: Store } = await import("level");
    const db = new Store<Uint8Array, Uint8Array>(directory, OPTIONS);
    try {
      await db.open();
      // LevelDB fsyncs its own directory with each manifest, but not the parent directory.
      await systemDisk().syncDirectory(dirname(directory));
    } catch (error) {
      await db.close();
      const code = codeOf(error);
      if (code === "LEVEL_LOCKED") throw new DataDirectoryLockedError(directory, error);
      throw code === "LEVEL_CORRUPTION" || lacksFile(error) ? new BackendCorruptError(error) : new BackendFailedError(error);
    }
    const backend = new LevelBackend(db as Level<Uint8Array, Uint8Array> & LevelStore, directory);
    try {
      await backend.#mend();
    } catch (error) {
      await backend.close();
      throw error;
    }
    return backend;
  }

  /** Rewrites rows whose versions a compaction could separate: see split-rows.ts. */
  async #mend(): Promise<void> {
    const operations: BackendOperation[] = [];
    for (const key of splitRows(this.#db.getProperty("leveldb.sstables"))) {
      const value = await this.get(key);
      operations.push(value === undefined ? { type: "del", key } : { type: "put", key, value });
    }
    if (operations.length === 0) return;
    try {
      await this.#change(operations);
    } catch (error) {
      throw this.#poison(error);
    }
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#read(() => this.#db.get(key));
  }

  getSync(key: Uint8Array): Uint8Array | undefined {
    this.#assertUsable();
    try {
      return this.#db.getSync(key);
    } catch (error) {
      throw this.#readError(error);
    }
  }

  async getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    if (keys.length <= GET_SLICE) return this.#read(() => this.#db.getMany(keys as Uint8Array[]));
    const values: (Uint8Array | undefined)[] = [];
    for (let i = 0; i < keys.length; i += GET_SLICE) {
      for (const value of await this.#read(() => this.#db.getMany(keys.slice(i, i + GET_SLICE)))) values.push(value);
    }
    return values;
  }

  valueBytes(key: Uint8Array): number | undefined {
    return this.getSync(key)?.length;
  }

  visitRows(range: BackendRange, visitor: RowVisitor): AsyncIterable<void> {
    return visitByReading(this, range, visitor);
  }

  iterate(range: BackendRange): BackendIterator {
    this.#assertUsable();
    return new LevelBackendIterator(range, (part, limit) => this.#read(() => readSlice(this.#db, part, limit)));
  }

  async write(batch: BackendBatch): Promise<void> {
    this.#assertUsable();
    assert(!this.#writing, "writes to the backend overlap");
    const { operations } = batch;
    if (operations.length === 0) return;
    this.#writing = true;
    try {
      await this.#change(operations);
    } catch (error) {
      throw this.#poison(error);
    } finally {
      this.#writing = false;
    }
  }

  /** Atomic. */
  async #change(operations: Iterable<BackendOperation>): Promise<void> {
    // Half the cost per row of an array batch on this thread.
    const batch = this.#spareBatch ?? this.#db.batch();
    this.#spareBatch = undefined;
    let rows = 0;
    let bytes = 0;
    for (const operation of operations) {
      if (operation.type === "put") {
        batch._put(operation.key, operation.value);
        bytes += operation.value.length;
      } else batch._del(operation.key);
      bytes += operation.key.length;
      rows += 1;
      if (rows % WRITE_SLICE_ROWS === 0) await nextTurn();
    }
    await this.#jobs.run(() => {
      // The native code does not check that the store is still open.
      this.#assertUsable();
      return batch._write({});
    });
    batch._clear();
    if (bytes <= KEPT_BATCH_BYTES_MAX) this.#spareBatch = batch;
    else await batch.close();
  }

  async checkpoint(): Promise<void> {
    this.#assertUsable();
    try {
      // An empty range: nothing is compacted, the memtable is written out all the same. See above.
      await this.#db.compactRange(EMPTY_BYTES, EMPTY_BYTES);
      await this.#proveWritable();
      if (process.platform === "darwin") await systemDisk().syncDirectory(this.#directory);
      this.#checkpoints += 1;
    } catch (error) {
      throw this.#poison(error);
    }
  }

  /**
   * LevelDB starts a new LOG and MANIFEST only when it is opened. All rows are durable beforehand, so
   * a crash in here is like a crash during a start.
   */
  async rotateLogs(): Promise<void> {
    if (this.#checkpoints >= CHECKPOINTS_PER_ROTATION) await this.#reopen();
  }

  /**
   * LOG and MANIFEST name the keys at which tables and compactions ended. A new MANIFEST still has
   * the last key that was compacted out of each level, so a live row is first compacted through all.
   */
  async eraseLogs(): Promise<void> {
    const [first] = await this.#read(() => readSlice(this.#db, { gte: EMPTY_BYTES }, 1));
    try {
      for (let level = 0; level < FLUSH_LEVELS && first !== undefined; level += 1) {
        await this.#change([{ type: "put", key: first[0], value: first[1] }]);
        await this.checkpoint();
      }
      await this.#db.compactRange(EMPTY_BYTES, END_OF_KEYS);
      await this.checkpoint();
      await this.#reopen();
      await systemDisk().remove(join(this.#directory, "LOG.old"));
      await systemDisk().syncDirectory(this.#directory);
    } catch (error) {
      throw this.#poison(error);
    }
  }

  async #reopen(): Promise<void> {
    assert(!this.#writing, "LevelDB is reopened during a write");
    this.#checkpoints = 0;
    this.#spareBatch = undefined;
    await this.#jobs.run(async () => {
      this.#assertUsable();
      try {
        await this.#db.close();
        await checkStore(this.#directory);
        if (this.#closing === undefined) await this.#db.open({ createIfMissing: false });
        await systemDisk().syncDirectory(this.#directory);
      } catch (error) {
        throw this.#poison(error);
      }
    });
  }

  async defragment(): Promise<void> {
    // LevelDB is about to read every block.
    for await (const _ of this.checkFiles());
    try {
      // A table in the deepest level keeps its replaced rows unless a table above overlaps it. So
      // flush first, and then add a table that spans all keys. No row has either of its keys.
      await this.#db.compactRange(EMPTY_BYTES, EMPTY_BYTES);
      await this.#jobs.run(async () => {
        for (const key of [EMPTY_BYTES, END_OF_KEYS]) await this.#db.del(key);
      });
      await this.#db.compactRange(EMPTY_BYTES, END_OF_KEYS);
      await this.#proveWritable();
    } catch (error) {
      if (error instanceof BackendClosedError || error instanceof BackendFailedError) throw error;
      throw this.#poison(error);
    }
  }

  async *checkFiles(): AsyncGenerator<number, void, undefined> {
    const checker = new TableChecker();
    const live = (): Promise<LiveTables> => this.#read(async () => parseLiveTables(this.#db.getProperty("leveldb.sstables")));
    for (const [number, sizeBytes] of await live()) {
      try {
        yield* checker.check(tableIn(this.#directory, number, sizeBytes));
      } catch (error) {
        // Otherwise LevelDB has merged it into other tables meanwhile.
        if ((await live()).has(number)) throw error instanceof BackendCorruptError ? this.#damaged(error) : error;
      }
    }
    this.#assertUsable();
  }

  deletedFile(): Promise<string | undefined> {
    const live = (): LiveTables => {
      this.#assertUsable();
      return parseLiveTables(this.#db.getProperty("leveldb.sstables"));
    };
    // As a job, so that `rotateLogs` does not replace the manifest meanwhile.
    return this.#jobs.run(async () => {
      const before = live();
      const names = (await systemDisk().list(this.#directory)) ?? [];
      const numbers = new Set(names.map((name) => Number.parseInt(name, 10)));
      const table = [...live()].find(([number]) => before.has(number) && !numbers.has(number));
      if (table !== undefined) return tableIn(this.#directory, ...table).name;
      return ["CURRENT", "MANIFEST"].find((needed) => !names.some((name) => name.startsWith(needed)));
    });
  }

  onFailure(listener: (error: Error) => void): void {
    this.#onFailure = listener;
  }

  async sizeBytes(): Promise<number> {
    this.#assertUsable();
    try {
      let bytes = await this.#jobs.run(() => this.#db.approximateSize(EMPTY_BYTES, END_OF_KEYS));
      for (const name of await readdir(this.#directory)) {
        // Rows that are not in tables yet.
        if (name.endsWith(".log")) bytes += await sizeOf(join(this.#directory, name));
      }
      return bytes;
    } catch (error) {
      throw this.#readError(error);
    }
  }

  close(): Promise<void> {
    this.#closing ??= this.#db.close();
    return this.#closing;
  }

  /** A write with fsync, which fails if the memtable flush failed. No row has the empty key. */
  async #proveWritable(): Promise<void> {
    await this.#db.del(EMPTY_BYTES, SYNC);
  }

  async #read<T>(read: () => Promise<T>): Promise<T> {
    this.#assertUsable();
    try {
      return await this.#jobs.run(() => {
        // It may have waited for a write.
        this.#assertUsable();
        return read();
      });
    } catch (error) {
      throw this.#readError(error);
    }
  }

  #assertUsable(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#closing !== undefined) throw new BackendClosedError();
  }

  #poison(error: unknown): Error {
    if (this.#closing !== undefined) return new BackendClosedError();
    if (error instanceof BackendCorruptError) return this.#damaged(error);
    if (isCorruption(error)) return this.#damaged(new BackendCorruptError(error));
    this.#failure ??= new BackendFailedError(error);
    return this.#failure;
  }

  /** Stops all further reads, because the next damaged block might abort the process. */
  #damaged(error: BackendCorruptError): Error {
    if (this.#failure !== undefined) return this.#failure;
    this.#failure = error;
    this.#onFailure?.(error);
    return error;
  }

  #readError(error: unknown): Error {
    if (this.#failure !== undefined) return this.#failure;
    if (this.#closing !== undefined) return new BackendClosedError();
    return isCorruption(error) ? this.#damaged(new BackendCorruptError(error)) : new BackendReadError(error);
  }
}

/** Resumes after the last row for each slice, with a short-lived LevelDB iterator. */
class LevelBackendIterator implements BackendIterator {
  readonly #slice: (range: BackendRange, limit: number) => Promise<BackendRow[]>;
  /** What was not read yet; undefined at the end. */
  #left: BackendRange | undefined;
  /** Read, but not handed out yet. */
  #rest: BackendRow[] = [];
  #reading = false;

  constructor(range: BackendRange, slice: (range: BackendRange, limit: number) => Promise<BackendRow[]>) {
    this.#left = range;
    this.#slice = slice;
  }

  async next(limit: number, bytesMax = Number.POSITIVE_INFINITY): Promise<readonly BackendRow[]> {
    assert(limit > 0 && !this.#reading, "iterator is read concurrently, or the limit is not positive");
    this.#reading = true;
    try {
      let rows: BackendRow[] = [];
      let bytes = 0;
      for (;;) {
        const slice = this.#rest.length > 0 ? this.#rest : await this.#more(limit - rows.length);
        this.#rest = [];
        if (slice.length === 0) return rows;
        let taken = 0;
        while (taken < slice.length && rows.length + taken < limit && bytes < bytesMax) {
          const [key, value] = slice[taken] as BackendRow;
          bytes += key.byteLength + value.byteLength;
          taken += 1;
        }
        if (taken < slice.length) this.#rest = slice.slice(taken);
        const part = taken < slice.length ? slice.slice(0, taken) : slice;
        rows = rows.length === 0 ? part : rows.concat(part);
        if (rows.length >= limit || bytes >= bytesMax) return rows;
      }
    } finally {
      this.#reading = false;
    }
  }

  async close(): Promise<void> {
    this.#rest = [];
    this.#left = undefined;
  }

  async #more(limit: number): Promise<BackendRow[]> {
    const range = this.#left;
    if (range === undefined) return [];
    const rows = await this.#slice(range, limit);
    const last = rows.at(-1)?.[0];
    if (last === undefined) this.#left = undefined;
    else this.#left = { ...range, gte: concatBytes([last, Uint8Array.of(0)]) };
    return rows;
  }
}

/**
 * The directory already exists, so ENOENT means that a store file is missing. That is corruption
 * rather than a disk failure (test/failure-catalogue.md: BW18).
 */
function lacksFile(error: unknown): boolean {
  return Error.isError(error) && Error.isError(error.cause) && /No such file or directory/.test(error.cause.message);
}

/** Of an open store. A table that is too short for its index gives EINVAL. */
function isCorruption(error: unknown): boolean {
  if (codeOf(error) === "LEVEL_CORRUPTION") return true;
  return Error.isError(error) && /\.ldb: (No such file or directory|Invalid argument)/.test(error.message);
}

function codeOf(error: unknown): string | undefined {
  // An error at open hides LevelDB's own behind "not open".
  for (let e = error as { code?: string; cause?: unknown } | undefined; e !== undefined; e = e.cause as typeof e) {
    if (e.code !== undefined && e.code !== "LEVEL_DATABASE_NOT_OPEN") return e.code;
  }
  return undefined;
}

async function sizeOf(path: string): Promise<number> {
  try {
    return (await stat(path)).size;
  } catch (error) {
    // Deleted since it was listed.
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return 0;
    throw error;
  }
}
