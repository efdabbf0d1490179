/** How the scheduler and the memory pool classify a read. */
import type { BytePool, WorkKind } from "../../base/async/byte-pool.ts";
import { EtcdError } from "../../base/errors.ts";
import type { AnyRead, MvccStore } from "../../mvcc/index.ts";

export function costOfRead({ estimates }: MvccStore, request: AnyRead): number {
  return unlessClosed(() => estimates.cost(request)) ?? estimates.scannedKeys(request);
}

export function kindOf(request: AnyRead): WorkKind {
  if (!("compare" in request)) return request.rangeEnd.length === 0 ? "value" : "list";
  return [...request.success, ...request.failure].every((op) => op.requestRange?.rangeEnd.length === 0) ? "value" : "list";
}

/** For a response of `bytes` that is in memory as a whole. */
export function poolKindOf(pool: Pick<BytePool, "listKind">, request: AnyRead, bytes: number): WorkKind {
  return kindOf(request) === "value" ? "value" : pool.listKind(bytes);
}

/** While a snapshot replaces the store, only `ServiceCore.reading` can wait for the new one. */
export function unlessClosed<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (EtcdError.is(error) && error.reason === "backend-closed") return undefined;
    throw error;
  }
}
