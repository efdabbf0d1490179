/** Estimates the work of a write request, to decide whether it runs synchronously or in slices. */
import type { Compare, DeleteRangeRequest, RangeRequest, RequestOp, TxnRequest } from "../api/index.ts";
import { keyStringOf } from "../base/bytes/bytes.ts";
import { endOf } from "./range.ts";
import type { TreeIndex } from "./tree-index.ts";

/**
 * Estimates the keys that a request reads or changes, including deleted keys that are not yet
 * pruned. Counting may stop above `max`.
 */
export function weightOf(index: TreeIndex, request: DeleteRangeRequest | TxnRequest, max: number): number {
  return "compare" in request ? ofTxn(index, request, max) : ofRange(index, request, max);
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
