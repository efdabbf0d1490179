/** Finds out what an operator's recovery would do. It changes nothing. */
import { pause } from "../../../base/async/waiting.ts";
import type { Revision } from "../../../base/ids.ts";
import { BucketError } from "../../continuous-backup/errors.ts";
import { timelinesText } from "../../continuous-backup/format/lineage.ts";
import { chooseTimeline, isPast, pointText } from "../../continuous-backup/restore/plan.ts";
import { sourceOf } from "../../continuous-backup/restore/spool.ts";
import { SOME_CLUSTER } from "../../joining/replica-record.ts";
import { checkBackup } from "../../offline/index.ts";
import { emptyAdvice } from "../owner/founding-gate.ts";
import { type Generation, isSameCluster, mergeGenerations, nextGeneration, rankIn } from "../protocol/generation.ts";
import { currentGeneration, newestSurvivor, type Survey, type Survivor, whyAlive } from "../protocol/recovery-step.ts";
import { type RecordAccess, type RecoveryContext, readRecord, whyNotEntitled } from "../replica/context.ts";
import { digestOf } from "../replica/local-replica.ts";
import type { RecordView } from "../replica/record-store.ts";
import { takeSurvey } from "../replica/survey.ts";
import { newestIn } from "../steps/automatic.ts";
import { type BackupView, type Download, type OnProgress, viewBackup } from "../steps/backup-source.ts";
import type { Situation } from "../steps/claim.ts";
import { requireSpace } from "../steps/disk-space.ts";
import { RecoveryRejectedError, type RecoveryWish, uploadPath } from "./mailbox.ts";

export interface Plan extends Situation {
  readonly from:
    | { readonly kind: "survivor"; readonly survivor: Survivor }
    | { readonly kind: "backup"; readonly download: Download }
    | { readonly kind: "file"; readonly revision: Revision };
}

const POLL_MS = 1000;

/** @throws why there can be no such recovery */
export async function planRecovery(context: RecoveryContext, wish: RecoveryWish, onProgress: OnProgress): Promise<Plan> {
  const own = context.local.status();
  const isRunning = own.hasLeader;
  if (isRunning && wish.from.kind === "newest")
    throw new RecoveryRejectedError("the cluster has a quorum; to return to an earlier state, pass --to-time, --to-revision or --snapshot");
  const view = context.record && (await usableRecord(context, context.record, wish, isRunning, onProgress));
  const survey = await takeSurvey(context);
  const veto = isRunning ? whyAlive({ ...survey, replicas: survey.replicas.filter(({ isFounding }) => isFounding) }) : whyAlive(survey);
  if (veto !== undefined) throw new RecoveryRejectedError(veto);
  if (survey.doubt !== undefined) throw new RecoveryRejectedError(`${survey.doubt}; wait for that process, or stop it`);
  const current = generationToReplace(context, view, survey);
  const backup = context.backup === undefined || wish.withoutBackup ? undefined : await viewBackup(context, current, view?.record);
  const situation = { view, survey, current, backup, isRunning };
  const from = await sourceFor(context, wish, situation);
  if (from.kind === "file") await requireSpace(context, uploadPath(context.config.dataDirectory));
  if (from.kind === "survivor" && from.survivor.instance === own.instance) await requireSpace(context, undefined);
  return { ...situation, from };
}

/** Without failover, an operator may decide to do without the bucket. */
async function usableRecord(
  context: RecoveryContext,
  access: RecordAccess,
  wish: RecoveryWish,
  isRunning: boolean,
  onProgress: OnProgress,
): Promise<RecordView | undefined> {
  const isOptional = wish.withoutBackup && !context.policy.failover;
  try {
    const first = await readRecord(context, access);
    const foreign = wish.takesOver === true ? undefined : whyNotEntitled(context, first.record);
    if (foreign !== undefined) throw new RecoveryRejectedError(foreign);
    // A bucket that rejects the claim must fail the preview.
    await access.store.isSupported();
    const { hasLeader, generation } = context.local.status();
    const { record } = first;
    if (record === undefined) return first;
    if (isRunning && hasLeader && generation !== undefined && isSameCluster(generation.cluster, record.generation.cluster)) return first;
    for (let view = first; view.version === first.version; view = await readRecord(context, access)) {
      if (view.staleMs >= record.leaseMs) return view;
      onProgress(`checking for up to ${Math.ceil(record.leaseMs / 1000)} s that the heartbeat has stopped`);
      await pause(context.deps.clock, POLL_MS, context.signal);
    }
    throw new RecoveryRejectedError(`a cluster with a quorum still writes its heartbeat; its members are at ${record.peerUrls.join(", ")}`);
  } catch (error) {
    if (isOptional && error instanceof BucketError) return undefined;
    throw error;
  }
}

/** If the record does not know this replica's cluster, the recovery replaces both. */
function generationToReplace({ file }: RecoveryContext, view: RecordView | undefined, survey: Survey): Generation | undefined {
  const recorded = view?.record && currentGeneration(view.record.generation, survey);
  const [seen] = file.record.clusters.filter((id) => id !== SOME_CLUSTER);
  // The first replica of a survey is this one.
  const known =
    survey.replicas.find(({ data }) => data !== undefined)?.generation ??
    (seen === undefined ? undefined : nextGeneration(undefined, digestOf(seen)));
  if (known === undefined || (recorded !== undefined && rankIn(recorded, known.cluster) >= 0)) return recorded;
  const own = currentGeneration(known, survey);
  return mergeGenerations(own, nextGeneration(recorded, own.cluster));
}

async function sourceFor(context: RecoveryContext, { from }: RecoveryWish, { current, survey, backup }: Situation): Promise<Plan["from"]> {
  if (from.kind === "file") return { kind: "file", revision: await checkUpload(context) };
  if (from.kind === "point") {
    const timelines = backup?.timelines ?? [];
    if (timelines.length === 0) throw new RecoveryRejectedError("this replica has no continuous backup; use --snapshot with a file");
    const { target } = from;
    const timeline = chooseTimeline(timelines, target, from.timeline);
    if (isPast(target, timeline.first) || (target.revision ?? 0) > timeline.newest.revision)
      throw new RecoveryRejectedError(
        `timeline ${timeline.name} reaches only from ${pointText(timeline.first)} to ${pointText(timeline.newest)}`,
      );
    return { kind: "backup", download: { timelines, timeline, target } };
  }
  if (backup !== undefined) rejectIfAmbiguous(backup);
  const survivor = current && newestSurvivor(current, survey, backup?.point);
  if (survivor !== undefined) return { kind: "survivor", survivor };
  if (backup?.point !== undefined) return { kind: "backup", download: newestIn(backup) };
  const empty = context.backup && context.record && `. ${emptyAdvice(context.backup, context.record)}`;
  throw new RecoveryRejectedError(
    `no responding replica has data, and there is no continuous backup to use; use --snapshot with a file${empty ?? ""}`,
  );
}

function rejectIfAmbiguous({ candidates }: BackupView): void {
  if (candidates.length <= 1) return;
  const advice = `choose one of ${timelinesText(candidates)} with --timeline, or pass --without-backup`;
  throw new RecoveryRejectedError(`the backup has the timelines of several clusters: ${advice}`);
}

async function checkUpload({ config, deps }: RecoveryContext): Promise<Revision> {
  const file = await deps.disk.open(uploadPath(config.dataDirectory), { readOnly: true });
  try {
    return await checkBackup(await sourceOf(file), deps);
  } finally {
    await file.close();
  }
}
