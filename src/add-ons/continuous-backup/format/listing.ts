/** Lists the parts of an archive. Names that do not belong to the format are ignored. */
import type { Bucket } from "../bucket/bucket.ts";
import { type ArchiveObject, isTimeline, parsePath, snapshotsFolder } from "./names.ts";

/** Oldest first. */
export async function listTimelines(bucket: Bucket, signal: AbortSignal): Promise<string[]> {
  return (await bucket.list("", signal)).filter(isTimeline).sort();
}

/** Oldest first, each with a final slash. */
export async function listChangesFolders(bucket: Bucket, timeline: string, signal: AbortSignal): Promise<string[]> {
  const folder = `${timeline}/changes/`;
  const names = (await bucket.list(folder, signal)).filter((name) => /^\d{9}$/.test(name));
  return names.sort().map((name) => `${folder}${name}/`);
}

/** By ascending sequence. */
export async function listObjects(bucket: Bucket, folder: string, signal: AbortSignal): Promise<ArchiveObject[]> {
  return (await bucket.list(folder, signal)).sort().flatMap((name) => parsePath(folder + name) ?? []);
}

/** The last folder may be empty, or hold only late objects of an earlier leader, so this lists two. */
export async function listLastObjects(bucket: Bucket, timeline: string, signal: AbortSignal): Promise<ArchiveObject[]> {
  const folders = (await listChangesFolders(bucket, timeline, signal)).slice(-2);
  return (await Promise.all(folders.map((folder) => listObjects(bucket, folder, signal)))).flat();
}

export interface Snapshots {
  /** By ascending sequence, without those that are being deleted. */
  readonly snapshots: readonly ArchiveObject[];
  /** Changes up to this sequence are deleted, or will be. -1 if there are none. */
  readonly prunedUpTo: number;
}

export async function listSnapshots(bucket: Bucket, timeline: string, signal: AbortSignal): Promise<Snapshots> {
  const objects = await listObjects(bucket, snapshotsFolder(timeline), signal);
  const prunedUpTo = objects.findLast(({ kind }) => kind === "oldest")?.sequence ?? -1;
  return { snapshots: objects.filter(({ kind, sequence }) => kind === "snapshot" && sequence >= prunedUpTo), prunedUpTo };
}
