import { EtcdError, GrpcCode } from "../../base/errors.ts";

/** The snapshot is invalid, corrupt, truncated or not the announced one. None of it is used. */
export class SnapshotCorruptError extends EtcdError {
  constructor(problem: string) {
    super("snapshot-corrupt", GrpcCode.DataLoss, `snapshot rejected: ${problem}`);
    this.name = "SnapshotCorruptError";
  }
}

/** Another snapshot is being received or installed. The sender may retry. */
export class SnapshotBusyError extends EtcdError {
  constructor() {
    super("snapshot-busy", GrpcCode.Unavailable, "another snapshot is being received or installed");
    this.name = "SnapshotBusyError";
  }
}

/**
 * The store's directories are in a state that no crash explains. Nothing is changed, and an
 * operator must intervene.
 */
export class SnapshotSwapError extends EtcdError {
  constructor(problem: string) {
    super("snapshot-swap", GrpcCode.DataLoss, `cannot finish the installation of a snapshot: ${problem}`);
    this.name = "SnapshotSwapError";
  }
}

/** A copy kept compacted rows that the member can keep no longer. The reader may retry. */
export class CopyAbortedError extends EtcdError {
  constructor(why: string) {
    const message = `the snapshot was read too slowly while a compaction waited for its end: ${why}; try again`;
    super("copy-too-slow", GrpcCode.Aborted, message);
    this.name = "CopyAbortedError";
  }
}

/** A member that received a snapshot slowly blocked a compaction. The sender may retry. */
export class CopyTooSlowError extends EtcdError {
  constructor() {
    super("copy-too-slow", GrpcCode.Aborted, "the snapshot was read too slowly while a compaction waited for its end");
    this.name = "CopyTooSlowError";
  }
}

/**
 * There is not enough disk space for a received snapshot next to the current store. The sender may
 * retry.
 */
export class NoRoomError extends EtcdError {
  constructor({ neededBytes, freeBytes, cause }: { neededBytes?: number; freeBytes?: number; cause?: unknown }) {
    const numbers = neededBytes === undefined ? "" : `: ${neededBytes} bytes are needed, ${freeBytes} are free`;
    super("no-room-for-snapshot", GrpcCode.ResourceExhausted, `not enough disk space for a snapshot${numbers}`, { cause });
    this.name = "NoRoomError";
  }
}
