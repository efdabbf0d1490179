/**
 * Salvages the readable parts of a log that cannot be opened. Each record can be validated on its
 * own by its checksums and position, so the scan continues after a damaged record. The result is a
 * list of pieces, each from a single writer, and the holes between them.
 *
 * This file does not decide which pieces belong to the same history, because that also needs the
 * member's state. Only the salvage tool uses it. A member never starts from its result.
 */
import type { Disk } from "../../base/disk.ts";
import type { LogIndex, Term } from "../../base/ids.ts";
import type { Entry, EntryType, HardState, SnapshotMetadata } from "../../raft/entry.ts";
import { rejectLaterVersion } from "./later-version.ts";
import {
  decodeHead,
  decodeHeader,
  decodeItems,
  HEADER_BYTES,
  type ItemVisitor,
  logSeed,
  MAGIC,
  MalformedError,
  payloadMatches,
  type RecordHeader,
  recordBytes,
} from "./record.ts";
import { judgeTail } from "./repair.ts";
import { findSeed } from "./seed.ts";
import { type SegmentName, SegmentReader, sortSegments } from "./segment.ts";
import type { WalMetadata } from "./wal.ts";

/** An entry's metadata and the location of its data. */
export interface PlacedEntry {
  readonly term: Term;
  readonly index: LogIndex;
  readonly type: EntryType;
  /** Path of the segment. */
  readonly path: string;
  readonly offset: number;
  readonly bytes: number;
}

/**
 * A contiguous run of entries. Where the writer overwrote an index, only the last version is kept.
 */
export interface LogPiece {
  /**
   * The index and term that precede the first entry. The term is undefined if no record gives it.
   */
  readonly before: { readonly index: LogIndex; readonly term: Term | undefined };
  readonly entries: readonly PlacedEntry[];
  /** The highest commit index in the piece's records. */
  readonly commit: LogIndex;
}

/** A part of the log that was written but cannot be read. */
export interface LogHole {
  readonly path: string;
  readonly offset: number;
  /** The last log index before the hole. */
  readonly after: LogIndex;
  /**
   * The last index that the hole may have held. Equals `after` if it held no entries, and is
   * undefined if unknown.
   */
  readonly upTo: LogIndex | undefined;
  readonly what: string;
}

export interface LogPieces {
  /** In file order. */
  readonly pieces: readonly LogPiece[];
  readonly holes: readonly LogHole[];
  /** The highest index in any record. */
  readonly lastIndex: LogIndex;
}

/**
 * Reads all segments in `directory`, oldest first. With `owner`, only that member's records count.
 * Otherwise the member that wrote most of the records is taken as the owner.
 * @throws WalVersionError, or a disk error
 */
export async function readPieces(disk: Disk, directory: string, owner: WalMetadata | undefined): Promise<LogPieces> {
  const names = ((await disk.list(directory)) ?? []).filter((name) => name.endsWith(".wal"));
  const { segments } = sortSegments(names);
  const seed = owner === undefined ? await findSeed(disk, directory, segments) : logSeed(owner.clusterId, owner.memberId);
  const scan = new Scan(seed);
  for (const segment of segments) {
    const reader = await SegmentReader.open(disk, directory, segment.name);
    try {
      await rejectLaterVersion(reader);
      await scan.segment(`${directory}/${segment.name}`, segment, reader, segment === segments.at(-1));
    } finally {
      await reader.close();
    }
  }
  return { pieces: scan.pieces, holes: scan.holes, lastIndex: scan.lastIndex };
}

const BATCH_BYTES = 1 << 20;
const BATCH_ENTRIES = 1000;

/** Loads the data of the entries, in batches of about 1 MiB. @throws a disk error */
export async function* loadEntries(disk: Disk, places: Iterable<PlacedEntry>): AsyncGenerator<Entry[], void, undefined> {
  let reader: SegmentReader | undefined;
  let path = "";
  let batch: Entry[] = [];
  let bytes = 0;
  try {
    for (const place of places) {
      if (reader === undefined || path !== place.path) {
        await reader?.close();
        path = place.path;
        const cut = path.lastIndexOf("/");
        reader = await SegmentReader.open(disk, path.slice(0, cut), path.slice(cut + 1));
      }
      const { term, index, type } = place;
      batch.push({ term, index, type, data: await reader.read(place.offset, place.bytes) });
      bytes += place.bytes;
      if (bytes < BATCH_BYTES && batch.length < BATCH_ENTRIES) continue;
      yield batch;
      batch = [];
      bytes = 0;
    }
    if (batch.length > 0) yield batch;
  } finally {
    await reader?.close();
  }
}

const SCAN_BYTES = 256 << 10;

interface OpenPiece extends LogPiece {
  before: { index: LogIndex; term: Term | undefined };
  readonly entries: PlacedEntry[];
  commit: LogIndex;
}

class Scan implements ItemVisitor {
  readonly pieces: OpenPiece[] = [];
  readonly holes: LogHole[] = [];
  lastIndex: LogIndex = 0;
  readonly #seed: number;
  /** The checksum and last log index of the last record with a readable header. */
  #last: { readonly crc: number; readonly index: LogIndex } | undefined;
  #sequence: number | undefined;
  /** Undefined after a hole, until a record shows at which index the log continues. */
  #piece: OpenPiece | undefined;
  /** The current hole. Defined only until the next piece begins. */
  #hole: Omit<LogHole, "upTo"> | undefined;
  #path = "";
  /** The payload of the record being read. */
  #payload: { readonly bytes: Uint8Array; readonly offset: number } = { bytes: new Uint8Array(0), offset: 0 };
  #commit: LogIndex = 0;

  constructor(seed: number) {
    this.#seed = seed;
  }

  async segment(path: string, segment: SegmentName, reader: SegmentReader, isLast: boolean): Promise<void> {
    this.#path = path;
    const { sequence } = segment;
    const expected = this.#sequence === undefined ? sequence : this.#sequence + 1;
    if (sequence !== expected) this.#lose(0, `segment number ${expected} is missing`);
    this.#sequence = sequence;
    let at = 0;
    let sizeMin = 0;
    let sealed = false;
    let isCut = false;
    for (;;) {
      const header = this.#headerIn(await reader.read(at, HEADER_BYTES), 0, sequence, at);
      if (header === undefined) {
        const next = await this.#nextHeader(reader, sequence, at + 8);
        if (next === undefined) break;
        this.#lose(at, "a record is damaged");
        at = next;
        continue;
      }
      if (at + HEADER_BYTES + header.payloadBytes > reader.sizeBytes) {
        this.lastIndex = Math.max(this.lastIndex, header.lastIndex);
        isCut = true;
        break;
      }
      sealed = header.type === "seal";
      if (!sealed) {
        const payload = await reader.read(at + HEADER_BYTES, header.payloadBytes);
        const isIntact = payloadMatches(header, payload);
        if (isIntact && header.type === "head") sizeMin = decodeHead(payload).segmentBytes;
        this.#record(header, at, isIntact ? payload : undefined);
      }
      at += recordBytes(header.payloadBytes);
    }
    if (isCut) this.#lose(at, "the segment is cut short");
    if (isLast) await this.#tail(reader, { sequence, offset: at, sizeMin, sealed });
  }

  #record(header: RecordHeader, at: number, payload: Uint8Array | undefined): void {
    if (this.#last !== undefined && header.previousCrc !== this.#last.crc) {
      this.#lose(
        at,
        header.type === "head" ? "the end of the segment before it cannot be read" : "another process has written over the log",
      );
    }
    this.#commit = 0;
    if (payload === undefined) this.#lose(at, "the contents of a record are damaged");
    else if (header.type === "head") this.hardStateItem(decodeHead(payload).hardState);
    else this.#items(header, at, payload);
    // Every header holds the last index and term of the log after its record.
    const piece = this.#piece ?? this.#begin(header.lastIndex, header.lastTerm);
    piece.commit = Math.max(piece.commit, this.#commit);
    this.#last = { crc: header.crc, index: header.lastIndex };
    this.lastIndex = Math.max(this.lastIndex, header.lastIndex);
  }

  #items(header: RecordHeader, at: number, payload: Uint8Array): void {
    this.#payload = { bytes: payload, offset: at + HEADER_BYTES };
    try {
      decodeItems(header, payload, this);
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      this.#lose(at, error.message);
    }
  }

  // -- items of a group --

  entry({ term, index, type, data }: Entry): void {
    let piece = this.#piece ?? this.#begin(index - 1, undefined);
    const last = piece.before.index + piece.entries.length;
    if (index > last + 1) {
      this.#lose(this.#payload.offset - HEADER_BYTES, `entry ${index} follows entry ${last}`);
      piece = this.#begin(index - 1, undefined);
    }
    if (index <= piece.before.index) piece.before = { index: index - 1, term: undefined };
    piece.entries.length = index - piece.before.index - 1;
    const offset = this.#payload.offset + data.byteOffset - this.#payload.bytes.byteOffset;
    piece.entries.push({ term, index, type, path: this.#path, offset, bytes: data.byteLength });
  }

  hardStateItem({ commit }: HardState): void {
    this.#commit = Math.max(this.#commit, commit);
  }

  snapshotMarker({ index, term }: SnapshotMetadata, replacesLog: boolean): void {
    this.#commit = Math.max(this.#commit, index);
    if (replacesLog) this.#begin(index, term);
  }

  // -- holes --

  #begin(index: LogIndex, term: Term | undefined): OpenPiece {
    if (this.#hole !== undefined) this.holes.push({ ...this.#hole, upTo: Math.max(index, this.#hole.after) });
    this.#hole = undefined;
    const piece: OpenPiece = { before: { index, term }, entries: [], commit: 0 };
    this.#piece = piece;
    this.pieces.push(piece);
    return piece;
  }

  #lose(offset: number, what: string): void {
    this.#hole ??= { path: this.#path, offset, after: this.#last?.index ?? 0, what };
    this.#piece = undefined;
  }

  /** Decodes the header at index `from` of `bytes`, if it was written for file offset `at`. */
  #headerIn(bytes: Uint8Array, from: number, sequence: number, at: number): RecordHeader | undefined {
    const header = decodeHeader(bytes, this.#seed, from);
    return header?.position.segment === sequence && header.position.offset === at ? header : undefined;
  }

  /** Returns the offset of the next intact header. */
  async #nextHeader(reader: SegmentReader, sequence: number, from: number): Promise<number | undefined> {
    for (let start = from; start < reader.sizeBytes; start += SCAN_BYTES) {
      // A header may span two chunks.
      const bytes = await reader.read(start, SCAN_BYTES + HEADER_BYTES);
      const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
      const end = Math.min(SCAN_BYTES, bytes.byteLength - HEADER_BYTES + 1);
      for (let i = 0; i < end; i += 8) {
        if (view.getUint32(i, true) === MAGIC && this.#headerIn(bytes, i, sequence, start + i) !== undefined) return start + i;
      }
    }
    return undefined;
  }

  /** Decides whether the log ends cleanly here or the rest is unreadable. */
  async #tail(reader: SegmentReader, at: { sequence: number; offset: number; sizeMin: number; sealed: boolean }): Promise<void> {
    let isMark = false;
    if (at.sealed) this.#lose(at.offset, "the next segment is missing");
    // Every segment begins with a head.
    else if (at.offset === 0) this.#lose(0, "nothing of the segment can be read");
    else if (this.#hole === undefined) {
      const verdict = await judgeTail(reader, { ...at, previousCrc: this.#last?.crc ?? 0, seed: this.#seed });
      if (verdict.kind === "end") return;
      this.#lose(at.offset, verdict.what);
      // A record with entries is longer than a header.
      isMark = reader.sizeBytes >= at.sizeMin && (await isZeroFrom(reader, at.offset + HEADER_BYTES));
    }
    if (this.#hole !== undefined) this.holes.push({ ...this.#hole, upTo: isMark ? this.#hole.after : undefined });
  }
}

async function isZeroFrom(reader: SegmentReader, from: number): Promise<boolean> {
  for (let at = from; at < reader.sizeBytes; at += SCAN_BYTES) {
    if ((await reader.read(at, SCAN_BYTES)).some((byte) => byte !== 0)) return false;
  }
  return true;
}
