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
