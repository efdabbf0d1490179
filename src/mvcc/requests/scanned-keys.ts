import type { RangeRequest, RequestOp, TxnRequest } from "../../api/index.ts";
import { keyStringOf } from "../../base/bytes/bytes.ts";
import type { TreeIndex } from "../key-index/tree-index.ts";
import { endOf, examinedMax } from "./range.ts";

/** A past revision may have keys that the index no longer counts. */
const PAST_KEYS_MIN = 100;

/** Estimates the keys that a range or a read-only transaction examines. */
export function scannedKeys(index: TreeIndex, request: RangeRequest | TxnRequest): number {
  if ("compare" in request) {
    const compared = request.compare.reduce((sum, compare) => sum + keysIn(index, compare), 0);
    return compared + Math.max(ofOps(index, request.success), ofOps(index, request.failure));
  }
  const keys = Math.min(keysIn(index, request), examinedMax(request));
  if (request.revision > 0 && request.rangeEnd.length > 0) return Math.max(keys, PAST_KEYS_MIN);
  return request.countOnly ? 1 : keys;
}

function ofOps(index: TreeIndex, ops: readonly RequestOp[]): number {
  return ops.reduce((sum, { requestRange }) => sum + (requestRange === undefined ? 0 : scannedKeys(index, requestRange)), 0);
}

function keysIn(index: TreeIndex, { key, rangeEnd }: Pick<RangeRequest, "key" | "rangeEnd">): number {
  if (rangeEnd.length === 0) return 1;
  const from = keyStringOf(key);
  return index.count(from, endOf(rangeEnd, from));
}
