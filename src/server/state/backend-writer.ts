/**
 * The only writer of the backend.
 *
 * The effects of applied entries and compactions collect in an open batch for a short time, or
 * until a caller waits for them. Each write wakes a pool thread, which costs a sequential client
 * more than the rows do.
 *
 * Every batch ends with a link: its applied index, chained by checksum to the previous link.
 * If a backend loses a batch in the middle (test/failure-catalogue.md: BW13), the missing
 * link reveals that at the next open.
 *
 * Invariant: a batch holds the effects of exactly the entries up to its link. Otherwise a restart
 * would apply an entry twice. So no batch is closed between `beginEntries` and `advance`.
 *
 * Durability does not depend on these writes. The WAL is the source of truth, and is truncated only
 * up to a checkpoint.
 */

import { assert } from "../../base/assert.ts";
import { readUint32, readUint64, writeUint32, writeUint64 } from "../../base/bytes/big-endian.ts";
import { crc32, crc32In } from "../../base/bytes/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { LogIndex, Revision, Term } from "../../base/ids.ts";
import {
  type Backend,
  type BackendBatch,
  BackendClosedError,
  type BackendRow,
  createBatch,
  linkKey,
  sequenceOfLink,
} from "../../storage/backend/index.ts";
import { BackendBrokenError } from "./checked-row.ts";
import { LINKS_PER_BATCH, type LinkList } from "./link-list.ts";
import { CONF_STATE_KEY } from "./meta-rows.ts";
import { checkSmallRows, readSmallRows, type SmallRowHashes } from "./small-rows.ts";

/** The backend's position: it holds every entry up to `index`. */
export interface BackendPosition {
  readonly index: LogIndex;
  readonly term: Term;
  /** Number of the last link of the chain; 0 before the first. */
  readonly sequence: number;
  /** The chain's checksum up to that batch. */
  readonly link: number;
}

export const EMPTY_POSITION: BackendPosition = { index: 0, term: 0, sequence: 0, link: 0 };

/** What a store holds as of one batch: see `RowList` and small-rows.ts. */
export interface Digests {
  /** Below 2^31. */
  readonly revisions: number;
  readonly smallRows: number;
}

const LINK_BYTES = 32;
/** Set in the first four bytes of the digests. No batch has so high a number. */
const DIGESTS_FLAG = 2 ** 31;

/** How long a batch collects rows. After a crash, this much more of the log is replayed. */
const GATHER_MS = 100;
/** A batch of this size is written immediately. */
const GATHERED_BYTES = 1024 * 1024;
/** So is a batch with this many rows, because encoding them blocks the event loop. */
const GATHERED_ROWS = 256;

/**
 * A link: where in the log its batch leads (index, term), `note`, and the sums of the link before
 * it and of its own. `note` is the number of the link up to which the store is known to be on disk,
 * or the batch's digests. Earlier builds read the note of the last link only, so they can open a
 * store with digests; a longer link, or a row of another kind, would look like damage to them.
 */
function encodeLink(previous: BackendPosition, index: LogIndex, term: Term, note: number | Digests): Uint8Array {
  const bytes = new Uint8Array(LINK_BYTES);
  writeUint64(bytes, 0, index);
  writeUint64(bytes, 8, term);
  if (typeof note === "number") writeUint64(bytes, 16, note);
  else {
    writeUint32(bytes, 16, DIGESTS_FLAG + note.revisions);
    writeUint32(bytes, 20, note.smallRows);
  }
  writeUint32(bytes, 24, previous.link);
  writeUint32(bytes, 28, sumOf(bytes, previous.sequence + 1));
  return bytes;
}

/** A reused buffer for the checksum. */
const sequenceBytes = new Uint8Array(8);

/** The checksum of the link's other fields and of its sequence number, which is in the key. */
function sumOf(link: Uint8Array, sequence: number): number {
  writeUint64(sequenceBytes, 0, sequence);
  return crc32In(link, 0, LINK_BYTES - 4, crc32(sequenceBytes));
}

/** Writes the first link of a newly built store at (index, term). */
export function putFirstLink(batch: BackendBatch, index: LogIndex, term: Term): void {
  // Revision 0 sorts before all changes. The links of later batches sort after them.
  batch.put(linkKey(0, 1), encodeLink(EMPTY_POSITION, index, term, 1));
}

/** The position that a link records. Undefined if the link is corrupt. */
export function readLink(key: Uint8Array, value: Uint8Array): BackendPosition | undefined {
  const sequence = sequenceOfLink(key);
  if (value.length !== LINK_BYTES || readUint32(value, 28) !== sumOf(value, sequence)) return undefined;
  return { index: readUint64(value, 0), term: readUint64(value, 8), sequence, link: readUint32(value, 28) };
}

/** Of an intact link; undefined for an ordinary one. */
export function digestsIn(link: Uint8Array): Digests | undefined {
  const revisions = readUint32(link, 16) - DIGESTS_FLAG;
  return revisions < 0 ? undefined : { revisions, smallRows: readUint32(link, 20) };
}

/**
 * Verifies a store's links, in order, and finds its position. Links may have been removed
 * from before the last checkpoint. After it, the chain must have no gap.
 */
export class ChainReader {
  #newest = EMPTY_POSITION;
  #checkpointSequence = 0;
  /** The newest ones, and the number of their link. */
  #digests: { readonly sequence: number; readonly digests: Digests } | undefined;
  /** Number of the link from which on none is missing. */
  #unbrokenFrom = 1;

  /**
   * `first` are the links of a batch up to which the store is known to be whole. Later ones follow.
   * @throws BackendBrokenError
   */
  constructor(first: readonly BackendRow[] = []) {
    for (const link of first) this.add(...link);
    this.#unbrokenFrom = 1;
  }

  /** @throws BackendBrokenError when the link is not what was written */
  add(key: Uint8Array, value: Uint8Array): void {
    const link = readLink(key, value);
    const sequence = sequenceOfLink(key);
    if (link === undefined || sequence <= this.#newest.sequence) {
      throw new BackendBrokenError(`the link of batch ${sequence} is not what was written`);
    }
    if (sequence !== this.#newest.sequence + 1 || readUint32(value, 24) !== this.#newest.link) this.#unbrokenFrom = sequence;
    this.#newest = link;
    const digests = digestsIn(value);
    if (digests === undefined) this.#checkpointSequence = readUint64(value, 16);
    else this.#digests = { sequence, digests };
  }

  /**
   * There are no digests in a new store, nor when an earlier build wrote the last batch.
   * @throws BackendBrokenError when a batch since the last checkpoint is missing
   */
  end(): { readonly position: BackendPosition; readonly checkpointSequence: number; readonly digests: Digests | undefined } {
    const checkpointSequence = this.#checkpointSequence;
    if (this.#unbrokenFrom > Math.max(1, checkpointSequence)) {
      throw new BackendBrokenError(
        `what is before batch ${this.#unbrokenFrom} is missing, the last checkpoint was at ${checkpointSequence}`,
      );
    }
    const { sequence } = this.#newest;
    if (this.#digests?.sequence === sequence) throw new BackendBrokenError(`the link of batch ${sequence + 1} is missing`);
    return {
      position: this.#newest,
      checkpointSequence,
      digests: this.#digests?.sequence === sequence - 1 ? this.#digests.digests : undefined,
    };
  }
}

export interface BackendWriterOptions {
  readonly backend: Backend;
  readonly position: BackendPosition;
  /** Number of the batch up to which the store is known to be on disk; 0 for none. */
  readonly checkpointSequence: number;
  /** The latest revision added to a batch. It determines the key of the batch's link. */
  readonly revision: () => Revision;
  /** The size of all rows up to that revision, excluding compacted ones. */
  readonly bytesInUse?: () => number;
  /** Of all rows of revisions that were put into batches so far. */
  readonly rowsDigest: () => number;
  /** Of the store as it is; the writer keeps them up to date. */
  readonly smallRows: SmallRowHashes;
  /** The links in the store; the writer adds its own. */
  readonly links?: LinkList | undefined;
  /** The batch is in the store now. */
  readonly onWritten: (batch: BackendBatch) => void;
  /** The backend is poisoned; called once. */
  readonly onFailed: (error: Error) => void;
  /** Batches of more than this many bytes make `applyMayProceed` false until written. */
  readonly pendingBytesMax: number;
  readonly onCommitMs?: (milliseconds: number) => void;
  readonly nowMs: () => number;
  /** Without a timer, every write starts immediately. */
  readonly timer?: Clock["timer"] | undefined;
}

/** A closed batch and its log position. */
interface Sealed {
  readonly batch: BackendBatch;
  readonly index: LogIndex;
  readonly term: Term;
  readonly contents: WrittenContents;
  readonly rowsDigest: number;
}

/** What the store holds with a batch and all before it. */
export interface WrittenContents {
  readonly revision: Revision;
  readonly bytesInUse: number;
}

interface Waiter {
  /** True when it need not wait any more. */
  readonly isServed: () => boolean;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

export interface Checkpoint {
  readonly position: BackendPosition;
  readonly contents: WrittenContents;
  /** The row, as of that position. */
  readonly confState: Uint8Array | undefined;
}

export class BackendWriter {
  readonly #options: BackendWriterOptions;
  /** Batches to write before the open one, in order. */
  readonly #sealed: Sealed[] = [];
  #open: BackendBatch = createBatch();
  /** The log position of the open batch. */
  #target: { readonly index: LogIndex; readonly term: Term };
  /** The open batch may hold rows of entries after `#target`. */
  #isAheadOfTarget = false;
  #written: BackendPosition;
  #contents: WrittenContents;
  /** The index of the last batch passed to the backend, which may still be in flight. */
  #submitted: { readonly index: LogIndex };
  #inFlight: BackendBatch | undefined;
  /** The checkpoint that the next link will record, and the one in the last written link. */
  #checkpointSequence: number;
  #writtenCheckpointSequence: number;
  #failed: Error | undefined;
  #waiters: Waiter[] = [];
  /** Tasks that must run between writes. `#holding` is true while they run. */
  #boundary: { run: () => Promise<void>; fail: (error: Error) => void }[] = [];
  #holding = false;
  /** When the open batch is written at the latest. */
  #gathering: Timer | undefined;

  constructor(options: BackendWriterOptions) {
    this.#options = options;
    this.#target = options.position;
    this.#written = options.position;
    this.#contents = this.#contentsNow;
    this.#submitted = options.position;
    this.#checkpointSequence = options.checkpointSequence;
    this.#writtenCheckpointSequence = options.checkpointSequence;
  }

  /** Rows put here are written together with the next position. */
  get batch(): BackendBatch {
    return this.#open;
  }

  /** Everything up to here is in the store (not necessarily on disk). */
  get written(): BackendPosition {
    return this.#written;
  }

  /** Links of batches below this number are not needed to know where the store stands. */
  get checkpointSequence(): number {
    return this.#writtenCheckpointSequence;
  }

  /** The written rows that are not revisions: mostly leases, users and roles. */
  get smallRowCount(): number {
    return this.#options.smallRows.size;
  }

  get pendingBytes(): number {
    let bytes = this.#open.bytes + (this.#inFlight?.bytes ?? 0);
    for (const { batch } of this.#sealed) bytes += batch.bytes;
    return bytes;
  }

  get applyMayProceed(): boolean {
    return this.pendingBytes <= this.#options.pendingBytesMax;
  }

  /** Rows of new entries follow. The open batch stays open until {@link advance}. */
  beginEntries(): void {
    this.#isAheadOfTarget = true;
  }

  /** The open batch now also carries everything up to (index, term). It is written soon. */
  advance(index: LogIndex, term: Term): void {
    assert(index >= this.#target.index, "the applied index never goes back", { index, target: this.#target.index });
    this.#target = { index, term };
    this.#isAheadOfTarget = false;
    this.#writeSoon();
  }

  /** Closes the open batch. Later rows go into a new one. */
  seal(): void {
    if (!this.#isOpenEmpty) this.#sealOpen();
    this.#kick();
  }

  /**
   * As `advance`, for an entry whose rows are in a batch of their own. Everything before it is
   * sealed.
   */
  append(batch: BackendBatch, index: LogIndex, term: Term): void {
    assert(this.#isOpenEmpty && index >= this.#target.index, "a batch of its own comes behind all others", { index });
    this.#open = batch;
    this.#target = { index, term };
    this.#sealOpen();
    this.#kick();
  }

  get #isOpenEmpty(): boolean {
    return this.#open.operations.length === 0 && this.#target.index === (this.#sealed.at(-1) ?? this.#submitted).index;
  }

  #sealOpen(): void {
    assert(!this.#isAheadOfTarget, "a batch is closed while entries are applied");
    this.#sealed.push({ batch: this.#open, ...this.#target, contents: this.#contentsNow, rowsDigest: this.#options.rowsDigest() });
    this.#open = createBatch();
  }

  get #contentsNow(): WrittenContents {
    const { revision, bytesInUse } = this.#options;
    return { revision: revision(), bytesInUse: bytesInUse?.() ?? 0 };
  }

  /** Rows were added that belong to no new entry (compaction). */
  touch(): void {
    this.#writeSoon();
  }

  /** Resolves when less than half of the bound is pending. */
  drained(): Promise<void> {
    return this.#wait(() => this.pendingBytes * 2 <= this.#options.pendingBytesMax);
  }

  /** Resolves when everything handed in so far is in the store; rejects when the backend failed. */
  idle(): Promise<void> {
    return this.#wait(() => this.#inFlight === undefined && this.#sealed.length === 0 && this.#isOpenEmpty);
  }

  /**
   * Resolves when everything submitted so far is in the store, regardless of later rows. Rejects if
   * the backend failed.
   */
  flushed(): Promise<void> {
    const batches = this.#sealed.length + (this.#inFlight === undefined ? 0 : 1) + (this.#isOpenEmpty ? 0 : 1);
    const sequence = this.#written.sequence + batches * LINKS_PER_BATCH;
    return this.#wait(() => this.#written.sequence >= sequence);
  }

  /**
   * Resolves when everything up to `index`, which has been handed in, is in the store; rejects when
   * the backend failed.
   */
  reached(index: LogIndex): Promise<void> {
    assert(index <= this.#target.index, "what is waited for was handed in", { index, target: this.#target.index });
    return this.#wait(() => this.#written.index >= index);
  }

  /**
   * Runs `work` between two writes, when the store holds exactly the position it is given. No write
   * starts before it has ended. Rejects with what `work` rejects with, or with the backend's
   * failure.
   */
  atBoundary<T>(work: (position: BackendPosition) => Promise<T> | T): Promise<T> {
    if (this.#failed !== undefined) return Promise.reject(this.#failed);
    return new Promise<T>((resolve, reject) => {
      this.#boundary.push({
        run: async () => {
          try {
            resolve(await work(this.#written));
          } catch (error) {
            reject(error);
          }
        },
        fail: reject,
      });
      this.#runBoundary();
    });
  }

  /**
   * Shows all rows that are not revisions. Only for work `atBoundary`. The caller must not use the
   * rows before this has resolved. @throws BackendBrokenError unless they are what was written
   */
  async readSmallRows(visit?: (row: BackendRow) => void): Promise<void> {
    assert(this.#holding, "small rows are read while a batch may be written");
    const { backend, smallRows } = this.#options;
    checkSmallRows(await readSmallRows(backend, visit), smallRows.digest);
  }

  /**
   * Makes everything handed in so far durable. Returns the position that survives power loss from
   * now on, and the conf state row as of it.
   */
  async checkpoint(): Promise<Checkpoint> {
    const { backend } = this.#options;
    await this.flushed();
    const at = await this.atBoundary(async (position) => {
      const confState = await backend.get(CONF_STATE_KEY);
      this.#options.smallRows.check(CONF_STATE_KEY, confState);
      return { position, contents: this.#contents, confState };
    });
    await this.#options.backend.checkpoint();
    // The next link records the checkpoint. Until it is written, startup only verifies more of the
    // chain than necessary. Take the maximum: concurrent checkpoints may finish out of order, and
    // links before the later one may already be deleted.
    this.#checkpointSequence = Math.max(this.#checkpointSequence, at.position.sequence);
    return at;
  }

  /** Removes now the links that would wait for the next checkpoint: see `LinkList`. */
  async removeRepeatedLinks(): Promise<void> {
    const { position } = await this.checkpoint();
    for (let isDone = false; !isDone; await this.flushed()) {
      // The open batch will record that checkpoint, or a later one.
      isDone = this.#options.links?.removeRepeated(this.#open, position.sequence) ?? true;
    }
  }

  get failed(): Error | undefined {
    return this.#failed;
  }

  /** Writes what is open, then stops. Never rejects: at close the WAL still has everything. */
  async close(): Promise<void> {
    try {
      await this.idle();
    } catch (error) {
      assert(this.#failed !== undefined, "only a failed backend rejects", { error });
    }
    this.#failed ??= new BackendClosedError();
    this.#gathering?.cancel();
  }

  /**
   * Stops all writes, because the open batch holds part of an entry's effects. If it were written,
   * the replay after a restart would apply the entry on top of them. The WAL still has everything.
   */
  abandon(error: Error): void {
    this.#failed ??= error;
    this.#gathering?.cancel();
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const waiter of waiters) waiter.reject(this.#failed);
    const boundary = this.#boundary;
    this.#boundary = [];
    for (const work of boundary) work.fail(this.#failed);
  }

  #wait(isServed: () => boolean): Promise<void> {
    if (this.#failed !== undefined) return Promise.reject(this.#failed);
    return new Promise((resolve, reject) => {
      this.#waiters.push({ isServed, resolve, reject });
      this.#wake();
    });
  }

  #wake(): void {
    if (this.#waiters.length === 0) return;
    const rest: Waiter[] = [];
    for (const waiter of this.#waiters) {
      if (waiter.isServed()) waiter.resolve();
      else rest.push(waiter);
    }
    this.#waiters = rest;
    if (rest.length > 0) this.#kick();
  }

  #runBoundary(): void {
    if (this.#inFlight !== undefined || this.#holding || this.#boundary.length === 0) return;
    this.#holding = true;
    const work = this.#boundary;
    this.#boundary = [];
    void (async () => {
      for (const item of work) await item.run();
      this.#holding = false;
      this.#runBoundary();
      this.#writeSoon();
    })();
  }

  /**
   * Writes immediately if the batch is large enough or a caller waits. Otherwise starts the timer.
   */
  #writeSoon(): void {
    const { timer } = this.#options;
    const isEnough = this.#open.bytes >= GATHERED_BYTES || this.#open.operations.length >= GATHERED_ROWS;
    if (timer === undefined || this.#sealed.length > 0 || this.#waiters.length > 0 || isEnough) this.#kick();
    else if (this.#gathering === undefined && this.#inFlight === undefined && !this.#isOpenEmpty) {
      this.#gathering = timer(GATHER_MS, () => {
        this.#gathering = undefined;
        this.#kick();
      });
    }
  }

  #kick(): void {
    if (this.#inFlight !== undefined || this.#holding || this.#failed !== undefined) return;
    if (this.#sealed.length === 0) {
      if (this.#isOpenEmpty || this.#isAheadOfTarget) return;
      this.#sealOpen();
    }
    const { batch, index, term, contents, rowsDigest } = this.#sealed.shift() as Sealed;
    this.#submitted = { index };
    const checkpointSequence = this.#checkpointSequence;
    const { smallRows } = this.#options;
    smallRows.apply(batch);
    this.#options.links?.removeRepeated(batch, this.#writtenCheckpointSequence);
    let position = this.#written;
    // Last, so that they are behind all of the batch that comes in order.
    for (const note of [{ revisions: rowsDigest, smallRows: smallRows.digest }, checkpointSequence]) {
      const link = encodeLink(position, index, term, note);
      position = { index, term, sequence: position.sequence + 1, link: readUint32(link, 28) };
      batch.put(linkKey(contents.revision, position.sequence), link);
      this.#options.links?.add(contents.revision, position.sequence);
    }
    this.#inFlight = batch;
    const started = this.#options.nowMs();
    this.#options.backend.write(batch).then(
      () => {
        this.#options.onCommitMs?.(this.#options.nowMs() - started);
        this.#inFlight = undefined;
        this.#written = position;
        this.#contents = contents;
        this.#writtenCheckpointSequence = checkpointSequence;
        this.#options.onWritten(batch);
        this.#wake();
        this.#runBoundary();
        this.#writeSoon();
      },
      (error: unknown) => {
        this.#inFlight = undefined;
        const failure = Error.isError(error) ? error : new Error(String(error));
        this.abandon(failure);
        this.#options.onFailed(failure);
      },
    );
  }
}
