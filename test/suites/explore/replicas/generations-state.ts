/** The state of the model in generations.ts, and its invariants, which call no production code. */

import type { Generation } from "../../../../src/add-ons/recovery/protocol/generation.ts";
import type { ClusterRecord } from "../../../../src/add-ons/recovery/protocol/record.ts";
import type { LogIndex, Term } from "../../../../src/base/ids.ts";

/** In ticks, like all durations of the model. It outlasts two recoveries. */
export const VOLUME_TIMEOUT = 5;

/** The ends of logs, oldest first. The second is a deposed leader's, which was never committed. */
export const LOGS = [
  { term: 1, index: 1 },
  { term: 1, index: 3 },
  { term: 2, index: 2 },
  { term: 2, index: 3 },
] as { term: Term; index: LogIndex }[];

export interface GenerationsBounds {
  readonly mode: "manual" | "failover";
  /** One with a `log` is a voter of cluster 0, or of the unrelated cluster 1. */
  readonly machines: readonly (Partial<Pick<Replica, "process" | "log" | "lacksBucket" | "isCutOff" | "closedEarly">> & {
    readonly lease?: number;
    readonly isUnrelated?: boolean;
  })[];
  /** The log at which the backup ends. */
  readonly backup?: number;
  readonly bootstrap?: boolean;
  /** The cluster has stopped with a failed upload, and only the last of `LOGS` has all writes. */
  readonly stop?: "recorded" | "unrecorded";
  /** The log at which an earlier leader was cut off, and recorded its own stop. */
  readonly outdatedStop?: number;
  readonly faults: readonly Fault[];
  /** Of all kinds together. Repairs do not count. */
  readonly faultsMax: number;
}

export type Fault = "crash" | "pause" | "disk" | "partition" | "bucket" | "timeout" | "delay" | "survey" | "deletion" | "rollback";

export interface Replica {
  readonly at: number;
  readonly process: "running" | "paused" | "down" | "starting";
  /** The replicas that are cut off reach only each other. */
  readonly isCutOff: boolean;
  readonly lacksBucket: boolean;
  readonly generation: Generation | undefined;
  readonly successor: Generation | undefined;
  readonly claim: Generation | undefined;
  /** A position in `LOGS`. */
  readonly log: number;
  readonly closedEarly: boolean;
  readonly leaseLeft: number;
  /** The time since it first read the current version of the record. */
  readonly stale: number | undefined;
  readonly write: Write | undefined;
}

/** A compare-and-swap in flight. The next version of the record cancels it. */
export interface Write {
  readonly record: ClusterRecord;
  readonly leaseLeft: number;
  /** The clusters that a claim really replaces. Undefined for a heartbeat. */
  readonly ancestors?: readonly number[];
}

export interface State {
  readonly replicas: readonly Replica[];
  /** A cluster's ID is its position. */
  readonly clusters: readonly { readonly ancestors: readonly number[]; readonly voters: readonly number[] }[];
  readonly record: ClusterRecord | undefined;
  readonly backup: Source;
  /** The writes whose senders no longer wait for a response. */
  readonly late: readonly Write[];
  /** The clusters that have completed a heartbeat since the last tick. */
  readonly renewed: readonly number[];
  /** The clusters whose successor has written the record since its last deletion or rollback. */
  readonly fenced: readonly number[];
  /** At the last tick, the record's holder had a quorum, the bucket, and time for a heartbeat. */
  readonly wasHealthy: boolean;
  readonly wasRecordLost: boolean;
  /** How long a recovery must still wait for the writes that a stop has not uploaded. */
  readonly volumeWait: number;
  readonly faults: number;
}

export interface Source {
  readonly cluster: number;
  readonly log: number;
}

export function clusterOf(owner: { readonly generation: Generation | undefined } | undefined): number {
  return Number(owner?.generation?.cluster ?? -1);
}

export function descends({ clusters }: State, later: number, earlier: number): boolean {
  return clusters[later]?.ancestors.includes(earlier) === true;
}

export function reachedBy({ replicas }: State, { isCutOff }: Replica): Replica[] {
  return replicas.filter((one) => one.process === "running" && one.isCutOff === isCutOff);
}

/** Stands in for Raft: a connected majority has a leader. Empty if `member` is not part of one. */
export function quorumOf(state: State, member: Replica): Replica[] {
  if (member.generation === undefined) return [];
  const peers = reachedBy(state, member).filter(
    (one) => one.generation?.cluster === member.generation?.cluster && one.successor === undefined,
  );
  return peers.includes(member) && 2 * peers.length > state.clusters[clusterOf(member)]!.voters.length ? peers : [];
}

export function hasQuorum(state: State, member: Replica): boolean {
  return quorumOf(state, member).length > 0;
}

export function servingIn(state: State, { mode }: GenerationsBounds): Replica[] {
  return state.replicas.filter((one) => (mode === "manual" || one.leaseLeft > 0) && hasQuorum(state, one));
}

/** The record's holder, or the latest of its successors that one of `heard` knows of. */
export function latestCluster(state: State, heard: readonly Replica[]): number {
  const known = heard.flatMap((one) => [clusterOf(one), clusterOf({ generation: one.successor })]);
  return Math.max(clusterOf(state.record), ...known.filter((one) => descends(state, one, clusterOf(state.record))));
}

/** Invariants 1 and 3. */
export function breachOfWrite(state: State, { record, ancestors }: Write): string | undefined {
  if (state.fenced.includes(clusterOf(record))) return "a replaced cluster writes the record";
  // After the loss of a record, its holder may be a cluster that was already replaced.
  const isRepair = ancestors === undefined && descends(state, clusterOf(record), clusterOf(state.record));
  const isHolder = state.record === undefined || clusterOf(record) === clusterOf(state.record);
  if (ancestors === undefined && !isRepair && !isHolder) return "an unrelated cluster takes the record";
  return state.wasHealthy && !isRepair && clusterOf(record) !== clusterOf(state.record) ? "a healthy cluster loses the record" : undefined;
}

/** Invariant 2. A lease counts even without a quorum, because a write may already be committed. */
export function breachOfLeases({ replicas, wasRecordLost }: State): string | undefined {
  const holders = replicas.filter((one) => one.leaseLeft > 0).map((one) => (one.claim ?? one.generation)?.cluster);
  return !wasRecordLost && holders.some((one) => one !== holders[0]) ? "two generations may serve concurrently" : undefined;
}

/** Invariants 4 and 5, and the wait for slow volumes. */
export function breachOfClaim(state: State, bounds: GenerationsBounds, heard: readonly Replica[], source: Source): string | undefined {
  const survivors = heard.filter((one) => one.generation !== undefined);
  if (heard.some((one) => hasQuorum(state, one) || one.claim !== undefined)) return "a recovery ignores a quorum or a founder";
  if (state.replicas.some((one) => one.process === "starting")) return "a recovery ignores a starting process";
  if (bounds.mode === "manual" || survivors.length === 0) {
    if (survivors.some((one) => clusterOf(one) === latestCluster(state, heard))) return "a restore replaces a survivor's cluster";
    if (bounds.mode === "manual" && state.record!.offer === undefined) return "a restore lacks proof";
    if (bounds.bootstrap === false || 2 * heard.length <= state.record!.size) return "a restore lacks bootstrap or a majority";
  }
  const isCovered = ({ cluster, log }: Source): boolean =>
    cluster === source.cluster ? log <= source.log : descends(state, source.cluster, cluster);
  if (![state.backup, ...survivors.map(sourceOf)].every(isCovered)) return "a recovery omits the newest reachable state";
  const knowsOfStop = bounds.stop === "recorded" || survivors.length > 0;
  return knowsOfStop && state.volumeWait > 0 && source.log < LOGS.length - 1 ? "a recovery does not wait for a slow volume" : undefined;
}

export function sourceOf(replica: Replica): Source {
  return { cluster: clusterOf(replica), log: replica.log };
}

/** Invariant 7, for a replica that has just compared its generation with those of `others`. */
export function breachOfComparison(state: State, replica: Replica, others: readonly (Generation | undefined)[]): string | undefined {
  const isReplaced = others.some((generation) => descends(state, clusterOf({ generation }), clusterOf(replica)));
  return isReplaced && replica.successor === undefined ? "a member continues after it has seen its successor" : undefined;
}
