/** Finds the key for which a server has rejected a transaction, because its error names none. */
import type { DeleteRangeRequest, RequestOp, TxnRequest } from "../../api/index.ts";
import { compareBytes } from "../../base/bytes/bytes.ts";

interface Writes {
  readonly puts: readonly Uint8Array[];
  readonly deletions: readonly DeleteRangeRequest[];
}

/** A key that one operation puts, and another in the same branch puts or deletes. */
export function duplicateKeyOf({ success, failure }: TxnRequest): Uint8Array | undefined {
  return duplicateIn(success) ?? duplicateIn(failure);
}

function duplicateIn(ops: readonly RequestOp[]): Uint8Array | undefined {
  const all = ops.map((one) => writesOf([one]));
  for (const [i, writes] of all.entries()) {
    const nested = ops[i]?.requestTxn;
    const key =
      writes.puts.find((put) => all.some((other) => other !== writes && changes(other, put))) ?? (nested && duplicateKeyOf(nested));
    if (key !== undefined) return key;
  }
  return undefined;
}

function writesOf(ops: readonly RequestOp[]): Writes {
  const nested = ops.flatMap(({ requestTxn: txn }) => (txn === undefined ? [] : [writesOf([...txn.success, ...txn.failure])]));
  return {
    puts: [...ops.flatMap(({ requestPut: put }) => (put === undefined ? [] : [put.key])), ...nested.flatMap(({ puts }) => puts)],
    deletions: [...ops.flatMap(({ requestDeleteRange }) => requestDeleteRange ?? []), ...nested.flatMap(({ deletions }) => deletions)],
  };
}

/** As on the server, a deletion with an open end conflicts with nothing. */
function changes({ puts, deletions }: Writes, put: Uint8Array): boolean {
  const deletes = ({ key, rangeEnd }: DeleteRangeRequest): boolean =>
    rangeEnd.length === 0 ? compareBytes(key, put) === 0 : compareBytes(key, put) <= 0 && compareBytes(put, rangeEnd) < 0;
  return puts.some((other) => compareBytes(other, put) === 0) || deletions.some(deletes);
}
