/**
 * How the leader changes the list of in-sync replicas, and when a starting replica is ready. These
 * are pure functions. The list has two sets: heartbeats write the listed replicas into the record,
 * and writes wait for the awaited ones.
 *
 * Invariants (docs/internals/adr/0020-in-sync-replicas.md):
 * 1. Every replica that the record lists is awaited, and so is every replica in a write that may
 *    still take effect. A replica is listed only when it has the entry that made it awaited.
 * 2. The acknowledged writes that a listed replica lacks span at most 3 s. A failover takes the
 *    newest state, so it loses no more if a listed replica responds.
 * 3. Unless a listed replica saw the quorum loss, a failover waits for volumes or replacements.
 * 4. A failover never overlaps a cluster that serves on promises. A restore by empty replicas, also
 *    beside unlisted survivors, and an operator's command have only the guarantee of `auto`.
 * 5. No member holds a lease on a released record.
 * 6. A record that only some members read does not say that failover is active.
 * 7. Every recovery is reported. Its time, source and loss are a row of the new store.
 * 8. With promises, unlisted survivors recover exactly if the empty replicas could restore, apart
 *    from the waits for the lease and for the last writes.
 * 9. A new replica is ready only after it has written to the bucket, and while its latest read of
 *    the probe has succeeded. It repeats that read every second.
 *
 * An entry unlists a replica after about a second of lag or when its connection ends. It stays
 * awaited until a heartbeat has written that entry's list, even if it is no longer a member. A
 * heartbeat reads the record, then reads the list linearizably, and then swaps. So no list replaces
 * a later one. A member that applies its log too slowly repeats the record's list.
 *
 * With `pauseWithoutBucket: false`, a member also serves while all awaited replicas have promised
 * within the last 10 s. A replica promises in each response to a probe while it has a leader. The
 * 10 s are a constant, because members may have different leases, and a restart may change one. A
 * record with promises has `inSync` but not `failover`.
 */
import type { LogIndex } from "../../../base/ids.ts";
import type { InSyncChange, InSyncList } from "../../../server/state/in-sync-list.ts";
import type { ClusterRecord } from "./record.ts";

/** The acknowledged writes that a listed replica lacks span at most this time. */
export const LOSS_BOUND_MS = 3000;
/** How long members rely on a promise. It is no setting, so that all members agree on it. */
export const PROMISE_MS = 10_000;
/** How long a starting replica waits to be listed. It usually takes a second. */
const LISTING_MS = 5000;

export interface ReplicaProgress {
  readonly id: string;
  /** Its log has all entries up to this one, durably. */
  readonly match: LogIndex;
  /** It is disconnected, or so far behind that its removal must begin. */
  readonly isLagging: boolean;
  /** It runs with failover, has shown that it shares the record, and has kept up for a while. */
  readonly isEligible: boolean;
}

export interface InSyncFacts {
  /** No change of it may be pending. */
  readonly list: InSyncList | undefined;
  /** A heartbeat has written the list as of this index. */
  readonly recordedIndex: LogIndex;
  /** Without the bucket, a further replica could not be recorded, and could only stall writes. */
  readonly hasBucket: boolean;
  /** All members, including the leader. */
  readonly replicas: readonly ReplicaProgress[];
}

/** Undefined if the list stays as it is. */
export function inSyncStep({ list, recordedIndex, hasBucket, replicas }: InSyncFacts): InSyncChange | undefined {
  if (list === undefined) return { listed: [] };
  const mayBeRecorded = recordedIndex >= list.index ? list.listed : list.awaited;
  if (mayBeRecorded === undefined) return undefined;
  const isAwaited = ({ id }: ReplicaProgress): boolean => list.awaited?.includes(id) === true;
  const isListed = ({ id }: ReplicaProgress): boolean => list.listed.includes(id);
  const wanted = replicas.filter((one) => !one.isLagging && (isListed(one) || (one.isEligible && (hasBucket || isAwaited(one)))));
  const listed = idsOf(wanted.filter((one) => isListed(one) || (isAwaited(one) && one.match >= list.index)));
  const awaited = [...new Set([...mayBeRecorded, ...idsOf(wanted)])].sort();
  return listed.join() === list.listed.join() && awaited.join() === list.awaited?.join() ? undefined : { listed, awaited };
}

/** All awaited replicas have the log up to this index. A removed member counts as having none. */
export function syncedIndex(list: InSyncList | undefined, replicas: readonly Pick<ReplicaProgress, "id" | "match">[]): LogIndex {
  return Math.min(...(list?.awaited ?? []).map((id) => replicas.find((one) => one.id === id)?.match ?? 0));
}

/** Some members serve without the bucket, as long as the listed replicas promise not to claim. */
export function reliesOnPromises({ inSync, failover }: Pick<ClusterRecord, "inSync" | "failover">): boolean {
  return inSync !== undefined && !failover;
}

/** Whether a survivor may stop promising, which lets a failover begin. */
export function mayWithdraw(record: ClusterRecord, staleMs: number, sincePromiseMs: number): boolean {
  return reliesOnPromises(record) && staleMs >= record.leaseMs && Math.min(staleMs, sincePromiseMs) >= PROMISE_MS;
}

export interface StartFacts {
  /** No earlier process on its data directory has read the cluster record. */
  readonly isNew: boolean;
  /** The result of its last test write. "denied" means that the bucket rejects its settings. */
  readonly bucket: "pending" | "works" | "denied" | "unavailable";
  /** Some member has written a heartbeat within the lease. */
  readonly hasLease: boolean;
  /** The record has a list, which lacks this replica. */
  readonly isUnlisted: boolean;
  readonly waitedMs: number;
}

/**
 * What a starting replica still waits for. A deploy stops an old replica once this one is ready,
 * and writes then wait until some member has recorded that. Without the bucket, the deploy must
 * stall. A replica that returns with its data waits only if its own settings are at fault.
 */
export function startObstacle({ isNew, bucket, hasLease, isUnlisted, waitedMs }: StartFacts): "bucket" | "listing" | undefined {
  const isEarly = waitedMs < LISTING_MS;
  const mayBeDenied = hasLease && (bucket === "denied" || (bucket === "pending" && isEarly));
  if (isNew ? bucket !== "works" : mayBeDenied) return "bucket";
  return isUnlisted && isEarly ? "listing" : undefined;
}

function idsOf(replicas: readonly ReplicaProgress[]): string[] {
  return replicas.map(({ id }) => id).sort();
}
