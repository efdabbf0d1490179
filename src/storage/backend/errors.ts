import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { size } from "../../base/text/amounts.ts";

/**
 * A write failed, now or earlier: nothing more can be trusted to reach the store in order, so every
 * call fails until the store is closed and opened again (test/failure-catalogue.md: BW14,
 * BW15). `cause` is the first error.
 */
export class BackendFailedError extends EtcdError {
  constructor(cause: unknown) {
    super("backend-failed", GrpcCode.Unavailable, `backend: a write failed: ${textOf(cause)}`, { cause });
    this.name = "BackendFailedError";
  }
}

const FAULT_CODES: ReadonlySet<unknown> = new Set(["EIO", "ESTALE", "ETIMEDOUT", "ENOTCONN"]);
const READING_CALLS: ReadonlySet<unknown> = new Set(["read", "open", "stat", "fstat", "access", "scandir"]);
const CAUSES_MAX = 10;

/**
 * True if the error, or one of its causes, says that the device failed a read. That is no evidence
 * of damage: shared storage fails this way for a moment, and on all members concurrently.
 */
export function isReadFault(error: unknown): boolean {
  let at = error;
  for (let i = 0; i < CAUSES_MAX && Error.isError(at); i += 1, at = at.cause) {
    const { code, syscall } = at as Error & { code?: unknown; syscall?: unknown };
    if (FAULT_CODES.has(code) && READING_CALLS.has(syscall)) return true;
  }
  return false;
}

/** A read failed. After {@link isReadFault}, a store of segments must be opened again. */
export class BackendReadError extends EtcdError {
  constructor(cause: unknown) {
    super("backend-read", GrpcCode.Unavailable, `backend: a read failed: ${textOf(cause)}`, { cause });
    this.name = "BackendReadError";
  }
}

/**
 * The store is damaged (found at open or by a read). It is a view of the log: rebuild it, never
 * repair it (test/failure-catalogue.md: BW17).
 */
export class BackendCorruptError extends EtcdError {
  constructor(cause: unknown) {
    super("backend-corrupt", GrpcCode.DataLoss, `backend: the store is damaged: ${textOf(cause)}`, { cause });
    this.name = "BackendCorruptError";
  }
}

/** There is too little disk space to rewrite a part of the store. The store stays usable. */
export class BackendSpaceError extends EtcdError {
  /** The free space with which it would succeed. */
  readonly neededBytes: number;

  constructor(neededBytes: number, freeBytes: number) {
    const amounts = `${size(neededBytes)} of free disk space, and has ${size(freeBytes)}`;
    super("no-disk-space", GrpcCode.ResourceExhausted, `holdfast: rewriting the store needs ${amounts}; free some space and retry`);
    this.name = "BackendSpaceError";
    this.neededBytes = neededBytes;
  }
}

/** A rewrite would close the store's open files, which may be the only copy of their rows. */
export class DeletedFileError extends EtcdError {
  constructor(name: string) {
    super("unavailable", GrpcCode.Unavailable, `holdfast: the store's file ${name} was deleted; retry after the repair`);
    this.name = "DeletedFileError";
  }
}

/** A call after `close`, or one that `close` overtook. */
export class BackendClosedError extends EtcdError {
  constructor() {
    super("backend-closed", GrpcCode.Unavailable, "backend: closed");
    this.name = "BackendClosedError";
  }
}

/** Another process (or another part of this one) uses the data directory, or that of the log. */
export class DataDirectoryLockedError extends EtcdError {
  readonly directory: string;

  constructor(directory: string, cause: unknown) {
    super("data-directory-locked", GrpcCode.FailedPrecondition, `the data directory is in use by another process (lock on ${directory})`, {
      cause,
    });
    this.name = "DataDirectoryLockedError";
    this.directory = directory;
  }
}

/** The directory lock was lost. The member must stop writing and acknowledge nothing more. */
export class DirectoryLostError extends EtcdError {
  readonly directory: string;

  constructor(directory: string, why: string) {
    super("directory-lost", GrpcCode.Unavailable, `another process may use the data by now: ${why} (lock on ${directory})`);
    this.name = "DirectoryLostError";
    this.directory = directory;
  }
}

/** LevelDB's own message is the innermost cause. */
function textOf(error: unknown): string {
  if (!Error.isError(error)) return String(error);
  return Error.isError(error.cause) ? error.cause.message : error.message;
}
