/**
 * Reads the WAL of a stopped etcd without changing it. As in etcd, a torn tail is ignored and any
 * other damage is an error.
 */
import { ProtoDecodeError } from "../../../api/wire/decode-error.ts";
import { copyBytes } from "../../../base/bytes/bytes.ts";
import { crc32c } from "../../../base/bytes/crc32c.ts";
import type { Disk } from "../../../base/disk.ts";
import { type LogIndex, NO_MEMBER, type Term } from "../../../base/ids.ts";
import type { HardState } from "../../../raft/entry.ts";
import { type SegmentName, SegmentReader, sortSegments } from "../../wal/segment.ts";
import { EtcdFileDamagedError } from "./errors.ts";
import { decodeLength, decodeOwner, decodeRecord, LENGTH_BYTES, type LogOwner, type LogRecord, RecordType } from "./log-record.ts";
import { decodeEntry, decodeHardState, decodeSnapshotRecord, type EtcdEntry, type SnapshotRecord } from "./raft-messages.ts";
import { isV2Write } from "./v2-request.ts";

export interface EtcdLog extends LogOwner {
  /** As last written. A commit index alone is not fsynced, so the store may be ahead of it. */
  readonly hardState: HardState;
  /** Term of the entry `after`; undefined when the log no longer has it. */
  readonly termAfter: Term | undefined;
  /** The contiguous entries that follow `after`. */
  readonly entries: readonly EtcdEntry[];
  /** The snapshots that the files record, in the order in which they were written. */
  readonly snapshots: readonly SnapshotRecord[];
  /** The configuration changes from `firstIndex` up to `after`. */
  readonly appliedChanges: readonly EtcdEntry[];
  /** The newest entry up to `after` with which a client of the v2 API wrote a key; 0 for none. */
  readonly lastV2Write: LogIndex;
  /** From this index on, no entry is missing from the files that were read. */
  readonly firstIndex: LogIndex;
  /** The last index that was ever in the log, or that a snapshot replaced it up to. */
  readonly lastIndex: LogIndex;
  /**
   * Where the next record would go. `isPreallocated` is true if the file has unused space after the
   * last record, as the file that etcd is writing to has.
   */
  readonly end: { readonly segment: string; readonly offset: number; readonly isPreallocated: boolean };
}

export interface EtcdLogOptions {
  readonly disk: Disk;
  readonly directory: string;
  /** The store has everything up to here: only later entries are kept. */
  readonly after: LogIndex;
  /**
   * Where to begin looking for configuration changes, if the log reaches back that far. Default:
   * `after`.
   */
  readonly since?: LogIndex;
  readonly signal?: AbortSignal | undefined;
  /** Called before each file, with the part of the files that has been read. */
  readonly onProgress?: (share: number) => void;
}

const SECTOR_BYTES = 512;

/** @throws EtcdFileDamagedError, the disk's error, the signal's reason */
export async function readEtcdLog({ disk, directory, after, since = after, signal, onProgress }: EtcdLogOptions): Promise<EtcdLog> {
  const segments = neededSegments(sortSegments((await disk.list(directory)) ?? []).segments, directory, { after, since });
  const log = new LogBuilder(directory, after);
  let crc: number | undefined;
  for (const [at, { name }] of segments.entries()) {
    onProgress?.(at / segments.length);
    const isLast = at === segments.length - 1;
    const file = await SegmentReader.open(disk, directory, name);
    try {
      const read = await readSegment(file, { path: `${directory}/${name}`, crc, isLast, signal }, (record) => log.add(record, name));
      crc = read.crc;
      if (isLast) return log.finish({ segment: name, offset: read.end, isPreallocated: read.isPreallocated });
    } finally {
      await file.close();
    }
  }
  throw new EtcdFileDamagedError(directory, "there is no log");
}

/** The segments from the last one that begins at or below the entry. */
function neededSegments(
  segments: readonly SegmentName[],
  directory: string,
  { after, since }: { readonly after: LogIndex; readonly since: LogIndex },
): readonly SegmentName[] {
  const holding = (index: LogIndex): number => segments.findLastIndex(({ lastIndexBefore }) => lastIndexBefore < Math.max(1, index));
  if (holding(after) < 0) throw new EtcdFileDamagedError(directory, `the log begins after entry ${after}, where the database ends`);
  const needed = segments.slice(Math.max(0, holding(since)));
  needed.forEach(({ sequence, name }, at) => {
    if (at > 0 && sequence !== (needed[at - 1] as SegmentName).sequence + 1) {
      throw new EtcdFileDamagedError(`${directory}/${name}`, "the file before it is missing");
    }
  });
  return needed;
}

interface SegmentPlace {
  readonly path: string;
  /** Sum at the end of the file before; undefined for the first one that is read. */
  readonly crc: number | undefined;
  readonly isLast: boolean;
  readonly signal: AbortSignal | undefined;
}

async function readSegment(
  file: SegmentReader,
  { path, crc: before, isLast, signal }: SegmentPlace,
  onRecord: (record: LogRecord) => void,
): Promise<{ readonly crc: number; readonly end: number; readonly isPreallocated: boolean }> {
  let crc = before;
  let isPreallocated = false;
  let at = 0;
  for (;;) {
    signal?.throwIfAborted();
    const field = buffered(file, at, LENGTH_BYTES) ?? (await file.read(at, LENGTH_BYTES));
    if (field.length === 0) break;
    if (field.length < LENGTH_BYTES) {
      if (isLast) break;
      throw new EtcdFileDamagedError(path, `it ends in the middle of a record at ${at}`);
    }
    const { length, padding } = decodeLength(field);
    isPreallocated = length === 0;
    if (isPreallocated) break;
    const from = at + LENGTH_BYTES;
    // A length that leads out of the file is what a torn write leaves.
    if (length + padding > file.sizeBytes - from) {
      if (isLast) break;
      throw new EtcdFileDamagedError(path, `the record at ${at} is longer than the file`);
    }
    const bytes = buffered(file, from, length + padding) ?? (await file.read(from, length + padding));
    const record = checkedRecord(bytes.subarray(0, length), crc);
    if (typeof record === "string") {
      isPreallocated = isLast && isTorn(bytes, from);
      if (isPreallocated) break;
      throw new EtcdFileDamagedError(path, `the record at ${at} ${record}`);
    }
    if (at === 0 && record.type !== RecordType.crc) throw new EtcdFileDamagedError(path, "it does not begin as a log does");
    crc = record.crc;
    if (record.type !== RecordType.crc) onRecord(record);
    at = from + length + padding;
  }
  if (crc === undefined) throw new EtcdFileDamagedError(path, "it is empty");
  return { crc, end: at, isPreallocated };
}

/** The bytes, if the file has read them already. An `await` costs more than a small record. */
function buffered(file: SegmentReader, position: number, length: number): Uint8Array | undefined {
  const from = file.find(position, length);
  return from < 0 ? undefined : file.window.subarray(from, from + length);
}

/**
 * The record, or what is wrong with it. `crc`: the sum of everything before it, if that is known.
 */
function checkedRecord(bytes: Uint8Array, crc: number | undefined): LogRecord | string {
  let record: LogRecord;
  try {
    record = decodeRecord(bytes);
  } catch (error) {
    if (error instanceof ProtoDecodeError) return "cannot be read";
    throw error;
  }
  const expected = record.type === RecordType.crc ? (crc ?? record.crc) : crc32c(record.data, crc);
  return record.crc === expected ? record : "has a wrong checksum";
}

/**
 * True when a sector of the record never reached the disk: files are zeros before they are written
 * to.
 */
function isTorn(bytes: Uint8Array, position: number): boolean {
  for (let from = 0; from < bytes.length;) {
    const to = Math.min(bytes.length, from + SECTOR_BYTES - ((position + from) % SECTOR_BYTES));
    if (bytes.subarray(from, to).every((byte) => byte === 0)) return true;
    from = to;
  }
  return false;
}

/** Puts together what the records say. */
class LogBuilder {
  readonly #directory: string;
  readonly #after: LogIndex;
  #owner: LogOwner | undefined;
  #hardState: HardState = { term: 0, vote: NO_MEMBER, commit: 0 };
  #termAfter: Term | undefined;
  #entries: EtcdEntry[] = [];
  readonly #snapshots: SnapshotRecord[] = [];
  #appliedChanges: EtcdEntry[] = [];
  #firstIndex: LogIndex | undefined;
  #lastEntry: LogIndex = 0;
  #lastV2Write: LogIndex = 0;
  #lastIndex: LogIndex = 0;

  constructor(directory: string, after: LogIndex) {
    this.#directory = directory;
    this.#after = after;
  }

  add({ type, data }: LogRecord, segment: string): void {
    try {
      if (type === RecordType.entry) this.#addEntry(decodeEntry(data));
      else if (type === RecordType.state) this.#hardState = decodeHardState(data);
      else if (type === RecordType.metadata) this.#addOwner(decodeOwner(data));
      else if (type === RecordType.snapshot) this.#addSnapshot(decodeSnapshotRecord(data));
      else throw this.#damaged(`a record has the unknown type ${type}`, segment);
    } catch (error) {
      // Its checksum fits, so it was written like this.
      if (error instanceof ProtoDecodeError) throw this.#damaged(`a record of type ${type} cannot be read`, segment);
      throw error;
    }
  }

  finish(end: EtcdLog["end"]): EtcdLog {
    if (this.#owner === undefined) throw this.#damaged("it has no metadata record", end.segment);
    const hardState = this.#hardState;
    if (hardState.commit > this.#lastIndex) {
      throw this.#damaged(`it ends at entry ${this.#lastIndex}, but entry ${hardState.commit} was committed`, end.segment);
    }
    return {
      ...this.#owner,
      hardState,
      termAfter: this.#termAfter,
      entries: this.#entries,
      snapshots: this.#snapshots,
      appliedChanges: this.#appliedChanges,
      lastV2Write: this.#lastV2Write,
      firstIndex: this.#firstIndex ?? this.#lastIndex + 1,
      lastIndex: this.#lastIndex,
      end,
    };
  }

  #addOwner(owner: LogOwner): void {
    const known = this.#owner;
    if (known !== undefined && (known.memberId !== owner.memberId || known.clusterId !== owner.clusterId)) {
      throw this.#damaged("its files are of different members", "");
    }
    this.#owner = owner;
  }

  /** An entry replaces everything from its index on. */
  #addEntry(entry: EtcdEntry): void {
    const at = entry.index - this.#after - 1;
    if (at > this.#entries.length) throw this.#damaged(`the entries before entry ${entry.index} are missing`, "");
    this.#entries.length = Math.max(0, at);
    if (at === -1) this.#termAfter = entry.term;
    if (at >= 0) this.#entries.push({ ...entry, data: copyBytes(entry.data) });
    if (entry.index <= this.#lastEntry) this.#appliedChanges = this.#appliedChanges.filter(({ index }) => index < entry.index);
    if (at < 0 && entry.type === "conf-change") this.#appliedChanges.push({ ...entry, data: copyBytes(entry.data) });
    if (at < 0 && entry.type === "normal" && isV2Write(entry.data)) this.#lastV2Write = entry.index;
    // A snapshot from the leader leaves a gap.
    const isAfterGap = entry.index > this.#lastEntry + 1;
    this.#firstIndex = isAfterGap ? entry.index : Math.min(entry.index, this.#firstIndex ?? entry.index);
    this.#lastEntry = entry.index;
    this.#lastIndex = entry.index;
  }

  #addSnapshot(snapshot: SnapshotRecord): void {
    const { index, term } = snapshot;
    this.#snapshots.push(snapshot);
    // etcd records a snapshot from the leader before it commits to it. Until then it is void.
    if (index > this.#after) return;
    const isConflicting = index === this.#after && this.#termAfter !== undefined && this.#termAfter !== term;
    if (index === this.#after) this.#termAfter = term;
    // A snapshot from the leader replaces a log that conflicts with it or ends before it.
    if (isConflicting || index > this.#lastIndex) {
      this.#entries = [];
      this.#firstIndex = undefined;
      this.#lastEntry = index;
      this.#lastIndex = index;
    }
  }

  #damaged(problem: string, segment: string): EtcdFileDamagedError {
    return new EtcdFileDamagedError(segment === "" ? this.#directory : `${this.#directory}/${segment}`, problem);
  }
}
