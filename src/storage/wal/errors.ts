import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { LogIndex } from "../../base/ids.ts";

/** The kind of corruption that makes a log unusable. */
export type WalDamage =
  /** The checksum of a record does not match, although the record had been fsynced. */
  | "damaged-record"
  /** An intact record is at the wrong position (a misdirected or stale write). */
  | "misplaced-record"
  /** The head of a segment is unreadable or contradicts the file's name. */
  | "damaged-head"
  /** A required segment is missing. */
  | "missing-segment"
  /** A segment is shorter than its preallocated size, and ends in the middle of its records. */
  | "truncated-segment"
  /**
   * The checksums match, but the contents violate an invariant of the log: there is a gap, or the
   * term or commit index decreases.
   */
  | "inconsistent";

/**
 * The log has lost, or may have lost, data that it had reported as durable. The files are left
 * unchanged. A member with such a log must not vote or acknowledge anything. Replace the member
 * (remove it, then add it with an empty data directory) or restore it from a backup.
 */
export class WalCorruptError extends EtcdError {
  readonly damage: WalDamage;
  /** File name without the directory. */
  readonly segment: string;
  /** Byte offset in the segment. */
  readonly offset: number;
  /** The log is intact up to this index. */
  readonly lastGoodIndex: LogIndex;

  constructor(facts: { damage: WalDamage; segment: string; offset: number; lastGoodIndex: LogIndex; what: string }) {
    super(
      "wal-corrupt",
      GrpcCode.DataLoss,
      `wal: ${facts.damage} in ${facts.segment} at offset ${facts.offset}: ${facts.what}; the log is readable up to index ${facts.lastGoodIndex}; nothing was changed`,
    );
    this.name = "WalCorruptError";
    this.damage = facts.damage;
    this.segment = facts.segment;
    this.offset = facts.offset;
    this.lastGoodIndex = facts.lastGoodIndex;
  }
}

/**
 * The log has a newer format than this version supports. This is not corruption, so the log must
 * not be moved aside or recreated.
 */
export class WalVersionError extends EtcdError {
  constructor(segment: string, version: number) {
    super(
      "wal-version",
      GrpcCode.FailedPrecondition,
      `wal: ${segment} has the format HFW${version}, so a later version of holdfast has written it; nothing was changed: run that version`,
    );
    this.name = "WalVersionError";
  }
}

/** There is no log in the directory (no directory, or no segment in it). */
export class WalMissingError extends EtcdError {
  readonly directory: string;

  constructor(directory: string) {
    super("wal-missing", GrpcCode.NotFound, `wal: no log in ${directory}`);
    this.name = "WalMissingError";
    this.directory = directory;
  }
}

/** `Wal.create` found an existing log. */
export class WalExistsError extends EtcdError {
  readonly directory: string;

  constructor(directory: string) {
    super("wal-exists", GrpcCode.AlreadyExists, `wal: ${directory} already holds a log`);
    this.name = "WalExistsError";
    this.directory = directory;
  }
}

/**
 * A write or fsync failed, and the owner must stop the member. The WAL never retries: the kernel
 * may have dropped the dirty pages, so a second fsync could succeed without persisting them.
 * `cause` is the system error.
 */
export class WalFailedError extends EtcdError {
  constructor(cause: unknown) {
    super("wal-failed", GrpcCode.Unavailable, `wal: ${Error.isError(cause) ? cause.message : String(cause)}`, { cause });
    this.name = "WalFailedError";
  }
}

/** `append` was called after `close`. */
export class WalClosedError extends EtcdError {
  constructor() {
    super("wal-closed", GrpcCode.Unavailable, "wal: closed");
    this.name = "WalClosedError";
  }
}
