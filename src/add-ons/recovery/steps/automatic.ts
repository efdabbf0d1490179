/**
 * One attempt at an automatic restore or failover, once the record has been stale for its lease.
 */

import type { BackupConfig } from "../../../config/backup-settings.ts";
import { writeRecoverySnapshot } from "../../../server/directory/transitions.ts";
import { ArchiveError } from "../../continuous-backup/errors.ts";
import { BUMP_MARGIN, timelinesText } from "../../continuous-backup/format/lineage.ts";
import type { Verdict } from "../../joining/recovery.contract.ts";
import { emptyAdvice } from "../owner/founding-gate.ts";
import {
  currentGeneration,
  newestSurvivor,
  quorumLossAdvice,
  restorerIn,
  type Survivor,
  whyNotRecover,
} from "../protocol/recovery-step.ts";
import { type RecordAccess, type RecoveryContext, readRecord, whyNotEntitled } from "../replica/context.ts";
import { takeSurvey } from "../replica/survey.ts";
import { type BackupView, type Download, download, type OnProgress, viewBackup } from "./backup-source.ts";
import { claimGeneration, ownDataSource, type Situation } from "./claim.ts";
import { requireSpace } from "./disk-space.ts";

/** This replica recovers, from its own data if it is the `survivor`. */
interface Chosen extends Situation {
  readonly backup: BackupView;
  readonly survivor: Survivor | undefined;
}

/** @throws why the attempt has failed */
export async function recoverAutomatically(context: RecoveryContext, access: RecordAccess, onProgress: OnProgress): Promise<Verdict> {
  if (!(await access.store.isSupported()))
    return { outcome: "wait", reason: `an automatic restore needs conditional writes; ${quorumLossAdvice(context.policy)}` };
  // Before the choice, so that a replica without space yields, and no download fills its disk.
  await requireSpace(context, undefined).catch((error: unknown) => {
    context.local.lacksSpace = error instanceof ArchiveError;
    throw error;
  });
  context.local.lacksSpace = false;
  const first = await choose(context, access, []);
  if ("outcome" in first) return first;
  const wanted = newestIn(first.backup);
  const { timeline } = wanted;
  const record = first.view?.record;
  // An empty cluster would supersede volumes that may still return. A bump alone shows no data.
  if (first.survivor === undefined && timeline === undefined && (record?.revision ?? 0) % BUMP_MARGIN > 1) {
    const advice = emptyAdvice(context.backup as BackupConfig, access);
    throw new ArchiveError(`it has no data, but the cluster had reached revision ${record?.revision}. ${advice}`);
  }
  context.local.isRestoring = first.survivor === undefined;
  const restoredFrom = first.survivor
    ? undefined
    : await writeRecoverySnapshot(context, (file) => download(context, wanted, file, onProgress));

  const second = await choose(context, access, timeline?.header?.cluster?.peerUrls ?? []);
  if ("outcome" in second) return second;
  if (second.backup.point?.id !== first.backup.point?.id) throw new ArchiveError("a cluster still writes to it");
  if (second.survivor?.instance !== first.survivor?.instance) return { outcome: "wait" };
  const source = second.survivor === undefined ? { kind: "snapshot" as const, restoredFrom } : ownDataSource(second.survivor, second);
  await claimGeneration(context, second, source, onProgress);
  return { outcome: "recover" };
}

export function newestIn({ timelines, candidates: [timeline], point }: BackupView): Download {
  return { timelines, timeline, target: point === undefined || point.id === timeline?.newest.id ? {} : { revision: point.revision } };
}

async function choose(context: RecoveryContext, access: RecordAccess, moreUrls: readonly string[]): Promise<Chosen | Verdict> {
  const view = await readRecord(context, access);
  const { record, staleMs } = view;
  if (record === undefined) return { outcome: "wait" };
  const survey = await takeSurvey(context, moreUrls);
  const reason = whyNotEntitled(context, record) ?? whyNotRecover(record, staleMs, survey, context.policy);
  if (reason !== undefined) return { outcome: "wait", reason };
  const current = currentGeneration(record.generation, survey);
  const backup = await viewBackup(context, current, record);
  if (backup.candidates.length > 1) {
    const advice = `choose one of ${timelinesText(backup.candidates)}, and run: ${context.policy.command} --timeline NAME`;
    return { outcome: "wait", reason: `the backup has the timelines of several clusters; ${advice}` };
  }
  const survivor = newestSurvivor(current, survey, backup.point);
  const { instance, name } = survivor ?? restorerIn(survey) ?? context.local.status();
  if (instance === context.client.instance) return { view, survey, current, backup, survivor };
  return {
    outcome: "wait",
    reason: `${name} recovers the cluster from ${survivor ? "its data" : "the backup"}; if this lasts, see its reason`,
  };
}
