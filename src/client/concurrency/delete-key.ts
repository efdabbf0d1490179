import { type DeleteOp, op } from "../kv/txn.ts";

/** Deletes exactly one key. A recipe's key may end in a slash, which `op.delete` alone would check. */
export function deleteKey(key: string): DeleteOp<string> {
  return op.delete(key, { prefix: false });
}
