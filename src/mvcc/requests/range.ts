/**
 * Range reads (docs/reference/semantics.md). One stepwise algorithm runs synchronously for small
 * and transactional reads, and in slices for all others. The steps are in etcd's order: read,
 * filter by revision, sort, apply the limit, strip values. They mostly need only the index, so
 * values are loaded last and only for the response, except when sorting by value.
 */

import { type KeyValue, type RangeRequest, type RangeResponse, SortOrder, SortTarget } from "../../api/index.ts";
import { assert } from "../../base/assert.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import { ByteArena } from "../../base/bytes/byte-arena.ts";
import { bytesOfKey, compareBytes, EMPTY_BYTES, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { MergeSort } from "../../base/collections/merge-sort.ts";
import { NO_LEASE } from "../../base/ids.ts";
import { AnswerBudget, PAIR_OVERHEAD_BYTES } from "../answer-budget.ts";
import { PositionList } from "../key-index/position-list.ts";
import { NEWEST, type TreeIndex } from "../key-index/tree-index.ts";
import { LEAF_KEYS_MAX } from "../key-index/tree-node.ts";
import { firstChangedAfter, type Seek, seekKey } from "../key-index/tree-walks.ts";
import type { StoredPair } from "../rows/row.ts";
import { LOAD_CHUNK_ROWS, type Rows } from "../rows/rows.ts";
import { loadLeases } from "./key-leases.ts";

/** Keys per step of a sliced walk: well below a millisecond. */
const WALK_KEYS = 2048;
/** Leaves per step of a sliced count at a past revision. */
const COUNT_LEAVES = 64;
/** Comparisons per step of a sliced sort; those of values are slow. */
const SORT_STEPS = 4096;
/** The most key-values that `rangeNow` examines. */
export const RANGE_NOW_PAIRS_MAX = 1000;
/** Larger reads bypass the cache, so that one full scan does not evict everything. */
const CACHED_READ_PAIRS_MAX = 256;

const ALL = Number.POSITIVE_INFINITY;
const NO_NUMBERS = new Float64Array(0);

export function responseHeader(revision: number): { clusterId: bigint; memberId: bigint; revision: number; raftTerm: number } {
  return { clusterId: 0n, memberId: 0n, revision, raftTerm: 0 };
}

/** The key one above `key` in byte order. */
export function keyAfter(key: KeyString): KeyString {
  return `${key}\0` as KeyString;
}

/**
 * The exclusive end that `rangeEnd` stands for; undefined: no end. An empty one stands for the
 * single `key`.
 */
export function endOf(rangeEnd: Uint8Array, key: KeyString): KeyString | undefined {
  if (rangeEnd.length === 0) return keyAfter(key);
  return rangeEnd.length === 1 && rangeEnd[0] === 0 ? undefined : keyStringOf(rangeEnd);
}

function withoutValue({ key, createRevision, modRevision, version, lease }: KeyValue): KeyValue {
  return { key, createRevision, modRevision, version, value: EMPTY_BYTES, lease, wire: undefined };
}

/**
 * Reads a single key, which needs no sort or limit. Undefined if that would wait for the disk. A
 * write transaction has prefetched the row, and sets `load`. Its `revision` may be NEWEST.
 */
export function rangeSingle(
  index: TreeIndex,
  rows: Rows,
  request: RangeRequest,
  revision: number,
  headerRevision: number,
  load: boolean,
): RangeResponse | undefined {
  const key = keyStringOf(request.key);
  const header = responseHeader(headerRevision);
  if (!index.findAt(key, revision)) return { header, kvs: [], more: false, count: 0 };
  const { main, sub, create, version, place, mayHaveLease } = index;
  if (request.countOnly || !passes(request, main, create)) return { header, kvs: [], more: false, count: 1 };
  if (request.keysOnly) {
    const lease = mayHaveLease ? rows.knownLease(key, main) : NO_LEASE;
    if (lease !== undefined) return { header, kvs: [pairWithoutValue(key, main, create, version, lease)], more: false, count: 1 };
  }
  const pair = load ? rows.loadNow(main, sub, place) : rows.loadQuickly(main, sub, place);
  if (pair === undefined) return undefined;
  return { header, kvs: [request.keysOnly ? withoutValue(pair.keyValue) : pair.keyValue], more: false, count: 1 };
}

/** True if the read needs no values. It may still need a row for its lease (`key-leases.ts`). */
export function isFromIndex(request: RangeRequest): boolean {
  return request.keysOnly && request.sortTarget !== SortTarget.VALUE;
}

function pairWithoutValue(key: KeyString, main: number, create: number, version: number, lease: bigint): KeyValue {
  return { key: bytesOfKey(key), createRevision: create, modRevision: main, version, value: EMPTY_BYTES, lease, wire: undefined };
}

/** One range read in progress. */
export class RangeRead {
  readonly #request: RangeRequest;
  readonly #index: TreeIndex;
  readonly #rows: Rows;
  /** NEWEST inside a transaction: the current state, own writes included. */
  readonly #revision: number;
  readonly #from: KeyString;
  readonly #to: KeyString | undefined;
  readonly #filtered: boolean;
  /** The read needs no values. */
  readonly #fromIndex: boolean;
  readonly #fetchMax: number;

  /** The key to resume from; undefined when the range is finished. */
  #next: KeyString | undefined;
  /** Key-values visited by the walk. */
  #found = 0;
  /** For the last page of a range: the search for its first key. */
  #seeksPage: boolean;
  #seek: Seek | undefined;
  /** Key-values that the walk has counted without a visit. */
  #skipped = 0;
  /** The visited key-values that pass the filters. */
  readonly #positions = new PositionList();
  /**
   * Where counting resumes, and the count so far. Used only if the walk stops before the range
   * ends.
   */
  #countNext: KeyString | undefined;
  #counted = 0;
  /** Indexes into `#positions` in response order, if that differs from key order. */
  #order: Uint32Array | undefined;
  /** Sort state: the entries prepared so far, their sort keys, and the sort itself. */
  #filled = 0;
  #column = NO_NUMBERS;
  /** Index of the first entry so far, used when the limit is 1. */
  #first = 0;
  #sort: MergeSort | undefined;
  /** Key-values by index into `#positions`; only for a sort by value. */
  #values: KeyValue[] | undefined;
  /** The number of key-values left after the limit is applied. */
  #cutTo = ALL;
  #more = false;

  constructor(index: TreeIndex, rows: Rows, request: RangeRequest, revision: number) {
    this.#index = index;
    this.#rows = rows;
    this.#request = request;
    this.#revision = revision;
    this.#from = keyStringOf(request.key);
    this.#to = endOf(request.rangeEnd, this.#from);
    this.#next = this.#from;
    this.#countNext = this.#from;
    this.#filtered = hasFilters(request);
    this.#fromIndex = isFromIndex(request);
    this.#fetchMax = examinedMax(request);
    this.#seeksPage = isLastPage(request);
  }

  /**
   * The response, if it is in memory and has at most `bytesMax`. For a single key, `rangeSingle`
   * is faster. `isNewest` means that the index has no changes after the revision being read.
   */
  peek(headerRevision: number, isNewest: boolean, bytesMax: number): RangeResponse | undefined {
    if (this.#request.countOnly) {
      if (isNewest) return this.#response(headerRevision, this.#index.count(this.#from, this.#to), []);
      // At a past revision counting may be long.
      return this.#countStep(COUNT_LEAVES) ? this.#response(headerRevision, this.#counted, []) : undefined;
    }
    const lengthMax = Math.min(this.#fetchMax, RANGE_NOW_PAIRS_MAX + 1);
    const isComplete = this.#walk(lengthMax, RANGE_NOW_PAIRS_MAX + 1);
    if (!isComplete || this.#found > RANGE_NOW_PAIRS_MAX) return undefined;
    if (this.#next !== undefined && !isNewest && !this.#countStep(COUNT_LEAVES)) return undefined;
    const count =
      this.#next === undefined ? this.#skipped + this.#found : isNewest ? this.#index.count(this.#from, this.#to) : this.#counted;
    let bytesLeft = bytesMax;
    const peek = (main: number, sub: number, place: number): StoredPair | undefined => {
      const pair = this.#rows.peek(main, sub, place);
      bytesLeft -= pair?.wireLength ?? 0;
      return bytesLeft < 0 ? undefined : pair;
    };
    if (this.#sortsByValue && !this.#loadValues(peek)) return undefined;
    this.#sortNow();
    this.#cut();
    const kvs: KeyValue[] = [];
    for (let n = 0; n < this.#length; n += 1) {
      const kv = this.#ready(n) ?? this.#fromRow(n, peek(this.#mainAt(n), this.#subAt(n), this.#placeAt(n)));
      if (kv === undefined) return undefined;
      kvs.push(kv);
    }
    return this.#response(headerRevision, count, kvs);
  }

  /** Builds a response of any size for a write transaction, from the rows that `needs` names. */
  now(headerRevision: number): RangeResponse {
    const rows = this.#rows;
    if (this.#request.countOnly) return this.#response(headerRevision, this.#countNow(), []);
    this.#walk(this.#fetchMax, ALL);
    const count = this.#next === undefined ? this.#skipped + this.#found : this.#countNow();
    if (this.#sortsByValue) this.#loadValues((main, sub, place) => rows.loadNow(main, sub, place));
    this.#sortNow();
    this.#cut();
    const kvs: KeyValue[] = [];
    for (let n = 0; n < this.#length; n += 1)
      kvs.push(this.#ready(n) ?? (this.#fromRow(n, rows.loadNow(this.#mainAt(n), this.#subAt(n), this.#placeAt(n))) as KeyValue));
    return this.#response(headerRevision, count, kvs);
  }

  /**
   * Which rows `now` would load: what a prefetch must have. Appends main and sub revisions, and
   * places in the range cache.
   */
  needs(mains: number[], subs: number[], places: number[]): void {
    if (this.#request.countOnly) return;
    this.#walk(this.#fetchMax, ALL);
    if (!this.#sortsByValue) {
      this.#sortNow();
      this.#cut();
    }
    for (let n = 0; n < this.#length; n += 1) {
      if (this.#fromIndex && this.#knownLease(this.#at(n)) !== undefined) continue;
      mains.push(this.#mainAt(n));
      subs.push(this.#subAt(n));
      places.push(this.#placeAt(n));
    }
  }

  /**
   * Builds the response in slices. `budget` covers the whole response. The caller must pin the
   * revision, past or current, against compaction. @throws answer-too-large
   */
  async sliced(headerRevision: number, slicer: Slicer, budget: AnswerBudget = new AnswerBudget()): Promise<RangeResponse> {
    if (this.#request.countOnly) {
      while (!this.#countStep(COUNT_LEAVES)) if (slicer.due) await slicer.pause();
      return this.#response(headerRevision, this.#counted, []);
    }
    for (let isWalked = false; !isWalked;) {
      isWalked = this.#walk(this.#fetchMax, WALK_KEYS);
      budget.scratch(this.#positions.bytes);
      // A response that will be too large need not be walked to its end.
      if (this.#request.limit <= 0) budget.expect(this.#positions.length * PAIR_OVERHEAD_BYTES);
      if (!isWalked && slicer.due) await slicer.pause();
    }
    if (this.#next !== undefined) while (!this.#countStep(COUNT_LEAVES)) if (slicer.due) await slicer.pause();
    const count = this.#next === undefined ? this.#skipped + this.#found : this.#counted;
    if (this.#sortsByValue) this.#values = await this.#load(slicer, budget);
    if (this.#beginSort()) {
      while (!this.#fillSort(SORT_STEPS)) if (slicer.due) await slicer.pause();
      while (!this.#runSort(SORT_STEPS)) if (slicer.due) await slicer.pause();
    }
    this.#cut();
    if (!this.#fromIndex && this.#values === undefined) return this.#response(headerRevision, count, await this.#load(slicer, budget));
    budget.take(this.#length * PAIR_OVERHEAD_BYTES);
    const kvs = new Array<KeyValue>(this.#length);
    for (let from = 0; from < kvs.length; from += LOAD_CHUNK_ROWS) {
      const unknown: number[] = [];
      const end = Math.min(kvs.length, from + LOAD_CHUNK_ROWS);
      for (let n = from; n < end; n += 1) {
        const kv = this.#ready(n);
        if (kv === undefined) unknown.push(n);
        else kvs[n] = kv;
      }
      if (unknown.length > 0) {
        const [mains, subs] = [unknown.map((n) => this.#mainAt(n)), unknown.map((n) => this.#subAt(n))];
        const leases = await loadLeases(this.#rows, mains, subs, slicer);
        for (const [i, n] of unknown.entries()) kvs[n] = this.#keyOnly(this.#at(n), leases[i] as bigint);
      }
      if (end < kvs.length && slicer.due) await slicer.pause();
    }
    return this.#response(headerRevision, count, kvs);
  }

  // -- steps --

  /**
   * Collects up to `lengthMax` key-values, examining about `keysMax` keys. True when they
   * are collected, or the range is finished.
   */
  #walk(lengthMax: number, keysMax: number): boolean {
    if (this.#seeksPage && !this.#seekPage(keysMax === ALL ? ALL : COUNT_LEAVES)) return false;
    if (this.#next === undefined || this.#found >= lengthMax) return true;
    if (this.#request.minModRevision > 1) return this.#walkChanged(lengthMax, keysMax);
    return this.#collect(this.#next, lengthMax, keysMax);
  }

  /** Like `#walk`, but only counts the subtrees whose keys are all too old for the filter. */
  #walkChanged(lengthMax: number, keysMax: number): boolean {
    const unchangedSince = Math.min(this.#request.minModRevision - 1, this.#revision);
    for (let looked = 0; this.#next !== undefined && this.#found < lengthMax; looked += LEAF_KEYS_MAX) {
      if (looked >= keysMax) return false;
      const changed = firstChangedAfter(this.#index.root, this.#next, this.#to, unchangedSince);
      if (changed !== this.#next) this.#skipped += this.#index.count(this.#next, changed ?? this.#to);
      if (changed === undefined) this.#next = undefined;
      else this.#collect(changed, lengthMax, 1);
    }
    return true;
  }

  #collect(from: KeyString, lengthMax: number, keysMax: number): boolean {
    const into = this.#filtered ? new PositionList() : this.#positions;
    this.#next = this.#index.collectSlice(from, this.#to, this.#revision, into, lengthMax, keysMax);
    if (this.#filtered) {
      this.#found += into.length;
      this.#filter(into);
    } else {
      this.#found = into.length;
    }
    return this.#next === undefined || this.#found >= lengthMax;
  }

  /** Moves the start of the walk to the last `#fetchMax` key-values. True when it is there. */
  #seekPage(leavesMax: number): boolean {
    if (this.#seek === undefined) {
      if (!this.#countStep(leavesMax)) return false;
      this.#skipped = Math.max(0, this.#counted - this.#fetchMax);
      this.#seek = { rank: this.#skipped, leavesLeft: 0, found: undefined, next: this.#from };
    }
    const seek = this.#seek;
    if (this.#skipped > 0) {
      seek.leavesLeft = leavesMax;
      const isInRange = seekKey(this.#index.root, seek.next as KeyString, this.#to, this.#revision, seek);
      assert(isInRange, "a range has fewer keys than were counted");
      if (seek.found === undefined) return false;
      this.#next = seek.found;
    }
    this.#seeksPage = false;
    return true;
  }

  #filter(found: PositionList): void {
    for (let i = 0; i < found.length; i += 1)
      if (passes(this.#request, found.mainAt(i), found.createAt(i))) this.#positions.pushFrom(found, i);
  }

  /** Continues counting; true when done. */
  #countStep(leavesMax: number): boolean {
    if (this.#countNext === undefined) return true;
    this.#index.counted = this.#counted;
    this.#countNext = this.#index.countSlice(this.#countNext, this.#to, this.#revision, leavesMax);
    this.#counted = this.#index.counted;
    return this.#countNext === undefined;
  }

  #countNow(): number {
    if (this.#revision === NEWEST) return this.#index.count(this.#from, this.#to);
    this.#countStep(ALL);
    return this.#counted;
  }

  get #sortsByValue(): boolean {
    return this.#request.sortTarget === SortTarget.VALUE;
  }

  /** Loads all key-values for a sort by value; false if one is unavailable. */
  #loadValues(load: (main: number, sub: number, place: number) => StoredPair | undefined): boolean {
    const positions = this.#positions;
    const values: KeyValue[] = [];
    for (let i = 0; i < positions.length; i += 1) {
      const pair = load(positions.mainAt(i), positions.subAt(i), positions.placeAt(i));
      if (pair === undefined) return false;
      values.push(pair.keyValue);
    }
    this.#values = values;
    return true;
  }

  /** Sorts synchronously. */
  #sortNow(): void {
    if (!this.#beginSort()) return;
    this.#fillSort(ALL);
    this.#runSort(ALL);
  }

  /** False if the response is in key order. */
  #beginSort(): boolean {
    const { sortOrder, sortTarget } = this.#request;
    if (sortTarget === SortTarget.KEY && sortOrder !== SortOrder.DESCEND) return false;
    this.#order = new Uint32Array(this.#positions.length);
    this.#column = new Float64Array(sortTarget === SortTarget.KEY || sortTarget === SortTarget.VALUE ? 0 : this.#positions.length);
    return true;
  }

  /** Puts the next `steps` entries into place before sorting; true when all are. */
  #fillSort(steps: number): boolean {
    const positions = this.#positions;
    const { sortTarget } = this.#request;
    const order = this.#order as Uint32Array;
    // Sort keys are stored contiguously, because the sort reads each about twenty times.
    const column = this.#column;
    const end = Math.min(positions.length, this.#filled + steps);
    for (let i = this.#filled; i < end; i += 1) {
      // Descending key order needs only a reversal.
      order[i] = sortTarget === SortTarget.KEY ? positions.length - 1 - i : i;
      if (sortTarget === SortTarget.VERSION) column[i] = positions.versionAt(i);
      else if (sortTarget === SortTarget.CREATE) column[i] = positions.createAt(i);
      else if (sortTarget === SortTarget.MOD) column[i] = positions.mainAt(i);
      if (this.#onlyFirst && this.#isBefore(i, this.#first)) this.#first = i;
    }
    this.#filled = end;
    return end === positions.length;
  }

  /** Locks and elections repeatedly request the first waiter, which needs no sort. */
  get #onlyFirst(): boolean {
    const { limit, sortTarget } = this.#request;
    return limit === 1 && sortTarget !== SortTarget.KEY && sortTarget !== SortTarget.VALUE;
  }

  /** Compares the numeric sort keys. False for equal keys. */
  #isBefore(a: number, b: number): boolean {
    const difference = (this.#column[a] as number) - (this.#column[b] as number);
    return this.#request.sortOrder === SortOrder.DESCEND ? difference > 0 : difference < 0;
  }

  /** Continues sorting; true when done. */
  #runSort(steps: number): boolean {
    const { sortOrder, sortTarget } = this.#request;
    if (sortTarget === SortTarget.KEY) return true;
    if (this.#onlyFirst) {
      if (this.#positions.length > 0) (this.#order as Uint32Array)[0] = this.#first;
      return true;
    }
    if (this.#sort === undefined) {
      const values = this.#values;
      const column = this.#column;
      const compare =
        values === undefined
          ? (a: number, b: number) => (column[a] as number) - (column[b] as number)
          : (a: number, b: number) => compareBytes((values[a] as KeyValue).value, (values[b] as KeyValue).value);
      this.#sort = new MergeSort(this.#order as Uint32Array, sortOrder === SortOrder.DESCEND ? (a, b) => compare(b, a) : compare);
    }
    return this.#sort.run(steps);
  }

  #cut(): void {
    const { limit } = this.#request;
    if (limit <= 0 || this.#length <= limit) return;
    this.#more = true;
    this.#cutTo = limit;
  }

  /** Loads the rows of the response in order, in slices. */
  async #load(slicer: Slicer, budget: AnswerBudget): Promise<KeyValue[]> {
    const length = this.#length;
    const keep = length <= CACHED_READ_PAIRS_MAX;
    // The backend allocates a buffer per row. Copying into an arena saves the garbage collector
    // from tracing a hundred thousand small buffers.
    const arena = new ByteArena();
    // Preallocated, because growing would copy it repeatedly.
    const kvs = new Array<KeyValue>(length);
    for (let from = 0; from < length; from += LOAD_CHUNK_ROWS) {
      const mains: number[] = [];
      const subs: number[] = [];
      const places: number[] = [];
      for (let n = from; n < Math.min(length, from + LOAD_CHUNK_ROWS); n += 1) {
        mains.push(this.#mainAt(n));
        subs.push(this.#subAt(n));
        places.push(this.#placeAt(n));
      }
      this.#rows.requireFit(mains, subs, budget);
      const pairs = await this.#rows.loadMany(mains, subs, keep, places);
      let bytes = 0;
      for (let i = 0; i < pairs.length; i += 1) {
        const pair = pairs[i] as StoredPair;
        bytes += pair.wireLength + PAIR_OVERHEAD_BYTES;
        kvs[from + i] = keep ? pair.keyValue : pair.unslabbed(arena);
      }
      budget.take(bytes);
      // A load served from memory resolves without yielding to the event loop.
      if (slicer.due) await slicer.pause();
      else slicer.throwIfAborted();
    }
    return kvs;
  }

  // -- the response --

  /** The number of key-values in the response. */
  get #length(): number {
    return Math.min(this.#positions.length, this.#cutTo);
  }

  /** Index into `#positions` of the response's nth key-value. */
  #at(n: number): number {
    return this.#order === undefined ? n : (this.#order[n] as number);
  }

  #mainAt(n: number): number {
    return this.#positions.mainAt(this.#at(n));
  }

  #subAt(n: number): number {
    return this.#positions.subAt(this.#at(n));
  }

  #placeAt(n: number): number {
    return this.#positions.placeAt(this.#at(n));
  }

  /** The nth key-value of the response, if its row is not needed or already loaded. */
  #ready(n: number): KeyValue | undefined {
    const i = this.#at(n);
    if (this.#fromIndex) {
      const lease = this.#knownLease(i);
      return lease === undefined ? undefined : this.#keyOnly(i, lease);
    }
    const kv = this.#values?.[i];
    return kv !== undefined && this.#request.keysOnly ? withoutValue(kv) : kv;
  }

  #fromRow(n: number, pair: StoredPair | undefined): KeyValue | undefined {
    return pair !== undefined && this.#fromIndex ? this.#keyOnly(this.#at(n), pair.lease) : pair?.keyValue;
  }

  #knownLease(i: number): bigint | undefined {
    const positions = this.#positions;
    return positions.mayHaveLeaseAt(i) ? this.#rows.knownLease(positions.keyAt(i), positions.mainAt(i)) : NO_LEASE;
  }

  #keyOnly(i: number, lease: bigint): KeyValue {
    const positions = this.#positions;
    return pairWithoutValue(positions.keyAt(i), positions.mainAt(i), positions.createAt(i), positions.versionAt(i), lease);
  }

  #response(headerRevision: number, count: number, kvs: KeyValue[]): RangeResponse {
    return { header: responseHeader(headerRevision), kvs, more: this.#more, count };
  }
}

/** The key-values that a range examines: all, unless a limit can cut before sorting. */
export function examinedMax(request: RangeRequest): number {
  const { sortOrder, sortTarget, limit } = request;
  const inOrder = sortTarget === SortTarget.KEY && sortOrder !== SortOrder.DESCEND;
  return (limit > 0 && inOrder && !hasFilters(request)) || isLastPage(request) ? limit + 1 : ALL;
}

/** True if the response consists of the last keys of the range, which the index finds by their rank. */
export function isLastPage(request: RangeRequest): boolean {
  return request.limit > 0 && request.sortOrder === SortOrder.DESCEND && request.sortTarget === SortTarget.KEY && !hasFilters(request);
}

export function hasFilters(request: RangeRequest): boolean {
  return request.minModRevision !== 0 || request.maxModRevision !== 0 || request.minCreateRevision !== 0 || request.maxCreateRevision !== 0;
}

function passes(request: RangeRequest, mod: number, create: number): boolean {
  return (
    (request.minModRevision === 0 || mod >= request.minModRevision) &&
    (request.maxModRevision === 0 || mod <= request.maxModRevision) &&
    (request.minCreateRevision === 0 || create >= request.minCreateRevision) &&
    (request.maxCreateRevision === 0 || create <= request.maxCreateRevision)
  );
}
