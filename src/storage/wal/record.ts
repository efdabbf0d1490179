/**
 * Encodes and decodes WAL records. src/storage/wal/format.md documents the layout byte by byte,
 * so update both together.
 *
 * A record is a 64-byte header, a payload, and 1 to 8 bytes of padding whose last byte is not zero.
 * The header holds its own position (segment and offset), the checksum of the previous record (the
 * chain), and the position up to which the log was durable when the record was written (the claim,
 * see repair.ts). A record can therefore be validated on its own, even after a damaged one.
 *
 * docs/internals/adr/0003-wal-layout.md explains why this is not a general-purpose serializer.
 */
import { crc32, crc32In } from "../../base/bytes/bytes.ts";
import type { ClusterId, LogIndex, MemberId, Term } from "../../base/ids.ts";
import type { ConfState, Entry, HardState, SnapshotMetadata } from "../../raft/entry.ts";

export const HEADER_BYTES = 64;
/** The usual block size of a file system. */
export const BLOCK_BYTES = 4096;
/** "HFW1", little-endian. The digit is the format version. */
export const MAGIC = 0x31574648;
/**
 * The last word of a header and the last byte of a record are never zero. This reveals a sector
 * that did not reach the disk.
 */
const END_OF_HEADER = 0xa5a5a5a5;
const END_OF_RECORD = 0xa5;
const ITEM_HEAD_BYTES = 8;
const ENTRY_FIXED_BYTES = ITEM_HEAD_BYTES + 16;
const HARD_STATE_BYTES = ITEM_HEAD_BYTES + 24;
const CONF_STATE_FIXED_BYTES = 24;
const SNAPSHOT_FIXED_BYTES = 16 + CONF_STATE_FIXED_BYTES;
const HEAD_FIXED_BYTES = 48;
/**
 * The payload length is a u32. This lower limit also keeps each allocation below V8's maximum typed
 * array size on every platform.
 */
export const PAYLOAD_BYTES_MAX = 1 << 30;
export const SEGMENT_BYTES_MAX = 1 << 30;

const HIGH = 0x100000000;

export type RecordType = "head" | "group" | "mark" | "seal";
const TYPE_CODES: Readonly<Record<RecordType, number>> = { head: 1, group: 2, mark: 3, seal: 4 };
const TYPES: readonly (RecordType | undefined)[] = [undefined, "head", "group", "mark", "seal"];

const ITEM_NORMAL = 1;
const ITEM_CONF_CHANGE = 2;
const ITEM_HARD_STATE = 3;
const ITEM_SNAPSHOT = 4;
const FLAG_REPLACES_LOG = 1;

/** A position in the log: a segment's sequence number and a byte offset in that segment. */
export interface WalPosition {
  readonly segment: number;
  readonly offset: number;
}

export function isBefore(a: WalPosition, b: WalPosition): boolean {
  return a.segment < b.segment || (a.segment === b.segment && a.offset < b.offset);
}

export interface RecordHeader {
  readonly type: RecordType;
  /**
   * CRC-32 of this header, which includes the payload's CRC. The next record stores it as
   * `previousCrc`.
   */
  readonly crc: number;
  readonly previousCrc: number;
  readonly payloadCrc: number;
  readonly payloadBytes: number;
  readonly position: WalPosition;
  /** Everything before this position was durable when the record was written. */
  readonly synced: WalPosition;
  /** Last index and term of the log after this record; 0 when empty. */
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  readonly items: number;
}

/**
 * The state that each segment's first record repeats, so that the log is readable without earlier
 * segments.
 */
export interface SegmentHead {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  /** The preallocated size of the segment. A shorter file has been truncated. */
  readonly segmentBytes: number;
  readonly hardState: HardState;
  readonly snapshot: SnapshotMetadata;
}

/** Receives the items of a group in the order in which they were written. */
export interface ItemVisitor {
  entry(entry: Entry): void;
  hardStateItem(state: HardState): void;
  /**
   * With `replacesLog`, the snapshot came from the leader and discards all earlier entries.
   * Otherwise the log continues across the marker.
   */
  snapshotMarker(snapshot: SnapshotMetadata, replacesLog: boolean): void;
}

/** Bytes of header, payload and padding together; a multiple of 8. */
export function recordBytes(payloadBytes: number): number {
  return payloadBytes === 0 ? HEADER_BYTES : HEADER_BYTES + Math.ceil((payloadBytes + 1) / 8) * 8;
}

/**
 * The seed of all checksums in a log. It ensures that another member's record never validates
 * (test/failure-catalogue.md: BW21).
 */
export function logSeed(clusterId: ClusterId, memberId: MemberId): number {
  const bytes = new Uint8Array(16);
  const view = new DataView(bytes.buffer);
  view.setBigUint64(0, clusterId, true);
  view.setBigUint64(8, memberId, true);
  return crc32(bytes);
}

export function entryBytes(entry: Entry): number {
  return ENTRY_FIXED_BYTES + entry.data.length;
}

export function hardStateBytes(): number {
  return HARD_STATE_BYTES;
}

export function snapshotBytes(snapshot: SnapshotMetadata): number {
  return ITEM_HEAD_BYTES + SNAPSHOT_FIXED_BYTES + confStateIds(snapshot.confState) * 8;
}

export function headPayloadBytes(head: SegmentHead): number {
  return HEAD_FIXED_BYTES + SNAPSHOT_FIXED_BYTES + confStateIds(head.snapshot.confState) * 8;
}

function confStateIds(state: ConfState): number {
  return state.voters.length + state.votersOutgoing.length + state.learners.length + state.learnersNext.length;
}

/** The position of a record and the other fields of its header. */
interface RecordPlace {
  readonly type: RecordType;
  readonly seed: number;
  readonly previousCrc: number;
  readonly position: WalPosition;
  readonly synced: WalPosition;
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
}

/** Enough for one small request. Under load the buffer grows within a few records. */
const FIRST_BYTES = 2 * BLOCK_BYTES;
/** A larger buffer is dropped after so many records in a row that did not need it. */
const KEPT_BYTES_MAX = 2 << 20;
const SMALLER_RECORDS_MAX = 32;

/**
 * Builds one record at a time in a reused buffer. Call `start`, add the items, then call `finish`.
 * The returned bytes are valid until the next `start`.
 */
export class RecordEncoder {
  #bytes = new Uint8Array(FIRST_BYTES);
  #view = new DataView(this.#bytes.buffer);
  #at = HEADER_BYTES;
  #items = 0;
  #smallerRecords = 0;

  /** `payloadBytes` must be the exact sum of the items' bytes. */
  start(payloadBytes: number): void {
    const needed = recordBytes(payloadBytes);
    this.#smallerRecords = this.#bytes.length > KEPT_BYTES_MAX && needed <= KEPT_BYTES_MAX ? this.#smallerRecords + 1 : 0;
    if (needed > this.#bytes.length || this.#smallerRecords > SMALLER_RECORDS_MAX) {
      this.#bytes = new Uint8Array(2 ** Math.ceil(Math.log2(needed)));
      this.#view = new DataView(this.#bytes.buffer);
    }
    this.#at = HEADER_BYTES;
    this.#items = 0;
  }

  entry(entry: Entry): void {
    const data = entry.data;
    const at = this.#at;
    const view = this.#view;
    view.setUint32(at, data.length + 16, true);
    view.setUint32(at + 4, entry.type === "normal" ? ITEM_NORMAL : ITEM_CONF_CHANGE, true);
    setCounter(view, at + 8, entry.index);
    setCounter(view, at + 16, entry.term);
    if (data.length > 0) this.#bytes.set(data, at + ENTRY_FIXED_BYTES);
    this.#at = at + ENTRY_FIXED_BYTES + data.length;
    this.#items += 1;
  }

  hardState(state: HardState): void {
    const view = this.#view;
    view.setUint32(this.#at, HARD_STATE_BYTES - ITEM_HEAD_BYTES, true);
    view.setUint32(this.#at + 4, ITEM_HARD_STATE, true);
    this.#at += ITEM_HEAD_BYTES;
    this.#rawHardState(state);
    this.#items += 1;
  }

  snapshot(snapshot: SnapshotMetadata, replacesLog: boolean): void {
    const view = this.#view;
    view.setUint32(this.#at, snapshotBytes(snapshot) - ITEM_HEAD_BYTES, true);
    view.setUint32(this.#at + 4, ITEM_SNAPSHOT | ((replacesLog ? FLAG_REPLACES_LOG : 0) << 8), true);
    this.#at += ITEM_HEAD_BYTES;
    this.#rawSnapshot(snapshot);
    this.#items += 1;
  }

  /** The payload of a head record, which has no items. */
  head(head: SegmentHead): void {
    const view = this.#view;
    view.setBigUint64(this.#at, head.clusterId, true);
    view.setBigUint64(this.#at + 8, head.memberId, true);
    setCounter(view, this.#at + 16, head.segmentBytes);
    this.#at += 24;
    this.#rawHardState(head.hardState);
    this.#rawSnapshot(head.snapshot);
  }

  /**
   * Completes the header. Returns the record and its checksum, which is also stored at offset 4.
   */
  finish(place: RecordPlace): { readonly bytes: Uint8Array; readonly crc: number } {
    const bytes = this.#bytes;
    const view = this.#view;
    const payloadBytes = this.#at - HEADER_BYTES;
    const total = recordBytes(payloadBytes);
    if (payloadBytes > 0) {
      bytes.fill(0, this.#at, total - 1);
      bytes[total - 1] = END_OF_RECORD;
    }
    view.setUint32(0, MAGIC, true);
    view.setUint32(8, place.previousCrc, true);
    view.setUint32(12, payloadBytes === 0 ? 0 : crc32In(bytes, HEADER_BYTES, this.#at), true);
    view.setUint32(16, payloadBytes, true);
    view.setUint32(20, TYPE_CODES[place.type], true);
    view.setUint32(24, place.position.segment, true);
    view.setUint32(28, place.position.offset, true);
    view.setUint32(32, place.synced.segment, true);
    view.setUint32(36, place.synced.offset, true);
    setCounter(view, 40, place.lastIndex);
    setCounter(view, 48, place.lastTerm);
    view.setUint32(56, this.#items, true);
    view.setUint32(60, END_OF_HEADER, true);
    const crc = crc32In(bytes, 8, HEADER_BYTES, place.seed);
    view.setUint32(4, crc, true);
    return { bytes: bytes.subarray(0, total), crc };
  }

  #rawHardState(state: HardState): void {
    const view = this.#view;
    setCounter(view, this.#at, state.term);
    view.setBigUint64(this.#at + 8, state.vote, true);
    setCounter(view, this.#at + 16, state.commit);
    this.#at += 24;
  }

  #rawSnapshot(snapshot: SnapshotMetadata): void {
    const view = this.#view;
    const state = snapshot.confState;
    setCounter(view, this.#at, snapshot.index);
    setCounter(view, this.#at + 8, snapshot.term);
    view.setUint32(this.#at + 16, state.voters.length, true);
    view.setUint32(this.#at + 20, state.votersOutgoing.length, true);
    view.setUint32(this.#at + 24, state.learners.length, true);
    view.setUint32(this.#at + 28, state.learnersNext.length, true);
    view.setUint32(this.#at + 32, state.autoLeave ? 1 : 0, true);
    view.setUint32(this.#at + 36, 0, true);
    this.#at += SNAPSHOT_FIXED_BYTES;
    for (const ids of [state.voters, state.votersOutgoing, state.learners, state.learnersNext]) {
      for (const id of ids) {
        view.setBigUint64(this.#at, id, true);
        this.#at += 8;
      }
    }
  }
}

function setCounter(view: DataView, at: number, value: number): void {
  view.setUint32(at, value >>> 0, true);
  view.setUint32(at + 4, value < HIGH ? 0 : Math.floor(value / HIGH), true);
}

/** Avoids a DataView, because creating one costs more than all the reads of a record. */
function uint32At(bytes: Uint8Array, at: number): number {
  return (
    ((bytes[at] as number) | ((bytes[at + 1] as number) << 8) | ((bytes[at + 2] as number) << 16) | ((bytes[at + 3] as number) << 24)) >>> 0
  );
}

const cell = new DataView(new ArrayBuffer(8));

/** Goes through a scratch cell, because bigint arithmetic would allocate several temporaries. */
function uint64At(bytes: Uint8Array, at: number): bigint {
  cell.setUint32(0, uint32At(bytes, at + 4));
  cell.setUint32(4, uint32At(bytes, at));
  return cell.getBigUint64(0);
}

/** Throws {@link MalformedError} above 2^53 - 1. */
function counterAt(bytes: Uint8Array, at: number): number {
  const high = uint32At(bytes, at + 4);
  if (high >= 1 << 21) throw new MalformedError("a counter above 2^53");
  const low = uint32At(bytes, at);
  // V8 would store the product as a double even when it is small. That would spread to every value
  // derived from it and every object that holds it.
  return high === 0 ? low : high * HIGH + low;
}

/**
 * The checksums match, but this version would not have written these contents. The error stays
 * inside src/storage/wal: recovery converts it to a WalCorruptError.
 */
export class MalformedError extends Error {}

/**
 * Returns the header at `at`, or undefined if there is no intact one. The caller must check the
 * payload and the position.
 */
export function decodeHeader(bytes: Uint8Array, seed: number, at = 0): RecordHeader | undefined {
  if (bytes.length < at + HEADER_BYTES) return undefined;
  if (uint32At(bytes, at) !== MAGIC || uint32At(bytes, at + 60) !== END_OF_HEADER) return undefined;
  const crc = uint32At(bytes, at + 4);
  if (crc32In(bytes, at + 8, at + HEADER_BYTES, seed) !== crc) return undefined;
  const type = TYPES[uint32At(bytes, at + 20)];
  const payloadBytes = uint32At(bytes, at + 16);
  if (type === undefined || payloadBytes > PAYLOAD_BYTES_MAX) return undefined;
  if (uint32At(bytes, at + 44) >= 1 << 21 || uint32At(bytes, at + 52) >= 1 << 21) return undefined;
  return {
    type,
    crc,
    previousCrc: uint32At(bytes, at + 8),
    payloadCrc: uint32At(bytes, at + 12),
    payloadBytes,
    position: { segment: uint32At(bytes, at + 24), offset: uint32At(bytes, at + 28) },
    synced: { segment: uint32At(bytes, at + 32), offset: uint32At(bytes, at + 36) },
    lastIndex: counterAt(bytes, at + 40),
    lastTerm: counterAt(bytes, at + 48),
    items: uint32At(bytes, at + 56),
  };
}

/**
 * True when 64 bytes that are not an intact header are clearly the expected record with some bits
 * changed, rather than zeros or unrelated data.
 */
export function resemblesHeader(bytes: Uint8Array, expected: { previousCrc: number; position: WalPosition }): boolean {
  if (bytes.length < HEADER_BYTES) return false;
  let matches = 0;
  if (uint32At(bytes, 0) === MAGIC) matches += 1;
  if (uint32At(bytes, 8) === expected.previousCrc) matches += 1;
  if (uint32At(bytes, 24) === expected.position.segment) matches += 1;
  if (uint32At(bytes, 28) === expected.position.offset) matches += 1;
  if (uint32At(bytes, 60) === END_OF_HEADER) matches += 1;
  return matches >= 3;
}

export function payloadMatches(header: RecordHeader, payload: Uint8Array): boolean {
  return payload.length === header.payloadBytes && (header.payloadBytes === 0 || crc32(payload) === header.payloadCrc);
}

/** Computes the log's seed from a head's payload, which has not been verified yet. */
export function seedOfHead(payload: Uint8Array): number {
  return crc32(payload.subarray(0, 16));
}

export function decodeHead(payload: Uint8Array): SegmentHead {
  if (payload.length < HEAD_FIXED_BYTES + SNAPSHOT_FIXED_BYTES) throw new MalformedError("a head that is too short");
  const segmentBytes = counterAt(payload, 16);
  if (segmentBytes > SEGMENT_BYTES_MAX) throw new MalformedError("a head with an impossible segment size");
  return {
    clusterId: uint64At(payload, 0) as ClusterId,
    memberId: uint64At(payload, 8) as MemberId,
    segmentBytes,
    hardState: readHardState(payload, 24),
    snapshot: readSnapshot(payload, HEAD_FIXED_BYTES, payload.length),
  };
}

/**
 * Passes each item of a group's payload to `visitor`, in order. Entry data are views of `payload`.
 * Never allocates more than the payload's size, even for corrupt lengths
 * (test/failure-catalogue.md: BW10). Throws {@link MalformedError}.
 */
export function decodeItems(header: RecordHeader, payload: Uint8Array, visitor: ItemVisitor): void {
  let at = 0;
  let items = 0;
  while (at < payload.length) {
    if (at + ITEM_HEAD_BYTES > payload.length) throw new MalformedError("an item's head cut short");
    const length = uint32At(payload, at);
    const kind = uint32At(payload, at + 4);
    at += ITEM_HEAD_BYTES;
    const end = at + length;
    if (end > payload.length) throw new MalformedError("an item longer than its record");
    switch (kind & 0xff) {
      case ITEM_NORMAL:
      case ITEM_CONF_CHANGE: {
        if (length < 16 || kind > 0xff) throw new MalformedError("a malformed entry");
        visitor.entry({
          term: counterAt(payload, at + 8),
          index: counterAt(payload, at),
          type: kind === ITEM_NORMAL ? "normal" : "conf-change",
          data: payload.subarray(at + 16, end),
        });
        break;
      }
      case ITEM_HARD_STATE:
        if (length !== 24 || kind > 0xff) throw new MalformedError("a malformed hard state");
        visitor.hardStateItem(readHardState(payload, at));
        break;
      case ITEM_SNAPSHOT:
        if (kind >> 9 !== 0) throw new MalformedError("unknown flags on a snapshot marker");
        visitor.snapshotMarker(readSnapshot(payload, at, end), kind >> 8 === FLAG_REPLACES_LOG);
        break;
      default:
        throw new MalformedError(`an item of unknown kind ${kind & 0xff}`);
    }
    at = end;
    items += 1;
  }
  if (items !== header.items) throw new MalformedError("the number of items does not match the header");
}

function readHardState(bytes: Uint8Array, at: number): HardState {
  return { term: counterAt(bytes, at), vote: uint64At(bytes, at + 8) as MemberId, commit: counterAt(bytes, at + 16) };
}

function readSnapshot(bytes: Uint8Array, at: number, end: number): SnapshotMetadata {
  if (end - at < SNAPSHOT_FIXED_BYTES) throw new MalformedError("a snapshot marker that is too short");
  const counts = [0, 1, 2, 3].map((i) => uint32At(bytes, at + 16 + i * 4));
  const autoLeave = uint32At(bytes, at + 32);
  const ids = counts.reduce((sum, count) => sum + count, 0);
  if (end - at - SNAPSHOT_FIXED_BYTES !== ids * 8 || autoLeave > 1) throw new MalformedError("a snapshot marker whose lists do not fit");
  let from = at + SNAPSHOT_FIXED_BYTES;
  const lists = counts.map((count) => {
    const list: MemberId[] = [];
    for (let i = 0; i < count; i++, from += 8) list.push(uint64At(bytes, from) as MemberId);
    return list;
  });
  const [voters = [], votersOutgoing = [], learners = [], learnersNext = []] = lists;
  return {
    index: counterAt(bytes, at),
    term: counterAt(bytes, at + 8),
    confState: { voters, votersOutgoing, learners, learnersNext, autoLeave: autoLeave === 1 },
  };
}
