/**
 * Claims the next generation with a compare-and-swap on the cluster record. An automatic restore,
 * failover and `holdfastutl recover` all end here.
 *
 * Invariant: the claim is written to disk only after the compare-and-swap has succeeded, and after
 * the lease of the replaced record has ended if its members rely on it.
 *
 * The steps of a recovery:
 * 1. Read the record until one version has lasted for its lease. Time counts only between
 *    successful reads, so an outage of the bucket makes no heartbeat stale.
 * 2. Survey the configured addresses, the known members and those in the record.
 * 3. Choose the newest state among the survivors and the backup. Download the backup if it is
 *    newer, then survey and choose again.
 * 4. Claim the next generation by a compare-and-swap on the version from step 1. Nothing has
 *    changed before this, so a failed download harms no cluster.
 * 5. Note the claim on disk and restart. The start applies a survivor's whole log, copies the state
 *    to a new single-node cluster, and keeps the old data. The other replicas join.
 *
 * A claim counts as a heartbeat, and its owner renews it while it makes progress. If the owner
 * dies, the next recovery replaces it.
 */

import type { LastRecovery } from "../../../api/diagnostics.contract.ts";
import { pause } from "../../../base/async/waiting.ts";
import { hexId, type Revision } from "../../../base/ids.ts";
import { dataPathsOf, recoverySnapshotPath } from "../../../server/config/directories.ts";
import { clusterIdOf, memberIdOf } from "../../../server/config/ids.ts";
import { asideNames, nextAttempt } from "../../../server/directory/set-aside.ts";
import { ArchiveError, BucketError } from "../../continuous-backup/errors.ts";
import { BUMP_MARGIN, TERM_MARGIN, termAfter } from "../../continuous-backup/format/lineage.ts";
import { clusterDigest } from "../../continuous-backup/format/names.ts";
import { restoredFromText } from "../../continuous-backup/format/restored-from.ts";
import { reserveRevision } from "../../continuous-backup/restore/write-point.ts";
import { newClusterToken } from "../../joining/applicant/replica-flags.ts";
import { hasPeers, MEMBERS_MAX } from "../../joining/protocol.ts";
import { type Generation, isSameCluster, nextGeneration } from "../protocol/generation.ts";
import { reliesOnPromises } from "../protocol/in-sync-step.ts";
import { assertClusterIsGone, assertNumbersRise } from "../protocol/invariants.ts";
import { type ClusterRecord, hasFailover, leaseLeftMs } from "../protocol/record.ts";
import { ABSENT_MS, type Survey, type Survivor } from "../protocol/recovery-step.ts";
import { type RecordAccess, type RecoveryContext, reasonOf } from "../replica/context.ts";
import type { Claim } from "../replica/notes.ts";
import type { RecordView } from "../replica/record-store.ts";
import { takeSurvey } from "../replica/survey.ts";
import { type BackupView, type OnProgress, withArchive } from "./backup-source.ts";
import { requireSpace } from "./disk-space.ts";
import { reportOf } from "./report.ts";

/** All that a replica has found out before it decides. */
export interface Situation {
  /** Undefined if the recovery does not use the record. */
  readonly view: RecordView | undefined;
  readonly survey: Survey;
  /** The generation to replace, if one is known. */
  readonly current: Generation | undefined;
  readonly backup: BackupView | undefined;
  /**
   * An operator replaces this replica's running cluster, so further heartbeats do not stop the
   * claim.
   */
  readonly isRunning?: boolean;
}

export interface Source {
  /** "snapshot": the snapshot file is complete. */
  readonly kind: "own-data" | "snapshot";
  readonly restoredFrom?: string | undefined;
  /** Of an operator's file. */
  readonly revision?: Revision;
  /** An operator returns to this earlier state. */
  readonly chosen?: Pick<LastRecovery, "source" | "origin"> | undefined;
}

const SWAP_ATTEMPTS = 5;
const RETRY_MS = 500;
const NOTIFY_ROUNDS = 10;

/** The retention may delete the old timeline only if the survivor certainly has all of it. */
export function ownDataSource({ generation, data }: Survivor, { backup }: Situation): Source {
  const [timeline] = backup?.candidates ?? [];
  if (timeline === undefined || backup?.point === undefined || !isSameCluster(backup.point.cluster, generation.cluster))
    return { kind: "own-data" };
  return { kind: "own-data", restoredFrom: restoredFromText({ timeline: timeline.name, wholeUpTo: data.commit }) };
}

/** The replica must start again when this resolves. @throws why it has not won */
export async function claimGeneration(
  context: RecoveryContext,
  situation: Situation,
  source: Source,
  onProgress: OnProgress,
): Promise<void> {
  const { config, deps, local, file, record: access } = context;
  const [token, peerUrls] = [newClusterToken(config, deps), config.initialAdvertisePeerUrls.toSorted()];
  const clusterId = clusterIdOf([memberIdOf(peerUrls, token)]);
  const generation = nextGeneration(situation.current, clusterDigest(clusterId));
  const claim: Claim = {
    ...{ generation, token, peerUrls, restoredFrom: source.restoredFrom },
    ...raisedNumbers(situation, source),
    report: reportOf(context, situation, source),
    aside: local.member && nextAttempt(await asideNames(deps.disk, dataPathsOf(config)), "kept"),
    isUnrecorded: access !== undefined && situation.view === undefined,
    nextStep: source.kind === "own-data" ? "save" : "set-aside",
  };
  if (situation.isRunning !== true) assertClusterIsGone(situation.view, situation.survey);
  assertNumbersRise(claim, situation.view, situation.survey);
  await requireSpace(context, source.kind === "snapshot" ? recoverySnapshotPath(config.dataDirectory) : undefined);
  if (situation.backup !== undefined) await reserve(context, claim.revision);
  const won = access && situation.view && (await swapIn(context, access, situation, claim));
  deps.logger.warn({ generation: generation.number, source: source.kind }, "this replica has won the next generation");
  local.isFounding = true;
  try {
    local.learn(generation);
    if (situation.isRunning === true) await notifyMembers(context);
    if (access !== undefined && won !== undefined && won.leaseLeftMs > 0) {
      onProgress(`waiting ${Math.ceil(won.leaseLeftMs / 1000)} s for the lease of the old cluster to end`);
      await pause(deps.clock, won.leaseLeftMs, context.signal);
      // Otherwise the claim would be stale before the new cluster has started.
      await swapIn(context, access, { view: won.view }, claim);
    }
    await file.update(({ id, lasting }) => ({ id, lasting, clusters: [hexId(clusterId)], recovery: { successor: generation, claim } }));
  } catch (error) {
    local.isFounding = false;
    const state = `the old cluster no longer serves, but generation ${generation.number} has not started (${reasonOf(error)})`;
    throw new ArchiveError(`${state}; an automatic recovery takes the newest state, so run the command again for an earlier one`);
  }
}

function raisedNumbers({ view, survey, backup }: Situation, source: Source): Pick<Claim, "revision" | "term"> {
  const data = survey.replicas.flatMap((one) => one.data ?? []);
  const revisions = [source.revision, view?.record?.revision, backup?.greatestRevision, ...data.map((one) => one.revision)];
  const revision = Math.max(...revisions.map((one) => one ?? 1)) + BUMP_MARGIN;
  const term = Math.max(view?.record?.term ?? 0, ...data.map((one) => one.currentTerm)) + TERM_MARGIN;
  const raised = { revision, term: Math.max(term, termAfter(backup?.timelines ?? [], revision)) };
  if (Object.values(raised).every(Number.isSafeInteger)) return raised;
  const numbers = `revision ${revision} and term ${raised.term}`;
  throw new ArchiveError(`the next generation would have ${numbers}, so the cluster record or the backup has an invalid number`);
}

/** For restores by hand, which take their revision from the archive. */
async function reserve(context: RecoveryContext, revision: Revision): Promise<void> {
  try {
    await withArchive(context, (archive) => reserveRevision(archive, revision));
  } catch (error) {
    context.record?.store.restartCount();
    throw error;
  }
}

async function swapIn(
  context: RecoveryContext,
  access: RecordAccess,
  { view: decidedOn, isRunning }: Pick<Situation, "view" | "isRunning">,
  claim: Claim,
): Promise<{ readonly view: RecordView; readonly leaseLeftMs: number }> {
  const { store } = access;
  const unlessFailed = (error: unknown): undefined => {
    if (!(error instanceof BucketError)) throw error;
  };
  let replaced = decidedOn as RecordView;
  for (let attempt = 0; attempt < SWAP_ATTEMPTS; attempt += 1) {
    const { record, version, staleMs } = replaced;
    const swapped = await store.swap(replaced, claimRecord(context, access, replaced, claim)).catch(unlessFailed);
    // The write may have taken effect although its response was lost.
    const view = swapped ?? (await store.read().catch(unlessFailed));
    if (view === undefined || view.version === version) await pause(context.deps.clock, RETRY_MS, context.signal);
    else if (view.record?.generation.cluster === claim.generation.cluster) {
      const isEnforced = context.policy.failover || (record !== undefined && hasFailover(record));
      const leftMs = record === undefined ? access.leaseMs - staleMs : leaseLeftMs(record, staleMs);
      return { view, leaseLeftMs: isEnforced ? leftMs : 0 };
    } else if (isRunning === true && view.record?.generation.cluster === record?.generation.cluster) replaced = view;
    else throw new ArchiveError("another replica has just written the cluster record");
  }
  throw new BucketError(store.problem ?? `cannot write the cluster record at ${store.url}`);
}

function claimRecord(context: RecoveryContext, access: RecordAccess, view: RecordView, claim: Claim): ClusterRecord {
  const { record: previous, opening } = view;
  const { owner, policy, deps, replica } = context;
  const { generation, term, revision } = claim;
  const peerUrls = hasPeers(replica) ? [...new Set([...claim.peerUrls, ...(previous?.peerUrls ?? [])])].slice(0, MEMBERS_MAX) : [];
  return {
    ...{ ...owner, generation, term, revision, peerUrls, index: 0, size: previous?.size ?? 1, timeline: previous?.timeline },
    // If this replica dies now, the next one must still wait for the last writes.
    ...(previous?.stop === undefined ? {} : { stop: previous.stop, term: previous.term, index: previous.index }),
    leaseMs: Math.max(ABSENT_MS, access.leaseMs, previous?.leaseMs ?? 0),
    // The rules for a recovery from the same survivors stay as they are.
    failover: policy.failover && access.pausesWithoutBucket && !(previous !== undefined && reliesOnPromises(previous)),
    inSync: policy.failover ? previous?.inSync : undefined,
    id: previous?.id,
    former: (opening ?? previous)?.former,
    offer: previous?.offer,
    timeMs: deps.clock.wallMs(),
  };
}

/**
 * Each request makes its receiver stop serving and check. Unreachable members learn of it later.
 */
async function notifyMembers(context: RecoveryContext): Promise<void> {
  for (let round = 0; round < NOTIFY_ROUNDS; round += 1) {
    if ((await takeSurvey(context)).replicas.every(({ generation, successor }) => generation === undefined || successor !== undefined))
      return;
    await pause(context.deps.clock, RETRY_MS, context.signal);
  }
}
