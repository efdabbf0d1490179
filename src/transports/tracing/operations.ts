/** The child spans that etcd creates for a call's operation, with their attributes. */

import type {
  CompactionRequest,
  DeleteRangeRequest,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  MethodDescriptor,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from "../../api/index.ts";
import { KvService, LeaseService } from "../../api/index.ts";
import { utf8Text } from "../../base/bytes/bytes.ts";
import type { Attributes } from "./span.ts";

export interface Operation {
  readonly name: string;
  readonly attributes: Attributes;
}

const DESCRIBED = new Map<string, (request: object) => Operation>();

function describe<Request extends object>(
  { path }: MethodDescriptor<Request, object>,
  name: string,
  attributes: (request: Request) => Attributes,
): void {
  DESCRIBED.set(path, (request) => ({ name, attributes: attributes(request as Request) }));
}

describe(KvService.range, "range", (request: RangeRequest) => ({
  range_begin: utf8Text(request.key),
  range_end: utf8Text(request.rangeEnd),
  rev: request.revision,
  limit: request.limit,
  count_only: request.countOnly,
  keys_only: request.keysOnly,
}));
describe(KvService.put, "put", (request: PutRequest) => ({ key: utf8Text(request.key) }));
describe(KvService.deleteRange, "delete_range", (request: DeleteRangeRequest) => ({
  range_begin: utf8Text(request.key),
  range_end: utf8Text(request.rangeEnd),
}));
describe(KvService.txn, "txn", ({ compare, success, failure }: TxnRequest) => ({
  compare_first_key: firstKey(compare),
  success_first_key: firstKey(success.map((op) => op.requestPut ?? op.requestRange ?? op.requestDeleteRange)),
  success_first_type: success[0] === undefined ? "" : typeOf(success[0]),
  success_first_lease: success.find((op) => op.requestPut !== undefined)?.requestPut?.lease ?? -1,
  compare_len: compare.length,
  success_len: success.length,
  failure_len: failure.length,
  read_only: [...success, ...failure].every(isRead),
}));
describe(KvService.compact, "compact", (request: CompactionRequest) => ({ is_physical: request.physical, rev: request.revision }));
describe(LeaseService.leaseGrant, "lease_grant", (request: LeaseGrantRequest) => ({ id: request.id, ttl: request.ttl }));
describe(LeaseService.leaseRevoke, "lease_revoke", (request: LeaseRevokeRequest) => ({ id: request.id }));

/** Undefined for methods that have no child span. */
export function operationOf(path: string, request: object): Operation | undefined {
  return DESCRIBED.get(path)?.(request);
}

function firstKey(items: readonly ({ readonly key: Uint8Array } | undefined)[]): string {
  const first = items.find((item) => item !== undefined && item.key.length > 0);
  return first === undefined ? "" : utf8Text(first.key);
}

function typeOf(op: RequestOp): string {
  if (op.requestPut !== undefined) return "put";
  if (op.requestRange !== undefined) return "range";
  if (op.requestDeleteRange !== undefined) return "delete_range";
  return op.requestTxn === undefined ? "" : "txn";
}

function isRead(op: RequestOp): boolean {
  if (op.requestTxn !== undefined) return [...op.requestTxn.success, ...op.requestTxn.failure].every(isRead);
  return op.requestRange !== undefined;
}
