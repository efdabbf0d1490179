/**
 * The invariants of generations (docs/internals/adr/0019-generations.md). A replica asserts its
 * part of 1 to 6. The assertions compare its own decision with what it had read, so they hold
 * whatever the bucket and the peers have responded.
 *
 * 1. One successor. Each version of the record is replaced at most once, and a replaced cluster
 *    never writes it again.
 * 2. With failover, two generations never serve concurrently. A member accepts a request, and
 *    acknowledges a write, only within a lease. Each version promises at least the rest of the
 *    previous one's lease. The next generation starts only after the lease of the version that it
 *    replaced. in-sync-step.ts covers `pauseWithoutBucket: false`.
 * 3. A cluster that has a quorum and reaches its bucket is never replaced, except by an operator's
 *    return to a snapshot or a point in time. One member that reaches the bucket is enough. A
 *    quorum that has only just returned is safe from its first heartbeat on.
 * 4. A stale heartbeat is never sufficient. The cluster's credentials may have expired. A
 *    responding quorum vetoes a recovery. So does a process that is starting, or a member that is
 *    no replica. A proxy's status is no such response. A restore also needs `bootstrap`, and more
 *    than half of the recorded size or of the founders.
 * 5. A recovery takes the newest reachable state, by generation and then log position. A survivor's
 *    uncommitted entries count, because the leader may have acknowledged them.
 * 6. Revisions and terms rise, by a billion and a million past the greatest known ones.
 * 7. A superseded member never serves its data again, and never deletes it.
 *
 * Invariants 1 to 3 assume that only members change the record.
 */
import { assert } from "../../../base/assert.ts";
import type { LogIndex, Revision, Term } from "../../../base/ids.ts";
import type { InSyncChange, InSyncList } from "../../../server/state/in-sync-list.ts";
import { isSameCluster, replaces } from "./generation.ts";
import { type ClusterRecord, leaseLeftMs } from "./record.ts";
import type { Survey } from "./recovery-step.ts";

interface Read {
  readonly record: ClusterRecord | undefined;
  readonly staleMs: number;
}

/** 1 and 2. */
export function assertSafeHeartbeat(
  { record, staleMs }: Read,
  { generation, leaseMs }: Pick<ClusterRecord, "generation" | "leaseMs">,
): void {
  if (record === undefined) return;
  assert(!replaces(record.generation, generation.cluster), "a replaced cluster writes the cluster record", { cluster: generation.cluster });
  const facts = { leaseMs, previous: record.leaseMs, staleMs };
  assert(leaseMs >= record.leaseMs - staleMs, "a heartbeat shortens the previous lease", facts);
}

/** 3 and 4. An operator's return to an earlier state replaces a running cluster, and is exempt. */
export function assertClusterIsGone(read: Read | undefined, { replicas, doubt }: Survey): void {
  const facts = { staleMs: read?.staleMs, leaseMs: read?.record?.leaseMs };
  assert(read?.record === undefined || leaseLeftMs(read.record, read.staleMs) <= 0, "a recovery begins within the lease", facts);
  assert(!replicas.some(({ hasLeader }) => hasLeader), "a recovery replaces a cluster that has a quorum");
  assert(doubt === undefined, "a recovery begins beside a process that may have data", { doubt });
}

/** 5. */
export function assertWholeLogApplied(appliedIndex: LogIndex, lastIndex: LogIndex): void {
  assert(appliedIndex >= lastIndex, "a recovery omits the end of the survivor's log", { appliedIndex, lastIndex });
}

/** 6, for the claim. */
export function assertNumbersRise(
  { revision, term }: { readonly revision: Revision; readonly term: Term },
  read: Read | undefined,
  { replicas }: Survey,
): void {
  const known = [read?.record, ...replicas.map(({ data }) => data && { revision: data.revision, term: data.currentTerm })];
  const rises = known.every((one) => one === undefined || (revision > one.revision && term > one.term));
  assert(rises, "a claim does not raise the revision and the term", { revision, term });
}

interface Founded {
  readonly cluster: string;
  readonly revision: Revision;
}

/** 1 and 6, for the new store. */
export function assertFoundedAsClaimed(founded: Founded, claimed: Founded): void {
  assert(isSameCluster(founded.cluster, claimed.cluster), "a recovery has founded another cluster than it claimed", { ...founded });
  assert(founded.revision >= claimed.revision, "a recovered store is below its claimed revision", {
    ...founded,
    claimed: claimed.revision,
  });
}

/** Invariants 1 and 2 of in-sync-step.ts. */
export function assertSafeListChange(list: InSyncList | undefined, { listed, awaited }: InSyncChange, recordedIndex: LogIndex): void {
  const facts = { list: JSON.stringify(list), listed: listed.join(), awaited: awaited?.join(), recordedIndex };
  const mayBeRecorded = (recordedIndex < (list?.index ?? 0) ? list?.awaited : list?.listed) ?? [];
  assert(
    [...mayBeRecorded, ...listed].every((id) => awaited?.includes(id)),
    "writes no longer wait for a replica that the record may list",
    facts,
  );
  assert(
    listed.every((id) => list?.awaited?.includes(id)),
    "a replica is listed before writes wait for it",
    facts,
  );
}
