/** Estimates the work of a write request, to decide whether it runs synchronously or in slices. */
import {
  type Compare,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  SortTarget,
  type TxnRequest,
} from "../../api/index.ts";
import { EMPTY_BYTES, keyStringOf } from "../../base/bytes/bytes.ts";
import type { HistoryParts } from "../history/history.ts";
import { PositionList } from "../key-index/position-list.ts";
import { NEWEST, type TreeIndex } from "../key-index/tree-index.ts";
import { endOf } from "./range.ts";

/** Copying and summing so many bytes takes as long as changing a key. */
export const BYTES_PER_KEY = 4096;
/** So few values always fit, so the usual transactions look up no sizes. */
const UNMEASURED_KEYS_MAX = 4;

/**
 * Estimates the keys that a request reads or changes, including deleted keys that are not yet
 * pruned. Counting may stop above `max`.
 *
 * The values that it returns count too. Only execution in slices limits the response, and skips it
 * where no client waits. Otherwise one entry could exhaust every member's memory, and again at each
 * restart.
 */
export function weightOf(parts: HistoryParts, request: DeleteRangeRequest | TxnRequest, max: number): number {
  const keys = "compare" in request ? ofTxn(parts.index, request, max) : ofRange(parts.index, request, max);
  if (keys <= UNMEASURED_KEYS_MAX || keys > max) return keys;
  return keys + Math.floor(returnedBytes(parts, request) / BYTES_PER_KEY);
}

function ofRange(index: TreeIndex, { key, rangeEnd }: DeleteRangeRequest | RangeRequest | Compare, max: number): number {
  if (rangeEnd.length === 0) return 1;
  const from = keyStringOf(key);
  return 1 + index.span(from, endOf(rangeEnd, from), max);
}

function ofTxn(index: TreeIndex, { compare, success, failure }: TxnRequest, max: number): number {
  let weight = 0;
  for (const one of compare) {
    weight += ofRange(index, one, max);
    if (weight > max) return weight;
  }
  return weight + Math.max(ofOps(index, success, max - weight), ofOps(index, failure, max - weight));
}

function ofOps(index: TreeIndex, ops: readonly RequestOp[], max: number): number {
  let weight = 0;
  for (const { requestRange, requestDeleteRange, requestTxn } of ops) {
    if (requestRange !== undefined) weight += ofRange(index, requestRange, max);
    else if (requestDeleteRange !== undefined) weight += ofRange(index, requestDeleteRange, max);
    else if (requestTxn !== undefined) weight += ofTxn(index, requestTxn, max);
    else weight += 1;
    if (weight > max) return weight;
  }
  return weight;
}

function returnedBytes(parts: HistoryParts, request: PutRequest | DeleteRangeRequest | RangeRequest | TxnRequest | undefined): number {
  if (request === undefined) return 0;
  if ("compare" in request) {
    const add = (sum: number, op: RequestOp): number =>
      sum + returnedBytes(parts, op.requestPut ?? op.requestRange ?? op.requestDeleteRange ?? op.requestTxn);
    return Math.max(request.success.reduce(add, 0), request.failure.reduce(add, 0));
  }
  if ("prevKv" in request) return request.prevKv ? storedBytes(parts, request, NEWEST, Number.POSITIVE_INFINITY) : 0;
  const { countOnly, keysOnly, limit, revision, sortTarget } = request;
  const loadsAll = sortTarget === SortTarget.VALUE;
  if (countOnly || (keysOnly && !loadsAll)) return 0;
  // Locks and elections request the first waiter with every transaction. Any one stands for it.
  return storedBytes(parts, request, revision > 0 ? revision : NEWEST, limit === 1 && !loadsAll ? 1 : Number.POSITIVE_INFINITY);
}

function storedBytes(
  { index, rows }: HistoryParts,
  range: { key: Uint8Array; rangeEnd?: Uint8Array },
  revision: number,
  keysMax: number,
): number {
  const from = keyStringOf(range.key);
  const { rangeEnd = EMPTY_BYTES } = range;
  if (rangeEnd.length === 0) return index.findAt(from, revision) ? rows.bytesAt(index.main, index.sub) : 0;
  const positions = new PositionList();
  index.collectSlice(from, endOf(rangeEnd, from), revision, positions, keysMax, Number.POSITIVE_INFINITY);
  let bytes = 0;
  for (let i = 0; i < positions.length; i += 1) bytes += rows.bytesAt(positions.mainAt(i), positions.subAt(i));
  return bytes;
}
