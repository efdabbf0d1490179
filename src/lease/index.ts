/** Leases, their attached keys and, on the leader, their expiry. */
export type { Approvals, KeyGuard } from "./approvals.ts";
export { type CheckpointPolicy, clearedCheckpoints, idleCheckpoints, periodicCheckpoints } from "./checkpoint.ts";
export {
  CorruptLeaseRowError,
  decodeLeaseRow,
  encodeLeaseRow,
  LEASE_ROWS,
  LEASE_TTL_SECONDS_MAX,
  type LeaseRow,
  leaseRowKey,
} from "./lease-row.ts";
export type { KeySpan, LeaseCheckpointItem, LessorInterface } from "./lessor.contract.ts";
export { Lessor, type LessorOptions, minimumTtlSeconds } from "./lessor.ts";
