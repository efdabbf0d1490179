/**
 * The lessor's interface: leases, their attached keys and, on the leader only, their expiry.
 * `lessor.ts` implements it.
 */

import type { Slicer } from "../base/async/slicer.ts";
import type { Steps } from "../base/async/steps.ts";
import type { KeyString } from "../base/bytes/bytes.ts";
import type { LeaseId } from "../base/ids.ts";
import type { Approvals } from "./approvals.ts";
import type { CheckpointPolicy } from "./checkpoint.ts";

export interface LeaseCheckpointItem {
  readonly id: LeaseId;
  readonly remainingTtlSeconds: number;
}

export interface KeySpan {
  readonly from: KeyString;
  /** Exclusive. Undefined for the single key `from`. */
  readonly to: KeyString | undefined;
}

export interface LessorInterface {
  // -- replicated state: changed by the applier only, equal on every member --
  /**
   * Throws lease-ttl-too-large before lease-exists. Returns the granted TTL (raised to the
   * minimum). `nowMs` monotonic. Keys that already name the id are attached, unless `etcdRules`.
   */
  grant(id: LeaseId, ttlSeconds: number, nowMs: number, etcdRules?: boolean): number;
  exists(id: LeaseId): boolean;
  /** Keys attached, ascending; throws lease-not-found. */
  keysOf(id: LeaseId): readonly KeyString[];
  /** `keysOf` in steps, as of the first step. Much slower while {@link detaching}. */
  keysInSteps(id: LeaseId): Steps<readonly KeyString[]>;
  /** The number of attached keys; 0 for an unknown lease. */
  keyCountOf(id: LeaseId): number;
  /**
   * The attached keys, unordered and not copied: iterate synchronously. Empty for an unknown lease.
   */
  attachedKeys(id: LeaseId): Iterable<KeyString>;
  /** Removes the lease and all its attachments. */
  revoke(id: LeaseId): void;
  /** Removes only the lease. The caller detaches its deleted keys with `detachGone`. */
  drop(id: LeaseId): void;
  /**
   * Detaches, in slices, the keys for which `isGone` is true. They all count as detached as soon as
   * this is called. The applier must start nothing else until the promise resolves.
   */
  detachGone(keys: Iterable<KeyString>, isGone: (key: KeyString) => boolean, slicer: Slicer): Promise<void>;
  /** Defined while `detachGone` is running. */
  readonly detaching: Promise<void> | undefined;
  /** Moves `key` to `id`; NO_LEASE detaches. */
  attach(key: KeyString, id: LeaseId): void;
  leaseOf(key: KeyString): LeaseId;
  /** Records the leader's view of the remaining time; 0 clears it. Unknown ids are ignored. */
  checkpoint(item: LeaseCheckpointItem, nowMs: number): void;
  grantedTtl(id: LeaseId): number | undefined;
  /** All ids: on a primary soonest expiry first, else ascending. */
  ids(): readonly LeaseId[];
  /** `ids` in steps, as of the first step. */
  idsInSteps(): Steps<readonly LeaseId[]>;
  /** For an iteration that may pause. Leases granted or revoked meanwhile may or may not appear. */
  unorderedIds(): Iterable<LeaseId>;
  /** The lease's permission cache. Undefined if it has too few keys to need one. */
  approvalsOf(id: LeaseId): Approvals | undefined;
  readonly size: number;

  // -- deadlines, in Unix milliseconds: replicated too --
  readonly deadlineCount: number;
  /** The stored deadline, or else the one in the ID. Undefined for an ordinary or unknown lease. */
  deadlineMs(id: LeaseId): number | undefined;
  storedDeadlineMs(id: LeaseId): number | undefined;
  /** Throws lease-not-found. */
  storeDeadline(id: LeaseId, deadlineMs: number | undefined): void;
  /** Returns the leases that had one. */
  dropStoredDeadlines(): LeaseId[];
  /** False if `overdueIn` would find nothing. It takes constant time. */
  mayHaveOverdue(wallMs: number): boolean;
  /** Up to `limit` leases with a key in these ranges whose deadline is at or before that time. */
  overdueIn(ranges: Iterable<KeySpan>, wallMs: number, limit: number): Steps<LeaseId[]>;

  // -- the leader's clock --
  readonly primary: boolean;
  /**
   * Every lease restarts at its full (or checkpointed) TTL + `electionMs`. With `resumes`, the time
   * since a checkpoint was applied counts too. From 1000 leases on, expiries are spread to at most
   * 750 a second.
   */
  promote(nowMs: number, electionMs: number, options?: { resumes?: boolean }): void;
  demote(): void;
  /** The leader could not serve keep-alives for this much of the time up to the next `nowMs`. */
  stalled(milliseconds: number): void;
  /**
   * Shortens the countdown of deadline leases to what is left at that Unix time, except where a
   * keep-alive is about to move the deadline.
   */
  applyDeadlines(wallMs: number, nowMs: number, isRenewing: (id: LeaseId) => boolean): void;
  /**
   * `expired`: past its deadline, not yet revoked: the caller waits for the revoke and returns TTL
   * 0. `checkpointed`: a checkpoint must be cleared through the log first. A lease whose ID
   * holds its deadline is not extended, and reports its remaining TTL.
   */
  renew(
    id: LeaseId,
    nowMs: number,
  ): { outcome: "renewed"; ttlSeconds: number; checkpointed: boolean } | { outcome: "unknown" | "expired" | "not-primary" };
  /** Whole seconds left, truncated; undefined when unknown or not primary. */
  remainingTtl(id: LeaseId, nowMs: number): number | undefined;
  /**
   * Leases due at `nowMs`, earliest first, at most `limit`; each is offered again only after
   * `retryMs`. Empty unless primary.
   */
  expired(nowMs: number, limit: number, retryMs: number): LeaseId[];
  /** At most `limit` checkpoints to replicate now. Successive calls visit all leases in turn. */
  checkpointsDue(nowMs: number, policy: CheckpointPolicy, limit: number): LeaseCheckpointItem[];
}
