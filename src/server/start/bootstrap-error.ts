import { EtcdError, GrpcCode } from "../../base/errors.ts";

/**
 * The configuration does not fit the data directory or the running cluster. The process must not
 * start; nothing was changed.
 */
export class BootstrapError extends EtcdError {
  constructor(message: string, options?: { cause?: unknown }) {
    super("bootstrap", GrpcCode.FailedPrecondition, message, options);
    this.name = "BootstrapError";
  }
}

/**
 * The WAL or the store is damaged, and the member cannot be healed. The message says what is wrong
 * and what to do. Nothing was changed.
 */
export class DataDamagedError extends EtcdError {
  constructor(message: string, options?: { cause?: unknown }) {
    super("data-damaged", GrpcCode.DataLoss, message, options);
    this.name = "DataDamagedError";
  }
}

const DAMAGE: ReadonlySet<string> = new Set([
  "data-damaged",
  "wal-corrupt",
  "backend-corrupt",
  "backend-broken",
  "row-corrupt",
  "corrupt-lease-row",
  "corrupt-auth-row",
  "snapshot-swap",
]);

/** True for corrupt data, as opposed to I/O errors and configuration errors. */
export function isDamage(error: unknown): error is EtcdError {
  return EtcdError.is(error) && DAMAGE.has(error.reason);
}
