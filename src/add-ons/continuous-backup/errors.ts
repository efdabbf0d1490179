import { EtcdError, GrpcCode } from "../../base/errors.ts";

/** A request to the bucket failed. It says nothing about the archive's contents. */
export class BucketError extends EtcdError {
  constructor(message: string, options?: { cause?: unknown }) {
    super("backup-bucket", GrpcCode.Unavailable, message, options);
    this.name = "BucketError";
  }
}

/** An object of the archive is missing, truncated or altered. */
export class DamagedObjectError extends EtcdError {
  /** Relative to the archive's URL. */
  readonly path: string;

  constructor(path: string, problem: string, options?: { cause?: unknown }) {
    super("backup-damaged", GrpcCode.DataLoss, `${path} ${problem}`, options);
    this.name = "DamagedObjectError";
    this.path = path;
  }
}

/** The archive cannot serve the request, for example a revision that it does not have. */
export class ArchiveError extends EtcdError {
  constructor(message: string, options?: { cause?: unknown }) {
    super("backup-archive", GrpcCode.FailedPrecondition, message, options);
    this.name = "ArchiveError";
  }
}

export function messageOf(error: unknown): string {
  // Node reports a failed connection to several addresses with an empty message.
  if (error instanceof AggregateError && error.message === "") return messageOf(error.errors[0]);
  return Error.isError(error) ? error.message : String(error);
}

/** For an error of the AWS SDK. Undefined if the server has not responded. */
export function httpStatusOf(error: unknown): number | undefined {
  return (error as { $metadata?: { httpStatusCode?: number } } | undefined)?.$metadata?.httpStatusCode;
}
