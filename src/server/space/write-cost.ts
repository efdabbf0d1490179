/** What a write may add to the store. The limits, the jobs' share and the quota all use this estimate. */
import type * as api from "../../api/index.ts";

export type WriteRequest = api.PutRequest | api.DeleteRangeRequest | api.TxnRequest;

/** A row takes less than this besides its key and value. */
const ROW_BYTES_MAX = 88;

export function putCost({ key, value }: api.PutRequest): number {
  return ROW_BYTES_MAX + key.length + value.length;
}

/** The puts of the larger branch. 0 without puts. */
export function costOf(write: WriteRequest | undefined): number {
  if (write === undefined || "rangeEnd" in write) return 0;
  return "value" in write ? putCost(write) : Math.max(opsCost(write.success), opsCost(write.failure));
}

function opsCost(ops: readonly api.RequestOp[]): number {
  let cost = 0;
  for (const op of ops) cost += costOf(op.requestPut ?? op.requestTxn);
  return cost;
}

export interface Branch {
  readonly puts: api.PutRequest[];
  readonly deletions: api.DeleteRangeRequest[];
}

/** Each includes both branches of its nested transactions. */
export function branchesOf(write: WriteRequest): Branch[] {
  if ("value" in write) return [{ puts: [write], deletions: [] }];
  if ("rangeEnd" in write) return [{ puts: [], deletions: [write] }];
  return [write.success, write.failure].map((ops) => addOps({ puts: [], deletions: [] }, ops));
}

function addOps(branch: Branch, ops: readonly api.RequestOp[]): Branch {
  for (const { requestPut, requestDeleteRange, requestTxn } of ops) {
    if (requestPut !== undefined) branch.puts.push(requestPut);
    else if (requestDeleteRange !== undefined) branch.deletions.push(requestDeleteRange);
    else if (requestTxn !== undefined) addOps(addOps(branch, requestTxn.success), requestTxn.failure);
  }
  return branch;
}
