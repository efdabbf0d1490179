import { RpcError } from "../api/index.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";

/**
 * A stored row is missing, or not what was written: its checksum, its position or its encoding is
 * wrong. The state of this member can no longer be trusted; the server treats it as corruption of
 * the store and never serves from it (test/failure-catalogue.md: BW13, BW16).
 */
export class RowCorruptError extends EtcdError {
  readonly main: number;
  readonly sub: number;

  constructor(facts: { main: number; sub: number; problem: string }) {
    super("row-corrupt", GrpcCode.DataLoss, `mvcc: stored row ${facts.main}/${facts.sub} ${facts.problem}`);
    this.name = "RowCorruptError";
    this.main = facts.main;
    this.sub = facts.sub;
  }
}

/**
 * This member could not execute a valid committed request because a row is unreadable. Other
 * members may have executed it, so the local state is stale or half changed, and the instance must
 * stop. This is deliberately not an EtcdError, so that no caller treats it as a response and
 * continues.
 */
export class ExecutionFailedError extends Error {
  constructor(cause: unknown) {
    super(`a committed request cannot be executed: ${Error.isError(cause) ? cause.message : String(cause)}`, { cause });
    this.name = "ExecutionFailedError";
  }
}

/** Passes request rejections through and wraps every other error in ExecutionFailedError. */
export function executionError(error: unknown): unknown {
  return error instanceof RpcError ? error : new ExecutionFailedError(error);
}
