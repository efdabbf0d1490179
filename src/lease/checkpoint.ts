/** Decides when the leader replicates the remaining TTL of a lease. */
import type { Lease } from "./lease-clocks.ts";

/** The leader's view of one lease. */
export interface Countdown {
  /** At least the time that the last keep-alive still guarantees. Negative when that is over. */
  readonly leftMs: number;
  /** This leader has neither granted nor renewed the lease. */
  readonly isInherited: boolean;
  /** How long this member has been the leader. */
  readonly ledMs: number;
}

/** Returns the remaining seconds to replicate, 0 to clear the checkpoint, or undefined. */
export type CheckpointPolicy = (lease: Lease, countdown: Countdown) => number | undefined;

const INTERVAL_MS = 5 * 60_000;
/** A restart loses the time since the last checkpoint: at most this part of the leader's run. */
const LOST_SHARE = 1 / 20;

/** etcd's `LeaseCheckpoint` feature gate: every five minutes, while more than that is left. */
export const periodicCheckpoints: CheckpointPolicy = (lease, { leftMs }) =>
  leftMs > INTERVAL_MS && lease.storedMs - leftMs >= INTERVAL_MS ? secondsOf(leftMs) : undefined;

/**
 * Autopilot: checkpoints the leases that may be abandoned. Clients renew after a third of the TTL,
 * so under a stable leader their keep-alives do not touch the log. An inherited lease cannot wait
 * for half of its TTL, because no leader may last that long.
 */
export const idleCheckpoints: CheckpointPolicy = (lease, { leftMs, isInherited, ledMs }) => {
  if (lease.deadlineMs !== undefined) return undefined;
  const seconds = Math.min(secondsOf(leftMs), lease.ttlSeconds);
  const unstoredMs = lease.storedMs - seconds * 1000;
  const isDue =
    lease.remainingTtlSeconds === 0
      ? isInherited || lease.storedMs - leftMs >= Math.min(lease.storedMs / 2, INTERVAL_MS)
      : unstoredMs > Math.min(ledMs * LOST_SHARE, INTERVAL_MS);
  return isDue ? seconds : undefined;
};

/** An etcd leader without the feature gate obeys a checkpoint, but never clears it. */
export const clearedCheckpoints: CheckpointPolicy = (lease) => (lease.remainingTtlSeconds > 0 ? 0 : undefined);

/** Rounded up, so that a successor does not count less than is left. 0 means "no checkpoint". */
function secondsOf(leftMs: number): number {
  return Math.max(Math.ceil(leftMs / 1000), 1);
}
