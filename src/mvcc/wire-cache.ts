/**
 * The newest pairs as answers hold them, outside of the garbage collector's heap: each is a whole `kvs` field of a RangeResponse, and they lie one behind the other in
 * slabs of memory. Neighbours that lie together are one piece of an answer, which is sent from where it lies.
 *
 * There is no object per pair: the index keeps the place of its newest change (tree-node.ts, PLACE), which is the number of the slab and of the pair in it. Numbers of
 * slabs only grow; when all are full, the one that was filled longest ago is filled again, and every place below `floor` is void. So nobody has to be told of what was
 * forgotten. A change of a key takes the place out of the index before anything else, and a pair as long as the one before takes over its bytes: what was put in the
 * order of the keys stays in it. While an answer is on its way nothing is written over in the slabs that it lies in: a change of a key gets new memory, and a slab whose
 * turn it would be is left to the answer, with another one in its place. Beside each pair stands the revision of its change, and nothing is read where that is not the
 * one that the index means.
 */
import { assert } from "../base/assert.ts";
import type { ByteArena } from "../base/byte-arena.ts";
import { allocateBytes, type KeyString, keyStringIn } from "../base/bytes.ts";
import { PLACES_MAX, type PlaceList } from "./place-list.ts";
import { frameBytes, keyFromIn, keyLengthAt, messageFrom, NOTED_BYTES, WireSlab, writeFrame } from "./wire-slab.ts";

const SLAB_BYTES_MAX = 512 * 1024;
/** A small cache has slabs, too, of which one can be forgotten. */
const SLABS_MIN = 8;
/** Larger pairs are left out: to read one by one costs little next to copying them. */
const PAIRS_PER_SLAB_MIN = 16;
/** Places per slab: a power of two, and more than there can be pairs. */
const SLAB_PLACES = 65_536;
/** Pairs that lie together on average, below which a stretch that is read is put together. */
const RUN_PAIRS_LOW = 8;
/** Bytes that lie together on average, below which copying them costs less than many pieces, if there are more than a few. */
const RUN_BYTES_LOW = 1024;
const FEW_RUNS = 8;
/** One read replaces at most this part of a full cache. */
const READ_SHARE = 4;
/** A full cache takes one in so many of the stretches that have this length. */
const ADMITTED_SHARE = 8;
const LONG_STRETCH_PAIRS = 64;
/** Slabs that take their turn at once, at most: the last of them is emptied. To look through one takes a few ms. */
const TRIES_MAX = 4;

/** Which pair of its slab. The rest of a division would be that of doubles, which is slow; the lowest bits are right for every safe integer. */
function pairAt(place: number): number {
  return place & (SLAB_PLACES - 1);
}

/** What this needs of the index: where the places are kept. */
export interface PlaceKeeper {
  isPlacedAt(key: KeyString, place: number): boolean;
  readonly cellColumns: Float64Array;
  readonly cell: number;
}

export class WireCache {
  readonly #index: PlaceKeeper;
  readonly #slabBytes: number;
  /** Slab n is at n modulo their number. */
  readonly #slabs: (WireSlab | undefined)[];
  /** The slab that is being filled, counted from 1, so that 0 is no place. */
  #newest = 0;
  #floor = SLAB_PLACES;
  /** Register: the length of what `copyOne` copied. */
  copied = 0;
  /** Slabs that were left to answers which are still on their way. */
  #left = 0;
  #longStretches = 0;
  /** Scratch of `read`: first place and number of the pairs that lie together. */
  readonly #runs = new Float64Array(2 * PLACES_MAX);

  /** Holds nothing if there is no room for anything. */
  constructor(bytesMax: number, index: PlaceKeeper) {
    this.#index = index;
    this.#slabBytes = Math.min(SLAB_BYTES_MAX, Math.floor(bytesMax / SLABS_MIN));
    this.#slabs = new Array<WireSlab | undefined>(this.#slabBytes === 0 ? 0 : Math.floor(bytesMax / this.#slabBytes)).fill(undefined);
  }

  /** Places below are void. */
  get floor(): number {
    return this.#floor;
  }

  /** About so much is kept. */
  get bytesMax(): number {
    return this.#slabs.length * this.#slabBytes;
  }

  /** Nothing has to be forgotten for the next pair. */
  get hasRoom(): boolean {
    return this.#newest < this.#slabs.length;
  }

  /** Whether a read that has brought so many bytes from the disk may bring more into the cache: one that is larger than it would only empty it. */
  takes(bytes: number): boolean {
    return this.hasRoom || bytes < (this.#slabs.length * this.#slabBytes) / READ_SHARE;
  }

  /**
   * Whether so many pairs that a read has missed are worth their room. To make room costs as much as to read them: so of long stretches only some get in, and
   * one that is read again and again is soon among those.
   */
  admits(pairs: number): boolean {
    if (this.hasRoom || pairs < LONG_STRETCH_PAIRS) return true;
    this.#longStretches += 1;
    return this.#longStretches % ADMITTED_SHARE === 0;
  }

  /** Whether a pair of that length is kept when it is put. */
  keeps(pairBytes: number): boolean {
    return (frameBytes(pairBytes) + NOTED_BYTES) * PAIRS_PER_SLAB_MIN <= this.#slabBytes;
  }

  /** Keeps the wire form of a pair that was put at `main`. Returns its place; 0 if it is too large. */
  add(pair: Uint8Array, main: number): number {
    if (!this.keeps(pair.length)) return 0;
    const size = frameBytes(pair.length);
    const slab = this.#slabFor(size, 1);
    writeFrame(slab.bytes, slab.end, pair);
    slab.close(main, size);
    return this.#newest * SLAB_PLACES + slab.count - 1;
  }

  /** As `add`, for the next change of the key whose pair lies at `place`, if that is one: it is forgotten. */
  replace(place: number, pair: Uint8Array, main: number): number {
    if (place < this.#floor) return this.add(pair, main);
    const slab = this.#slabAt(place);
    const at = pairAt(place);
    const from = slab.starts[at] as number;
    if (slab.answers > 0 || (slab.starts[at + 1] as number) - from !== frameBytes(pair.length)) return this.add(pair, main);
    writeFrame(slab.bytes, from, pair);
    slab.mains[at] = main;
    return place;
  }

  /**
   * Copies one pair, without what makes it a field, to where the arena has room; `copied` is its length. False if something else lies there by now: the place may be one
   * that the index named some time ago.
   */
  copyOne(place: number, main: number, arena: ByteArena): boolean {
    if (place < this.#floor) return false;
    const slab = this.#slabAt(place);
    const at = pairAt(place);
    if (slab.mains[at] !== main) return false;
    const from = messageFrom(slab.bytes, slab.starts[at] as number);
    const to = slab.starts[at + 1] as number;
    arena.reserve(to - from);
    arena.bytes.set(slab.view(from, to), arena.offset);
    this.copied = to - from;
    return true;
  }

  /**
   * The pairs of a list, in pieces; gaps are left out. `gapsAt` gets, for each gap, how many bytes are before it. The slabs that pieces lie in are added to `held`, for
   * {@link release}: until then the pieces do not change.
   */
  read(list: PlaceList, gapsAt: number[], held: WireSlab[]): Uint8Array[] {
    const { length, places, mains } = list;
    const runs = this.#runs;
    let used = 0;
    let total = 0;
    for (let i = 0; i < length; ) {
      const place = places[i] as number;
      if (place === 0) {
        gapsAt.push(total);
        i += 1;
        continue;
      }
      const slab = this.#slabAt(place);
      slab.isRead = true;
      const from = pairAt(place);
      let at = from;
      do {
        assert(slab.mains[at] === mains[i], "what a place holds is the change that the index means");
        at += 1;
        i += 1;
      } while (i < length && at < slab.count && places[i] === place + at - from);
      runs[used] = place;
      runs[used + 1] = at;
      used += 2;
      total += (slab.starts[at] as number) - (slab.starts[from] as number);
    }
    const count = used / 2;
    const isCopied = (count > FEW_RUNS && total < count * RUN_BYTES_LOW) || this.#left >= this.#slabs.length;
    const pieces = new Array<Uint8Array>(count);
    for (let run = 0; run < used; run += 2) {
      const place = runs[run] as number;
      const slab = this.#slabAt(place);
      pieces[run / 2] = slab.view(slab.starts[pairAt(place)] as number, slab.starts[runs[run + 1] as number] as number);
      if (isCopied || held[held.length - 1] === slab) continue;
      slab.answers += 1;
      held.push(slab);
    }
    if (!isCopied) return pieces;
    const bytes = allocateBytes(total);
    let to = 0;
    for (const piece of pieces) {
      bytes.set(piece, to);
      to += piece.length;
    }
    if (gapsAt.length === 0 && count * RUN_PAIRS_LOW > length) this.#gather(list, bytes);
    return [bytes];
  }

  /** Nobody looks any more at what lies there. */
  release(held: readonly WireSlab[]): void {
    for (const slab of held) {
      slab.answers -= 1;
      if (slab.answers === 0 && slab.isLeft) this.#left -= 1;
    }
  }

  /** Puts pairs that are read together side by side, so that the next one copies them in one go. */
  #gather(list: PlaceList, bytes: Uint8Array): void {
    const { length, places, mains } = list;
    if (length < RUN_PAIRS_LOW || !this.#fit(bytes.length, length)) return;
    // Before memory is used again that they lie in.
    const sizes = this.#runs;
    for (let i = 0; i < length; i += 1) {
      const { starts } = this.#slabAt(places[i] as number);
      const at = pairAt(places[i] as number);
      sizes[i] = (starts[at + 1] as number) - (starts[at] as number);
    }
    const slab = this.#slabFor(bytes.length, length);
    slab.bytes.set(bytes, slab.end);
    list.moved(this.#newest * SLAB_PLACES + slab.count);
    for (let i = 0; i < length; i += 1) slab.close(mains[i] as number, sizes[i] as number);
  }

  /** Into one slab. What is noted beside them counts: as much of its memory is never touched. */
  #fit(bytes: number, pairs: number): boolean {
    return bytes + pairs * NOTED_BYTES <= this.#slabBytes && pairs <= SLAB_PLACES;
  }

  #slabAt(place: number): WireSlab {
    return this.#slabs[Math.floor(place / SLAB_PLACES) % this.#slabs.length] as WireSlab;
  }

  /**
   * The slab that is being filled, with room for so many bytes and pairs. When it has none, the one that was filled longest ago takes its turn: what is still good
   * in it stays, if anybody has read there since.
   */
  #slabFor(size: number, pairs: number): WireSlab {
    const slabs = this.#slabs;
    let slab = this.#newest === 0 ? undefined : slabs[this.#newest % slabs.length];
    for (let tries = 1; slab === undefined || !this.#fit(slab.end + size, slab.count + pairs); tries += 1) {
      this.#newest += 1;
      const at = this.#newest % slabs.length;
      const former = slabs[at];
      slab = former === undefined || former.answers > 0 ? new WireSlab(this.#slabBytes) : former;
      slabs[at] = slab;
      if (former !== undefined && slab !== former) {
        former.isLeft = true;
        this.#left += 1;
      }
      if (former?.isRead === true && tries < TRIES_MAX) this.#keepGood(former, slab);
      else slab.clear();
      this.#floor = Math.max(1, this.#newest - slabs.length + 1) * SLAB_PLACES;
    }
    return slab;
  }

  /** Puts the pairs that the index still means at the beginning of the slab that takes the place of the former one, and may be the same. It has its new number already. */
  #keepGood(former: WireSlab, slab: WireSlab): void {
    const index = this.#index;
    const formerPlace = (this.#newest - this.#slabs.length) * SLAB_PLACES;
    const place = this.#newest * SLAB_PLACES;
    const { bytes, count } = former;
    let from = 0;
    slab.clear();
    for (let i = 0; i < count; i += 1) {
      // What is kept is written at or before where it was.
      const to = former.starts[i + 1] as number;
      const main = former.mains[i] as number;
      const keyFrom = keyFromIn(bytes, from);
      if (index.isPlacedAt(keyStringIn(bytes, keyFrom, keyFrom + keyLengthAt(bytes, from, keyFrom)), formerPlace + i)) {
        if (slab !== former || slab.end < from) slab.bytes.set(bytes.subarray(from, to), slab.end);
        index.cellColumns[index.cell] = place + slab.count;
        slab.close(main, to - from);
      }
      from = to;
    }
  }
}
