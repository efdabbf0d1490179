/**
 * Whether replicas without a quorum may found the next generation, and from which data. These are
 * pure functions. The compare-and-swap on the record then lets at most one replica do it.
 *
 * Its part of the invariants in invariants.ts and in-sync-step.ts:
 * - Only a record that has not changed for its whole lease is replaced.
 * - A responding quorum vetoes a recovery, whatever the record says.
 * - Without failover, only an operator recovers while data of the current generation survives.
 * - If members rely on promises, a failover needs an in-sync replica that has withdrawn its own.
 *   Other survivors recover only if the replicas without data could restore by themselves.
 * - Replicas without that data restore only on proof: the cluster had failover, or it has offered
 *   the record (`isOnOffer`). A silent cluster may be serving without its bucket.
 * - One replica of a pair does not fail over by itself. It takes over (pair-step.ts), or it may
 *   lack the writes that the other has acknowledged alone.
 * - The source is the newest state, by generation and then by log position.
 *
 * A listed survivor withdraws when the record has been stale for its lease since it lost its
 * leader, and when that time and the time since its last promise or its start are both at least
 * 10 s. It notes the record's version on disk, and then promises nothing until it holds a lease
 * again. The same holds if that write fails or the file is damaged. A failover needs a listed
 * survivor that has withdrawn for the version that the claim replaces. An expired promise is not
 * enough: the survivor could promise again while a claim is on its way, and the claiming replica
 * may be another one.
 *
 * The last replica to close writes into the record whether its upload succeeded. It cannot if the
 * bucket is down, so with failover the other replicas note on their disks that they closed earlier.
 * If the record or such a note shows that the last writes may be missing, a recovery waits for
 * `--recovery-volume-timeout`. A quorum that returns with its data does not wait.
 *
 * Without a listed survivor, the listed replicas may be serving on their promises. Empty replicas
 * restore beside them all the same, so an unlisted survivor must not block that restore.
 */
import type { LogIndex, Revision, Term } from "../../../base/ids.ts";
import { type Generation, isSameCluster, latestOf, rankIn } from "./generation.ts";
import { reliesOnPromises } from "./in-sync-step.ts";
import { type ClusterRecord, hasFailover, isOnOffer, leaseLeftMs } from "./record.ts";
import type { ReplicaData, ReplicaStatus } from "./status.ts";

/** One round of responses. */
export interface Survey {
  /** The replicas of this service that have responded, this one included. */
  readonly replicas: readonly ReplicaStatus[];
  /** Describes a process that responds and may have data, but has sent no status. */
  readonly doubt: string | undefined;
  /** The configured addresses that have not responded. */
  readonly silent: readonly string[];
}

export interface RecoveryPolicy {
  readonly failover: boolean;
  /** False: it takes no part in a restore. */
  readonly bootstrap: boolean;
  readonly ephemeral: boolean;
  /** The replicas of a first deployment. */
  readonly expect: number;
  readonly volumeTimeoutMs: number;
  /** The recovery command for this replica. */
  readonly command: string;
}

export interface Survivor extends ReplicaStatus {
  readonly generation: Generation;
  readonly data: ReplicaData;
}

/** The newest restorable point of the backup. */
export interface BackupPoint {
  readonly cluster: string;
  /** Undefined if the uploader's log no longer had the entry. */
  readonly term: Term | undefined;
  readonly index: LogIndex;
  readonly revision?: Revision;
}

/** How long a restore waits for replicas that are expected, but do not respond. */
export const ABSENT_MS = 30_000;
const NONE_LISTED = "no in-sync replica responds, and those may be serving without the bucket";

/** The replicas know better than a record that was rolled back. */
export function currentGeneration(recorded: Generation, { replicas }: Survey): Generation {
  const known = replicas.flatMap(({ generation, successor }) => [generation, successor]);
  return latestOf(recorded, known);
}

/** The replicas with data of `current` or of a generation that it replaces, newest first. */
export function survivorsOf(current: Generation, { replicas }: Survey): Survivor[] {
  const rank = ({ generation }: Survivor): number => rankIn(current, generation.cluster);
  return replicas
    .filter((one): one is Survivor => one.data !== undefined && rank(one as Survivor) >= 0)
    .sort((a, b) => rank(b) - rank(a) || b.data.term - a.data.term || b.data.index - a.data.index || byPreference(a, b));
}

/** The veto, which binds operators too. */
export function whyAlive({ replicas }: Survey): string | undefined {
  const alive = replicas.find(({ hasLeader, isFounding }) => hasLeader || isFounding);
  if (alive === undefined) return undefined;
  return alive.isFounding ? `${alive.name} is recovering the cluster` : `the cluster has a quorum, which ${alive.name} is part of`;
}

/** Why no automatic recovery may begin. This replica has seen the same `record` for `staleMs`. */
export function whyNotRecover(record: ClusterRecord, staleMs: number, survey: Survey, policy: RecoveryPolicy): string | undefined {
  const veto = whyAlive(survey) ?? survey.doubt;
  if (veto !== undefined) return veto;
  const current = currentGeneration(record.generation, survey);
  const all = survivorsOf(current, survey);
  const stranger = survey.replicas.find((one) => one.data !== undefined && !all.includes(one as Survivor));
  if (stranger !== undefined) return `${stranger.name} has data of a cluster that the cluster record does not know; see ${policy.command}`;
  const survivors = all.filter(({ generation }) => isSameCluster(generation.cluster, current.cluster));
  if (areQuorum(survivors)) return "a quorum of the voters responds, and has not elected a leader yet";
  if (survivors.length === 0 && !isOnOffer(record, policy.ephemeral) && !(policy.failover && hasFailover(record)))
    return `generation ${current.number} has not given its backup up, and may have later writes; ${quorumLossAdvice(policy)}`;
  if (awaitsOtherOfPair(record, survey, survivors))
    return `the other replica of the pair may have continued alone, and have later writes; ${quorumLossAdvice(policy)}`;
  const obstacle = whyNoFailover(record, survey, survivors, policy);
  // An unlisted survivor must neither block a restore nor count towards one.
  const restores = obstacle === NONE_LISTED && whyNotRestore(record, staleMs, survey, policy, countEmpty(survey)) === undefined;
  if (survivors.length > 0 && obstacle !== undefined && !restores)
    return `${policy.failover ? `${obstacle}; ` : ""}${quorumLossAdvice(policy)}`;
  const failsOver = obstacle === undefined && all.length > 0;
  const hasWithdrawn = listedSurvivors(record, survey).some(
    ({ withdrawnFor }) => withdrawnFor !== undefined && withdrawnFor === record.nonce,
  );
  const isLeased = all.length === 0 ? leaseLeftMs(record, staleMs) > 0 : staleMs < record.leaseMs;
  if (isLeased || (failsOver && reliesOnPromises(record) && !hasWithdrawn))
    return `generation ${current.number} may still run; a recovery begins when its heartbeat has stopped`;
  if (staleMs < policy.volumeTimeoutMs && record.offer === undefined) {
    const [waits, advice] = [`a recovery waits ${Math.round(policy.volumeTimeoutMs / 1000)} s for`, quorumLossAdvice(policy)];
    if (mayLackLastWrites(record, all))
      return `the replica that closed last may have the only copy of some writes, so ${waits} its volume; ${advice}`;
    const risk = failsOver ? whyAwaitVolumes(record, survey, all) : undefined;
    if (risk !== undefined) return `${risk}, so ${waits} the other volumes; ${advice}`;
  }
  return failsOver ? undefined : whyNotRestore(record, staleMs, survey, policy, survey.replicas.length);
}

/** The data of the responding replicas that the record lists as in sync. */
export function listedSurvivors({ inSync = [] }: ClusterRecord, { replicas }: Survey): ReplicaData[] {
  return replicas.flatMap(({ data }) => (data?.member !== undefined && inSync.includes(data.member) ? data : []));
}

/** An empty replica shows that a disk is gone, and after a clean stop the backup has all writes. */
function awaitsOtherOfPair({ pair, stop, offer }: ClusterRecord, survey: Survey, survivors: readonly Survivor[]): boolean {
  return pair !== undefined && survivors.length === 1 && countEmpty(survey) === 0 && stop !== "saved" && offer === undefined;
}

function whyNoFailover(record: ClusterRecord, survey: Survey, [newest]: readonly Survivor[], policy: RecoveryPolicy): string | undefined {
  if (!policy.failover || !hasFailover(record) || newest?.data.hasEarlierRelease === true) return "failover is not active";
  const mayServe = reliesOnPromises(record) && listedSurvivors(record, survey).length === 0;
  return mayServe ? NONE_LISTED : undefined;
}

/** The missing volumes may have more writes and just start slowly, unless they were replaced. */
function whyAwaitVolumes(record: ClusterRecord, survey: Survey, survivors: readonly Survivor[]): string | undefined {
  const listed = listedSurvivors(record, survey);
  if (record.inSync === undefined || listed.some(({ sawQuorumLoss }) => sawQuorumLoss === true)) return undefined;
  const replacements = countEmpty(survey);
  if (replacements > 0 && areQuorum(survivors, replacements)) return undefined;
  return listed.length === 0 ? "no in-sync replica responds" : "no in-sync replica was running when the quorum was lost";
}

export function quorumLossAdvice({ command }: Pick<RecoveryPolicy, "command">): string {
  return `if the missing replicas are gone for good, run: ${command}`;
}

function countEmpty({ replicas }: Survey): number {
  return replicas.filter(({ data }) => data === undefined).length;
}

function areQuorum(survivors: readonly Survivor[], replacements = 0): boolean {
  const voters = survivors[0]?.data.voters ?? [];
  return 2 * (voters.filter((id) => survivors.some(({ data }) => data.voter === id)).length + replacements) > voters.length;
}

/**
 * If the bucket was down at a full stop, only the replicas that closed earlier know of that stop.
 */
function mayLackLastWrites({ stop, term, index }: ClusterRecord, survivors: readonly Survivor[]): boolean {
  // An `unsaved` stop may be that of a leader that was cut off, while the majority served on.
  if (survivors[0]?.data.closedEarly === true) return stop !== "saved";
  return stop === "unsaved" && !survivors.some(({ data }) => data.index >= index && data.term >= term);
}

/**
 * A few new replicas that are cut off must not replace a cluster whose credentials have expired.
 * `counted` is the number of responding replicas that count towards the restore.
 */
function whyNotRestore(
  record: ClusterRecord,
  staleMs: number,
  survey: Survey,
  policy: RecoveryPolicy,
  counted: number,
): string | undefined {
  const { replicas, silent } = survey;
  if (!policy.bootstrap) return `no member of a cluster responds, and bootstrap is disabled; ${quorumLossAdvice(policy)}`;
  const needed = Math.floor(Math.min(policy.expect, record.size) / 2) + 1;
  if (counted < needed) return `a restore needs ${needed} replicas, and ${counted} respond; ${quorumLossAdvice(policy)}`;
  if (staleMs >= ABSENT_MS || (silent.length === 0 && replicas.length >= policy.expect)) return undefined;
  return `a restore waits up to ${ABSENT_MS / 1000} s for ${silent.join(", ") || "more replicas"}`;
}

/** The survivor with the newest state. Undefined if there is none, or the backup is newer. */
export function newestSurvivor(current: Generation, survey: Survey, backup: BackupPoint | undefined): Survivor | undefined {
  // A survivor without disk space yields to a backup that has all its applied revisions.
  const yields = ({ generation, data }: Survivor): boolean =>
    data.lacksSpace === true &&
    backup !== undefined &&
    isSameCluster(generation.cluster, backup.cluster) &&
    (backup.revision ?? 0) >= data.revision;
  const newest = survivorsOf(current, survey).find((one) => !yields(one));
  if (newest === undefined || backup === undefined) return newest;
  const lead = rankIn(current, newest.generation.cluster) - rankIn(current, backup.cluster);
  // The backup's point is committed. A log that is longer but has an earlier term lacks it.
  const { index, term, commit } = newest.data;
  const hasPoint = backup.term === undefined ? commit >= backup.index : index >= backup.index && term >= backup.term;
  return lead > 0 || (lead === 0 && hasPoint) ? newest : undefined;
}

/** The replica that downloads the backup. Several would only waste work. */
export function restorerIn({ replicas }: Survey): ReplicaStatus | undefined {
  return replicas.toSorted(byPreference)[0];
}

function byPreference(a: ReplicaStatus, b: ReplicaStatus): number {
  const first = (test: (one: ReplicaStatus) => boolean): number => Number(test(b)) - Number(test(a));
  return (
    first(({ data }) => data?.lacksSpace !== true) ||
    first(({ canRestore }) => canRestore) ||
    first(({ isRestoring }) => isRestoring === true) ||
    (a.instance < b.instance ? -1 : 1)
  );
}
