/** Converts the writes of the client's `QueueLayout` to the JSON form of `/v3/kv/txn`. */
import { base64Text, type KeyString } from "../../../../base/bytes/bytes.ts";
import type { Compare, DeleteOp, Op, PutOp } from "../../../../client/kv/txn.ts";
import type { KnownChange } from "../../../../mvcc/index.ts";
import { encoded } from "../request.ts";

export type Write = Op<never, never>;

/** Applies `writes` only if none of the keys in `unchanged` has been modified or deleted. */
export function guarded(unchanged: readonly KnownChange[], writes: readonly Write[]): object {
  const compare = unchanged.map(({ key, main }) => ({ key: encoded(key), result: "EQUAL", target: "MOD", mod_revision: String(main) }));
  return { compare, success: writes.map(requestOf) };
}

/** The layout's writes are puts of bytes, single deletes, and transactions of those. */
export function requestOf(write: Write): object {
  if (write.op === "txn") {
    const [success, failure] = [write.do, write.else].map((ops) => (ops as Write[]).map(requestOf));
    return { request_txn: { compare: write.if.map(conditionOf), success, failure } };
  }
  const key = encoded((write as PutOp | DeleteOp).key as KeyString);
  if (write.op !== "put") return { request_delete_range: { key } };
  const lease = write.options?.lease;
  return { request_put: { key, value: base64Text(write.value as Uint8Array), ...(lease === undefined ? {} : { lease: String(lease) }) } };
}

/** The layout compares values and revisions with "=", and tests for existence with "!=". */
function conditionOf({ key, target, relation, to }: Compare): object {
  const condition = { key: encoded(key as KeyString), result: relation === "=" ? "EQUAL" : "NOT_EQUAL" };
  if (target === "value") return { ...condition, target: "VALUE", value: base64Text(to as Uint8Array) };
  if (target === "modRevision") return { ...condition, target: "MOD", mod_revision: String(to) };
  return { ...condition, target: "CREATE", create_revision: String(to) };
}
