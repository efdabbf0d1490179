/**
 * The store on disk (docs/internals/adr/0014-segment-store.md).
 *
 * Revisions are only ever appended and later deleted, so they are written once, to segment files.
 * All other rows are few, and are held in memory. Each batch is appended to the **active** segment,
 * with its deletions and its other rows. A full segment is **sealed**, and the catalog then takes
 * over what it says about those. Opening the store reads the catalog, the row table of each sealed
 * segment, and the active segment.
 *
 * Invariants:
 * 1. The catalog plus the complete batches of the active segment are the state after some batch,
 *    which is not before the last checkpoint.
 * 2. The catalog reflects only batches that are durable, and names only files that are durable.
 *    Replaying batches that it already reflects leads to the same state.
 * 3. A file is deleted only when a durable catalog does not name it. On macOS that takes an
 *    `F_FULLFSYNC` after LevelDB's own fsync.
 * 4. No byte is returned, or copied into another segment, unless it has matched its checksum.
 * 5. Opening the store changes no segment. Repairs wait for the first write, so that a member which
 *    rejects its data leaves it as it was.
 * 6. After a file was deleted from outside, sealing and reclaiming are put off. They would make the
 *    store fail, and the member could no longer copy it from the open files.
 * 7. An LZ4 block is written only after a durable catalog says format 3. The first write or
 *    reclaim makes it say so, and the active segment has no live Brotli block from then on.
 * 8. When `defragment` resolves, no file holds a row that was deleted or replaced before the call.
 * 9. LevelDB is read only at a start, and written only just after its files have been verified.
 */
import { assert } from "../../../base/assert.ts";
import { Serializer } from "../../../base/async/serializer.ts";
import { ByteArena } from "../../../base/bytes/byte-arena.ts";
import { bytesOfKey, compareBytes, EMPTY_BYTES, type KeyString, keyStringOf } from "../../../base/bytes/bytes.ts";
import { compareShort } from "../../../base/bytes/short-bytes.ts";
import type {
  Backend,
  BackendBatch,
  BackendIterator,
  BackendOperation,
  BackendRange,
  FormatStatus,
  IterateOptions,
  MergeThrottle,
  RowVisitor,
  StoreFormat,
  WantedRows,
} from "../backend.ts";
import { createBatch } from "../batch.ts";
import { BackendClosedError, BackendCorruptError, BackendFailedError, BackendReadError, DeletedFileError, isReadFault } from "../errors.ts";
import { MemoryBackend } from "../memory.ts";
import { isSegmentKey, SEGMENT_KEYS } from "../row-spaces.ts";
import { concatenated } from "../slices.ts";
import { BlockReader, type BlockReaderOptions } from "./block-reader.ts";
import { type CatalogHead, encodeChanges, loadCatalog } from "./catalog.ts";
import type { Frame } from "./frame.ts";
import { readJournal } from "./journal.ts";
import { ACTIVE_GARBAGE_BYTES_MAX, liveBytesOf, neededBytes, PLAIN_BYTES_MAX } from "./merge.ts";
import { Merger } from "./merger.ts";
import { PendingReads } from "./pending-reads.ts";
import { rethrowFor, Segment, type SegmentDirectory, segmentId, segmentName } from "./segment.ts";
import { SegmentIterator } from "./segment-iterator.ts";
import { type RowPlace, SegmentList } from "./segment-list.ts";
import { addFrames, SegmentWriter } from "./segment-writer.ts";

export interface SegmentBackendOptions extends SegmentDirectory, BlockReaderOptions {
  /** Open. The store closes it, also when it fails to open. */
  readonly catalog: Backend;
  /** The size at which a segment is sealed. The default grows with the store. */
  readonly segmentBytes?: number | undefined;
}

/** A store needs one segment of spare disk space, and a start reads one. Each is an open file. */
const SEGMENT_BYTES_MIN = 4 << 20;
const SEGMENT_BYTES_MAX = 64 << 20;
const SEGMENTS_PER_STORE = 32;
/** Bounds the memory and the time that one save of the catalog takes. */
const UNSAVED_ROWS_MAX = 50_000;
/** A reclaim is due after a seal, and after so much: a segment may hold many times its size. */
const RECLAIM_BYTES = 8 << 20;
/** A repair writes the end of the active segment again in pieces of this size. */
const REWRITE_BYTES = 1 << 20;
const NEW_HEAD: CatalogHead = { activeId: 1, syncedBytes: 0, nextId: 2, lz4FromId: undefined };

function formatOf(lz4FromId: number | undefined): StoreFormat {
  return lz4FromId === undefined ? 2 : 3;
}

export class SegmentBackend implements Backend {
  readonly #options: SegmentBackendOptions;
  readonly #segments = new SegmentList();
  readonly #otherRows: MemoryBackend;
  readonly #reader: BlockReader;
  readonly #pendingReads = new PendingReads();
  /** For the values that reads return, because the caller may keep one much longer than its block. */
  readonly #arena = new ByteArena();
  /** Everything that changes the active segment or the list of segments. */
  readonly #changes = new Serializer();
  /** Separate, so that batches are written while a defragmentation rewrites the catalog. */
  readonly #catalogChanges = new Serializer();
  readonly #merger: Merger;
  #active!: Segment;
  /** Undefined until the first change. */
  #writer: SegmentWriter | undefined;
  /** So much of the active segment was known to be durable when the store was opened. */
  #syncedAtOpen = 0;
  #nextId = 0;
  #lz4FromId: number | undefined;
  /** What the catalog lacks. A row maps to whether the catalog may have an older version. */
  readonly #unsavedRows = new Map<KeyString, boolean>();
  readonly #unsavedSegments = new Set<Segment>();
  #bytesUntilReclaim = RECLAIM_BYTES;
  #isWriting = false;
  #failure: Error | undefined;
  #onFailure: ((error: Error) => void) | undefined;
  #closing: Promise<void> | undefined;

  /** The directory must exist. @throws BackendCorruptError, the system's error */
  static async open(options: SegmentBackendOptions): Promise<SegmentBackend> {
    const backend = new SegmentBackend(options);
    try {
      await backend.#load();
      return backend;
    } catch (error) {
      await backend.close();
      throw error;
    }
  }

  private constructor(options: SegmentBackendOptions) {
    this.#options = { ...options, pendingReads: this.#pendingReads };
    this.#otherRows = new MemoryBackend(undefined, options.yieldNow);
    this.#reader = new BlockReader(options);
    this.#merger = new Merger(options, {
      sealed: () => this.#sealed,
      active: () => this.#active,
      unconverted: () => this.#sealed.filter(({ hasBrotli }) => hasBrotli),
      segmentBytes: () => this.#segmentBytes,
      deletedFile: () => this.deletedFile(),
      createSegment: (format, dictionary) => this.#createSegment(format, dictionary),
      replace: (run, copies, deleted) => this.#replace(run, copies, deleted),
      removeUnusedFiles: () => this.#requireFiles().then(() => this.#change(() => this.#removeUnusedFiles())),
      assertUsable: () => this.#assertUsable(),
    });
  }

  async #load(): Promise<void> {
    const options = this.#options;
    const { disk, directory } = options;
    const { head, sealed } = await loadCatalog(options.catalog, (rows) => this.#otherRows.write(rows));
    const { activeId, syncedBytes, nextId, lz4FromId } = head ?? NEW_HEAD;
    // A crash while the first segment is sealed leaves the second, but never a third.
    if (head === undefined && (await disk.list(directory))?.some((name) => (segmentId(name) ?? 0) > nextId) === true) {
      throw new BackendCorruptError(new Error("the catalog is missing"));
    }
    this.#nextId = nextId;
    this.#lz4FromId = lz4FromId;
    for (const { id, footer, deletions } of sealed) {
      const segment = await Segment.openSealed(options, id, footer);
      segment.table.deleteAll(deletions);
      this.#segments.add(segment);
    }
    const opening = disk.open(`${directory}/${segmentName(activeId)}`, { create: head === undefined });
    const file = await opening.catch((error: unknown) => rethrowFor(activeId, error));
    this.#active = new Segment(options, activeId, file);
    this.#active.format = this.#format;
    const journal = await readJournal(file, activeId, syncedBytes);
    this.#syncedAtOpen = journal.syncedBytes;
    for (const frames of journal.batches) await this.#apply(frames);
    await this.#active.loadDictionary();
  }

  // -- reading --

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return (await this.getMany([key]))[0];
  }

  getSync(key: Uint8Array): Uint8Array | undefined {
    this.#assertUsable();
    return isSegmentKey(key) ? this.#getRow(key, (place) => this.#reader.readBlocking(place)) : this.#otherRows.getSync(key);
  }

  getQuickly(key: Uint8Array): Uint8Array | undefined {
    this.#assertUsable();
    return this.#getRow(key, (place) => this.#reader.readQuickly(place));
  }

  #getRow(key: Uint8Array, read: (place: RowPlace) => Uint8Array | undefined): Uint8Array | undefined {
    const place = this.#segments.find(key);
    try {
      const value = place && read(place);
      return value && this.#arena.copy(value);
    } catch (error) {
      throw this.#readError(error);
    }
  }

  isWaitingForDisk(): boolean {
    return this.#reader.poolReads > 0;
  }

  tickReads(): number {
    return this.#pendingReads.tick();
  }

  async getMany(keys: readonly Uint8Array[], isUrgent = false): Promise<(Uint8Array | undefined)[]> {
    const values = new Array<Uint8Array | undefined>(keys.length).fill(undefined);
    await this.readRows({
      isUrgent,
      length: keys.length,
      keyAt: (slot) => keys[slot] as Uint8Array,
      take: (slot, bytes, from, to) => {
        values[slot] = this.#arena.copy(bytes.subarray(from, to));
      },
    });
    return values.map((value, i) => value ?? this.#otherRows.getSync(keys[i] as Uint8Array));
  }

  async readRows(wanted: WantedRows): Promise<void> {
    await this.#read(() => this.#reader.read(wanted, this.#segments));
    this.#assertUsable();
  }

  valueBytes(key: Uint8Array): number | undefined {
    this.#assertUsable();
    const place = this.#segments.find(key);
    return place?.segment.table.valueBytes(place.row) ?? this.#otherRows.valueBytes(key);
  }

  iterate(range: BackendRange, { borrows = false }: IterateOptions = {}): BackendIterator {
    this.#assertUsable();
    const { before, inside, after } = split(range);
    const segments = new SegmentIterator(inside.gte, borrows, (gte, limits) =>
      this.#read(() => this.#segments.read(gte, inside.lt, limits)),
    );
    return concatenated([this.#otherRows.iterate(before), segments, this.#otherRows.iterate(after)], () => this.#assertUsable());
  }

  async *visitRows(range: BackendRange, visitor: RowVisitor): AsyncGenerator<void, void, undefined> {
    this.#assertUsable();
    const { before, inside, after } = split(range);
    yield* this.#otherRows.visitRows(before, visitor);
    yield* this.#segments.visit(inside.gte, inside.lt, visitor);
    yield* this.#otherRows.visitRows(after, visitor);
  }

  async sizeBytes(): Promise<number> {
    this.#assertUsable();
    return this.#fileBytes + (await this.#options.catalog.sizeBytes());
  }

  tableBytes(): number {
    return this.#segments.all.reduce((bytes, { table, dictionary }) => bytes + table.memoryBytes + dictionary.length, 0);
  }

  formatStatus(): FormatStatus {
    const brotliBytes = liveBytesOf(this.#segments.all.filter(({ hasBrotli }) => hasBrotli));
    return { format: this.#format, brotliBytes, awaitedFreeBytes: brotliBytes === 0 ? undefined : this.#merger.awaitedFreeBytes };
  }

  get #format(): StoreFormat {
    return formatOf(this.#lz4FromId);
  }

  get #sealed(): Segment[] {
    return this.#segments.all.filter((segment) => segment !== this.#active);
  }

  get #fileBytes(): number {
    return this.#sealed.reduce((bytes, segment) => bytes + segment.sizeBytes, this.#active.sizeBytes);
  }

  get #segmentBytes(): number {
    return this.#options.segmentBytes ?? Math.min(SEGMENT_BYTES_MAX, Math.max(SEGMENT_BYTES_MIN, this.#fileBytes / SEGMENTS_PER_STORE));
  }

  // -- writing --

  async write(batch: BackendBatch): Promise<void> {
    this.#assertUsable();
    assert(!this.#isWriting, "writes to the backend overlap");
    if (batch.operations.length === 0) return;
    this.#isWriting = true;
    try {
      if (this.#format === 2) await this.#upgrade();
      await this.#change(async (writer) => {
        await this.#apply(await writer.append(this.#ascending(batch.operations)));
        this.#bytesUntilReclaim -= batch.bytes;
        const { sizeBytes, table } = this.#active;
        const isFull = sizeBytes >= this.#segmentBytes || this.#unsavedRows.size >= UNSAVED_ROWS_MAX;
        if (table.bytes >= PLAIN_BYTES_MAX || (isFull && (await this.deletedFile()) === undefined)) await this.#sealActive(writer);
      });
    } finally {
      this.#isWriting = false;
    }
  }

  /** Switches the catalog and the writer to format 3. It rewrites no row, so it needs little space. */
  #upgrade(): Promise<void> {
    return this.#change(async (writer) => {
      if (this.#format === 3 || (await this.deletedFile()) !== undefined) return;
      // Only sealed segments are converted, so LZ4 rows begin a new one.
      if (this.#segments.all.some(({ hasBrotli }) => hasBrotli)) return this.#sealActive(writer, this.#nextId);
      await this.#saveCatalog(writer, [], 0);
      this.#writer = new SegmentWriter(this.#options, this.#active, 3);
    });
  }

  *#ascending(operations: Iterable<BackendOperation>): Generator<BackendOperation, void, undefined> {
    let last = this.#segments.lastKey ?? EMPTY_BYTES;
    for (const operation of operations) {
      const { type, key } = operation;
      if (isSegmentKey(key)) {
        const isNew = compareShort(key, last) > 0;
        assert(isNew || type === "del", "revision is not written in ascending order");
        // Deletions are applied last, so one that precedes its row must not be recorded.
        if (type === "del" && isNew) continue;
        if (isNew) last = key;
      }
      yield operation;
    }
  }

  /** Makes a batch of the active segment readable. */
  async #apply(frames: readonly Frame[]): Promise<void> {
    const others = createBatch();
    const deleted: Uint8Array[] = [];
    for (const { changes } of frames) {
      for (const change of changes) {
        if (isSegmentKey(change.key)) deleted.push(change.key);
        else {
          this.#markUnsaved(change);
          if (change.type === "put") others.put(change.key, change.value);
          else others.delete(change.key);
        }
      }
    }
    if (others.operations.length > 0) await this.#otherRows.write(others);
    addFrames(this.#active, frames);
    this.#segments.add(this.#active);
    for (const key of deleted) this.#delete(key);
  }

  /** A lease that is granted and revoked between two saves leaves no tombstone in the catalog. */
  #markUnsaved({ type, key }: BackendOperation): void {
    const name = keyStringOf(key);
    const isInCatalog = this.#unsavedRows.get(name) ?? this.#otherRows.valueBytes(key) !== undefined;
    if (type === "put" || isInCatalog) this.#unsavedRows.set(name, isInCatalog);
    else this.#unsavedRows.delete(name);
  }

  #delete(key: Uint8Array): void {
    const place = this.#segments.find(key);
    if (place === undefined) return;
    place.segment.table.delete(place.row);
    if (place.segment !== this.#active) this.#unsavedSegments.add(place.segment);
  }

  checkpoint(): Promise<void> {
    return this.#change((writer) => writer.sync());
  }

  /** Runs `work` after all earlier changes. An error poisons the store. */
  #change(work: (writer: SegmentWriter) => Promise<void>): Promise<void> {
    return this.#changes.run(async () => {
      this.#assertUsable();
      try {
        this.#writer ??= await this.#repair();
        await work(this.#writer);
      } catch (error) {
        throw this.#poison(error);
      }
    });
  }

  /** Removes what a crash has left, and makes durable what was read when the store was opened. */
  async #repair(): Promise<SegmentWriter> {
    const { catalog } = this.#options;
    const { file, sizeBytes } = this.#active;
    // After a failed fsync, pages may be in the cache but marked as written (catalogue BW19).
    for (let at = this.#syncedAtOpen; at < sizeBytes; at += REWRITE_BYTES) {
      await file.write(at, await file.read(at, Math.min(REWRITE_BYTES, sizeBytes - at)));
    }
    const isTorn = (await file.sizeBytes()) > sizeBytes;
    if (isTorn) await file.truncate(sizeBytes);
    if (isTorn || this.#syncedAtOpen < sizeBytes) await file.sync();
    if (this.#active.id !== NEW_HEAD.activeId || this.#format === 3) await catalog.checkpoint();
    await this.#removeUnusedFiles();
    return new SegmentWriter(this.#options, this.#active, this.#format);
  }

  async #removeUnusedFiles(): Promise<void> {
    const { disk, directory } = this.#options;
    const used = new Set([this.#active, ...this.#sealed].map(({ id }) => id));
    for (const name of (await disk.list(directory)) ?? []) {
      if (!used.has(segmentId(name) ?? this.#active.id)) await disk.remove(`${directory}/${name}`);
    }
    await disk.syncDirectory(directory);
  }

  async #sealActive(writer: SegmentWriter, lz4FromId = this.#lz4FromId): Promise<void> {
    const full = this.#active;
    await writer.seal();
    this.#writer = await SegmentWriter.create(this.#options, this.#nextId++, formatOf(lz4FromId));
    this.#active = this.#writer.segment;
    this.#bytesUntilReclaim = 0;
    const isEmpty = full.table.rows === 0;
    if (!isEmpty) this.#unsavedSegments.add(full);
    await this.#saveCatalog(this.#writer, isEmpty ? [full] : [], lz4FromId);
  }

  /** Saves all that the catalog lacks, and then deletes the files of the dropped segments. */
  async #saveCatalog(writer: SegmentWriter, dropped: readonly Segment[], lz4FromId = this.#lz4FromId): Promise<void> {
    const { catalog, disk } = this.#options;
    try {
      await writer.sync();
      const head = { activeId: this.#active.id, syncedBytes: this.#active.sizeBytes, nextId: this.#nextId, lz4FromId };
      const batch = await encodeChanges(
        { head, rows: this.#unsavedChanges(), sealed: this.#unsavedSegments, dropped },
        this.#options.yieldNow,
      );
      this.#unsavedRows.clear();
      this.#unsavedSegments.clear();
      await this.#catalogChanges.run(async () => {
        // A write may make LevelDB merge its tables, and it aborts the process on a damaged one.
        for await (const _ of catalog.checkFiles?.() ?? []);
        await catalog.write(batch);
        await catalog.checkpoint();
      });
      this.#lz4FromId = lz4FromId;
    } finally {
      for (const segment of dropped) await segment.close();
    }
    for (const segment of dropped) await disk.remove(segment.path);
    await this.#catalogChanges.run(async () => catalog.rotateLogs?.());
  }

  *#unsavedChanges(): Generator<BackendOperation, void, undefined> {
    for (const name of this.#unsavedRows.keys()) {
      const key = bytesOfKey(name);
      const value = this.#otherRows.getSync(key);
      yield value === undefined ? { type: "del", key } : { type: "put", key, value };
    }
  }

  // -- returning disk space --

  async reclaim(afterStep?: MergeThrottle, keepsDictionaries = false): Promise<void> {
    this.#assertUsable();
    this.#bytesUntilReclaim = RECLAIM_BYTES;
    if ((await this.deletedFile()) !== undefined) return;
    if (this.#format === 2) await this.#upgrade();
    const active = this.#active;
    const garbageBytes = active.sizeBytes - neededBytes(active);
    const sealsEarly = garbageBytes > ACTIVE_GARBAGE_BYTES_MAX && garbageBytes > active.sizeBytes / 4;
    if (sealsEarly) {
      await this.#change(async (writer) => {
        if (this.#active === active) await this.#sealActive(writer);
      });
    }
    await this.#merging(this.#merger.reclaim({ hasSealedEarly: sealsEarly, keepsDictionaries }, afterStep));
  }

  isReclaimDue(): boolean {
    return this.#bytesUntilReclaim <= 0;
  }

  async defragment(): Promise<void> {
    const { catalog } = this.#options;
    await this.#requireFiles();
    if (this.#format === 2) await this.#upgrade();
    await this.#change(async (writer) => {
      if (this.#active.sizeBytes > 0) await this.#sealActive(writer);
    });
    await this.#merging(this.#merger.erase());
    // LevelDB fails for good if the disk fills up, and may copy its tables once for each level.
    await this.#merger.requireSpace(2 * (await catalog.sizeBytes()));
    await this.#catalogChanges.run(async () => {
      this.#assertUsable();
      try {
        await catalog.defragment();
        await catalog.eraseLogs?.();
      } catch (error) {
        throw this.#poison(error);
      }
    });
  }

  async #requireFiles(): Promise<void> {
    const deletedFile = await this.deletedFile();
    if (deletedFile !== undefined) throw new DeletedFileError(deletedFile);
  }

  async #merging(work: Promise<void>): Promise<void> {
    try {
      await work;
    } catch (error) {
      throw error instanceof BackendCorruptError || isReadFault(error) ? this.#readError(error) : error;
    }
  }

  async #createSegment(format: StoreFormat, dictionary: Uint8Array | undefined): Promise<SegmentWriter> {
    let id = 0;
    // As a change, so that it follows the repair, which deletes unknown files.
    await this.#change(async () => {
      id = this.#nextId++;
    });
    // The store still has format 2 if a deleted file has put off its upgrade.
    return SegmentWriter.create(this.#options, id, this.#format === 2 ? 2 : format, dictionary);
  }

  #replace(run: readonly Segment[], copies: Segment[], deleted: Iterable<Uint8Array>): Promise<void> {
    return this.#change((writer) => {
      this.#segments.remove(run);
      for (const segment of run) this.#unsavedSegments.delete(segment);
      for (const copy of copies.splice(0)) {
        this.#segments.add(copy);
        this.#unsavedSegments.add(copy);
      }
      for (const key of deleted) this.#delete(key);
      return this.#saveCatalog(writer, run);
    });
  }

  // -- damage, errors and the end --

  async *checkFiles(): AsyncGenerator<number, void, undefined> {
    try {
      this.#assertUsable();
      yield* this.#options.catalog.checkFiles?.() ?? [];
      for (const segment of [...this.#sealed, this.#active]) {
        yield* segment.check(() => this.#closing === undefined && (segment === this.#active || this.#segments.all.includes(segment)));
      }
    } catch (error) {
      throw this.#readError(error);
    }
    this.#assertUsable();
  }

  async deletedFile(): Promise<string | undefined> {
    const { disk, directory, catalog } = this.#options;
    // Only a segment that is used before and after the listing must be in it.
    const before = new Set([...this.#sealed, this.#active]);
    const names = new Set(await disk.list(directory));
    this.#assertUsable();
    const deleted = [...this.#sealed, this.#active].find((segment) => before.has(segment) && !names.has(segmentName(segment.id)));
    return deleted === undefined ? catalog.deletedFile?.() : segmentName(deleted.id);
  }

  onFailure(listener: (error: Error) => void): void {
    this.#onFailure = listener;
  }

  close(): Promise<void> {
    this.#closing ??= Promise.resolve().then(async () => {
      await this.#merger.idle();
      await this.#changes.idle();
      await this.#catalogChanges.idle();
      await this.#writer?.idle();
      const files = [...new Set([...this.#segments.all, this.#active])].map((segment) => segment?.close());
      // Nothing is lost if a close fails: only what a checkpoint has fsynced is promised.
      await Promise.allSettled(files);
      await this.#options.catalog.close();
    });
    return this.#closing;
  }

  async #read<T>(read: () => Promise<T>): Promise<T> {
    this.#assertUsable();
    try {
      return await read();
    } catch (error) {
      throw this.#readError(error);
    }
  }

  #assertUsable(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#closing !== undefined) throw new BackendClosedError();
  }

  #poison(error: unknown): Error {
    if (error instanceof BackendCorruptError) return this.#fail(error);
    return this.#fail(error instanceof BackendFailedError ? error : new BackendFailedError(error));
  }

  /** Reports it, because after a merge or a read no writer may come along to notice. */
  #fail(error: Error): Error {
    if (this.#failure !== undefined) return this.#failure;
    this.#failure = error;
    this.#onFailure?.(error);
    return error;
  }

  #readError(error: unknown): Error {
    if (this.#failure !== undefined) return this.#failure;
    if (this.#closing !== undefined) return new BackendClosedError();
    if (isReadFault(error)) return this.#fail(new BackendReadError(error));
    return error instanceof BackendCorruptError ? this.#fail(error) : new BackendReadError(error);
  }
}

/** The parts of a range before, inside and after the keys of segments. Each may be empty. */
function split({ gte, lt }: BackendRange): { before: BackendRange; inside: typeof SEGMENT_KEYS; after: BackendRange } {
  const atLeast = (key: Uint8Array): Uint8Array => (compareBytes(gte, key) > 0 ? gte : key);
  const atMost = (key: Uint8Array): Uint8Array => (lt !== undefined && compareBytes(lt, key) < 0 ? lt : key);
  return {
    before: { gte, lt: atMost(SEGMENT_KEYS.gte) },
    inside: { gte: atLeast(SEGMENT_KEYS.gte), lt: atMost(SEGMENT_KEYS.lt) },
    after: { gte: atLeast(SEGMENT_KEYS.lt), lt },
  };
}
