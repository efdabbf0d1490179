/**
 * Deletes the part of a timeline that the retention no longer needs.
 *
 * Invariant: every point within the retention stays restorable. The new oldest snapshot is older
 * than the retention, is an ancestor of the tail, and has passed its checksum. A marker then hides
 * everything before it in one step, so an interrupted deletion leaves no broken range. Another
 * timeline is deleted only if this one has all its changes, and covers the whole retention.
 */
import { deleteHidden, deleteTimeline, hideBefore } from "../format/deletion.ts";
import { absorbs, readSummaries } from "../format/lineage.ts";
import { listObjects, listSnapshots, listTimelines } from "../format/listing.ts";
import { type ArchiveObject, changesFolder, timelineOf } from "../format/names.ts";
import type { UploadContext } from "./context.ts";
import type { Expiry } from "./expiry.ts";
import { readHeader } from "./locate.ts";

/** Returns the number of deleted objects. */
export async function prune(context: UploadContext, tail: ArchiveObject, expiry: Expiry): Promise<number> {
  const { bucket, signal } = context;
  const timeline = timelineOf(tail);
  const { snapshots, prunedUpTo } = await listSnapshots(bucket, timeline, signal);
  const expired = expiry.expired(snapshots);
  let upTo = prunedUpTo;
  const oldest = expired.length < 2 ? undefined : await newestAncestor(context, tail, expired.slice(1));
  if (oldest !== undefined && (await readHeader(context, oldest)) !== undefined) {
    await confirmQuorum(context);
    await hideBefore(context, oldest);
    upTo = oldest.sequence;
  }
  const deleted = upTo < 0 ? 0 : await deleteHidden(context, timeline, upTo);
  return deleted + (expired.length === 0 ? 0 : await deleteAncestors(context, snapshots.at(-1) as ArchiveObject));
}

/** A member that is cut off from the cluster may have an outdated tail. */
async function confirmQuorum({ member, signal }: UploadContext): Promise<void> {
  await member.consensus.barrier.wait(signal);
}

async function deleteAncestors(context: UploadContext, snapshot: ArchiveObject): Promise<number> {
  const { bucket, signal } = context;
  const names = await listTimelines(bucket, signal);
  const all = names.length === 1 ? [] : await readSummaries(bucket, signal);
  const own = all.find(({ name }) => name === timelineOf(snapshot));
  if (own?.origin === undefined) return 0;
  let deleted = 0;
  for (const name of own.origin.ancestors.filter((ancestor) => names.includes(ancestor))) {
    // It has no summary if an earlier deletion was interrupted.
    const ancestor = all.find((one) => one.name === name);
    if (ancestor !== undefined) {
      if (!absorbs(own, ancestor) || (await readHeader(context, snapshot)) === undefined) continue;
      await confirmQuorum(context);
    }
    deleted += await deleteTimeline(context, name, ancestor?.newest);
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
