import { EtcdError } from "../base/errors.ts";

/**
 * Why a member ended by itself: "space", "descriptors": something could not be written for want of space, or opened for want of file descriptors, so that another life of
 * it may go on from the same data when there is some again; "storage": the disk failed, or a sync of it, which is never tried again; "invariant": a bug; "removed": from the cluster.
 * "state-lost": it lost acknowledged state and cannot be healed. "other-history": its data and the
 * other members' have different histories. "duplicate": another process runs as this member.
 */
export type FailureReason = "space" | "descriptors" | "storage" | "invariant" | "removed" | "state-lost" | "other-history" | "duplicate";

export class ServerFailedError extends EtcdError {
  readonly failure: FailureReason;

  constructor(failure: FailureReason, message: string, options?: { cause?: unknown }) {
    super("server-failed", 14, message, options);
    this.name = "ServerFailedError";
    this.failure = failure;
  }
}
