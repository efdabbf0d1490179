/**
 * Computes from the index how much memory a response will take, without reading a row. The units
 * are those that `AnswerBudget` reports while the response is built.
 */
import { type DeleteRangeRequest, RangeRequest, type RequestOp, SortTarget, type TxnRequest } from "../../api/index.ts";
import type { Steps } from "../../base/async/steps.ts";
import { type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { OBJECT_COPIES, PAIR_OVERHEAD_BYTES } from "../answer-budget.ts";
import type { HistoryParts } from "../history/history.ts";
import { PositionList } from "../key-index/position-list.ts";
import { NEWEST } from "../key-index/tree-index.ts";
import { endOf, examinedMax, isFromIndex } from "./range.ts";

const WALK_KEYS = 512;

export type AnyRead = RangeRequest | DeleteRangeRequest | TxnRequest;

/** A transaction counts with its larger branch. */
export function* responseMemory(parts: HistoryParts, request: AnyRead | undefined): Steps<number> {
  if (request === undefined) return 0;
  if ("compare" in request) return Math.max(yield* ofOps(parts, request.success), yield* ofOps(parts, request.failure));
  if (!("prevKv" in request)) return yield* ofRange(parts, request);
  return request.prevKv ? yield* ofRange(parts, RangeRequest.create({ key: request.key, rangeEnd: request.rangeEnd })) : 0;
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

export function readOf(op: RequestOp): AnyRead | undefined {
  return op.requestRange ?? op.requestDeleteRange ?? op.requestTxn;
}

function* ofOps(parts: HistoryParts, ops: readonly RequestOp[]): Steps<number> {
  let bytes = 0;
  for (const op of ops) bytes += yield* responseMemory(parts, readOf(op));
  return bytes;
}

function* ofRange({ index, rows }: HistoryParts, request: RangeRequest): Steps<number> {
  if (request.countOnly) return 0;
  const from = keyStringOf(request.key);
  const to = endOf(request.rangeEnd, from);
  const revision = request.revision > 0 ? request.revision : NEWEST;
  const keysMax = examinedMax(request);
  let [keys, scratchBytes, rowBytes, largestBytes] = [0, 0, 0, 0];
  for (let next: KeyString | undefined = from; next !== undefined && keys < keysMax; ) {
    if (next !== from) yield;
    const found = new PositionList();
    next = index.collectSlice(next, to, revision, found, keysMax - keys, WALK_KEYS);
    keys += found.length;
    scratchBytes += found.bytes;
    for (let i = 0; i < found.length; i += 1) {
      const bytes = isFromIndex(request) ? found.keyAt(i).length : rows.bytesAt(found.mainAt(i), found.subAt(i));
      rowBytes += bytes;
      largestBytes = Math.max(largestBytes, bytes);
    }
  }
  // The index does not know which key-values a sort will put first.
  const loaded = request.limit > 0 && request.sortTarget !== SortTarget.VALUE ? Math.min(keys, request.limit) : keys;
  return scratchBytes + OBJECT_COPIES * (Math.min(rowBytes, loaded * largestBytes) + loaded * PAIR_OVERHEAD_BYTES);
}
