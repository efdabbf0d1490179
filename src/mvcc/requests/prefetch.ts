/**
 * Loads the rows that a write request will read, and holds them in memory while it executes. Writes
 * execute synchronously, so any other row would make the event loop wait for the disk.
 *
 * Invariant: `Needs` names every row that the request reads, if it executes on the present state.
 * For a request that is further back in the log, that is only a prediction. So the applier checks
 * each request again just before it executes.
 */
import type { DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest } from "../../api/index.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import { keyStringOf } from "../../base/bytes/bytes.ts";
import type { Revision } from "../../base/ids.ts";
import type { HistoryParts } from "../history/history.ts";
import { PositionList } from "../key-index/position-list.ts";
import { NEWEST } from "../key-index/tree-index.ts";
import { LOAD_CHUNK_ROWS } from "../rows/rows.ts";
import { allHoldNow, compareNeeds } from "./compare.ts";
import { endOf, RangeRead } from "./range.ts";

/** More is held only if it is a single row. */
const HELD_BYTES_MAX = 8 << 20;

export type WriteRequest = PutRequest | DeleteRangeRequest | TxnRequest;

export interface Write {
  readonly request: WriteRequest;
  /** False if no client of this member waits for the response. Its reads are then skipped. */
  readonly isAnswered: boolean;
}

interface Revisions {
  readonly revision: Revision;
  readonly compactRevision: Revision;
}

/** Only the applier uses it. */
export class Prefetcher {
  readonly #parts: HistoryParts;
  readonly #needs: Needs;
  #heldBytes = 0;

  constructor(parts: HistoryParts, revisions: Revisions) {
    this.#parts = parts;
    this.#needs = new Needs(parts, revisions);
  }

  /** Holds the request's rows until `release`. False if one is not in memory, or exceeds the limit. */
  holdNow(request: WriteRequest, isAnswered: boolean): boolean {
    const { rows } = this.#parts;
    const { mains, subs, places } = this.#needs.of(request, isAnswered);
    for (let i = 0; i < mains.length; i += 1) {
      const main = mains[i] as number;
      const sub = subs[i] as number;
      if (rows.isHeld(main, sub)) continue;
      const pair = rows.peek(main, sub, places[i]);
      if (pair === undefined || !this.#reserve(pair.wireLength)) return false;
      rows.hold(main, sub, pair);
    }
    return true;
  }

  /**
   * Loads all rows of the first request, and those of the others up to the limit. It holds them until
   * `release`. False if the first needs too many, and must execute in slices. @throws RowCorruptError
   */
  async load(writes: readonly Write[], slicer: Slicer): Promise<boolean> {
    const { rows } = this.#parts;
    const wanted = new Map<string, readonly [main: number, sub: number, place: number]>();
    const fitting = writes.findIndex(({ request, isAnswered }) => {
      const { mains, subs, places } = this.#needs.of(request, isAnswered);
      return mains.some((main, i) => {
        const sub = subs[i] as number;
        if (wanted.has(`${main}/${sub}`)) return false;
        if (!this.#reserve(rows.bytesAt(main, sub))) return true;
        wanted.set(`${main}/${sub}`, [main, sub, places[i] as number]);
        return false;
      });
    });
    if (fitting === 0) return false;
    const all = [...wanted.values()];
    for (let from = 0; from < all.length; from += LOAD_CHUNK_ROWS) {
      const some = all.slice(from, from + LOAD_CHUNK_ROWS);
      const [mains, subs, places] = [some.map((one) => one[0]), some.map((one) => one[1]), some.map((one) => one[2])];
      // Every later write waits for these reads, so they are urgent.
      for (const [i, pair] of (await rows.loadMany(mains, subs, true, places, true)).entries())
        rows.hold(mains[i] as number, subs[i] as number, pair);
      if (slicer.due) await slicer.pause();
    }
    return true;
  }

  release(): void {
    if (this.#heldBytes === 0) return;
    this.#heldBytes = 0;
    this.#parts.rows.releaseHeld();
  }

  #reserve(bytes: number): boolean {
    if (this.#heldBytes > 0 && this.#heldBytes + bytes > HELD_BYTES_MAX) return false;
    this.#heldBytes += Math.max(1, bytes);
    return true;
  }
}

/** The positions of the rows that a request may read, and their places in the range cache. */
class Needs {
  mains: number[] = [];
  subs: number[] = [];
  places: number[] = [];
  readonly #parts: HistoryParts;
  readonly #revisions: Revisions;
  #isAnswered = false;
  /** At most so many of the present keys are changed by the operations so far. */
  #changedKeys = 0;

  constructor(parts: HistoryParts, revisions: Revisions) {
    this.#parts = parts;
    this.#revisions = revisions;
  }

  /** The result is valid until the next call. Most requests need no row, and allocate nothing. */
  of(request: WriteRequest, isAnswered: boolean): this {
    if (this.mains.length > 0) [this.mains, this.subs, this.places] = [[], [], []];
    this.#isAnswered = isAnswered;
    this.#changedKeys = 0;
    if ("compare" in request) this.#addTxn(request, true);
    else if (!("rangeEnd" in request)) this.#addPut(request);
    else if (this.#returnsDeleted(request)) this.#addDelete(request);
    return this;
  }

  #addPut(request: PutRequest): void {
    const { index } = this.#parts;
    if (!index.find(keyStringOf(request.key)) || index.version === 0) return;
    this.#changedKeys += 1;
    if (!readsPrevious(request, this.#isAnswered)) return;
    this.mains.push(index.main);
    this.subs.push(index.sub);
    this.places.push(index.place);
  }

  #addDelete(request: DeleteRangeRequest): void {
    const { index } = this.#parts;
    const from = keyStringOf(request.key);
    const to = endOf(request.rangeEnd, from);
    this.#changedKeys += index.count(from, to);
    if (!this.#returnsDeleted(request)) return;
    const positions = new PositionList();
    index.collectSlice(from, to, NEWEST, positions, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY);
    positions.appendTo(this.mains, this.subs, this.places);
  }

  /** Each key that an earlier operation changes can let one more row pass the limit. */
  #addRange(request: RangeRequest): void {
    const { revision, limit } = request;
    // A request that will be rejected reads nothing.
    if (revision > this.#revisions.revision || (revision !== 0 && revision < this.#revisions.compactRevision)) return;
    const widened = limit > 0 && revision <= 0 && this.#changedKeys > 0 ? { ...request, limit: limit + this.#changedKeys } : request;
    const { index, rows } = this.#parts;
    new RangeRead(index, rows, widened, revision > 0 ? revision : NEWEST).needs(this.mains, this.subs, this.places);
  }

  /** Adds both branches if the compares cannot be evaluated from memory. */
  #addTxn({ compare, success, failure }: TxnRequest, isTop: boolean): void {
    const { index, rows } = this.#parts;
    for (const one of compare) compareNeeds(index, one, NEWEST, this.mains, this.subs, this.places);
    // A nested transaction that reads nothing still changes what later operations read.
    const mayReadOnSuccess = !isTop || success.some(this.#mayRead);
    const mayReadOnFailure = !isTop || failure.some(this.#mayRead);
    if (!mayReadOnSuccess && !mayReadOnFailure) return;
    const succeeded = allHoldNow(index, rows, compare, NEWEST, false);
    if (mayReadOnSuccess && succeeded !== false) this.#addOps(success);
    if (mayReadOnFailure && succeeded !== true) this.#addOps(failure);
  }

  #addOps(ops: readonly RequestOp[]): void {
    for (const { requestRange, requestPut, requestDeleteRange, requestTxn } of ops) {
      if (requestRange !== undefined) {
        if (this.#isAnswered) this.#addRange(requestRange);
      } else if (requestPut !== undefined) this.#addPut(requestPut);
      else if (requestDeleteRange !== undefined) this.#addDelete(requestDeleteRange);
      else if (requestTxn !== undefined) this.#addTxn(requestTxn, false);
    }
  }

  #returnsDeleted({ prevKv }: DeleteRangeRequest): boolean {
    return prevKv && this.#isAnswered;
  }

  readonly #mayRead = ({ requestRange, requestPut, requestDeleteRange }: RequestOp): boolean => {
    if (requestRange !== undefined) return this.#isAnswered;
    if (requestPut !== undefined) return readsPrevious(requestPut, this.#isAnswered);
    return requestDeleteRange === undefined || this.#returnsDeleted(requestDeleteRange);
  };
}

/** True if the put reads the key's present row. */
export function readsPrevious({ prevKv, ignoreValue, ignoreLease }: PutRequest, isAnswered: boolean): boolean {
  return (prevKv && isAnswered) || ignoreValue || ignoreLease;
}
