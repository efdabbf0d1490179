/**
 * Lets a nested transaction reject the whole transaction that contains it.
 *
 * etcd has no operation for that. But before it applies any write, it rejects a transaction whose
 * chosen branches put a missing key with `ignore_value`. A veto is such a put behind a condition, so
 * it is atomic, and needs no further request unless it applies.
 */
import { isRpcError } from "../api/index.ts";
import { EMPTY_BYTES } from "../base/bytes/bytes.ts";
import type { Compare, Op, PutOp, TxnOp, TxnRunner } from "./txn.ts";

export interface Veto {
  /** The transaction is rejected unless all of these hold. */
  readonly unless: readonly Compare[];
  readonly error: () => Error;
}

/** `operation` with a veto as its `else` branch. `missingKey` must never exist. */
export function vetoed(operation: TxnOp, missingKey: string, veto: Veto): TxnOp {
  const failing: PutOp = { op: "put", key: missingKey, value: EMPTY_BYTES, options: undefined, isTouch: true };
  return { ...operation, else: [{ op: "txn", if: veto.unless, do: [], else: [failing] }], veto };
}

export function vetoesIn(ops: readonly unknown[]): TxnOp[] {
  return (ops as Op[]).flatMap((one) => (one.op !== "txn" ? [] : one.veto ? one : [...vetoesIn(one.do), ...vetoesIn(one.else)]));
}

function withoutVetoes<O>(ops: readonly O[]): O[] {
  return (ops as readonly Op[]).map((one) =>
    one.op === "txn" ? { ...one, do: withoutVetoes(one.do), else: one.veto ? [] : withoutVetoes(one.else), veto: undefined } : one,
  ) as O[];
}

/**
 * Throws the error of the veto that has rejected a transaction. If the vetoes exceed the limit on
 * operations, they are checked before the commit instead.
 */
export function withVetoes<V, K>(send: TxnRunner<V, K>): TxnRunner<V, K> {
  return (conditions, success, failure, options) =>
    send(conditions, success, failure, options).catch(async (error: unknown) => {
      const operations = isRpcError(error, "key-not-found") || isRpcError(error, "too-many-ops") ? vetoesIn([...success, ...failure]) : [];
      if (operations.length === 0) throw error;
      const check = async (one: TxnOp): Promise<void> => {
        const { unless, error: rejection } = one.veto as Veto;
        const { results } = await send([], [{ ...one, if: unless, do: [], else: [], veto: undefined }], [], options);
        if (!(results[0] as { readonly succeeded: boolean }).succeeded) throw rejection();
      };
      await Promise.all(operations.map(check));
      return send(conditions, withoutVetoes(success), withoutVetoes(failure), options);
    });
}
