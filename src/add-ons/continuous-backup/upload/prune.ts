/**
 * Deletes the part of a timeline that the retention no longer needs.
 *
 * Invariant: every point within the retention stays restorable. The new oldest snapshot is older
 * than the retention, is an ancestor of the tail, and has passed its checksum. A marker then hides
 * everything before it in one step, so an interrupted deletion leaves no broken range. Another
 * timeline is deleted only if this one has all its changes, and so does a successor that has a
 * snapshot older than the retention.
 */
import { deleteHidden, deleteTimeline, hideBefore, isBeingDeleted } from "../format/deletion.ts";
import { absorbs, readSummaries, type Summary } from "../format/lineage.ts";
import { listObjects, listSnapshots, listTimelines } from "../format/listing.ts";
import { type ArchiveObject, changesFolder, timelineOf, uploaderOf } from "../format/names.ts";
import type { UploadContext } from "./context.ts";
import type { Expiry } from "./expiry.ts";
import { readHeader } from "./locate.ts";

/** Returns the number of deleted objects. */
export async function prune(context: UploadContext, tail: ArchiveObject, expiry: Expiry): Promise<number> {
  const { bucket, signal } = context;
  const timeline = timelineOf(tail);
  const { snapshots, prunedUpTo } = await listSnapshots(bucket, timeline, signal);
  const names = await listTimelines(bucket, signal);
  const all = names.length === 1 ? [] : await readSummaries(bucket, signal);
  const own = all.find(({ name }) => name === timeline);
  const ancestors = all.filter((one) => own !== undefined && absorbs(own, one));
  // A cluster may be restored more often than its retention, so its ancestors' time counts too.
  const lineage = [...ancestors.flatMap((one) => one.snapshots), ...snapshots];
  const expired = expiry.expired(lineage, lineage.findLast((one) => uploaderOf(one) !== uploaderOf(tail))?.timeMs);
  const expiredIn = (name: string): ArchiveObject[] => expired.filter((one) => timelineOf(one) === name);
  const covering = [...ancestors, own].findLast((one) => one !== undefined && expiredIn(one.name).length > 0);
  const unneeded = ancestors.filter((one) => covering !== undefined && absorbs(covering, one));
  const unreadable = names.filter((name) => name !== timeline && !all.some((one) => one.name === name));
  return (
    (await pruneTimeline(context, tail, expiredIn(timeline), prunedUpTo)) +
    (await finishDeletions(context, unreadable)) +
    (await deleteAncestors(context, unneeded, snapshots.at(-1)))
  );
}

async function pruneTimeline(
  context: UploadContext,
  tail: ArchiveObject,
  expired: readonly ArchiveObject[],
  prunedUpTo: number,
): Promise<number> {
  let upTo = prunedUpTo;
  const oldest = expired.length < 2 ? undefined : await newestAncestor(context, tail, expired.slice(1));
  if (oldest !== undefined && (await readHeader(context, oldest)) !== undefined) {
    await confirmQuorum(context);
    await hideBefore(context, oldest);
    upTo = oldest.sequence;
  }
  return upTo < 0 ? 0 : deleteHidden(context, timelineOf(tail), upTo);
}

/** A member that is cut off from the cluster may have an outdated tail. */
async function confirmQuorum({ member, signal }: UploadContext): Promise<void> {
  await member.consensus.barrier.wait(signal);
}

/** A cluster may stop during a deletion, and its successors do not know the half-deleted timeline. */
async function finishDeletions(context: UploadContext, names: readonly string[]): Promise<number> {
  let deleted = 0;
  for (const name of names) if (await isBeingDeleted(context, name)) deleted += await deleteTimeline(context, name, undefined);
  return deleted;
}

/** `snapshot` is the newest one of the uploader's own timeline, which must be intact. */
async function deleteAncestors(
  context: UploadContext,
  ancestors: readonly Summary[],
  snapshot: ArchiveObject | undefined,
): Promise<number> {
  if (ancestors.length === 0 || snapshot === undefined || (await readHeader(context, snapshot)) === undefined) return 0;
  let deleted = 0;
  for (const { name, newest } of ancestors) {
    await confirmQuorum(context);
    deleted += await deleteTimeline(context, name, newest);
  }
  return deleted;
}

/** Follows the parents from `tail`, with one folder in memory at a time. */
async function newestAncestor(
  context: UploadContext,
  tail: ArchiveObject,
  candidates: readonly ArchiveObject[],
): Promise<ArchiveObject | undefined> {
  let { id } = tail;
  let folder = "";
  let objects: ArchiveObject[] = [];
  for (let { sequence } = tail; sequence >= (candidates[0] as ArchiveObject).sequence; sequence -= 1) {
    const wanted = changesFolder(timelineOf(tail), sequence);
    if (wanted !== folder) objects = await listObjects(context.bucket, wanted, context.signal);
    folder = wanted;
    while ((objects.at(-1)?.sequence ?? -1) > sequence) objects.pop();
    const level = objects.slice(objects.findLastIndex((object) => object.sequence < sequence) + 1);
    const snapshot = candidates.find((candidate) => candidate.id === id);
    // A second object with this sequence is on another branch, which may need an older snapshot.
    if (snapshot !== undefined && level.length <= 1) return snapshot;
    const parent = level.find((object) => object.id === id)?.parent;
    if (parent === undefined) return undefined;
    id = parent;
  }
  return undefined;
}
