/** The continuous backup as the source of a recovery. */
import type { KeyString } from "../../../base/bytes/bytes.ts";
import { hashOfText, LargeMap } from "../../../base/collections/large-map.ts";
import type { DiskFile } from "../../../base/disk.ts";
import type { Revision } from "../../../base/ids.ts";
import { recoveryDirectory } from "../../../server/config/directories.ts";
import { ArchiveError } from "../../continuous-backup/errors.ts";
import { currentTimelines, hadSnapshot, hasData, readSummaries, replaces, type Summary } from "../../continuous-backup/format/lineage.ts";
import { creationTimeOf, historyIdentityOfTimeline, type Point } from "../../continuous-backup/format/names.ts";
import { restoredFromText } from "../../continuous-backup/format/restored-from.ts";
import type { Archive } from "../../continuous-backup/restore/archive.ts";
import { withMemberArchive } from "../../continuous-backup/restore/member-archive.ts";
import { lastRestorable, requireKey } from "../../continuous-backup/restore/newest.ts";
import type { Target } from "../../continuous-backup/restore/plan.ts";
import type { Replayed } from "../../continuous-backup/restore/replay.ts";
import { writeSnapshotFile } from "../../continuous-backup/restore/snapshot-file.ts";
import { openTemporaryFile, Spool } from "../../continuous-backup/restore/spool.ts";
import { greatestRevision, writePoint } from "../../continuous-backup/restore/write-point.ts";
import type { Generation } from "../protocol/generation.ts";
import type { ClusterRecord } from "../protocol/record.ts";
import type { BackupPoint } from "../protocol/recovery-step.ts";
import type { RecoveryContext } from "../replica/context.ts";

export interface BackupView {
  readonly timelines: readonly Summary[];
  /** Those that may have the newest state. With several, the record cannot say which one has it. */
  readonly candidates: readonly Summary[];
  /** The end of the only candidate, if it is restorable. */
  readonly point: (BackupPoint & Point) | undefined;
  readonly greatestRevision: Revision;
}

export type OnProgress = (status: string) => void;

/** With `onProgress`, reads outlast an outage of the bucket. */
export function withArchive<T>(context: RecoveryContext, work: (archive: Archive) => Promise<T>, onProgress?: OnProgress): Promise<T> {
  const { backup, deps, signal } = context;
  if (backup === undefined) throw new ArchiveError("this replica has no backup URL");
  return withMemberArchive(
    backup,
    { deps, signal, isPatient: onProgress !== undefined, onProgress: (status) => onProgress?.(status) },
    work,
  );
}

export function viewBackup(
  context: RecoveryContext,
  current: Generation | undefined,
  record: ClusterRecord | undefined,
): Promise<BackupView> {
  return withArchive(context, async (archive) => {
    const timelines = await readSummaries(archive.bucket, archive.signal);
    const clusters = current === undefined ? [] : [...current.replaces, current.cluster];
    const candidates = candidatesIn(timelines, clusters, record);
    const view = { timelines, candidates, point: undefined, greatestRevision: await greatestRevision(archive, timelines) };
    const [only] = candidates;
    if (only === undefined || candidates.length > 1 || !hadSnapshot(only)) return view;
    const last = await lastRestorable(archive, only);
    const cluster = clusters.findLast((one) => isOfCluster(only, one)) ?? "unrelated";
    return { ...view, point: { ...(last ?? only.newest), cluster, term: last === undefined ? only.header?.entry?.term : undefined } };
  });
}

function isOfCluster({ name, header }: Summary, cluster: string): boolean {
  const [digest, history] = cluster.split("-");
  return history === undefined ? header?.cluster?.digest === digest : historyIdentityOfTimeline(name) === history;
}

/**
 * The current timelines of the latest of `clusters` that has any. It has several if copies of its
 * store have run. Up to 0.10.0, a store could also upload without the record. So an unrelated timeline
 * counts too if it began after the last heartbeat, or if the recorded cluster began beside it, as a
 * drill would, or if an operator has chosen it instead.
 */
function candidatesIn(timelines: readonly Summary[], clusters: readonly string[], record: ClusterRecord | undefined): readonly Summary[] {
  const related = clusters.map((cluster) => timelines.filter((one) => isOfCluster(one, cluster)));
  const latest = related.map((some) => some.filter(hadSnapshot)).findLast((some) => some.length > 0);
  const copies = currentTimelines(latest ?? []);
  const own = copies.at(-1);
  const current = currentTimelines(timelines).filter(hasData);
  if (own === undefined) return current;
  const beganMs = Math.min(...related.flat().map(({ name }) => creationTimeOf(name)));
  const isRival = (one: Summary): boolean =>
    own.origin?.isGuest === true ||
    creationTimeOf(one.name) > (record?.timeMs ?? own.newest.timeMs) ||
    (creationTimeOf(one.name) < beganMs && one.newest.timeMs > beganMs) ||
    (one.origin?.isPromoted === true && replaces(one, own));
  return [...copies, ...current.filter((one) => !related.flat().includes(one) && one.newest.revision > 1 && isRival(one))];
}

export interface Download {
  readonly timelines: readonly Summary[];
  /** Undefined: an empty state. */
  readonly timeline: Summary | undefined;
  readonly target: Target;
}

/** Writes a snapshot file. Returns the value of the row `Ms/restored-from`. */
export function download(context: RecoveryContext, wanted: Download, file: DiskFile, onProgress: OnProgress): Promise<string | undefined> {
  const { timeline } = wanted;
  const work = async (archive: Archive): Promise<string | undefined> => {
    if (timeline !== undefined) requireKey(archive, timeline);
    const scratch = await openTemporaryFile(context.deps.disk, `${recoveryDirectory(context.config.dataDirectory)}/revisions`);
    if (timeline !== undefined) {
      const { wholeUpTo } = await writePoint(archive, { ...wanted, timeline, bump: "safe" }, file, scratch);
      return restoredFromText({ timeline: timeline.name, wholeUpTo });
    }
    context.deps.logger.warn({ url: archive.url }, "there is no backup to restore; a new cluster starts empty");
    const empty: Replayed = {
      mark: { index: 1, revision: 1, timeMs: 0 },
      rows: new LargeMap<KeyString, Uint8Array>(hashOfText),
      mayBeEarlier: false,
    };
    await writeSnapshotFile(file, empty, new Spool(scratch), { bumpTo: undefined, onProgress }).finally(() => scratch.close());
    return undefined;
  };
  return withArchive(context, work, onProgress);
}
