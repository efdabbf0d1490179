/**
 * Predicts which rows write requests will read and loads the uncached ones together, so that
 * execution does not block on the disk.
 */
import type { DeleteRangeRequest, PutRequest, RequestOp, TxnRequest } from "../../api/index.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import { keyStringOf } from "../../base/bytes/bytes.ts";
import type { Revision } from "../../base/ids.ts";
import { PositionList } from "../key-index/position-list.ts";
import { NEWEST, type TreeIndex } from "../key-index/tree-index.ts";
import { LOAD_CHUNK_ROWS, type PinnedRows, type Rows } from "../rows/rows.ts";
import { allHoldNow, compareNeeds } from "./compare.ts";
import { endOf, RangeRead } from "./range.ts";

/** A prefetch holds about this much. Execution reads further rows one at a time. */
const PINNED_BYTES_MAX = 8 << 20;

/** Rows held for a group of requests that is about to be executed. */
export interface Prefetched {
  /** Lets the rows go; call it when the group was executed, or will not be. */
  release(): void;
}

export class Needs {
  readonly #index: TreeIndex;
  readonly #rows: Rows;
  readonly #revision: Revision;
  readonly #compacted: Revision;
  readonly #mains: number[] = [];
  readonly #subs: number[] = [];
  /**
   * Places in the range cache. These key-values are copied out, because the cache may evict them
   * before the group is executed.
   */
  readonly #places: number[] = [];

  constructor(index: TreeIndex, rows: Rows, revision: Revision, compacted: Revision) {
    this.#index = index;
    this.#rows = rows;
    this.#revision = revision;
    this.#compacted = compacted;
  }

  addPut(request: PutRequest): void {
    if (!needsPrevious(request)) return;
    const index = this.#index;
    if (!index.find(keyStringOf(request.key)) || index.version === 0) return;
    this.#mains.push(index.main);
    this.#subs.push(index.sub);
    this.#places.push(index.place);
  }

  addDelete(request: DeleteRangeRequest): void {
    if (!request.prevKv) return;
    const from = keyStringOf(request.key);
    const positions = new PositionList();
    this.#index.collectSlice(from, endOf(request.rangeEnd, from), NEWEST, positions, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY);
    positions.appendTo(this.#mains, this.#subs, this.#places);
  }

  /**
   * What the compares need, and the branches that they choose now; if they cannot be evaluated yet,
   * both.
   */
  addTxn(request: TxnRequest): void {
    for (const compare of request.compare) compareNeeds(this.#index, compare, NEWEST, this.#mains, this.#subs, this.#places);
    if (!request.success.some(mayRead) && !request.failure.some(mayRead)) return;
    const succeeded = allHoldNow(this.#index, this.#rows, request.compare, NEWEST, false);
    if (succeeded !== false) this.#addOps(request.success);
    if (succeeded !== true) this.#addOps(request.failure);
  }

  #addOps(ops: readonly RequestOp[]): void {
    for (const { requestRange, requestPut, requestDeleteRange, requestTxn } of ops) {
      if (requestPut !== undefined) this.addPut(requestPut);
      else if (requestDeleteRange !== undefined) this.addDelete(requestDeleteRange);
      else if (requestTxn !== undefined) this.addTxn(requestTxn);
      else if (requestRange !== undefined) {
        const { revision } = requestRange;
        // A request that will be rejected reads nothing.
        if (revision > this.#revision || (revision !== 0 && revision < this.#compacted)) continue;
        new RangeRead(this.#index, this.#rows, requestRange, revision > 0 ? revision : NEWEST).needs(this.#mains, this.#subs, this.#places);
      }
    }
  }

  /** Undefined when memory has everything. @throws RowCorruptError */
  load(slicer: Slicer): Promise<Prefetched> | undefined {
    if (this.#mains.length === 0) return undefined;
    const mains: number[] = [];
    const subs: number[] = [];
    const places: number[] = [];
    const seen = new Map<number, Set<number>>();
    let bytes = 0;
    for (let i = 0; i < this.#mains.length && bytes < PINNED_BYTES_MAX; i += 1) {
      const main = this.#mains[i] as number;
      const sub = this.#subs[i] as number;
      if (this.#rows.peek(main, sub) !== undefined) continue;
      const known = seen.get(main);
      if (known?.has(sub) === true) continue;
      if (known === undefined) seen.set(main, new Set([sub]));
      else known.add(sub);
      bytes += this.#rows.bytesAt(main, sub);
      mains.push(main);
      subs.push(sub);
      places.push(this.#places[i] as number);
    }
    return mains.length === 0 ? undefined : loadAndPin(this.#rows, mains, subs, places, slicer);
  }
}

function mayRead({ requestPut, requestDeleteRange }: RequestOp): boolean {
  if (requestPut !== undefined) return needsPrevious(requestPut);
  return requestDeleteRange === undefined || requestDeleteRange.prevKv;
}

function needsPrevious({ prevKv, ignoreValue, ignoreLease }: PutRequest): boolean {
  return prevKv || ignoreValue || ignoreLease;
}

async function loadAndPin(
  rows: Rows,
  mains: readonly number[],
  subs: readonly number[],
  places: readonly number[],
  slicer: Slicer,
): Promise<Prefetched> {
  const pinned: PinnedRows = new Map();
  for (let from = 0; from < mains.length; from += LOAD_CHUNK_ROWS) {
    const to = Math.min(from + LOAD_CHUNK_ROWS, mains.length);
    const loaded = await rows.tryLoadMany(mains.slice(from, to), subs.slice(from, to), true, places.slice(from, to));
    for (let i = from; i < to; i += 1) {
      // If the row has been compacted meanwhile, the transaction will reject the read.
      const pair = loaded[i - from];
      if (pair === undefined) continue;
      const main = mains[i] as number;
      let bySub = pinned.get(main);
      if (bySub === undefined) {
        bySub = new Map();
        pinned.set(main, bySub);
      }
      bySub.set(subs[i] as number, pair);
    }
    if (slicer.due) await slicer.pause();
  }
  rows.pin(pinned);
  return { release: () => rows.unpin(pinned) };
}
