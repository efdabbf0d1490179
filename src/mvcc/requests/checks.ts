/**
 * Validation of requests by their fields alone, before anything is replicated
 * (docs/reference/semantics.md: "Checks before a request is replicated"). Quota, sizes and
 * permissions are checked elsewhere.
 */

import {
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  rpcError,
  SortOrder,
  SortTarget,
  type TxnRequest,
} from "../../api/index.ts";
import { type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { TextMap } from "../../base/collections/text-map.ts";
import { NO_LEASE } from "../../base/ids.ts";
import { KeyRanges } from "./key-ranges.ts";

/**
 * How deep transactions may nest, whatever the limit on operations allows. etcd has no such bound
 * but that limit (128 by default, and every level costs at least one), which the stack holds
 * easily; this one only matters with a far larger setting.
 */
export const TXN_DEPTH_MAX = 1000;

/** @throws key-not-provided, invalid-sort-option */
export function checkRange(request: RangeRequest): void {
  if (request.key.length === 0) throw rpcError("key-not-provided");
  const { sortOrder, sortTarget } = request;
  if (sortOrder < SortOrder.NONE || sortOrder > SortOrder.DESCEND || sortTarget < SortTarget.KEY || sortTarget > SortTarget.VALUE) {
    throw rpcError("invalid-sort-option");
  }
}

/** @throws key-not-provided, value-provided, lease-provided */
export function checkPut(request: PutRequest): void {
  if (request.key.length === 0) throw rpcError("key-not-provided");
  if (request.ignoreValue && request.value.length !== 0) throw rpcError("value-provided");
  if (request.ignoreLease && request.lease !== NO_LEASE) throw rpcError("lease-provided");
}

/** @throws key-not-provided */
export function checkDeleteRange(request: DeleteRangeRequest): void {
  if (request.key.length === 0) throw rpcError("key-not-provided");
}

/**
 * `opsMax` is the limit on operations per transaction. Set `amongEtcd` in a mixed cluster to also
 * reject a put of a key covered by an open-ended delete. etcd accepts such a request, but it can
 * crash etcd members, and again at each restart. holdfast members execute it safely.
 * @throws too-many-ops, errors of the operations, key-not-found, duplicate-key
 */
export function checkTxn(request: TxnRequest, opsMax: number, amongEtcd = false): void {
  checkShape(request, opsMax, 1);
  if (mayCollide(request.success)) collectWrites(request.success, amongEtcd);
  if (mayCollide(request.failure)) collectWrites(request.failure, amongEtcd);
}

/** Most branches have one operation, or none. */
function mayCollide(ops: readonly RequestOp[]): boolean {
  return ops.length > 1 || ops[0]?.requestTxn !== undefined;
}

function checkShape(request: TxnRequest, opsMax: number, depth: number): void {
  const { compare, success, failure } = request;
  const ops = Math.max(compare.length, success.length, failure.length);
  if (ops > opsMax || depth > TXN_DEPTH_MAX) throw rpcError("too-many-ops");
  for (const { key } of compare) if (key.length === 0) throw rpcError("key-not-provided");
  for (const op of success) checkOp(op, opsMax - ops, depth);
  for (const op of failure) checkOp(op, opsMax - ops, depth);
}

function checkOp(op: RequestOp, opsMax: number, depth: number): void {
  if (op.requestRange !== undefined) checkRange(op.requestRange);
  else if (op.requestPut !== undefined) checkPut(op.requestPut);
  else if (op.requestDeleteRange !== undefined) checkDeleteRange(op.requestDeleteRange);
  else if (op.requestTxn !== undefined) checkShape(op.requestTxn, opsMax, depth + 1);
  // etcd returns this error for an empty operation.
  else throw rpcError("key-not-found");
}

type Keys = TextMap<KeyString, true>;

interface Writes {
  puts: Keys;
  deletes: KeyRanges;
}

/**
 * The duplicate-key rule for one list of operations, with the gaps that etcd has: a delete with an
 * open end counts as the (empty) range up to the key 0x00, and a delete is not held against puts of
 * earlier nested transactions. `a ∩ b` and `a ∪ b` work on the smaller side, so that deep nesting
 * does not cost a pass over all keys per level.
 */
function collectWrites(ops: readonly RequestOp[], amongEtcd: boolean): Writes {
  const writes: Writes = { puts: new TextMap(), deletes: new KeyRanges() };
  for (const { requestDeleteRange } of ops) {
    if (requestDeleteRange === undefined) continue;
    const from = keyStringOf(requestDeleteRange.key);
    const { rangeEnd } = requestDeleteRange;
    const end = rangeEnd.length === 0 ? (`${from}\0` as KeyString) : keyStringOf(rangeEnd);
    writes.deletes.add(from, amongEtcd && end === "\0" ? undefined : end);
  }
  for (const { requestTxn } of ops) {
    if (requestTxn === undefined) continue;
    const then = collectWrites(requestTxn.success, amongEtcd);
    const otherwise = collectWrites(requestTxn.failure, amongEtcd);
    // Only one of the two branches runs, so they may put the same keys.
    for (const branch of [then, otherwise]) {
      refuseOverlap(branch.puts, writes.puts);
      refuseDeleted(branch.puts, writes.deletes);
    }
    for (const branch of [then, otherwise]) {
      writes.puts = union(writes.puts, branch.puts);
      writes.deletes = writes.deletes.union(branch.deletes);
    }
  }
  for (const { requestPut } of ops) {
    if (requestPut === undefined) continue;
    const key = keyStringOf(requestPut.key);
    if (writes.puts.has(key) || writes.deletes.has(key)) throw rpcError("duplicate-key");
    writes.puts.set(key, true);
  }
  return writes;
}

function refuseOverlap(a: Keys, b: Keys): void {
  const [small, large] = a.size < b.size ? [a, b] : [b, a];
  for (const key of small.keys()) if (large.has(key)) throw rpcError("duplicate-key");
}

function refuseDeleted(puts: Keys, deletes: KeyRanges): void {
  if (deletes.isEmpty) return;
  for (const key of puts.keys()) if (deletes.has(key)) throw rpcError("duplicate-key");
}

function union(a: Keys, b: Keys): Keys {
  const [small, large] = a.size < b.size ? [a, b] : [b, a];
  for (const key of small.keys()) large.set(key, true);
  return large;
}
