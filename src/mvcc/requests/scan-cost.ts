/** Estimates the work of a request from the index, before it runs. */
import type { RangeRequest, RequestOp } from "../../api/index.ts";
import { keyStringOf } from "../../base/bytes/bytes.ts";
import type { HistoryParts } from "../history/history.ts";
import { PositionList } from "../key-index/position-list.ts";
import { NEWEST, type TreeIndex } from "../key-index/tree-index.ts";
import { endOf, examinedMax, isFromIndex } from "./range.ts";
import { type AnyRead, readOf } from "./response-memory.ts";

/** A past revision may have keys that the index no longer counts. */
const PAST_KEYS_MIN = 100;

/** So many bytes of a response cost about as much as one more key. */
const BYTES_PER_COST = 4096;
/** The size of a range's first key-values stands for that of the others. */
const SAMPLED_KEYS = 16;

/** The cost of a read, in the unit of one small key-value. */
export function costOf(keys: number, bytes: number): number {
  return keys + bytes / BYTES_PER_COST;
}

export function scanCost(parts: HistoryParts, request: AnyRead | undefined): number {
  return costOf(scannedKeys(parts.index, request), loadedBytes(parts, request));
}

function loadedBytes(parts: HistoryParts, request: AnyRead | undefined): number {
  if (request === undefined || "prevKv" in request) return 0;
  if ("compare" in request) {
    const ofBranch = (ops: readonly RequestOp[]): number => ops.reduce((sum, op) => sum + loadedBytes(parts, readOf(op)), 0);
    return Math.max(ofBranch(request.success), ofBranch(request.failure));
  }
  if (request.countOnly || isFromIndex(request)) return 0;
  const { index, rows } = parts;
  const from = keyStringOf(request.key);
  const revision = request.revision > 0 ? request.revision : NEWEST;
  if (request.rangeEnd.length === 0) return index.findAt(from, revision) ? rows.bytesAt(index.main, index.sub) : 0;
  const limit = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
  const sample = new PositionList();
  index.collectSlice(from, endOf(request.rangeEnd, from), revision, sample, Math.min(limit, SAMPLED_KEYS), SAMPLED_KEYS);
  let bytes = 0;
  for (let i = 0; i < sample.length; i += 1) {
    const place = sample.placeAt(i);
    bytes += place >= rows.wire.floor ? rows.wire.entryBytes(place, sample.mainAt(i)) : rows.bytesAt(sample.mainAt(i), sample.subAt(i));
  }
  return bytes === 0 ? 0 : bytes * Math.max(1, Math.min(limit, keysIn(index, request)) / sample.length);
}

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
