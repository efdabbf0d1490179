/**
 * Decides when one replica of a pair may take over, and what heartbeats record about the pair.
 * These are pure functions. A pair is a cluster of two replicas with failover and lasting disks.
 *
 * The promise: while both vote, the loss of either loses no acknowledged write, and at most one of
 * them acknowledges writes or linearizable reads.
 *
 * Every quorum of two voters contains both. Each therefore has all committed entries, and neither
 * commits, confirms a read or renews a lease without the other. A takeover is a membership change
 * that the cluster record approves in place of the missing voter:
 * 1. A voter in term T, which has no leader, claims term T + 1 by a compare-and-swap.
 * 2. It appends the other's demotion in that term, and commits its whole log (forced-demotion.ts).
 * 3. It elects itself. The other returns as a learner, and autopilot gives it its vote back.
 * After step 2, Raft rejects the other's messages by their term. No step depends on a clock.
 *
 * Invariants:
 * 1. A replica takes over only if it has been in every quorum since its applied index. Being a voter
 *    there is not enough: the state must list it as `complete` (server/state/in-sync-list.ts).
 * 2. A replica claims only if its log reaches the recorded position, or the claim there is its own.
 *    The other's log cannot reach a claimed term before it has the demotion, or the claim is void.
 * 3. A claim is void once its replica's term or log has changed. Any election changes the term.
 * 4. A heartbeat keeps a claim until its writer has applied an entry of the claimed term or a later
 *    one. It records a new position only if its writer has applied all committed entries.
 * 5. One replica of a pair never founds a generation by itself (recovery-step.ts). It takes over,
 *    or waits for the other replica.
 *
 * They assume that only members change the record, and that no disk loses what it has fsynced.
 * Invariant 2 also stops a disk that was rolled back to before the last heartbeat.
 */
import type { LogIndex, MemberId, Term } from "../../../base/ids.ts";
import { type InSyncChange, idsOf } from "../../../server/state/in-sync-list.ts";
import { isSameCluster } from "./generation.ts";
import type { ClusterRecord, RecordedPair } from "./record.ts";

export interface TakeoverFacts {
  readonly record: ClusterRecord | undefined;
  readonly cluster: string;
  readonly self: string;
  readonly peer: string;
  readonly last: { readonly term: Term; readonly index: LogIndex };
}

/** Why this voter must not claim the next term. */
export function whyNoTakeover({ record, cluster, self, peer, last }: TakeoverFacts): string | undefined {
  if (record === undefined || !isSameCluster(record.generation.cluster, cluster)) return "the cluster record does not name this cluster";
  if (record.offer !== undefined) return "an operator has ordered a recovery";
  const { pair } = record;
  if (pair === undefined || ![self, peer].every((id) => pair.members.includes(id))) return "the cluster record does not list this pair";
  const reaches = last.term > pair.term || (last.term === pair.term && last.index >= pair.index);
  return reaches || pair.claimant === self ? undefined : "the other replica has continued alone";
}

/** `term` is the claimant's current one. The claim also withdraws a clean stop. */
export function withClaim(record: ClusterRecord, claimant: string, term: Term): ClusterRecord {
  const { members } = record.pair as RecordedPair;
  return { ...record, pair: { members, claimant, term: term + 1, index: 0 }, stop: undefined, isReleased: undefined };
}

export interface WriterFacts {
  /** Undefined unless the cluster has two members, and both are set up for a takeover. */
  readonly members: readonly string[] | undefined;
  readonly applied: { readonly term: Term; readonly index: LogIndex };
  /** It has applied all that was committed when it read the record. */
  readonly isCaughtUp: boolean;
}

/** The field `pair` of the next heartbeat. */
export function nextPair(previous: RecordedPair | undefined, { members, applied, isCaughtUp }: WriterFacts): RecordedPair | undefined {
  if (previous?.claimant !== undefined && applied.term < previous.term) return previous;
  if (members === undefined) return undefined;
  return isCaughtUp ? { members, ...applied } : previous;
}

export interface LeaderFacts {
  /** As the leader has applied it. */
  readonly confState: { readonly voters: readonly MemberId[]; readonly votersOutgoing: readonly MemberId[] };
  readonly list: InSyncChange | undefined;
  /** It has proposed a list in its term. */
  readonly hasProposed: boolean;
  readonly isTransferring: boolean;
}

/**
 * The list that a leader proposes: `change`, with the complete voters if there are two. They must
 * enter the log in this event-loop iteration, which a leadership transfer would prevent.
 *
 * A member of 0.10.0 keeps only what the last list has. So each list repeats them, and each leader
 * proposes one.
 */
export function withCompleteVoters(change: InSyncChange | undefined, leader: LeaderFacts): InSyncChange | undefined {
  const { confState, list, hasProposed, isTransferring } = leader;
  const complete = idsOf(confState.voters);
  if (complete.length !== 2 || confState.votersOutgoing.length > 0) return change;
  if (isTransferring) return undefined;
  const isStored = hasProposed && complete.join() === list?.complete?.join();
  const lists = change ?? (isStored ? undefined : list);
  return lists && { listed: lists.listed, awaited: lists.awaited, complete };
}
