/** Converts the writes of the client's `QueueLayout` to the JSON form of `/v3/kv/txn`. */
import { base64Text, type KeyString } from "../../../../base/bytes/bytes.ts";
import type { Compare, DeleteOp, Op, PutOp } from "../../../../client/txn.ts";
import type { KnownChange } from "../../../../mvcc/index.ts";
import { encoded } from "../request.ts";

export type Write = Op<never, never>;

/** Applies `writes` only if none of the keys in `unchanged` has been modified or deleted. */
export function guarded(unchanged: readonly KnownChange[], writes: readonly Write[]): object {
  const compare = unchanged.map(({ key, main }) => ({ key: encoded(key), result: "EQUAL", target: "MOD", mod_revision: String(main) }));
  return { compare, success: writes.map(requestOf) };
}

/** The layout's writes are puts of bytes, single deletes, and transactions that compare values. */
function requestOf(write: Write): object {
  if (write.op === "txn") return { request_txn: { compare: write.if.map(sameValue), success: (write.do as Write[]).map(requestOf) } };
  const key = encoded((write as PutOp | DeleteOp).key as KeyString);
  if (write.op !== "put") return { request_delete_range: { key } };
  const lease = write.options?.lease;
  return { request_put: { key, value: base64Text(write.value as Uint8Array), ...(lease === undefined ? {} : { lease: String(lease) }) } };
}

function sameValue({ key, to }: Compare): object {
  return { key: encoded(key as KeyString), result: "EQUAL", target: "VALUE", value: base64Text(to as Uint8Array) };
}
