/** Deletes objects of an archive. A marker hides them first, so an interruption breaks no range. */
import type { Bucket } from "../bucket/bucket.ts";
import { listChangesFolders, listSnapshots } from "./listing.ts";
import { type ArchiveObject, changesFolder, objectAt, originPath, snapshotsFolder, timelineOf } from "./names.ts";
import { type Coding, encodeObject } from "./object.ts";

const CONCURRENT_DELETIONS = 8;
const SEQUENCE_MAX = 10 ** 12 - 1;

interface Place {
  readonly bucket: Bucket;
  readonly coding: Coding;
  readonly signal: AbortSignal;
}

export async function hideBefore({ bucket, coding, signal }: Place, oldest: ArchiveObject): Promise<void> {
  const { path } = objectAt(timelineOf(oldest), oldest, "oldest");
  await bucket.put(path, encodeObject({ path }, [], { codec: coding.codec }), signal);
}

/** Returns the number of deleted objects. */
export async function deleteHidden(place: Place, timeline: string, upTo: number): Promise<number> {
  let deleted = 0;
  for (const folder of await listChangesFolders(place.bucket, timeline, place.signal)) {
    if (folder <= changesFolder(timeline, upTo)) deleted += await deleteBefore(place, folder, upTo + 1);
  }
  return deleted + (await deleteBefore(place, snapshotsFolder(timeline), upTo));
}

/** `newest` is undefined if an earlier deletion was interrupted. Returns the number of objects. */
export async function deleteTimeline(place: Place, name: string, newest: ArchiveObject | undefined): Promise<number> {
  if (newest !== undefined) await hideBefore(place, { ...newest, sequence: SEQUENCE_MAX });
  await place.bucket.remove(originPath(name), place.signal);
  return (await deleteHidden(place, name, SEQUENCE_MAX)) + (await deleteBefore(place, snapshotsFolder(name), SEQUENCE_MAX + 1));
}

/** True if {@link deleteTimeline} was interrupted. */
export async function isBeingDeleted({ bucket, signal }: Place, name: string): Promise<boolean> {
  return (await listSnapshots(bucket, name, signal)).prunedUpTo === SEQUENCE_MAX;
}

/** Includes the temporary files that a crash has left. */
async function deleteBefore({ bucket, signal }: Place, folder: string, sequence: number): Promise<number> {
  const names = (await bucket.list(folder, signal)).filter((name) => Number(/^(\d{12})-i\d/.exec(name)?.[1]) < sequence);
  for (let at = 0; at < names.length; at += CONCURRENT_DELETIONS) {
    await Promise.all(names.slice(at, at + CONCURRENT_DELETIONS).map((name) => bucket.remove(folder + name, signal)));
  }
  return names.length;
}
