/**
 * The range cache: the newest key-values in wire form, outside the garbage-collected heap. Each
 * entry is a complete `kvs` field of a RangeResponse. Entries are stored back to back in slabs, so
 * adjacent ones are copied into a response in one step.
 *
 * Addressing. There is no object per entry. The index stores the "place" of each key's newest
 * change (tree-node.ts, PLACE): a slab number and an entry number. Slab numbers only grow. When all
 * slabs are full, the oldest is reused and every place below `floor` becomes invalid, so eviction
 * need not update the index.
 *
 * Updates. A change of a key first removes its place from the index. A new entry of the same length
 * overwrites the old one, which keeps entries that were written in key order contiguous.
 *
 * Admission. The kernel caches the store's files, and a row is cheap to read from there. So a
 * written key-value is cached only for a few seconds unless it is read, and a key-value from the
 * backend only on its second read. Small ones are always cached.
 *
 * Size. The cache releases a slab for each one that has expired. While most
 * entries are stale, it reuses its oldest slab instead of growing, and it releases slabs after many
 * keys were deleted.
 *
 * Invariant: each entry records its revision, and is read only if that matches the index.
 */
import { assert } from "../../base/assert.ts";
import type { ByteArena } from "../../base/bytes/byte-arena.ts";
import { type KeyString, keyStringIn } from "../../base/bytes/bytes.ts";
import { frameBytes, keyFromIn, keyLengthAt, messageFrom, NOTED_BYTES, RangeSlab, writeFrame } from "./range-slab.ts";

const SLAB_BYTES_MAX = 512 * 1024;
/** Even a small cache has several slabs, so that it can evict one at a time. */
const SLABS_MIN = 8;
/**
 * Larger entries are not cached: reading them individually costs little compared with copying them.
 */
const PAIRS_PER_SLAB_MIN = 16;
/** Places per slab: a power of two, and more than there can be pairs. */
const SLAB_PLACES = 65_536;
/** One read replaces at most 1/READ_SHARE of a full cache. */
const READ_SHARE = 4;
/** A full cache admits one in ADMITTED_SHARE long stretches. */
const ADMITTED_SHARE = 8;
const LONG_STRETCH = { pairs: 64, bytes: 128 << 10 };
/** The most slabs recycled in one call; the last one is emptied. Scanning a slab takes a few ms. */
const TRIES_MAX = 4;
/** With this many entries per live key the cache stops growing, and with twice as many it shrinks. */
const ENTRIES_PER_KEY_MAX = 3;
/** Up to this size, the system call is most of the cost of reading a row. */
const SMALL_PAIR_BYTES = 2048;
/** Writes grow the cache only to this size. Beyond it they evict the oldest entries. */
const UNREAD_BYTES_MAX = 128 << 20;
/** A slab expires this long after a read, or after the write of a key-value that is not small. */
export const KEPT_SECONDS = { used: 30, written: 8 } as const;
/** The place of a key-value that has been read once, and is not cached. It is below every floor. */
const READ_ONCE = 1;
/** A cache of this size is not worth shrinking. */
const KEPT_BYTES = 16 << 20;
/** Releasing this many slabs takes about ten milliseconds. */
const RELEASED_SLABS_MAX = 64;

/**
 * The entry number within the slab. Uses a mask because `%` on doubles is slow. The low bits are
 * exact for every safe integer.
 */
function pairAt(place: number): number {
  return place & (SLAB_PLACES - 1);
}

/** What this needs of the index: where the places are kept. */
export interface PlaceKeeper {
  isPlacedAt(key: KeyString, place: number): boolean;
  readonly cellColumns: Float64Array;
  readonly cell: number;
  /** The number of live keys. */
  readonly live: number;
}

export class RangeCache {
  readonly #index: PlaceKeeper;
  readonly #slabBytes: number;
  /** Slab n is at n modulo their number. */
  readonly #slabs: (RangeSlab | undefined)[];
  /** Fewer than there are places for, while the member is short of memory. */
  #slabsMax: number;
  /** The slab that is being filled, counted from 1, so that 0 is no place. */
  #newest = 0;
  #oldest = 1;
  #floor = SLAB_PLACES;
  /** The entries in all slabs but the newest. */
  #entries = 0;
  /** Register: the length of what `copyOne` copied. */
  copied = 0;
  /** See `CacheStats`. */
  hits = 0;
  misses = 0;
  #longStretches = 0;
  /** The number of calls of `age`. */
  #seconds = 0;

  /** Holds nothing if the cache is too small for any entry. */
  constructor(bytesMax: number, index: PlaceKeeper) {
    this.#index = index;
    this.#slabBytes = Math.min(SLAB_BYTES_MAX, Math.floor(bytesMax / SLABS_MIN));
    this.#slabs = new Array<RangeSlab | undefined>(this.#slabBytes === 0 ? 0 : Math.floor(bytesMax / this.#slabBytes)).fill(undefined);
    this.#slabsMax = this.#slabs.length;
  }

  get bytes(): number {
    return (this.#newest - this.#oldest + 1) * this.#slabBytes;
  }

  /** Limits the cache to a share of its size. */
  limit(share: number): void {
    this.#slabsMax = Math.ceil(this.#slabs.length * share);
    while (this.#newest - this.#oldest + 1 > this.#slabsMax) this.#takeOldest().release();
  }

  /**
   * Call it once a second. It releases a slab for each one that has expired. Only the oldest can go,
   * so some entries that are in use are read and cached again.
   */
  age(): void {
    this.#seconds += 1;
    if (this.bytes <= KEPT_BYTES) return;
    const expired = this.#slabs.filter((slab) => slab !== undefined && slab.expiresAt < this.#seconds).length;
    for (let left = Math.min(expired, RELEASED_SLABS_MAX); left > 0 && this.bytes > KEPT_BYTES; left -= 1) this.#takeOldest().release();
  }

  /** Places below this are invalid. */
  get floor(): number {
    return this.#floor;
  }

  /** The size to which key-values that were not read can grow the cache. */
  get unreadBytesMax(): number {
    return Math.min(this.#slabs.length * this.#slabBytes, UNREAD_BYTES_MAX);
  }

  /** True if the next entry needs no eviction. */
  get hasRoom(): boolean {
    return this.#newest - this.#oldest + 1 < this.#slabsMax;
  }

  /** Releases the oldest slabs if nearly all entries are stale. */
  trim(): void {
    while (this.#exceeds(2 * ENTRIES_PER_KEY_MAX)) this.#takeOldest().release();
  }

  /**
   * Whether a read that has already cached `bytes` may cache more. A read larger than the cache
   * would only flush it.
   */
  takes(bytes: number): boolean {
    return this.hasRoom || bytes < (this.#slabsMax * this.#slabBytes) / READ_SHARE;
  }

  /**
   * Whether to cache this many missed entries. Eviction costs as much as reading them, so only some
   * long stretches are admitted. A stretch that is read repeatedly soon gets in.
   */
  admits(pairs: number, bytes: number): boolean {
    if (this.hasRoom || (pairs < LONG_STRETCH.pairs && bytes < LONG_STRETCH.bytes)) return true;
    this.#longStretches += 1;
    return this.#longStretches % ADMITTED_SHARE === 0;
  }

  /** Whether a key-value of that length is cached like one that is read repeatedly. */
  keepsUnread(pairBytes: number): boolean {
    return pairBytes <= SMALL_PAIR_BYTES;
  }

  /** Whether a key-value of that length can be cached. */
  keeps(pairBytes: number): boolean {
    return (frameBytes(pairBytes) + NOTED_BYTES) * PAIRS_PER_SLAB_MIN <= this.#slabBytes;
  }

  /** Keeps a key-value that was put at `main`. Returns its place, or 0 if it is too large. */
  add(pair: Uint8Array, main: number, isRead = false): number {
    if (!this.keeps(pair.length)) return 0;
    const size = frameBytes(pair.length);
    const slab = this.#slabFor(size, 1, isRead);
    slab.expiresAt = Math.max(
      slab.expiresAt,
      this.#seconds + (isRead || this.keepsUnread(pair.length) ? KEPT_SECONDS.used : KEPT_SECONDS.written),
    );
    writeFrame(slab.bytes, slab.end, pair);
    slab.close(main, size);
    return this.#newest * SLAB_PLACES + slab.count - 1;
  }

  /** Reports a read of a key-value from the backend. Returns its place, which was `place`. */
  read(place: number, pair: Uint8Array, main: number): number {
    if (place >= this.#floor) return place;
    return place === READ_ONCE || this.keepsUnread(pair.length) ? this.add(pair, main, true) : READ_ONCE;
  }

  /**
   * Reports a put of a key whose previous version has that place. Returns the new place. With
   * `keepsPrevious`, the previous entry is not overwritten.
   */
  replace(place: number, pair: Uint8Array, main: number, keepsPrevious = false): number {
    if (place < this.#floor || keepsPrevious) return this.add(pair, main);
    const slab = this.#slabAt(place);
    const at = pairAt(place);
    const from = slab.starts[at] as number;
    if ((slab.starts[at + 1] as number) - from !== frameBytes(pair.length)) return this.add(pair, main);
    writeFrame(slab.bytes, from, pair);
    slab.mains[at] = main;
    return place;
  }

  /**
   * Copies one message, without its field tag and length, to the arena and sets `copied` to its
   * length. Returns false if the place is stale.
   */
  copyOne(place: number, main: number, arena: ByteArena): boolean {
    if (place < this.#floor) return false;
    const slab = this.#slabAt(place);
    const at = pairAt(place);
    if (slab.mains[at] !== main) return false;
    slab.expiresAt = this.#seconds + KEPT_SECONDS.used;
    const from = messageFrom(slab.bytes, slab.starts[at] as number);
    const to = slab.starts[at + 1] as number;
    arena.reserve(to - from);
    arena.bytes.set(slab.view(from, to), arena.offset);
    this.copied = to - from;
    this.hits += 1;
    return true;
  }

  /** The length of the entry at a valid place, which the index names for revision `main`. */
  entryBytes(place: number, main: number): number {
    const { mains, starts } = this.#slabAt(place);
    const at = pairAt(place);
    assert(mains[at] === main, "range cache entry has a different revision than the index");
    return (starts[at + 1] as number) - (starts[at] as number);
  }

  /** As `entryBytes`, without the field's tag and length. */
  messageBytes(place: number, main: number): number {
    const { bytes, starts } = this.#slabAt(place);
    const from = starts[pairAt(place)] as number;
    return from + this.entryBytes(place, main) - messageFrom(bytes, from);
  }

  /** Copies `count` entries at consecutive places of one slab. */
  copyRun(place: number, count: number, target: Uint8Array, at: number): void {
    const slab = this.#slabAt(place);
    const from = slab.starts[pairAt(place)] as number;
    const to = slab.starts[pairAt(place) + count] as number;
    this.hits += count;
    slab.readBytes += to - from;
    slab.expiresAt = this.#seconds + KEPT_SECONDS.used;
    target.set(slab.view(from, to), at);
  }

  /**
   * Stores `count` entries at consecutive places, and returns the first, or 0 if they do not fit.
   * Entry n is `bytes[starts[n], starts[n + 1])`.
   */
  addRun(bytes: Uint8Array, starts: Uint32Array, mains: Float64Array, count: number): number {
    if (!this.#fit(bytes.length, count)) return 0;
    const slab = this.#slabFor(bytes.length, count, true);
    slab.expiresAt = this.#seconds + KEPT_SECONDS.used;
    const place = this.#newest * SLAB_PLACES + slab.count;
    slab.bytes.set(bytes, slab.end);
    for (let i = 0; i < count; i += 1) slab.close(mains[i] as number, (starts[i + 1] as number) - (starts[i] as number));
    return place;
  }

  /**
   * True if they fit into one slab. The per-entry metadata counts too, so that much of the slab is
   * never touched.
   */
  #fit(bytes: number, pairs: number): boolean {
    return bytes + pairs * NOTED_BYTES <= this.#slabBytes && pairs <= SLAB_PLACES;
  }

  #slabAt(place: number): RangeSlab {
    return this.#slabs[Math.floor(place / SLAB_PLACES) % this.#slabs.length] as RangeSlab;
  }

  /**
   * The current slab, with space for `size` bytes and `pairs` entries. If it is full, the oldest
   * slab is recycled. That slab keeps its current entries if reads since it was filled add up to
   * half its size. With a lower limit, a list of scattered keys would keep every slab.
   */
  #slabFor(size: number, pairs: number, isRead: boolean): RangeSlab {
    const slabs = this.#slabs;
    let slab = this.#newest === 0 ? undefined : slabs[this.#newest % slabs.length];
    for (let tries = 1; slab === undefined || !this.#fit(slab.end + size, slab.count + pairs); tries += 1) {
      this.#entries += slab?.count ?? 0;
      const mayGrow = this.hasRoom && (isRead || this.bytes < this.unreadBytesMax);
      const isCleaning = mayGrow && tries < TRIES_MAX && this.#exceeds(ENTRIES_PER_KEY_MAX);
      const former = isCleaning || !mayGrow ? this.#takeOldest() : undefined;
      this.#newest += 1;
      slab = former ?? new RangeSlab(this.#slabBytes);
      slabs[this.#newest % slabs.length] = slab;
      if (former !== undefined && (isCleaning || 2 * former.readBytes >= former.end) && tries < TRIES_MAX) this.#keepGood(slab);
      else slab.clear();
    }
    return slab;
  }

  #exceeds(entriesPerKey: number): boolean {
    return this.#newest - this.#oldest >= SLABS_MIN && this.#entries > entriesPerKey * this.#index.live;
  }

  /** Removes the oldest slab, which invalidates its places. */
  #takeOldest(): RangeSlab {
    const slab = this.#slabAt(this.#floor);
    this.#slabs[this.#oldest % this.#slabs.length] = undefined;
    this.#oldest += 1;
    this.#floor += SLAB_PLACES;
    this.#entries -= slab.count;
    return slab;
  }

  /** Moves the entries that the index still references to the start of a slab that is reused. */
  #keepGood(slab: RangeSlab): void {
    const index = this.#index;
    const formerPlace = this.#floor - SLAB_PLACES;
    const place = this.#newest * SLAB_PLACES;
    const { bytes, count, expiresAt } = slab;
    let from = 0;
    slab.clear();
    slab.expiresAt = expiresAt;
    for (let i = 0; i < count; i += 1) {
      // An entry never moves up, so the later ones are still intact.
      const to = slab.starts[i + 1] as number;
      const main = slab.mains[i] as number;
      const keyFrom = keyFromIn(bytes, from);
      if (index.isPlacedAt(keyStringIn(bytes, keyFrom, keyFrom + keyLengthAt(bytes, from, keyFrom)), formerPlace + i)) {
        if (slab.end < from) bytes.copyWithin(slab.end, from, to);
        index.cellColumns[index.cell] = place + slab.count;
        slab.close(main, to - from);
      }
      from = to;
    }
  }
}
