/**
 * The multi-version store: every change of every key, at its revision. The index of all keys is in
 * memory. Key-values are rows in the backend, with a bounded cache in front (row layout:
 * src/storage/formats.md, "MVCC rows").
 *
 * Writes are synchronous and come only from the applier, in log order. They return the response and
 * the watch events, and add rows to the applier's current batch. Those rows are served from memory
 * until `written(batch)`.
 *
 * This class owns the revisions. `reads`, `estimates`, `prefetcher` and `caches` do the rest.
 */

import {
  CompactedError,
  type CompactionRequest,
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  FutureRevisionError,
  type KeyValue,
  type PutRequest,
  type PutResponse,
  RpcError,
  type TxnRequest,
  type TxnResponse,
} from "../api/index.ts";
import { assert } from "../base/assert.ts";
import { Slicer } from "../base/async/slicer.ts";
import { inSlices } from "../base/async/steps.ts";
import { BufferPool } from "../base/bytes/buffer-pool.ts";
import { ByteArena } from "../base/bytes/byte-arena.ts";
import type { KeyString } from "../base/bytes/bytes.ts";
import type { Revision } from "../base/ids.ts";
import type { BackendBatch } from "../storage/backend/backend.ts";
import { AnswerBudget } from "./answer-budget.ts";
import { executionError } from "./errors.ts";
import { COMPACT_ASKED_KEY, Compactor, encodeMark } from "./history/compaction.ts";
import { type HistoryLimits, type HistoryPage, type HistoryParts, hashHistory, readHistory } from "./history/history.ts";
import { type HistorySize, measureHistory } from "./history/history-sizes.ts";
import { HistoryView } from "./history/history-view.ts";
import { readKeyHistory, readSparseHistory, type SparseRange } from "./history/key-history.ts";
import { Readers } from "./history/readers.ts";
import { measureDeletions, NO_DELETIONS, type RetainedDeletions } from "./history/retained-deletions.ts";
import { RevisionView, type RevisionViewInterface } from "./history/revision-view.ts";
import { checkRows, readUnread } from "./history/unread-rows.ts";
import type { TreeIndex } from "./key-index/tree-index.ts";
import { FIRST_REVISION, type Opened, type RowTotals, readAll } from "./open.ts";
import { Estimates } from "./requests/estimates.ts";
import { knownLeases, PastLeases } from "./requests/key-leases.ts";
import { LongTxn } from "./requests/long-txn.ts";
import { Prefetcher } from "./requests/prefetch.ts";
import { ReadRoutes } from "./requests/read-routes.ts";
import { Stretch } from "./requests/stretch.ts";
import { WriteTxn, type WriteTxnParts } from "./requests/write-txn.ts";
import { Caches } from "./rows/caches.ts";
import type { ChangeEvent } from "./rows/change-event.ts";
import type { ChangeList } from "./rows/changes.ts";
import { CompactionHashes, HistoryHash, type RevisionHash } from "./rows/hash.ts";
import { RecentChanges } from "./rows/recent-changes.ts";
import type { RevisionPosition } from "./rows/revision.ts";
import { type RowLoad, Rows } from "./rows/rows.ts";
import { ValueCache } from "./rows/value-cache.ts";
import { saveIndex } from "./saved-index.ts";
import { StoreBrowser, type Turn } from "./store-browser.ts";
import type { LeaseView, MvccOptions, Prepared, PrepareOptions, ReadOptions, WriteOutcome } from "./types.ts";
import { PrefixMeters } from "./usage/prefix-meters.ts";
import { reportUsage, type UsageQuery, type UsageReport } from "./usage/usage-report.ts";

/**
 * Written changes kept as events: for watchers a little behind. Bytes are a share of the cache's.
 */
const RECENT_REVISIONS_MAX = 256;
const RECENT_SHARE = 8;
/** The free buffers for responses take up to 1/BUFFERS_SHARE of the value cache's size. */
const BUFFERS_SHARE = 16;
/** Likewise, for the leases of keys-only lists at past revisions. */
const PAST_LEASES_SHARE = 8;
/** Hashing this much takes a fraction of a second. */
const HASHED_BYTES_MAX = 64 << 20;

export class MvccStore {
  readonly reads: ReadRoutes;
  readonly estimates: Estimates;
  readonly caches: Caches;
  /** The applier must prefetch the rows of a write request before it executes the request. */
  readonly prefetcher: Prefetcher;
  readonly meters: PrefixMeters;
  readonly #index: TreeIndex;
  readonly #rows: Rows;
  readonly #recent: RecentChanges;
  readonly #parts: WriteTxnParts;
  readonly #history: HistoryParts;
  readonly #readers = new Readers();
  readonly #hashes = new CompactionHashes();
  readonly #compactor: Compactor;
  readonly #nowMs: () => number;
  readonly #yieldNow: () => Promise<void>;
  readonly #nextBackgroundSlice: () => Promise<void>;
  readonly #answerBytesMax: number | undefined;
  readonly #bump: Revision;
  #revision: Revision;
  #compactRevision: Revision;
  #bytesInUse: number;
  /**
   * Set while a long request executes. The index is then ahead of the visible revision, so its
   * counts must not be used.
   */
  #halfWay: { readonly keyCount: number } | undefined;
  #unreadUpTo: Revision | undefined;
  readonly #hashedBytesMax: number;
  #appendedRows: number;
  #appendedBytes: number;
  /** Of all rows that compactions have removed since `open`. */
  #removedBytes = 0;
  /** The compaction at `revision` has finished when `#removedBytes` reaches at least `removedBytes`. */
  #measured = { revision: -1, removedBytes: 0 };
  #retained = { compacted: -1, bytes: 0 };

  /**
   * Builds the index from all rows in revision order, or from `saved` and the rows written after
   * it. @throws RowCorruptError, SavedIndexError
   */
  static async open(options: MvccOptions): Promise<MvccStore> {
    return new MvccStore(options, await readAll(options));
  }

  private constructor(options: MvccOptions, opened: Opened) {
    this.#index = opened.index;
    this.#bump = opened.bump;
    this.#revision = opened.revision;
    this.#compactRevision = opened.compactRevision;
    this.#bytesInUse = opened.bytesInUse;
    this.#unreadUpTo = opened.unreadUpTo;
    this.#hashedBytesMax = options.hashedBytesMax ?? HASHED_BYTES_MAX;
    this.#appendedRows = opened.read.rows;
    this.#appendedBytes = opened.read.bytes;
    this.#nowMs = options.nowMs;
    this.#yieldNow = options.yieldNow;
    this.#nextBackgroundSlice = options.nextBackgroundSlice ?? options.yieldNow;
    this.#answerBytesMax = options.answerBytesMax;
    this.#recent = new RecentChanges(opened.revision, {
      bytesMax: options.cacheBytesMax / RECENT_SHARE,
      revisionsMax: RECENT_REVISIONS_MAX,
    });
    this.#rows = new Rows({
      nowMs: options.nowMs,
      backend: options.backend,
      index: opened.index,
      list: opened.list,
      cache: new ValueCache(options.cacheBytesMax),
      recent: this.#recent,
      wire: opened.wire,
      onBlockingRead: options.onBlockingRead,
    });
    this.caches = new Caches(opened.wire, this.#rows.cache, options.nowMs);
    this.#history = { index: this.#index, rows: this.#rows };
    this.prefetcher = new Prefetcher(this.#history, this);
    this.meters = new PrefixMeters(this.#history, this.#readers, this);
    this.#parts = { ...this.#history, arena: new ByteArena(), prefetcher: this.prefetcher, meters: this.meters };
    const cursorParts = {
      ...this.#history,
      readers: this.#readers,
      stretch: new Stretch(this.#history),
      buffers: new BufferPool(options.cacheBytesMax / BUFFERS_SHARE),
      pastLeases: new PastLeases(options.cacheBytesMax / PAST_LEASES_SHARE),
      pieceBytes: options.pieceBytes,
    };
    this.reads = new ReadRoutes(this, cursorParts, options.answerBytesMax);
    this.estimates = new Estimates(this.#history);
    this.#compactor = new Compactor({
      index: this.#index,
      rows: this.#rows,
      readers: this.#readers,
      hashes: this.#hashes,
      bump: opened.bump,
      nowMs: options.nowMs,
      yieldNow: this.#nextBackgroundSlice,
      removeLinks: options.removeLinks,
    });
    if (opened.compactRevision > opened.compactFinished) this.#compactor.add(opened.compactRevision, opened.compactFinished, false);
  }

  /**
   * The load that the applier waits for. A request that is executed in slices loads its response
   * like any reader, so the oldest load stands in for it.
   */
  applierLoad(isLongRequest: boolean): RowLoad | undefined {
    const loads = [...this.#rows.loads];
    return loads.find(({ isUrgent }) => isUrgent) ?? (isLongRequest ? loads[0] : undefined);
  }

  /** Lets keys-only reads take current leases from the lessor. Until then they read the rows. */
  useLessor(lessor: Pick<LeaseView, "leaseOf">): void {
    this.#rows.knownLease = knownLeases(this.#index, this, lessor);
  }

  /** 1 for an empty store. */
  get revision(): Revision {
    return this.#revision;
  }

  /** -1 when never compacted. */
  get compactRevision(): Revision {
    return this.#compactRevision;
  }

  /** Keys alive now. */
  get keyCount(): number {
    return this.#halfWay?.keyCount ?? this.#index.live;
  }

  /** The keys of [from, to) in the index, which has the changes of a long request before they are visible. */
  countNow(from: KeyString, to: KeyString): number {
    return this.#index.count(from, to);
  }

  /** Whether the key is alive now. */
  has(key: KeyString): boolean {
    return this.#index.findAt(key, this.#revision);
  }

  /**
   * Bytes of all rows (key, value, a fixed overhead each), also of those not yet written. Exact,
   * also after a restart, and equal on all members at the same applied index as long as no physical
   * compaction is pending.
   */
  get bytesInUse(): number {
    return this.#bytesInUse;
  }

  /**
   * Divides the uncompacted part of `bytesInUse`, as of now, without retained deletions.
   * @throws the slicer's reason
   */
  async usage(query: UsageQuery, slicer: Slicer): Promise<UsageReport> {
    const unpin = this.pin(this.#compactRevision);
    try {
      return await reportUsage(this.#history, query, { compacted: this.#compactRevision, upTo: this.#revision }, slicer);
    } finally {
      unpin();
    }
  }

  /** All changes that no compaction has removed yet. */
  get rowCount(): number {
    return this.#rows.list.size;
  }

  /** What the key index holds. */
  get indexSize(): Pick<TreeIndex, "size" | "live" | "keyBytes" | "liveKeyBytes" | "columnBytes"> {
    return this.#index;
  }

  /**
   * The bytes that the key index, the row list and the backend's row tables hold in typed arrays,
   * with their spare capacity. Caches are not included. It visits no key and no row.
   */
  get tableBytes(): number {
    const { list, backend } = this.#rows;
    return this.#index.columnBytes + this.#index.keyCapacity + list.bytes + (backend.tableBytes?.() ?? 0);
  }

  /** The rows that `open` had to read, plus all that were written since. It only grows. */
  get appended(): RowTotals {
    return { rows: this.#appendedRows, bytes: this.#appendedBytes };
  }

  /** Reads under way; 0 when idle. */
  get readerCount(): number {
    return this.#readers.count;
  }

  // -- history --

  /**
   * The key-value at a position that is visible at an uncompacted revision. Undefined if it would
   * have to wait for the disk: use `rowsAt`. @throws RowCorruptError
   */
  rowNow({ main, sub, place = 0 }: RevisionPosition): KeyValue | undefined {
    this.#rows.keepsPrevious = true;
    // History is rarely read twice, and would evict the values that are.
    return this.#rows.loadQuickly(main, sub, place, false)?.keyValue;
  }

  /** A few key-values that are visible at pinned revisions, in their order. @throws RowCorruptError */
  async rowsAt(positions: readonly RevisionPosition[]): Promise<KeyValue[]> {
    const [mains, subs] = [positions.map(({ main }) => main), positions.map(({ sub }) => sub)];
    return (await this.#rows.loadMany(mains, subs, false)).map(({ keyValue }) => keyValue);
  }

  /** Until the result is called, later compactions keep the rows that are visible at `revision`. */
  pin(revision: Revision): () => void {
    this.#readers.enter(revision);
    return () => this.#readers.leave(revision);
  }

  /** The size of the key-value at that position, without reading it. 0 if it has been removed. */
  bytesAt({ main, sub }: RevisionPosition): number {
    return this.#rows.bytesAt(main, sub);
  }

  /**
   * History for watchers: events of complete revisions in [from, upTo], oldest first, at most
   * `revisionsMax` revisions and about `bytesMax` bytes (at least one revision). `next` is the
   * first revision not read; above `upTo`, or above the current revision, when nothing is left.
   * @throws CompactedError when `from` is below the compacted revision
   */
  async history(from: Revision, upTo: Revision, limits: HistoryLimits): Promise<HistoryPage> {
    if (from < this.#compactRevision) throw new CompactedError({ requested: from, compacted: this.#compactRevision });
    const end = Math.min(upTo, this.#revision);
    const begin = Math.max(from, FIRST_REVISION + 1);
    if (begin > end) return { events: [], next: Math.max(from, end + 1) };
    // All changes at `from` are read, also those that a later compaction exactly there removes.
    const pinned = this.#pinChanges(Math.max(from - 1, this.#compactRevision));
    try {
      if (limits.key !== undefined) return await readKeyHistory(this.#history, limits.key, begin, end, this.#compactRevision, limits);
      return await readHistory(this.#history, begin, end, this.#compactRevision, limits, this.#backgroundSlicer());
    } finally {
      this.#readers.leave(pinned);
    }
  }

  /**
   * Returns all events of a range in [from, upTo] if the index finds them cheaply, and otherwise
   * undefined. @throws CompactedError
   */
  async sparseHistory(from: Revision, upTo: Revision, range: SparseRange): Promise<HistoryPage["events"] | undefined> {
    if (from < this.#compactRevision) throw new CompactedError({ requested: from, compacted: this.#compactRevision });
    const pinned = this.#pinChanges(Math.max(from - 1, this.#compactRevision));
    try {
      return await readSparseHistory(this.#history, range, from, Math.min(upTo, this.#revision), this.#compactRevision);
    } finally {
      this.#readers.leave(pinned);
    }
  }

  /**
   * Opens a view of one visible revision's changes. Later compactions remove nothing of it until it
   * is closed. @throws FutureRevisionError, CompactedError
   */
  viewRevision(revision: Revision): RevisionViewInterface {
    return new RevisionView(this.#history, this.#readers, this.readRevision(revision), this.#compactRevision);
  }

  /** Opens a view for copying the store. Later compactions remove no rows until it is closed. */
  view(): HistoryView {
    return new HistoryView(this.#history, this.#readers, this.#compactRevision);
  }

  /**
   * Opens a browser at a revision (0 for the newest). It works in slices and calls `turn` between
   * them. Compaction waits until it is closed. @throws FutureRevisionError, CompactedError
   */
  browse(revision: Revision, turn: Turn): StoreBrowser {
    return new StoreBrowser(this.#history, this.#readers, {
      revision: this.readRevision(revision),
      compacted: this.#compactRevision,
      turn,
    });
  }

  // -- writes: synchronous, called by the applier only. See `Write` for `isAnswered`. --

  /**
   * Executes at revision + 1. @throws lease-not-found, key-not-found (before any change);
   * ExecutionFailedError: stop the instance
   */
  put(request: PutRequest, leases: LeaseView, batch: BackendBatch, isAnswered = true): WriteOutcome<PutResponse> {
    const txn = this.#writeTxn(leases, batch, isAnswered);
    try {
      txn.checkPut(request);
      return this.#commit(txn, txn.put(request), batch);
    } catch (error) {
      throw executionError(error);
    }
  }

  /**
   * Executes at revision + 1; without a match nothing changes and no revision is consumed. @throws
   * ExecutionFailedError: stop the instance
   */
  deleteRange(request: DeleteRangeRequest, batch: BackendBatch, isAnswered = true): WriteOutcome<DeleteRangeResponse> {
    const txn = this.#writeTxn(undefined, batch, isAnswered);
    try {
      return this.#commit(txn, txn.deleteRange(request), batch);
    } catch (error) {
      throw executionError(error);
    }
  }

  /**
   * Executes at revision + 1. @throws future-revision, compacted, lease-not-found, key-not-found
   * (before any change); ExecutionFailedError: stop the instance
   */
  txn(request: TxnRequest, leases: LeaseView, batch: BackendBatch, isAnswered = true): WriteOutcome<TxnResponse> {
    const txn = this.#writeTxn(leases, batch, isAnswered);
    this.#rows.openMain = this.#revision + 1;
    this.#rows.open = txn;
    try {
      return this.#commit(txn, txn.txn(request), batch);
    } catch (error) {
      throw executionError(error);
    } finally {
      this.#rows.open = undefined;
    }
  }

  /** Deletes exactly these keys (a lease's, ascending) in one revision; absent ones are skipped. */
  deleteKeys(keys: readonly KeyString[], batch: BackendBatch): WriteOutcome<undefined> {
    const txn = this.#writeTxn(undefined, batch, false);
    for (const key of keys) txn.deleteKey(key);
    return this.#commit(txn, undefined, batch);
  }

  // -- long writes, in slices: the applier starts nothing else until the result is committed --

  /** As `deleteRange`. */
  prepareDeleteRange(request: DeleteRangeRequest, options: PrepareOptions): Promise<Prepared<DeleteRangeResponse>> {
    return this.#prepare(undefined, options, (txn) => txn.deleteMany(request));
  }

  /** As `txn`. */
  prepareTxn(request: TxnRequest, leases: LeaseView, options: PrepareOptions): Promise<Prepared<TxnResponse>> {
    return this.#prepare(leases, options, (txn) => txn.transact(request));
  }

  /** As `deleteKeys`. */
  prepareDeleteKeys(keys: readonly KeyString[], options: PrepareOptions): Promise<Prepared<void>> {
    return this.#prepare(undefined, options, (txn) => txn.deleteKeys(keys));
  }

  async #prepare<Response>(
    leases: LeaseView | undefined,
    options: PrepareOptions,
    execute: (txn: LongTxn) => Promise<Response>,
  ): Promise<Prepared<Response>> {
    assert(this.#halfWay === undefined, "another request is still executing");
    const txn = new LongTxn(this.#parts, leases, this.#revision, this.#compactRevision, {
      slicer: this.slicer(options),
      isAnswered: options.isAnswered,
      budget: new AnswerBudget(this.#answerBytesMax),
    });
    this.#halfWay = { keyCount: this.#index.live };
    this.#rows.openMain = this.#revision + 1;
    this.#rows.open = txn;
    try {
      const response = await execute(txn);
      const listRows = await inSlices(this.#rows.list.prepare(this.#revision + 1, txn.changes.length), this.slicer(options));
      return { batch: txn.rows, commit: () => this.#commitLong(txn, response, listRows) };
    } catch (error) {
      const failure = executionError(error);
      // A rejected request has changed nothing. An interrupted one leaves partial changes in the
      // index, so `#halfWay` stays set to keep them invisible.
      if (failure instanceof RpcError && txn.changes.length === 0) this.#halfWay = undefined;
      throw failure;
    } finally {
      this.#rows.open = undefined;
    }
  }

  #commitLong<Response>(txn: LongTxn, response: Response, listRows: () => void): ReturnType<Prepared<Response>["commit"]> {
    const { changes } = txn;
    this.#halfWay = undefined;
    listRows();
    this.#publish(txn, changes, txn.rows);
    return { response, refusal: txn.refusal, events: changes, revision: this.#revision };
  }

  /**
   * The backend has this batch, and with it all before. Until then its rows are served from memory.
   * Call it for every batch that was given to one of the functions above, in order.
   */
  written(batch: BackendBatch): void {
    const recent = this.#recent;
    for (let main = recent.written(batch); main <= recent.writtenUpTo; main += 1) {
      const events = recent.events(main) ?? [];
      // A long request's changes are too many to scan.
      if (!Array.isArray(events)) continue;
      for (let sub = 0; sub < events.length; sub += 1) {
        const { previous } = events[sub] as ChangeEvent;
        // Watchers already have the previous value, and historical reads are rare.
        if (previous !== undefined) this.#rows.cache.delete(previous.main, previous.sub);
      }
    }
    recent.trim();
    this.#rows.wire.trim();
  }

  // -- compaction --

  /**
   * Logical: from now on reads below fail. The mark goes into `batch`. @throws CompactedError,
   * FutureRevisionError
   */
  compact(request: Pick<CompactionRequest, "revision">, batch: BackendBatch): void {
    const { revision } = request;
    if (revision <= this.#compactRevision) throw new CompactedError({ requested: revision, compacted: this.#compactRevision });
    if (revision > this.#revision) throw new FutureRevisionError({ requested: revision, current: this.#revision });
    const previous = this.#compactRevision;
    this.#compactRevision = revision;
    batch.put(COMPACT_ASKED_KEY, encodeMark(revision));
    this.meters.onCompacted();
    this.#compactor.add(revision, previous, this.#bytesInUse <= this.#hashedBytesMax);
  }

  /** What compactions at revisions up to `upTo`, which must be written, would remove. In slices. */
  historySizes(upTo: Revision): Promise<HistorySize[]> {
    return measureHistory(this.#history, upTo, this.#backgroundSlicer());
  }

  /** The deletions that a finished compaction at the current revision has kept. */
  get retainedDeletions(): RetainedDeletions {
    const isCompacted = this.#compactRevision === this.#revision && !this.compactionPending && this.#halfWay === undefined;
    return isCompacted ? measureDeletions(this.#index) : NO_DELETIONS;
  }

  /**
   * The size of {@link retainedDeletions}, which later writes do not reset. The next compaction
   * removes them. It is 0 if a write came before the first call, also since a restart. A compaction
   * can then remove them at any time.
   */
  get retainedBytes(): number {
    if (this.#retained.compacted === this.#compactRevision) return this.#retained.bytes;
    const { bytes } = this.retainedDeletions;
    if (bytes > 0) this.#retained = { compacted: this.#compactRevision, bytes };
    return bytes;
  }

  /** True while rows of a recorded compaction are still to be removed (also after a restart). */
  get compactionPending(): boolean {
    return this.#compactor.pending;
  }

  /** Whether the compactions up to this revision have removed their rows. Later ones may be pending. */
  hasRemovedUpTo(revision: Revision): boolean {
    return this.#compactor.hasRemovedUpTo(revision);
  }

  /** Measures `compactedBytes`, in slices. `written` resolves when the present rows are written. */
  async measureCompacted(written: Promise<void>): Promise<void> {
    const revision = this.#compactRevision;
    await written;
    // Rows that are removed during the walk may be missed, so the result is never too large.
    const removedBefore = this.#removedBytes;
    const bytes = (await this.historySizes(revision)).at(-1)?.bytes ?? 0;
    this.#measured = { revision, removedBytes: Math.max(this.#measured.removedBytes, removedBefore + bytes) };
  }

  /** The part of `bytesInUse` that is compacted but not removed yet, as far as it was measured. */
  get compactedBytes(): number {
    return this.#compactor.pending ? Math.max(0, this.#measured.removedBytes - this.#removedBytes) : 0;
  }

  /** True while a compaction has yet to lower `bytesInUse - compactedBytes`. */
  get isShrinking(): boolean {
    return this.#compactor.pending && this.#measured.revision < this.#compactRevision;
  }

  /** True while a read or a view blocks the next slice. */
  get isRemovalHeldUp(): boolean {
    return this.#compactor.isHeldUp;
  }

  /**
   * Resolves when the reads and views that block the next slice have ended. Undefined if there are
   * none.
   */
  get removalHeldUp(): Promise<void> | undefined {
    return this.#compactor.heldUp;
  }

  /**
   * Runs one slice of the oldest pending physical compaction, removing up to `revisionsMax` rows.
   * Returns true when no compaction is pending. The caller pauses between slices and never runs two
   * concurrently.
   *
   * Deletions, and finally the finished mark, go into the batch that `batch` returns. It is called
   * once, after the last await, so that it returns the batch open at that time. Deletions and marks
   * must reach the backend in order, or a deleted key could reappear.
   *
   * Waits for reads below the compacted revision. Does nothing until its rows are written.
   * @throws RowCorruptError
   */
  async compactSlice(batch: () => BackendBatch, revisionsMax: number): Promise<boolean> {
    // Two statements, because writes change `#bytesInUse` during the await.
    const removedBytes = await this.#compactor.slice(batch, Math.max(1, revisionsMax));
    this.#bytesInUse -= removedBytes;
    this.#removedBytes += removedBytes;
    return !this.#compactor.pending;
  }

  /** See {@link Compactor.last}. */
  get lastCompactionSlice(): Readonly<Compactor["last"]> {
    return this.#compactor.last;
  }

  // -- saved index --

  /**
   * Serializes the index as of `revision` for a later `open`, in slices, while writes continue.
   * Compactions may continue too. The result is usable once their removals so far are durable.
   * @throws RowCorruptError, the signal's reason
   */
  saveIndex(revision: Revision, leases: Pick<LeaseView, "leaseOf">, options: ReadOptions = {}): AsyncIterable<Uint8Array> {
    return saveIndex(this.#history, revision, (key) => leases.leaseOf(key), this.#backgroundSlicer(options));
  }

  /**
   * Fills the range cache with the newest rows that `open` skipped because of a saved index. `turn`
   * resolves when the next slice may be read. @throws RowCorruptError, the signal's reason
   */
  async readUnread(options: ReadOptions & { readonly turn: () => Promise<void> }): Promise<void> {
    const upTo = this.#unreadUpTo;
    if (upTo === undefined) return;
    const slicer = new Slicer({ nowMs: this.#nowMs, yieldNow: options.turn, signal: options.signal });
    await readUnread(this.#history, upTo, this.#bytesInUse, slicer);
    this.#unreadUpTo = undefined;
  }

  // -- integrity --

  /** Of the positions of all rows, as of everything that was put into batches so far. */
  get rowsDigest(): number {
    return this.#rows.list.digest;
  }

  /** Verifies all rows, a slice at a time, and yields its size. @throws RowCorruptError */
  checkRows(): AsyncIterable<number> {
    return checkRows(this.#history);
  }

  // -- hash --

  /**
   * HashKV, in slices; 0 is the current revision. @throws CompactedError, FutureRevisionError,
   * RowCorruptError
   */
  async hashByRevision(revision: Revision, options: ReadOptions = {}): Promise<RevisionHash> {
    const kept = this.#hashes.at(revision);
    if (kept !== undefined) return kept;
    const compactRevision = this.#compactRevision;
    if (revision < 0) return { hash: new HistoryHash().value, compactRevision, hashRevision: revision };
    const hashRevision = revision === 0 ? this.#revision : revision;
    if (hashRevision < compactRevision) throw new CompactedError({ requested: revision, compacted: compactRevision });
    if (hashRevision > this.#revision) throw new FutureRevisionError({ requested: revision, current: this.#revision });
    // Every change above the compacted revision counts, whatever is compacted meanwhile.
    const pinned = this.#pinChanges(compactRevision);
    try {
      return {
        hash: await hashHistory(this.#history, hashRevision, compactRevision, this.#bump, this.#backgroundSlicer(options)),
        compactRevision,
        hashRevision,
      };
    } finally {
      this.#readers.leave(pinned);
    }
  }

  /** What the last compactions of this process computed, newest last. */
  get compactionHashes(): readonly RevisionHash[] {
    return this.#hashes.all;
  }

  // -- helpers --

  /** See `ReadSource`. */
  readRevision(requested: Revision): Revision {
    const current = this.#revision;
    if (requested <= 0) return current;
    if (requested > current) throw new FutureRevisionError({ requested, current });
    if (requested < this.#compactRevision) throw new CompactedError({ requested, compacted: this.#compactRevision });
    return requested;
  }

  /**
   * Enters a reader of `RecentChanges` at `revision` or earlier, and returns where. It also holds
   * up the compaction of revisions that are not written yet, as `deletion-list.ts` requires.
   */
  #pinChanges(revision: Revision): Revision {
    const pinned = Math.min(revision, this.#recent.writtenUpTo);
    this.#readers.enter(pinned);
    return pinned;
  }

  /** See `ReadSource`. */
  isNewest(revision: Revision): boolean {
    return revision === this.#revision && this.#halfWay === undefined;
  }

  slicer(options: ReadOptions): Slicer {
    return new Slicer({ nowMs: this.#nowMs, yieldNow: options.nextSlice ?? this.#yieldNow, signal: options.signal });
  }

  #backgroundSlicer(options?: ReadOptions): Slicer {
    return this.slicer({ signal: options?.signal, nextSlice: options?.nextSlice ?? this.#nextBackgroundSlice });
  }

  #writeTxn(leases: LeaseView | undefined, batch: BackendBatch, isAnswered: boolean): WriteTxn {
    assert(this.#halfWay === undefined, "another request is still executing");
    return new WriteTxn(this.#parts, leases, batch, this.#revision, this.#compactRevision, isAnswered);
  }

  #commit<Response>(txn: WriteTxn, response: Response, batch: BackendBatch): WriteOutcome<Response> {
    const { events } = txn;
    for (let sub = 0, count = events.length; sub < count; sub += 1) this.#rows.list.add(this.#revision + 1, sub);
    this.#publish(txn, events, batch);
    return { response, events, revision: this.#revision };
  }

  /** The changes become the newest revision, if there are any. */
  #publish({ bytes }: WriteTxn, events: ChangeList, batch: BackendBatch): void {
    if (events.length === 0) return;
    this.#revision += 1;
    this.#bytesInUse += bytes;
    this.#appendedRows += events.length;
    this.#appendedBytes += bytes;
    this.#recent.push(this.#revision, events, batch);
  }
}

/** The store's public methods as a structural type, for fakes. */
export type MvccStoreInterface = Pick<MvccStore, keyof MvccStore>;
