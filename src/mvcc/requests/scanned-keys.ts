import type { RangeRequest, RequestOp } from "../../api/index.ts";
import { keyStringOf } from "../../base/bytes/bytes.ts";
import type { TreeIndex } from "../key-index/tree-index.ts";
import { endOf, examinedMax } from "./range.ts";
import { type AnyRead, readOf } from "./response-memory.ts";

/** A past revision may have keys that the index no longer counts. */
const PAST_KEYS_MIN = 100;

/** Estimates the keys that a request examines. */
export function scannedKeys(index: TreeIndex, request: AnyRead | undefined): number {
  if (request === undefined) return 0;
  if ("compare" in request) {
    const compared = request.compare.reduce((sum, compare) => sum + keysIn(index, compare), 0);
    return compared + Math.max(ofOps(index, request.success), ofOps(index, request.failure));
  }
  if ("prevKv" in request) return keysIn(index, request);
  const keys = Math.min(keysIn(index, request), examinedMax(request));
  if (request.revision > 0 && request.rangeEnd.length > 0) return Math.max(keys, PAST_KEYS_MIN);
  return request.countOnly ? 1 : keys;
}

function ofOps(index: TreeIndex, ops: readonly RequestOp[]): number {
  return ops.reduce((sum, op) => sum + scannedKeys(index, readOf(op)), 0);
}

function keysIn(index: TreeIndex, { key, rangeEnd }: Pick<RangeRequest, "key" | "rangeEnd">): number {
  if (rangeEnd.length === 0) return 1;
  const from = keyStringOf(key);
  return index.count(from, endOf(rangeEnd, from));
}
