/**
 * Restores the newest backup before a new cluster is bootstrapped (`--backup-restore auto`).
 *
 * Invariant: the founder stays empty only if a listing has shown that the archive has no timeline
 * with data. It restores only a timeline that has stopped growing and whose members do not respond.
 */

import type { LastRecovery } from "../../../api/diagnostics.contract.ts";
import { pause } from "../../../base/async/waiting.ts";
import type { Clock } from "../../../base/clock.ts";
import type { BackupConfig } from "../../../config/backup-settings.ts";
import type { FoundingSite } from "../../../server/member/add-ons.contract.ts";
import { writeFounder } from "../../offline/index.ts";
import { ArchiveError } from "../errors.ts";
import { currentTimelines, endsUnfinished, hasData, readSummaries, replaces, type Summary, timelinesText } from "../format/lineage.ts";
import { clusterDigest, type Point } from "../format/names.ts";
import { restoredFromText } from "../format/restored-from.ts";
import type { Archive } from "./archive.ts";
import { planRestore, pointText } from "./plan.ts";
import { openTemporaryFile, sourceOf } from "./spool.ts";
import { readTimeline } from "./timeline.ts";
import { reserveRevision, writePoint } from "./write-point.ts";

/** The archive must be still for this long, besides the upload interval. */
const QUIET_MS = 10_000;
/** The part of it that is observed even if the clocks say that the last upload is older. */
const OBSERVED_MS_MIN = 1500;

/** False if there is nothing to restore. @throws the reason to wait */
export async function restoreFounder(archive: Archive, config: BackupConfig, site: FoundingSite): Promise<boolean> {
  const { bucket, signal } = archive;
  const { clock, disk, logger } = site.deps;
  const timelines = await readSummaries(bucket, signal);
  if (!timelines.some(hasData)) {
    logger.warn({ url: archive.url }, "there is no backup to restore; a new cluster starts empty");
    return false;
  }
  const timeline = onlyCurrent(timelines);
  requireKey(archive, timeline);
  await rejectIfMembersRespond(timeline, site);
  await pause(clock, quietMs(timeline, config, clock), signal);
  await rejectIfGrown(archive, timelines);

  const unfinished = timelines.filter((one) => replaces(one, timeline));
  if (unfinished.length > 0)
    archive.onWarning(`the changes in ${timelinesText(unfinished)} are lost, because their snapshot was never completed`);
  const choice = { timelines, timeline, target: { revision: (await lastRestorable(archive, timeline))?.revision }, bump: "safe" } as const;
  const scratch = await site.begin();
  const file = await openTemporaryFile(disk, `${scratch}/snapshot`);
  try {
    const point = await writePoint(archive, choice, file, await openTemporaryFile(disk, `${scratch}/revisions`));
    const onRows = (rows: number): void => archive.onProgress(`writing the store, ${rows} rows so far`);
    const restoredFrom = restoredFromText({ timeline: timeline.name, wholeUpTo: point.wholeUpTo });
    const recovery = { ...backupOrigin(point), timeMs: clock.wallMs(), loss: "unknown" } as const;
    await writeFounder(
      { source: await sourceOf(file), restoredFrom, recovery, term: point.term },
      { ...site.config, ...site.deps, onRows },
    );
    await rejectIfGrown(archive, timelines);
    // Several founders reserve nothing, because they must all get the same bump.
    if (site.config.initialCluster.length === 1) await reserveRevision(archive, point.revision + point.bump);
    logger.info({ url: archive.url, timeline: timeline.name, point: pointText(point), bump: point.bump }, "restored the backup");
    return true;
  } finally {
    await file.close();
  }
}

/** Without `--backup-restore`, the founder waits wherever it would restore. @throws the reason */
export async function requireNoBackup({ bucket, signal }: Archive): Promise<void> {
  const timelines = (await readSummaries(bucket, signal)).filter(hasData);
  if (timelines.length > 0) throw new ArchiveError(`it has the data of timeline ${timelinesText(currentTimelines(timelines))}`);
}

export function backupOrigin({
  revision,
  timeMs,
}: Pick<Point, "revision" | "timeMs">): Pick<LastRecovery, "source" | "origin" | "revision"> {
  return { source: "backup", origin: `the backup of ${new Date(timeMs).toISOString()}`, revision };
}

/** @throws ArchiveError */
export function requireKey({ coding }: Archive, { header }: Summary): void {
  if (header?.encrypted !== true || coding.cipher !== undefined) return;
  throw new ArchiveError("it is encrypted: set --backup-identity-file to the file with its secret key");
}

/** How long to watch a timeline for further uploads. */
export function quietMs({ newest }: Summary, { intervalMs }: BackupConfig, clock: Clock): number {
  return intervalMs + Math.min(QUIET_MS, Math.max(OBSERVED_MS_MIN, newest.timeMs + QUIET_MS - clock.wallMs()));
}

function onlyCurrent(timelines: readonly Summary[]): Summary {
  const current = currentTimelines(timelines);
  if (current.length === 1) return current[0] as Summary;
  throw new ArchiveError(
    `it has the timelines of several clusters: choose one of ${timelinesText(current)} with \`holdfastutl backup promote\``,
  );
}

const STILL_RUNS = "stop that cluster, let this member reach it, or give this cluster its own --backup-url";

async function rejectIfMembersRespond({ header }: Summary, site: FoundingSite): Promise<void> {
  const { digest, peerUrls = [] } = header?.cluster ?? {};
  const clusters = await Promise.all(peerUrls.map((url) => site.clusterAt(url)));
  const running = peerUrls.filter((_, at) => clusters[at] !== undefined && clusterDigest(clusters[at]) === digest);
  if (running.length > 0) throw new ArchiveError(`its cluster still runs at ${running.join(", ")}: ${STILL_RUNS}`);
}

async function rejectIfGrown({ bucket, signal }: Archive, before: readonly Summary[]): Promise<void> {
  const ends = (timelines: readonly Summary[]): string => timelines.map(({ newest }) => newest.id).join();
  if (ends(await readSummaries(bucket, signal)) !== ends(before)) throw new ArchiveError(`a cluster still writes to it: ${STILL_RUNS}`);
}

/**
 * Undefined for the timeline's end. Changes that never got their snapshot are lost for good. After
 * other damage, an operator decides.
 */
export async function lastRestorable(archive: Archive, summary: Summary): Promise<Point | undefined> {
  const timeline = endsUnfinished(summary) ? await readTimeline(archive, summary.name, summary.snapshots.at(-1)?.sequence) : undefined;
  const last = timeline === undefined || planRestore(timeline, {}) !== undefined ? undefined : timeline.ranges().at(-1)?.to;
  if (last !== undefined) archive.onWarning(`the changes after ${pointText(last)} are lost, because their snapshot was never completed`);
  return last;
}
