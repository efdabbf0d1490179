/**
 * Estimates a request before it runs, from the index and the row tables. It reads no row. A
 * transaction counts with its larger branch.
 */
import {
  type Compare,
  type DeleteRangeRequest,
  type PutRequest,
  RangeRequest,
  type RequestOp,
  SortTarget,
  type TxnRequest,
} from "../../api/index.ts";
import type { Steps } from "../../base/async/steps.ts";
import { EMPTY_BYTES, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { OBJECT_COPIES, PAIR_OVERHEAD_BYTES } from "../answer-budget.ts";
import type { HistoryParts } from "../history/history.ts";
import { PositionList } from "../key-index/position-list.ts";
import { NEWEST } from "../key-index/tree-index.ts";
import { type Seek, seekKey } from "../key-index/tree-walks.ts";
import { endOf, examinedMax, isFromIndex, isLastPage } from "./range.ts";

/** Copying and summing so many bytes takes as long as reading or changing one more key. */
export const BYTES_PER_KEY = 4096;
/** So few values always fit, so the usual transactions look up no sizes. */
const UNMEASURED_KEYS_MAX = 4;
/** A past revision may have keys that the index no longer counts. */
const PAST_KEYS_MIN = 100;
/** The size of a range's first key-values stands for that of the others. */
const SAMPLED_KEYS = 16;
const WALK_KEYS = 512;
const ALL = Number.POSITIVE_INFINITY;

export type AnyRead = RangeRequest | DeleteRangeRequest | TxnRequest;
type Operation = RangeRequest | DeleteRangeRequest | PutRequest;

interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd?: Uint8Array;
}

/** The first key-values of a range. */
interface Stretch {
  readonly found: PositionList;
  readonly bytes: number;
  readonly largestBytes: number;
  readonly next: KeyString | undefined;
}

/** The cost of a read, in the unit of one small key-value. */
export function costOf(keys: number, bytes: number): number {
  return keys + bytes / BYTES_PER_KEY;
}

/** True if a write may return many key-values. Locks and elections request only the first waiter. */
export function returnsMany(request: AnyRead | undefined): boolean {
  if (request === undefined) return false;
  if ("compare" in request) return request.success.some(opReturnsMany) || request.failure.some(opReturnsMany);
  return request.rangeEnd.length > 0 && ("prevKv" in request ? request.prevKv : !request.countOnly && request.limit !== 1);
}

function opReturnsMany(op: RequestOp): boolean {
  return returnsMany(readOf(op));
}

function readOf(op: RequestOp): AnyRead | undefined {
  return op.requestRange ?? op.requestDeleteRange ?? op.requestTxn;
}

export class Estimates {
  readonly #parts: HistoryParts;

  constructor(parts: HistoryParts) {
    this.#parts = parts;
  }

  /** The work of a read, for the scheduler. It takes a few microseconds for each range. */
  cost(request: AnyRead): number {
    return costOf(this.scannedKeys(request), total(request, this.#sampledBytes));
  }

  /** About how many keys a request examines. Unlike `cost`, it works on a closed store. */
  scannedKeys(request: AnyRead): number {
    return total(request, this.#examinedKeys, this.#keysIn);
  }

  /**
   * The work of a write in changed keys, which decides whether it runs in slices. It includes
   * deleted keys that are not pruned yet. Counting may stop above `max`.
   *
   * The values that it returns count too. Only execution in slices limits the response. Otherwise
   * one entry could exhaust a member's memory.
   */
  weight(request: DeleteRangeRequest | TxnRequest, max: number): number {
    const span = ({ key, rangeEnd = EMPTY_BYTES }: KeyRange): number => {
      if (rangeEnd.length === 0) return 1;
      const from = keyStringOf(key);
      return 1 + this.#parts.index.span(from, endOf(rangeEnd, from), max);
    };
    const keys = total(request, span, span, max);
    if (keys <= UNMEASURED_KEYS_MAX || keys > max) return keys;
    return keys + Math.floor(total(request, this.#returnedBytes) / BYTES_PER_KEY);
  }

  /** The memory that the response would take now, in the units that `AnswerBudget` reports. */
  *memory(request: AnyRead | undefined): Steps<number> {
    if (request === undefined) return 0;
    if ("compare" in request) return Math.max(yield* this.#memoryOfOps(request.success), yield* this.#memoryOfOps(request.failure));
    if (!("prevKv" in request)) return yield* this.#memoryOfRange(request);
    return request.prevKv ? yield* this.#memoryOfRange(RangeRequest.create({ key: request.key, rangeEnd: request.rangeEnd })) : 0;
  }

  *#memoryOfOps(ops: readonly RequestOp[]): Steps<number> {
    let bytes = 0;
    for (const op of ops) bytes += yield* this.memory(readOf(op));
    return bytes;
  }

  *#memoryOfRange(request: RangeRequest): Steps<number> {
    if (request.countOnly) return 0;
    const keysMax = request.revision > 0 && isLastPage(request) ? ALL : examinedMax(request);
    let [keys, scratchBytes, rowBytes, largestBytes] = [0, 0, 0, 0];
    let next: KeyString | undefined;
    do {
      if (next !== undefined) yield;
      const stretch = this.#measure(request, keysMax - keys, WALK_KEYS, next);
      next = stretch.next;
      keys += stretch.found.length;
      scratchBytes += stretch.found.bytes;
      rowBytes += stretch.bytes;
      largestBytes = Math.max(largestBytes, stretch.largestBytes);
    } while (next !== undefined && keys < keysMax);
    // The index does not know which key-values a sort will put first.
    const loaded = request.limit > 0 && request.sortTarget !== SortTarget.VALUE ? Math.min(keys, request.limit) : keys;
    return scratchBytes + OBJECT_COPIES * (Math.min(rowBytes, loaded * largestBytes) + loaded * PAIR_OVERHEAD_BYTES);
  }

  readonly #keysIn = ({ key, rangeEnd = EMPTY_BYTES }: KeyRange): number => {
    if (rangeEnd.length === 0) return 1;
    const from = keyStringOf(key);
    return this.#parts.index.count(from, endOf(rangeEnd, from));
  };

  readonly #examinedKeys = (op: Operation): number => {
    if ("prevKv" in op) return "rangeEnd" in op ? this.#keysIn(op) : 0;
    const keys = Math.min(this.#keysIn(op), examinedMax(op));
    if (op.revision > 0 && op.rangeEnd.length > 0) return Math.max(keys, PAST_KEYS_MIN);
    return op.countOnly ? 1 : keys;
  };

  readonly #sampledBytes = (op: Operation): number => {
    if ("prevKv" in op || op.countOnly || isFromIndex(op)) return 0;
    const limit = op.limit > 0 ? op.limit : ALL;
    const { found, bytes } = this.#measure(op, Math.min(limit, SAMPLED_KEYS), SAMPLED_KEYS);
    return bytes === 0 ? 0 : bytes * Math.max(1, Math.min(limit, this.#keysIn(op)) / found.length);
  };

  readonly #returnedBytes = (op: Operation): number => {
    if ("prevKv" in op) return op.prevKv ? this.#measure(op, ALL, ALL).bytes : 0;
    if (op.countOnly || isFromIndex(op)) return 0;
    // Locks and elections request the first waiter with every transaction. Any one stands for it.
    return this.#measure(op, op.limit === 1 && op.sortTarget !== SortTarget.VALUE ? 1 : ALL, ALL).bytes;
  };

  /** Where the examined keys begin. At a past revision, finding a last page could take long. */
  #firstKey(op: Operation): KeyString {
    const from = keyStringOf(op.key);
    if (!("countOnly" in op) || op.revision > 0 || !isLastPage(op)) return from;
    const seek: Seek = { rank: this.#keysIn(op) - examinedMax(op), leavesLeft: ALL, found: undefined, next: undefined };
    if (seek.rank > 0) seekKey(this.#parts.index.root, from, endOf(op.rangeEnd, from), NEWEST, seek);
    return seek.found ?? from;
  }

  /** Measures up to `lengthMax` key-values from `from` on, and examines about `keysMax` keys. */
  #measure(op: Operation, lengthMax: number, keysMax: number, from = this.#firstKey(op)): Stretch {
    const { index, rows } = this.#parts;
    const isRange = "countOnly" in op;
    const hasValues = !(isRange && isFromIndex(op));
    const to = endOf("rangeEnd" in op ? op.rangeEnd : EMPTY_BYTES, from);
    const found = new PositionList();
    const next = index.collectSlice(from, to, isRange && op.revision > 0 ? op.revision : NEWEST, found, lengthMax, keysMax);
    let [bytes, largestBytes] = [0, 0];
    for (let i = 0; i < found.length; i += 1) {
      const one = hasValues ? rows.bytesAt(found.mainAt(i), found.subAt(i), found.placeAt(i)) : found.keyAt(i).length;
      bytes += one;
      largestBytes = Math.max(largestBytes, one);
    }
    return { found, bytes, largestBytes, next: "rangeEnd" in op && op.rangeEnd.length > 0 ? next : undefined };
  }
}

/** Sums over the compares and the larger branch of a request. It may stop above `max`. */
function total(
  request: Operation | TxnRequest | undefined,
  ofOperation: (op: Operation) => number,
  ofCompare?: (compare: Compare) => number,
  max = ALL,
): number {
  if (request === undefined) return 0;
  if (!("compare" in request)) return ofOperation(request);
  let compared = 0;
  for (const compare of request.compare) if (compared <= max) compared += ofCompare?.(compare) ?? 0;
  let larger = 0;
  for (const ops of [request.success, request.failure]) {
    let sum = compared;
    for (const op of ops) if (sum <= max) sum += total(op.requestPut ?? readOf(op), ofOperation, ofCompare, max - sum);
    larger = Math.max(larger, sum);
  }
  return larger;
}
