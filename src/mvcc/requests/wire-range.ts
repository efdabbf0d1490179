/**
 * Builds encoded range responses stretch by stretch, without an object per key-value. Handles only
 * ranges in key order with values. `RangeRead` handles the rest.
 */
import { EncodedRange, type RangeRequest, SortOrder, SortTarget } from "../../api/index.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import { allocateBytes, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import type { AnswerBudget } from "../answer-budget.ts";
import { PLACES_MAX, type PlaceList } from "../key-index/place-list.ts";
import type { TreeIndex } from "../key-index/tree-index.ts";
import type { StoredPair } from "../rows/row.ts";
import type { Rows } from "../rows/rows.ts";
import { frameBytes, type WireSlab, writeFrame } from "../rows/wire-slab.ts";
import { endOf, hasFilters, responseHeader } from "./range.ts";

/** Leaves per step of a sliced count. */
const COUNT_LEAVES = 64;
/** A stretch loads about this much, because decoding and copying it blocks the event loop. */
const LOAD_BYTES = 512 << 10;
/** Few, because values can be large, and a stretch is in memory twice while it is copied. */
const LOAD_PAIRS_MIN = 8;

export function isWireRange(request: RangeRequest): boolean {
  return (
    request.rangeEnd.length > 0 &&
    !request.countOnly &&
    !request.keysOnly &&
    request.sortTarget === SortTarget.KEY &&
    request.sortOrder !== SortOrder.DESCEND &&
    !hasFilters(request)
  );
}

/** One read in progress. */
export class WireRange {
  readonly #index: TreeIndex;
  readonly #rows: Rows;
  readonly #list: PlaceList;
  readonly #revision: number;
  readonly #from: KeyString;
  readonly #to: KeyString | undefined;
  readonly #limit: number;
  /** Where the next stretch begins; undefined at the end. */
  #next: KeyString | undefined;
  #found = 0;
  /** Bytes that this read has added to the cache. */
  #loaded = 0;
  /** The most key-values that the next stretch loads. It follows the size of the last ones. */
  #loadPairs = LOAD_PAIRS_MIN;
  readonly #pieces: Uint8Array[] = [];
  /** The cache slabs that the pieces reference. */
  readonly #held: WireSlab[] = [];

  /** `list` is shared scratch space, and is not used across an await. */
  constructor(index: TreeIndex, rows: Rows, list: PlaceList, request: RangeRequest, revision: number) {
    this.#index = index;
    this.#rows = rows;
    this.#list = list;
    this.#revision = revision;
    this.#from = keyStringOf(request.key);
    this.#to = endOf(request.rangeEnd, this.#from);
    this.#limit = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
    this.#next = this.#from;
  }

  /** The response, if it is one stretch and all in memory. `revision` must be the newest. */
  now(headerRevision: number): EncodedRange | undefined {
    const count = this.#index.count(this.#from, this.#to);
    if (Math.min(count, this.#limit) > PLACES_MAX) return undefined;
    this.#place(PLACES_MAX);
    if (this.#found < Math.min(count, this.#limit)) return undefined;
    const { gaps, gapMains, gapSubs } = this.#list;
    const pairs: StoredPair[] = [];
    for (let i = 0; i < gaps.length; i += 1) {
      const pair = this.#rows.peek(gapMains[i] as number, gapSubs[i] as number);
      if (pair === undefined) return undefined;
      pairs.push(pair);
    }
    this.#take(pairs);
    return this.#answer(headerRevision, count);
  }

  /**
   * Builds the response, yielding between stretches. The caller must pin the revision against
   * compaction. @throws answer-too-large
   */
  async sliced(headerRevision: number, slicer: Slicer, budget: AnswerBudget): Promise<EncodedRange> {
    try {
      return await this.#read(headerRevision, slicer, budget);
    } catch (error) {
      this.#release();
      throw error;
    }
  }

  async #read(headerRevision: number, slicer: Slicer, budget: AnswerBudget): Promise<EncodedRange> {
    while (this.#next !== undefined && this.#found < this.#limit) {
      this.#place(this.#loadPairs);
      const piece = this.#list.gaps.length === 0 ? this.#take([]) : await this.#load(budget);
      budget.take(piece);
      if (slicer.due) await slicer.pause();
      else slicer.throwIfAborted();
    }
    const count = this.#next === undefined ? this.#found : await this.#count(slicer);
    return this.#answer(headerRevision, count);
  }

  async #count(slicer: Slicer): Promise<number> {
    let counted = 0;
    for (let next: KeyString | undefined = this.#from; next !== undefined; ) {
      this.#index.counted = 0;
      next = this.#index.countSlice(next, this.#to, this.#revision, COUNT_LEAVES);
      counted += this.#index.counted;
      if (slicer.due) await slicer.pause();
    }
    return counted;
  }

  #place(gapsMax: number): void {
    const list = this.#list;
    list.begin(this.#limit - this.#found, gapsMax);
    this.#next = this.#index.placeSlice(this.#next as KeyString, this.#to, this.#revision, list, this.#rows.wire.floor);
    this.#found += list.length;
  }

  /** Adds the stretch to the response, with the key-values for its gaps. Returns its length. */
  #take(pairs: readonly StoredPair[]): number {
    const gapsAt: number[] = [];
    const present = this.#rows.wire.read(this.#list, gapsAt, this.#held);
    const { gapKeys, gapSubs } = this.#list;
    this.#keep(gapKeys, gapSubs, pairs);
    return this.#join(present, gapsAt, pairs);
  }

  async #load(budget: AnswerBudget): Promise<number> {
    const { gapKeys, gapMains, gapSubs } = this.#list;
    this.#rows.requireFit(gapMains, gapSubs, budget);
    const gapsAt: number[] = [];
    // Read the cached entries now: they may be overwritten while the rest is loaded.
    const present = this.#rows.wire.read(this.#list, gapsAt, this.#held);
    const pairs = await this.#rows.loadMany(gapMains, gapSubs, false);
    const bytes = pairs.reduce((sum, { wireLength }) => sum + wireLength, 0);
    this.#loadPairs = Math.max(LOAD_PAIRS_MIN, Math.floor((LOAD_BYTES * pairs.length) / bytes));
    this.#keep(gapKeys, gapSubs, pairs);
    return this.#join(present, gapsAt, pairs);
  }

  /** Caches the loaded key-values that are still the newest version of their key. */
  #keep(keys: readonly KeyString[], subs: readonly number[], pairs: readonly StoredPair[]): void {
    const { wire } = this.#rows;
    if (!wire.admits(pairs.length)) return;
    for (let i = 0; i < pairs.length && wire.takes(this.#loaded); i += 1) {
      const pair = pairs[i] as StoredPair;
      this.#loaded += pair.wireLength;
      if (this.#index.seek(keys[i] as KeyString, pair.modRevision, subs[i] as number))
        this.#index.placed(wire.add(pair.wireBytes, pair.modRevision));
    }
  }

  /** Adds pieces, with `pairs` in between: each has `gapsAt` bytes of them before it. */
  #join(present: readonly Uint8Array[], gapsAt: readonly number[], pairs: readonly StoredPair[]): number {
    let total = 0;
    for (const pair of pairs) total += frameBytes(pair.wireLength);
    const missing = total === 0 ? undefined : allocateBytes(total);
    let gap = 0;
    let written = 0;
    let at = 0;
    const fill = (): void => {
      const from = written;
      while (gap < pairs.length && gapsAt[gap] === at) {
        written = writeFrame(missing as Uint8Array, written, (pairs[gap] as StoredPair).wireBytes);
        gap += 1;
      }
      if (written > from) this.#pieces.push((missing as Uint8Array).subarray(from, written));
    };
    for (const piece of present) {
      let from = 0;
      while (gap < pairs.length && (gapsAt[gap] as number) < at + piece.length - from) {
        const to = from + (gapsAt[gap] as number) - at;
        if (to > from) this.#pieces.push(piece.subarray(from, to));
        at += to - from;
        from = to;
        fill();
      }
      this.#pieces.push(from === 0 ? piece : piece.subarray(from));
      at += piece.length - from;
    }
    fill();
    return total + at;
  }

  #answer(headerRevision: number, count: number): EncodedRange {
    const giveBack = this.#held.length === 0 ? undefined : () => this.#release();
    return new EncodedRange(responseHeader(headerRevision), this.#pieces, this.#found, count > this.#found, count, giveBack);
  }

  #release(): void {
    this.#rows.wire.release(this.#held);
    this.#held.length = 0;
  }
}
