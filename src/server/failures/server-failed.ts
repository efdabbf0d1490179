import { EtcdError, GrpcCode } from "../../base/errors.ts";

/**
 * Why a member stopped by itself:
 * - "space", "descriptors": it ran out of disk space or file descriptors. It can restart from the
 *   same data once they are available.
 * - "storage": the disk or an fsync failed. A failed fsync is never retried.
 * - "invariant": a bug.
 * - "removed": it was removed from the cluster.
 * - "replaced": autopilot or a recovery replaced it. It can restart from the same directory.
 * - "state-lost": it lost acknowledged state and cannot be healed.
 * - "other-history": its data and the other members' have different histories.
 * - "duplicate": another process runs as this member.
 */
export type FailureReason =
  "space" | "descriptors" | "storage" | "invariant" | "removed" | "replaced" | "state-lost" | "other-history" | "duplicate";

export class ServerFailedError extends EtcdError {
  readonly failure: FailureReason;

  constructor(failure: FailureReason, message: string, options?: { cause?: unknown }) {
    super("server-failed", 14, message, options);
    this.name = "ServerFailedError";
    this.failure = failure;
  }
}

/** A recovery has replaced the whole cluster. */
export class SupersededError extends ServerFailedError {
  constructor(message: string) {
    super("replaced", message);
  }
}

/** What clients get after the failure "replaced", until the restart. They may retry at another member. */
export class RejoiningError extends EtcdError {
  constructor(options?: { cause?: unknown }) {
    const message =
      options?.cause instanceof SupersededError
        ? "holdfast: a recovery replaced this member's cluster; it is restarting in the new one"
        : "holdfast: autopilot replaced this member; it is restarting as a standby";
    super("rejoining", GrpcCode.Unavailable, message, options);
    this.name = "RejoiningError";
  }
}
