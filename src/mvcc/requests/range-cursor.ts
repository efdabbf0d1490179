/**
 * The encoded path of range reads: all ranges in key order without filters. `RangeRead` serves the
 * others, and callers that need objects.
 *
 * A cursor first measures its response from the index and the row tables. It then encodes the
 * key-values piece by piece, so a response can be sent while it is read.
 *
 * Invariants:
 * 1. The pieces together are exactly the `bytes` that were measured, because the cursor's revision
 *    is pinned against compaction until it is closed.
 * 2. A row from the backend is verified in the buffer from which it is sent.
 * 3. A buffer is reused only after its receiver has returned it.
 */
import { EncodedRange, type RangeRequest, type RangeRest, SortOrder, SortTarget } from "../../api/index.ts";
import { assert } from "../../base/assert.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import type { BufferPool, LentBuffer } from "../../base/bytes/buffer-pool.ts";
import { allocateBytes, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import type { HistoryParts } from "../history/history.ts";
import type { Readers } from "../history/readers.ts";
import type { Gaps } from "../rows/rows.ts";
import { cacheKey } from "../rows/value-cache.ts";
import { loadLeases, type PastLeases } from "./key-leases.ts";
import { endOf, hasFilters, responseHeader } from "./range.ts";
import { type RangeAt, STRETCH_PAIRS_MAX, type Stretch } from "./stretch.ts";

const PIECE_BYTES = 256 << 10;
/** Leaves per step of a sliced count. */
const COUNT_LEAVES = 64;
/** A stretch stores its offsets in 32 bits. */
const MEASURED_BYTES_MAX = 2 ** 32 - 1;

export interface CursorParts extends HistoryParts {
  readonly readers: Readers;
  readonly stretch: Stretch;
  readonly buffers: BufferPool;
  readonly pastLeases: PastLeases;
  /** Default: 256 KiB. */
  readonly pieceBytes: number | undefined;
}

export function isEncodable(request: RangeRequest): boolean {
  return (
    request.rangeEnd.length > 0 &&
    !request.countOnly &&
    request.sortTarget === SortTarget.KEY &&
    request.sortOrder !== SortOrder.DESCEND &&
    !hasFilters(request)
  );
}

/** The response at the newest revision, if it is in memory and has at most 256 KiB. */
export function encodeNow(parts: CursorParts, request: RangeRequest, revision: number): EncodedRange | undefined {
  const { index, stretch, buffers } = parts;
  const from = keyStringOf(request.key);
  const to = endOf(request.rangeEnd, from);
  const count = index.count(from, to);
  const length = Math.min(count, limitOf(request));
  if (length > STRETCH_PAIRS_MAX) return undefined;
  stretch.plan(from, { to, revision, keysOnly: request.keysOnly }, length, PIECE_BYTES);
  if (stretch.length < length || stretch.unknownLeases !== undefined) return undefined;
  const buffer = buffers.take(stretch.bytes);
  if (stretch.write(buffer.bytes, 0) === undefined) {
    return new EncodedRange(responseHeader(revision), [buffer.bytes], length, count > length, count, () => buffer.release());
  }
  buffer.release();
  return undefined;
}

function limitOf({ limit }: RangeRequest): number {
  return limit > 0 ? limit : Number.POSITIVE_INFINITY;
}

export class RangeCursor {
  /** The number of key-values in the response, and their encoded size. */
  length = 0;
  bytes = 0;
  /** The size of the buffer that `read` needs. It has space for the largest key-value. */
  pieceBytes = 0;
  /** Where the range continues after the limit. Undefined if the response has all of it. */
  nextKey: KeyString | undefined;

  readonly #parts: CursorParts;
  readonly #range: RangeAt;
  /** Holds the leases of one stretch. */
  readonly #leases: Map<number | string, bigint> | undefined;
  readonly #limit: number;
  readonly #headerRevision: number;
  #count = 0;
  #isOpen = true;
  #unreadKey: KeyString | undefined;
  #unreadPairs = 0;
  #unreadBytes = 0;
  #buffer: LentBuffer | undefined;
  /** Bytes that this read has offered to the range cache. */
  #cachedBytes = 0;

  /** Pins `revision`. Call `measure` next. */
  constructor(parts: CursorParts, request: RangeRequest, revision: number, headerRevision: number) {
    this.#parts = parts;
    this.#unreadKey = keyStringOf(request.key);
    this.#leases = request.keysOnly ? new Map() : undefined;
    if (request.keysOnly) parts.pastLeases.clearIfFull();
    const leases = this.#leases && { get: (key: number | string) => parts.pastLeases.get(key) ?? this.#leases?.get(key) };
    this.#range = { to: endOf(request.rangeEnd, this.#unreadKey), revision, keysOnly: request.keysOnly, leases };
    this.#limit = limitOf(request);
    this.#headerRevision = headerRevision;
    parts.readers.enter(revision);
  }

  get revision(): number {
    return this.#range.revision;
  }

  get unreadBytes(): number {
    return this.#unreadBytes;
  }

  /** True while a compaction waits for this cursor. */
  get holdsUp(): boolean {
    return this.#isOpen && this.#parts.readers.holdUp(this.revision);
  }

  /** `count` is the number of keys in the whole range, if the caller knows it. */
  async measure(slicer: Slicer, count: number | undefined): Promise<void> {
    const { stretch } = this.#parts;
    let next = this.#unreadKey;
    let largestBytes = this.#parts.pieceBytes ?? PIECE_BYTES;
    while (next !== undefined && this.length < this.#limit) {
      const loading = this.#plan(next, this.#limit - this.length, MEASURED_BYTES_MAX, slicer);
      if (loading !== undefined) {
        await loading;
        continue;
      }
      next = stretch.next;
      this.length += stretch.length;
      this.bytes += stretch.bytes;
      largestBytes = Math.max(largestBytes, stretch.largestBytes);
      if (slicer.due) await slicer.pause();
    }
    this.#count = next === undefined ? this.length : (count ?? this.length + (await this.#countFrom(next, slicer)));
    this.nextKey = this.#count > this.length ? next : undefined;
    this.pieceBytes = Math.min(this.bytes, largestBytes);
    this.#unreadPairs = this.length;
    this.#unreadBytes = this.bytes;
  }

  /**
   * The next piece of whole key-values, which is valid until the next call. Undefined at the end.
   * Calls must not overlap. @throws RowCorruptError, the slicer's abort reason
   */
  async read(slicer: Slicer): Promise<Uint8Array | undefined> {
    const { buffers } = this.#parts;
    if (this.#unreadBytes > 0) {
      this.#buffer ??= buffers.take(this.pieceBytes);
      return this.#fill(this.#buffer.bytes, slicer);
    }
    this.#buffer?.release();
    this.#buffer = undefined;
    return undefined;
  }

  /** All unread pieces, in memory of their own. @throws like `read` */
  readRest(slicer: Slicer): Promise<Uint8Array[]> {
    return this.#fillAll(allocateBytes(this.#unreadBytes), slicer);
  }

  /** Reads the whole response. @throws like `read` */
  async readAll(slicer: Slicer): Promise<EncodedRange> {
    const { buffers } = this.#parts;
    const buffer = buffers.take(this.bytes);
    return this.#response(await this.#fillAll(buffer.bytes, slicer), () => buffer.release());
  }

  /** The response whose key-values come from `rest`. */
  streamed(rest: RangeRest): EncodedRange {
    return this.#response([], undefined, rest);
  }

  /** Unpins the revision. No read may be running. Idempotent. */
  close(): void {
    if (this.#isOpen) this.#parts.readers.leave(this.revision);
    this.#isOpen = false;
  }

  #response(pieces: Uint8Array[], giveBack: (() => void) | undefined, rest?: RangeRest): EncodedRange {
    const { length } = this;
    return new EncodedRange(responseHeader(this.#headerRevision), pieces, length, this.#count > length, this.#count, giveBack, rest);
  }

  async #fillAll(target: Uint8Array, slicer: Slicer): Promise<Uint8Array[]> {
    const pieces: Uint8Array[] = [];
    while (this.#unreadBytes > 0) {
      if (pieces.length > 0 && slicer.due) await slicer.pause();
      const at = target.length - this.#unreadBytes;
      pieces.push(await this.#fill(target.subarray(at, at + this.pieceBytes), slicer));
    }
    this.close();
    return pieces;
  }

  async #fill(target: Uint8Array, slicer: Slicer): Promise<Uint8Array> {
    const { stretch } = this.#parts;
    let at = 0;
    for (;;) {
      slicer.throwIfAborted();
      assert(this.#isOpen, "a range was read after its revision was unpinned");
      assert(this.#unreadKey !== undefined, "a range has fewer key-values than were measured");
      const loading = this.#plan(this.#unreadKey, this.#unreadPairs, target.length - at, slicer);
      if (loading !== undefined) {
        await loading;
        continue;
      }
      const { isFull, bytes } = stretch;
      const gaps = stretch.write(target, at);
      at += bytes;
      this.#unreadKey = stretch.next;
      this.#unreadPairs -= stretch.length;
      this.#unreadBytes -= bytes;
      if (gaps !== undefined) await this.#load(target, gaps);
      assert(this.#unreadPairs > 0 === this.#unreadBytes > 0 && this.#unreadBytes >= 0, "a range differs from its measured size");
      if (isFull || this.#unreadPairs === 0) break;
      if (slicer.due) await slicer.pause();
    }
    assert(at > 0, "a key-value is larger than it was measured");
    if (this.#unreadPairs === 0) this.close();
    return target.subarray(0, at);
  }

  /** Plans a stretch. If it lacks leases, the result loads them, and the caller must plan again. */
  #plan(from: KeyString, lengthMax: number, bytesMax: number, slicer: Slicer): Promise<void> | undefined {
    const { stretch, rows } = this.#parts;
    stretch.plan(from, this.#range, lengthMax, bytesMax);
    if (stretch.unknownLeases === undefined) {
      this.#leases?.clear();
      return undefined;
    }
    const { mains, subs } = stretch.unknownLeases;
    return loadLeases(rows, mains, subs, slicer).then((leases) => {
      for (const [i, lease] of leases.entries()) {
        const key = cacheKey(mains[i] as number, subs[i] as number);
        this.#leases?.set(key, lease);
        this.#parts.pastLeases.offer(key, lease);
      }
    });
  }

  /** Also offers the loaded key-values to the range cache. */
  #load(target: Uint8Array, gaps: Gaps): Promise<void> {
    const { rows } = this.#parts;
    const { wire, reader } = rows;
    const keep = (slot: number): void => {
      if (!wire.takes(this.#cachedBytes)) return;
      const message = target.subarray(gaps.starts[slot], gaps.ends[slot]);
      if (rows.offer(reader.keyString(target), gaps.mains[slot] as number, gaps.subs[slot] as number, message))
        this.#cachedBytes += message.length;
    };
    return rows.loadInto(target, gaps, wire.admits(gaps.mains.length, gaps.bytes) ? keep : undefined);
  }

  async #countFrom(from: KeyString, slicer: Slicer): Promise<number> {
    const { index } = this.#parts;
    let counted = 0;
    for (let next: KeyString | undefined = from; next !== undefined;) {
      index.counted = 0;
      next = index.countSlice(next, this.#range.to, this.revision, COUNT_LEAVES);
      counted += index.counted;
      if (slicer.due) await slicer.pause();
    }
    return counted;
  }
}
