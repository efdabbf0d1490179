/**
 * Lets a nested transaction reject the whole transaction that contains it.
 *
 * etcd has no operation for that. But before it applies any write, it rejects a transaction whose
 * chosen branches put a missing key with `ignore_value`. A veto is such a put behind a condition, so
 * it is atomic, and needs no further request unless it applies.
 */
import { isRpcError } from "../../api/index.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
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

/** For each veto, a read-only transaction with its condition, nested in those of its branch. */
function probesIn(ops: readonly unknown[]): TxnOp[] {
  return (ops as Op[]).flatMap((one) => {
    if (one.op !== "txn") return [];
    const empty = { ...one, do: [], else: [] };
    if (one.veto) return { ...empty, if: one.veto.unless };
    return (["do", "else"] as const).flatMap((branch) => probesIn(one[branch]).map((probe) => ({ ...empty, [branch]: [probe] })));
  });
}

interface Outcome {
  readonly succeeded: boolean;
  readonly results: readonly unknown[];
}

function throwIfVetoed(probe: TxnOp, { succeeded, results }: Outcome): void {
  if (probe.veto && !succeeded) throw probe.veto.error();
  const [nested] = succeeded ? probe.do : probe.else;
  if (nested) throwIfVetoed(nested as TxnOp, results[0] as Outcome);
}

/**
 * Throws the error of the veto that has rejected a transaction. If the vetoes exceed the limit on
 * operations, they are checked before the commit instead.
 */
export function withVetoes<V, K>(send: TxnRunner<V, K>): TxnRunner<V, K> {
  return (conditions, success, failure, options) =>
    send(conditions, success, failure, options).catch(async (error: unknown) => {
      const whole = { op: "txn", if: conditions, do: success, else: failure };
      const probes = isRpcError(error, "key-not-found") || isRpcError(error, "too-many-ops") ? probesIn([whole]) : [];
      if (probes.length === 0) throw error;
      const check = async (probe: TxnOp): Promise<void> =>
        throwIfVetoed(probe, await send(conditions, probe.do as Op<V, K>[], probe.else as Op<V, K>[], options));
      await Promise.all(probes.map(check));
      return send(conditions, withoutVetoes(success), withoutVetoes(failure), options);
    });
}
