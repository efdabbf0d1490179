/**
 * The write-ahead log (WAL), a member's source of truth. Nothing is acknowledged until it is here.
 *
 * Group commit: all appends that are queued during one fsync become one record, one write and one
 * fsync. There is no timer, so the group size follows the load. A group is atomic across a crash,
 * and no group is written until the previous fsync has returned. repair.ts relies on both
 * properties and explains which corruption is detected. src/storage/wal/format.md describes the
 * layout.
 *
 * A segment has its full size and reads as zeros before it gets its final name. The next segment is
 * prepared under a temporary name (next-segment.ts).
 */

import { assert } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import type { Disk, DiskFile } from "../../base/disk.ts";
import type { ClusterId, LogIndex, MemberId, Term } from "../../base/ids.ts";
import { NO_MEMBER } from "../../base/ids.ts";
import { type Logger, silentLogger } from "../../base/logger.ts";
import { parentOf } from "../../base/system/paths.ts";
import type { Entry, HardState, SnapshotMetadata } from "../../raft/entry.ts";
import { BlockWriter, readLastBlock } from "./block-writer.ts";
import { WalClosedError, WalExistsError, WalFailedError } from "./errors.ts";
import { InlineSyncPolicy, type SyncPlace } from "./inline-sync-policy.ts";
import { closeQuietly, FILL_BYTES, FILL_ZEROS, isBulk, NextSegment } from "./next-segment.ts";
import {
  entryBytes,
  HEADER_BYTES,
  hardStateBytes,
  headPayloadBytes,
  logSeed,
  PAYLOAD_BYTES_MAX,
  RecordEncoder,
  recordBytes,
  SEGMENT_BYTES_MAX,
  type SegmentHead,
  snapshotBytes,
  type WalPosition,
} from "./record.ts";
import { type Recovered, readOwner, recover } from "./recovery.ts";
import { NO_HARD_STATE, NO_SNAPSHOT } from "./replay.ts";
import { type SegmentName, segmentBytesAt, segmentName, sortSegments, temporaryName } from "./segment.ts";
import { TermRuns } from "./term-runs.ts";

export interface WalMetadata {
  readonly memberId: MemberId;
  readonly clusterId: ClusterId;
}

/** The data that one `append` makes durable. It is atomic across a crash. */
export interface WalAppend {
  readonly hardState?: HardState | undefined;
  /**
   * Contiguous entries. They may overwrite an uncommitted suffix of the log. They are not copied,
   * so do not modify them until `done` is called.
   */
  readonly entries: readonly Entry[];
  /**
   * A snapshot marker: the state machine is durable up to this index, so replay may start after it.
   * A marker is always fsynced and takes effect before `entries`. If the log has an entry with the
   * same index and term, the log continues across the marker. Otherwise the snapshot came from the
   * leader and replaces the whole log. A marker at or below the newest one is ignored.
   */
  readonly snapshot?: SnapshotMetadata | undefined;
  /**
   * False only when nothing but the commit index changed. Entries, markers, terms and votes are
   * always fsynced.
   */
  readonly mustSync: boolean;
}

export interface WalContents {
  readonly metadata: WalMetadata;
  /** The commit index is never below the snapshot's and never above the last entry's. */
  readonly hardState: HardState;
  /** The newest durable snapshot marker; index 0 for none. */
  readonly snapshot: SnapshotMetadata;
  /** The contiguous entries after the snapshot marker. For each index, the last write wins. */
  readonly entries: readonly Entry[];
  /** Set if a torn tail was dropped, with its position and size. It held no acknowledged data. */
  readonly repaired?: { readonly segment: string; readonly offset: number; readonly droppedBytes: number };
}

export interface WriteAheadLog {
  /**
   * Queues one append. All appends queued during an fsync form the next group, which takes one
   * write and one fdatasync.
   *
   * Each `done` is called once, in order, and must not throw. It receives an error if the write or
   * fsync failed. After the first error, every later append fails with the same error, nothing is
   * retried, and the owner must stop (catalogue BW19).
   */
  append(append: WalAppend, done: (error?: Error) => void): void;
  /**
   * Deletes segments whose entries are all at or below `index`. Keeps everything needed to replay
   * from the last marker. Also keeps at least `keepSegments` segments, unless disk space is low.
   */
  purge(index: LogIndex, keepSegments: number): Promise<void>;
  /**
   * Looks for a deleted segment that a start would need, and begins a new one if it is the active
   * segment. The log is whole again once a snapshot marker reaches the returned index, exactly as
   * after a purge. Undefined if none is missing. Left out where there are no files.
   */
  skipDeleted?(): Promise<LogIndex | undefined>;
  /** True if `skipDeleted` would find a deleted segment. Changes nothing. */
  lacksSegment?(): Promise<boolean>;
  /** Flushes what is queued, then closes. Idempotent. */
  close(): Promise<void>;
  /** Bytes written since open, for metrics. */
  readonly bytesWritten: number;
  /**
   * Bytes of appends whose `done` has not been called. The WAL does not limit this, so the caller
   * must apply backpressure.
   */
  readonly queuedBytes: number;
}

export interface WalOptions {
  readonly disk: Disk;
  /**
   * The directory for the segments, at any path. It also holds the lock, which the caller must
   * acquire.
   */
  readonly directory: string;
  /**
   * The size at which a new segment is started (default 64,000,000, minimum 1024). The first two
   * segments of a log are smaller. A larger append gets a segment of its own.
   */
  readonly segmentBytes?: number;
  readonly logger?: Logger;
  /** Required for `onSyncMs` and for the warning about slow fsyncs. */
  readonly clock?: Clock;
  /**
   * Small groups are fsynced on the calling thread while fsyncs average less than this
   * (inline-sync-policy.ts). Requires `clock`. The default, 0, disables it.
   */
  readonly inlineSyncMs?: number | undefined;
  /**
   * False while no fsync may run on the calling thread, however quick the disk has been. Default:
   * true.
   */
  readonly mayBlock?: () => boolean;
  /** Called with the duration of each fsync of the log. */
  readonly onSyncMs?: (ms: number) => void;
  /** Called with the duration of each write. Requires `clock`. */
  readonly onWriteMs?: (ms: number) => void;
}

export interface WalCreateOptions extends WalOptions {
  readonly metadata: WalMetadata;
}

const SEGMENT_BYTES_DEFAULT = 64_000_000;
const SEGMENT_BYTES_MIN = 1024;
/** The payload size at which a group accepts no more appends. */
const GROUP_BYTES_MAX = 1 << 20;
/**
 * Larger groups are fsynced in the pool, because the event loop has enough other work meanwhile.
 */
const INLINE_GROUP_BYTES_MAX = 64 << 10;
const SLOW_SYNC_MS = 1000;
/** Space reserved after the last group for a mark and a seal. */
const RESERVED_BYTES = 2 * HEADER_BYTES;
/** What may follow a group with entries: a group with its commit index, and a mark for each. */
const SMALL_GROUP_EXTRA_BYTES = recordBytes(hardStateBytes()) + 2 * HEADER_BYTES;

interface Pending {
  readonly hardState: HardState | undefined;
  readonly entries: readonly Entry[];
  readonly snapshot: SnapshotMetadata | undefined;
  readonly replacesLog: boolean;
  readonly sync: boolean;
  /**
   * The exact size of the items. Excludes the hard state, because a group writes only its last one.
   */
  readonly bytes: number;
  readonly done: (error?: Error) => void;
}

interface Active {
  readonly segment: SegmentName;
  readonly file: DiskFile;
  /** The size at which the next segment is started. */
  readonly sizeBytes: number;
  /** End of the head. */
  readonly start: number;
  /** Where the next record goes. */
  offset: number;
  /** Data was written since the last fsync. */
  dirty: boolean;
  isDeleted?: boolean;
}

export class Wal implements WriteAheadLog {
  readonly metadata: WalMetadata;
  bytesWritten = 0;
  queuedBytes = 0;

  readonly #disk: Disk;
  readonly #directory: string;
  readonly #logger: Logger;
  readonly #clock: Clock | undefined;
  readonly #onSyncMs: ((ms: number) => void) | undefined;
  readonly #onWriteMs: ((ms: number) => void) | undefined;
  readonly #syncPolicy: InlineSyncPolicy;
  readonly #mayBlock: () => boolean;
  readonly #seed: number;
  readonly #encoder = new RecordEncoder();
  readonly #blocks: BlockWriter;

  /** The state after the last accepted append, whether or not it has been written. */
  #hardState: HardState;
  #snapshotIndex: LogIndex;
  readonly #terms: TermRuns;

  /** The state after the last written record. The next segment's head repeats it. */
  #writtenHardState: HardState;
  #writtenSnapshot: SnapshotMetadata;
  #writtenLastIndex: LogIndex;
  #writtenLastTerm: Term;
  #crc: number;
  #synced: WalPosition;
  /** The last record is a group, so no later record claims yet that it is durable. */
  #unclaimed = false;
  /** Index of the newest marker that is on disk. */
  #durableSnapshotIndex: LogIndex;

  #active: Active;
  /** Ascending; the last one is the active segment. */
  #segments: SegmentName[];
  readonly #next: NextSegment;
  /** The bytes of small groups in the active segment, since `open`. See `isBulk`. */
  #smallBytes = 0;
  /** The finished segment being sealed and closed in the background. */
  #sealing: Promise<void> = Promise.resolve();
  #purging: Promise<void> = Promise.resolve();

  #queue: Pending[] = [];
  /** The loop that writes groups; undefined while there is nothing to do. */
  #loop: Promise<void> | undefined;
  #failure: Error | undefined;
  #closing: Promise<void> | undefined;

  private constructor(options: WalOptions, state: WalState) {
    this.metadata = state.metadata;
    this.#disk = options.disk;
    this.#directory = options.directory;
    this.#logger = options.logger ?? silentLogger;
    this.#clock = options.clock;
    this.#onSyncMs = options.onSyncMs;
    this.#onWriteMs = options.onWriteMs;
    this.#syncPolicy = new InlineSyncPolicy(options.inlineSyncMs ?? 0);
    this.#mayBlock = options.mayBlock ?? (() => true);
    this.#seed = logSeed(state.metadata.clusterId, state.metadata.memberId);
    this.#hardState = state.hardState;
    this.#writtenHardState = state.hardState;
    this.#writtenSnapshot = state.snapshot;
    this.#snapshotIndex = state.snapshot.index;
    this.#durableSnapshotIndex = state.snapshot.index;
    this.#terms = new TermRuns(state.snapshot, state.entries);
    this.#writtenLastIndex = this.#terms.lastIndex;
    this.#writtenLastTerm = this.#terms.lastTerm;
    this.#crc = state.crc;
    this.#synced = { segment: state.active.segment.sequence, offset: state.active.offset };
    this.#active = state.active;
    this.#blocks = new BlockWriter(state.written);
    this.#segments = [...state.segments];
    this.#next = new NextSegment({
      disk: options.disk,
      directory: options.directory,
      segmentBytes: segmentBytesOf(options),
      logger: this.#logger,
    });
  }

  /** True when the directory holds a log (readable or not). */
  static async exists(disk: Disk, directory: string): Promise<boolean> {
    return sortSegments((await disk.list(directory)) ?? []).segments.length > 0;
  }

  /**
   * Creates the directory, its parents and an empty log. All are durable when this resolves. A
   * crash before that leaves no log, and `create` can be called again. Throws WalExistsError or a
   * disk error.
   */
  static async create(options: WalCreateOptions): Promise<Wal> {
    const { disk, directory, metadata } = options;
    if (await Wal.exists(disk, directory)) throw new WalExistsError(directory);
    await makeDirectories(disk, directory);
    const encoder = new RecordEncoder();
    const segmentBytes = segmentBytesAt(0, segmentBytesOf(options));
    const head: SegmentHead = { ...metadata, segmentBytes, hardState: NO_HARD_STATE, snapshot: NO_SNAPSHOT };
    encoder.start(headPayloadBytes(head));
    encoder.head(head);
    const { bytes, crc } = encoder.finish({
      type: "head",
      seed: logSeed(metadata.clusterId, metadata.memberId),
      previousCrc: 0,
      position: { segment: 0, offset: 0 },
      synced: { segment: 0, offset: 0 },
      lastIndex: 0,
      lastTerm: 0,
    });
    const segment: SegmentName = { name: segmentName(0, 0), sequence: 0, lastIndexBefore: 0 };
    const temporary = `${directory}/${temporaryName(0)}`;
    await disk.remove(temporary);
    const file = await disk.open(temporary, { create: true });
    try {
      await file.truncate(segmentBytes);
      file.writeNow(0, bytes);
      await file.sync();
      await disk.rename(temporary, `${directory}/${segment.name}`);
      await disk.syncDirectory(directory);
    } catch (error) {
      await file.close();
      throw error;
    }
    const wal = new Wal(options, {
      metadata,
      hardState: NO_HARD_STATE,
      snapshot: NO_SNAPSHOT,
      entries: [],
      crc,
      active: { segment, file, sizeBytes: segmentBytes, start: bytes.length, offset: bytes.length, dirty: false },
      written: bytes,
      segments: [segment],
    });
    wal.bytesWritten += bytes.length;
    wal.#next.prepare(1);
    return wal;
  }

  /**
   * Reads the log, drops a torn tail, and makes everything it returns durable. (After a process
   * crash, records may exist only in the page cache.) `entries` hold views of the read buffers.
   * Throws WalMissingError, WalCorruptError (without modifying any file) or a disk error.
   */
  static async open(options: WalOptions): Promise<{ wal: Wal; contents: WalContents }> {
    const { disk, directory } = options;
    const logger = options.logger ?? silentLogger;
    const recovered = await recover(disk, directory, logger);
    const { reader, last } = recovered;
    const contents = contentsOf(recovered);
    let wal: Wal;
    try {
      if (contents.repaired !== undefined) logger.warn({ directory, ...contents.repaired }, "dropped a torn tail of the log");
      await settleTail(recovered);
      await disk.syncDirectory(directory);
      for (const name of recovered.temporary) await disk.remove(`${directory}/${name}`);
      wal = new Wal(options, {
        metadata: contents.metadata,
        hardState: contents.hardState,
        snapshot: contents.snapshot,
        entries: contents.entries,
        crc: last.crc,
        active: { segment: last.segment, file: reader.file, sizeBytes: last.sizeMin, start: last.start, offset: last.end, dirty: false },
        written: await readLastBlock(reader.file, last.end),
        segments: recovered.segments,
      });
      // Skip the mark if the log already ends in one, so that repeated opens do not grow the log.
      if (last.type !== "mark") wal.#mark();
      wal.#next.prepare(last.segment.sequence + 1);
    } catch (error) {
      await reader.close();
      throw error;
    }
    return { wal, contents };
  }

  /**
   * Returns the log's owner, or undefined if no segment head is readable. Also works on logs that
   * `open` rejects.
   */
  static async readMetadata(disk: Disk, directory: string): Promise<WalMetadata | undefined> {
    return readOwner(disk, directory);
  }

  /**
   * Returns what `open` would, without modifying any file. For offline tools. Throws the same
   * errors.
   */
  static async read(options: { disk: Disk; directory: string; logger?: Logger }): Promise<WalContents> {
    const recovered = await recover(options.disk, options.directory, options.logger ?? silentLogger);
    await recovered.reader.close();
    return contentsOf(recovered);
  }

  append(append: WalAppend, done: (error?: Error) => void): void {
    const failure = this.#failure ?? (this.#closing === undefined ? undefined : new WalClosedError());
    if (failure !== undefined) {
      queueMicrotask(() => done(failure));
      return;
    }
    let pending: Pending;
    try {
      pending = this.#accept(append, done);
    } catch (error) {
      // The caller violated an invariant of the log, so its later appends cannot be trusted.
      this.#fail(error);
      throw error;
    }
    this.#queue.push(pending);
    this.queuedBytes += pending.bytes;
    this.#loop ??= this.#run();
  }

  purge(index: LogIndex, keepSegments: number): Promise<void> {
    // Purges run one at a time. An error goes to the caller and must not block the next purge.
    const purge = this.#purging.then(() => this.#purge(index, keepSegments));
    this.#purging = purge.catch(() => undefined);
    return purge;
  }

  async skipDeleted(): Promise<LogIndex | undefined> {
    const deleted = await this.#findDeleted();
    if (typeof deleted !== "object") return deleted;
    deleted.isDeleted = true;
    await new Promise<void>((resolve, reject) => {
      this.append({ entries: [], mustSync: true }, (error) => (error === undefined ? resolve() : reject(error)));
    });
    return this.#active.segment.lastIndexBefore;
  }

  async lacksSegment(): Promise<boolean> {
    return (await this.#findDeleted()) !== undefined;
  }

  /** The active segment if it is deleted, else the last index of a deleted one that a start needs. */
  async #findDeleted(): Promise<Active | LogIndex | undefined> {
    // A segment that is created during the listing may be absent from it.
    const [active, known] = [this.#active, [...this.#segments]];
    const names = new Set(await this.#disk.list(this.#directory));
    if (!names.has(active.segment.name)) return active;
    const gap = known.findLastIndex(({ name }) => !names.has(name));
    const index = gap < 0 ? 0 : (known[gap + 1] as SegmentName).lastIndexBefore;
    return index > this.#durableSnapshotIndex ? index : undefined;
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** Validates the append against the log including all queued appends, and updates that state. */
  #accept(append: WalAppend, done: (error?: Error) => void): Pending {
    const { entries } = append;
    const terms = this.#terms;
    const old = this.#hardState;
    let bytes = 0;

    let snapshot = append.snapshot;
    let replacesLog = false;
    if (snapshot !== undefined && snapshot.index <= this.#snapshotIndex) {
      this.#logger.debug({ index: snapshot.index, newest: this.#snapshotIndex }, "ignored a snapshot marker that is not newer");
      snapshot = undefined;
    }
    if (snapshot !== undefined) {
      replacesLog = terms.termAt(snapshot.index) !== snapshot.term;
      assert(!replacesLog || snapshot.index > old.commit, "a snapshot contradicts a committed entry");
      terms.mark(snapshot.index, snapshot.term, replacesLog);
      this.#snapshotIndex = snapshot.index;
      bytes += snapshotBytes(snapshot);
    }

    const committed = Math.max(old.commit, this.#snapshotIndex);
    for (let i = 0; i < entries.length; i++) {
      const entry = entries[i] as Entry;
      assert(entry.index > committed, "an append overwrites a committed entry");
      assert(i === 0 || entry.index === (entries[i - 1] as Entry).index + 1, "entries of one append are not contiguous");
      terms.append(entry.index, entry.term);
      bytes += entryBytes(entry);
    }
    assert(bytes < PAYLOAD_BYTES_MAX, "an append is too large for one record");

    const given = append.hardState ?? old;
    // A snapshot holds committed entries only.
    const state = given.commit < this.#snapshotIndex ? { ...given, commit: this.#snapshotIndex } : given;
    const electionChanged = state.term !== old.term || state.vote !== old.vote;
    assert(state.term >= old.term, "the term went back");
    assert(state.term > old.term || old.vote === NO_MEMBER || state.vote === old.vote, "a vote was changed within a term");
    assert(state.commit >= old.commit, "the commit index went back");
    assert(state.commit <= terms.lastIndex, "the commit index is greater than the last log index");
    this.#hardState = state;

    const sync = append.mustSync || append.snapshot !== undefined || entries.length > 0 || electionChanged;
    return { hardState: state === old ? undefined : state, entries, snapshot, replacesLog, sync, bytes, done };
  }

  async #run(): Promise<void> {
    // Let appends made later in the same tick join the first group.
    await Promise.resolve();
    /** Appends that are durable but whose callbacks have not been called yet. */
    let ready: readonly Pending[] = [];
    let group: readonly Pending[] = [];
    let isFirst = true;
    try {
      for (;;) {
        if (this.#failure !== undefined) throw this.#failure;
        group = this.#takeGroup();
        if (group.length === 0) {
          const due = ready;
          ready = [];
          this.#deliver(due);
          if (this.#queue.length > 0) continue;
          // Write the claim for the last group, since there is no next group to carry it.
          if (this.#synced.offset === this.#active.offset && this.#failure === undefined) this.#mark();
          break;
        }
        const payloadBytes = payloadBytesOf(group);
        if (this.#mustCut(payloadBytes)) {
          const due = ready;
          ready = [];
          this.#deliver(due);
          await this.#cut();
        }
        if (payloadBytes > 0) this.#write(group, payloadBytes);
        const mustSync = this.#active.dirty && group.some(needsSync);
        // Only the first group of a run may block. Later ones would delay the responses for earlier
        // groups.
        const isInline = isFirst && this.#syncPolicy.allowsInline && payloadBytes <= INLINE_GROUP_BYTES_MAX && this.#mayBlock();
        isFirst = false;
        const synced = mustSync && !isInline ? this.#sync() : undefined;
        // Run the previous group's callbacks during the fsync. Their appends join the next group.
        const due = ready;
        ready = [];
        this.#deliver(due);
        if (!mustSync) {
          this.#deliver(group);
        } else {
          if (isInline) this.#syncNow();
          else await synced;
          this.#durableSnapshotIndex = this.#writtenSnapshot.index;
          if (this.#closing === undefined) this.#next.fill(this.#smallBytes / this.#active.sizeBytes);
          ready = group;
        }
        group = [];
      }
    } catch (error) {
      const failure = this.#fail(error);
      // These appends were durable before the failure.
      this.#deliver(ready);
      this.#deliver(group, failure);
      this.#deliver(this.#queue.splice(0), failure);
    }
    this.#loop = undefined;
  }

  /** Everything queued, up to about 1 MiB; a single append may be larger. */
  #takeGroup(): readonly Pending[] {
    const queue = this.#queue;
    let bytes = 0;
    let count = 0;
    while (count < queue.length) {
      bytes += (queue[count] as Pending).bytes;
      if (count > 0 && bytes > GROUP_BYTES_MAX) break;
      count += 1;
    }
    if (count < queue.length) return queue.splice(0, count);
    this.#queue = [];
    return queue;
  }

  #mustCut(payloadBytes: number): boolean {
    const { offset, start, sizeBytes, isDeleted } = this.#active;
    if (isDeleted === true) return true;
    // A segment with only a head and perhaps a mark accepts a group of any size, because another
    // new segment would not help.
    return offset > start + HEADER_BYTES && offset + recordBytes(payloadBytes) + RESERVED_BYTES > sizeBytes;
  }

  #write(group: readonly Pending[], payloadBytes: number): void {
    const encoder = this.#encoder;
    let hardState: HardState | undefined;
    let entryCount = 0;
    encoder.start(payloadBytes);
    for (const pending of group) {
      if (pending.snapshot !== undefined) {
        encoder.snapshot(pending.snapshot, pending.replacesLog);
        this.#writtenSnapshot = pending.snapshot;
        if (pending.replacesLog) {
          this.#writtenLastIndex = pending.snapshot.index;
          this.#writtenLastTerm = pending.snapshot.term;
        }
      }
      const { entries } = pending;
      for (let i = 0; i < entries.length; i++) encoder.entry(entries[i] as Entry);
      entryCount += entries.length;
      if (entries.length > 0) {
        const last = entries[entries.length - 1] as Entry;
        this.#writtenLastIndex = last.index;
        this.#writtenLastTerm = last.term;
      }
      hardState = pending.hardState ?? hardState;
    }
    // A group is atomic, so only the last hard state matters. It is written after the entries,
    // because its commit index may cover them.
    if (hardState !== undefined) {
      encoder.hardState(hardState);
      this.#writtenHardState = hardState;
    }
    this.#writeRecord("group");
    if (entryCount > 0 && !isBulk(payloadBytes, entryCount)) this.#smallBytes += recordBytes(payloadBytes) + SMALL_GROUP_EXTRA_BYTES;
  }

  /**
   * Writes a mark, which claims that everything before it is durable. It is not fsynced (see
   * repair.ts).
   */
  #mark(): void {
    this.#encoder.start(0);
    this.#writeRecord("mark");
  }

  #writeRecord(type: "group" | "mark"): void {
    const active = this.#active;
    const { bytes, crc } = this.#encoder.finish({
      type,
      seed: this.#seed,
      previousCrc: this.#crc,
      position: { segment: active.segment.sequence, offset: active.offset },
      synced: this.#synced,
      lastIndex: this.#writtenLastIndex,
      lastTerm: this.#writtenLastTerm,
    });
    active.dirty = true;
    const startMs = this.#onWriteMs === undefined ? 0 : (this.#clock?.monotonicMs() ?? 0);
    this.#blocks.write(active, bytes);
    if (this.#clock !== undefined) this.#onWriteMs?.(this.#clock.monotonicMs() - startMs);
    active.offset += bytes.length;
    this.#unclaimed = type === "group";
    this.#crc = crc;
    this.bytesWritten += bytes.length;
  }

  async #sync(): Promise<void> {
    const active = this.#active;
    const startMs = this.#clock?.monotonicMs() ?? 0;
    await active.file.sync();
    this.#wasSynced(active, startMs, "pool");
  }

  #syncNow(): void {
    const startMs = this.#clock?.monotonicMs() ?? 0;
    this.#active.file.syncNow();
    this.#wasSynced(this.#active, startMs, "inline");
  }

  #wasSynced(active: Active, startMs: number, where: SyncPlace): void {
    this.#reportSync(startMs, where);
    active.dirty = false;
    this.#synced = { segment: active.segment.sequence, offset: active.offset };
  }

  #reportSync(startMs: number, where: SyncPlace): void {
    if (this.#clock === undefined) return;
    const tookMs = this.#clock.monotonicMs() - startMs;
    this.#syncPolicy.record(tookMs, where);
    this.#onSyncMs?.(tookMs);
    if (tookMs > SLOW_SYNC_MS) this.#logger.warn({ tookMs, expectedMs: SLOW_SYNC_MS }, "slow fdatasync");
  }

  /**
   * Finishes the active segment and starts the next. The old segment is durable before the new one
   * gets its name.
   */
  async #cut(): Promise<void> {
    const old = this.#active;
    if (old.dirty) await this.#sync();
    const sequence = old.segment.sequence + 1;
    const next = await this.#next.get(sequence);
    const segment: SegmentName = {
      name: segmentName(sequence, this.#writtenLastIndex + 1),
      sequence,
      lastIndexBefore: this.#writtenLastIndex,
    };
    const { clusterId, memberId } = this.metadata;
    const head: SegmentHead = {
      clusterId,
      memberId,
      segmentBytes: next.sizeBytes,
      hardState: this.#writtenHardState,
      snapshot: this.#writtenSnapshot,
    };
    this.#encoder.start(headPayloadBytes(head));
    this.#encoder.head(head);
    const chain = this.#crc;
    const { bytes, crc } = this.#encoder.finish({
      type: "head",
      seed: this.#seed,
      previousCrc: chain,
      position: { segment: sequence, offset: 0 },
      synced: this.#synced,
      lastIndex: this.#writtenLastIndex,
      lastTerm: this.#writtenLastTerm,
    });
    const start = bytes.length;
    this.#blocks.write({ file: next.file, offset: 0, sizeBytes: next.sizeBytes }, bytes);
    const startMs = this.#clock?.monotonicMs() ?? 0;
    await next.file.sync();
    this.#reportSync(startMs, "pool");
    await this.#disk.rename(`${this.#directory}/${next.name}`, `${this.#directory}/${segment.name}`);
    await this.#disk.syncDirectory(this.#directory);
    const oldSynced = this.#synced;
    this.#crc = crc;
    this.#synced = { segment: sequence, offset: start };
    this.#active = { segment, file: next.file, sizeBytes: next.sizeBytes, start, offset: start, dirty: false };
    this.#next.taken();
    this.#smallBytes = 0;
    this.#segments.push(segment);
    this.bytesWritten += start;
    await this.#sealing;
    this.#sealing = this.#seal(old, chain, oldSynced);
    this.#next.prepare(sequence + 1);
    this.#logger.debug({ segment: segment.name }, "began a log segment");
  }

  /**
   * Appends a seal to a finished segment, recording that a next segment exists. The seal is used
   * only to detect a lost file.
   */
  async #seal(old: Active, previousCrc: number, synced: WalPosition): Promise<void> {
    const encoder = new RecordEncoder();
    encoder.start(0);
    const { bytes } = encoder.finish({
      type: "seal",
      seed: this.#seed,
      previousCrc,
      position: { segment: old.segment.sequence, offset: old.offset },
      synced,
      lastIndex: this.#writtenLastIndex,
      lastTerm: this.#writtenLastTerm,
    });
    try {
      await old.file.write(old.offset, bytes);
      await old.file.sync();
      this.bytesWritten += bytes.length;
    } catch (error) {
      this.#logger.warn({ error, segment: old.segment.name }, "could not seal a finished log segment");
    }
    await closeQuietly(old.file, this.#logger);
  }

  async #purge(index: LogIndex, keepSegments: number): Promise<void> {
    for (;;) {
      const [oldest, next] = this.#segments;
      // Never purge while closing or after a failure (catalogue BW8): the next instance may be
      // reading the directory.
      if (oldest === undefined || next === undefined || this.#closing !== undefined || this.#failure !== undefined) return;
      if (this.#segments.length <= keepSegments && !(await this.#next.isShort())) return;
      // The log must be complete from `next` on, so a durable marker must cover all earlier
      // entries.
      if (next.lastIndexBefore > Math.min(index, this.#durableSnapshotIndex)) return;
      await this.#sealing;
      await this.#disk.remove(`${this.#directory}/${oldest.name}`);
      // One at a time, so that a crash never leaves a hole in the sequence.
      await this.#disk.syncDirectory(this.#directory);
      this.#segments.shift();
      this.#logger.info({ segment: oldest.name, index }, "purged a log segment");
    }
  }

  async #close(): Promise<void> {
    // Wait until `#closing` has been assigned.
    await Promise.resolve();
    while (this.#loop !== undefined) await this.#loop;
    await this.#purging;
    await this.#sealing;
    const active = this.#active;
    if (this.#failure === undefined && active.dirty) {
      try {
        await this.#sync();
        if (this.#unclaimed) {
          this.#mark();
          await this.#sync();
        }
      } catch (error) {
        // No acknowledged data depends on this fsync. It covers only marks and commit indexes.
        this.#logger.warn({ error }, "the last sync of the log failed");
      }
    }
    await closeQuietly(active.file, this.#logger);
    await this.#next.close();
  }

  #deliver(group: readonly Pending[], failure?: Error): void {
    for (const pending of group) {
      this.queuedBytes -= pending.bytes;
      try {
        pending.done(failure);
      } catch (error) {
        // The callback's effects are unknown, so the log must stop. The other callbacks are still
        // called.
        this.#logger.error({ error }, "a callback of the log threw");
        this.#fail(error);
      }
    }
  }

  #fail(error: unknown): Error {
    if (this.#failure === undefined) {
      this.#failure = error instanceof WalFailedError ? error : new WalFailedError(error);
      this.#logger.error({ error }, "the log failed");
    }
    return this.#failure;
  }
}

interface WalState {
  readonly metadata: WalMetadata;
  readonly hardState: HardState;
  readonly snapshot: SnapshotMetadata;
  readonly entries: readonly Entry[];
  readonly crc: number;
  readonly active: Active;
  /** The end of the active segment's records, from the start of a block. */
  readonly written: Uint8Array;
  readonly segments: readonly SegmentName[];
}

function segmentBytesOf(options: WalOptions): number {
  const bytes = options.segmentBytes ?? SEGMENT_BYTES_DEFAULT;
  assert(Number.isSafeInteger(bytes) && bytes >= SEGMENT_BYTES_MIN && bytes <= SEGMENT_BYTES_MAX, "segmentBytes is out of range");
  return bytes;
}

function needsSync(pending: Pending): boolean {
  return pending.sync;
}

function payloadBytesOf(group: readonly Pending[]): number {
  let bytes = 0;
  let hardState = 0;
  for (const pending of group) {
    bytes += pending.bytes;
    if (pending.hardState !== undefined) hardState = hardStateBytes();
  }
  return bytes + hardState;
}

function contentsOf(recovered: Recovered): WalContents {
  const { replay, head, last } = recovered;
  const entries = replay.entries();
  assert(entries !== undefined, "recovery accepted a log with missing entries");
  const contents = {
    metadata: { memberId: head.memberId, clusterId: head.clusterId },
    hardState: replay.hardState,
    snapshot: replay.snapshot,
    entries,
  };
  if (last.dirtyEnd <= last.end) return contents;
  return { ...contents, repaired: { segment: last.segment.name, offset: last.end, droppedBytes: last.dirtyEnd - last.end } };
}

/**
 * Makes the last segment on disk match what recovery read.
 *
 * The bytes after the last claim are rewritten before the fsync. If their original fsync failed,
 * the kernel holds them as clean pages that are not on disk, and an fsync alone would not persist
 * them (catalogue BW19). The torn tail is zeroed so that it cannot reappear after later records. If
 * this is interrupted at any point, the remainder is still a torn tail.
 */
async function settleTail(recovered: Recovered): Promise<void> {
  const { reader, last } = recovered;
  const { file } = reader;
  let changed = false;
  if (reader.sizeBytes < last.sizeMin) {
    await file.truncate(last.sizeMin);
    changed = true;
  }
  if (last.end > last.syncedTo) {
    await file.write(last.syncedTo, await reader.read(last.syncedTo, last.end - last.syncedTo));
    changed = true;
  }
  const headerEnd = last.end + HEADER_BYTES - 1;
  if (last.dirtyEnd > headerEnd && (await reader.read(headerEnd, 1))[0] !== 0) {
    // Clear the header's last byte first and make that durable. After a crash here, a partly
    // cleared header with an intact last byte would look like corruption. A one-byte write is
    // atomic.
    await file.write(headerEnd, FILL_ZEROS.subarray(0, 1));
    await file.sync();
  }
  for (let at = last.end; at < last.dirtyEnd; at += FILL_BYTES) {
    await file.write(at, FILL_ZEROS.subarray(0, Math.min(FILL_BYTES, last.dirtyEnd - at)));
    changed = true;
  }
  if (changed) await file.sync();
}

/** Creates the directory and its missing parents, and fsyncs the parent of each. */
async function makeDirectories(disk: Disk, directory: string): Promise<void> {
  const made: string[] = [];
  for (let path = directory; path !== "" && parentOf(path) !== path && !(await disk.exists(path)); path = parentOf(path)) made.push(path);
  await disk.makeDirectory(directory);
  for (const path of made.reverse()) await disk.syncDirectory(parentOf(path));
}
