/**
 * Finds the point of the archive from which this member continues.
 *
 * A member that begins to upload lists the bucket for the newest point, and continues in the first
 * way that is possible:
 * 1. From its journal.
 * 2. With a bridge: the missing revisions from its store, then all leases and users. This needs a
 *    store that is not compacted past the point.
 * 3. With a gap and a new snapshot.
 *
 * A replica that has lost its leader, or closes last, uploads what it has applied.
 */
import { ArchiveError, DamagedObjectError } from "../errors.ts";
import { listLastObjects, listObjects, listSnapshots, listTimelines } from "../format/listing.ts";
import { type ArchiveObject, changesFolder, compareAge, historyIdentityOfTimeline, newestOf, timelineOf } from "../format/names.ts";
import { decodeObject, type Header } from "../format/object.ts";
import type { UploadContext } from "./context.ts";
import { historyIdentityDigest, judge } from "./evidence.ts";

/** The end of a timeline. */
export interface Tail {
  readonly object: ArchiveObject;
  /** False unless the point is proven to be a past state of this member. */
  readonly isOwn: boolean;
  /** The newest snapshot from which the point can be reached. */
  readonly snapshot: ArchiveObject | undefined;
  readonly changedBytes: number;
  readonly header: Header | undefined;
}

/** The newest objects of each timeline with this member's history, oldest timeline first. */
export async function listRecent({ member, bucket, signal }: UploadContext): Promise<ArchiveObject[][]> {
  const history = historyIdentityDigest(member);
  const recent: ArchiveObject[][] = [];
  for (const timeline of await listTimelines(bucket, signal)) {
    if (historyIdentityOfTimeline(timeline) !== history) continue;
    const objects = await listLastObjects(bucket, timeline, signal);
    if (objects.length > 0) recent.push(objects);
  }
  return recent;
}

/**
 * Undefined if no timeline belongs to this member's history. The member must have applied
 * everything that was committed when `recent` was listed. `known` is an object that it wrote.
 * @throws ArchiveError if the member would add plain text to an encrypted timeline
 */
export async function chooseTail(
  context: UploadContext,
  recent: readonly ArchiveObject[][],
  known?: ArchiveObject,
): Promise<Tail | undefined> {
  const tails: Tail[] = [];
  for (const objects of recent) {
    const object = newestOf(objects) as ArchiveObject;
    const header = await readHeader(context, object);
    const isKnown = object.path === known?.path;
    const verdict = header !== undefined && isKnown ? "own" : await judge(context.member, object, header ?? {});
    if (verdict === "foreign") continue;
    const { snapshots, prunedUpTo } = await listSnapshots(context.bucket, timelineOf(object), context.signal);
    const paths = [header?.snapshot, header?.nextSnapshot];
    const snapshot = snapshots.findLast(({ id, path }) => id === object.id || paths.includes(path));
    const isOwn = verdict === "own" && header !== undefined && object.sequence >= prunedUpTo;
    const changedBytes = snapshot?.id === object.id ? 0 : (header?.changedBytes ?? 0);
    tails.push({ object, isOwn, snapshot, changedBytes, header });
  }
  const own = tails.filter(({ isOwn }) => isOwn).sort((a, b) => compareAge(a.object, b.object));
  const tail = own.at(-1) ?? tails.at(-1);
  rejectPlainText(context, tail?.header);
  return tail;
}

/** @throws ArchiveError if the member would upload in plain text what this object encrypts */
export function rejectPlainText({ coding, config }: UploadContext, header: Header | undefined): void {
  if (header?.encrypted !== true || coding.cipher !== undefined) return;
  throw new ArchiveError(
    `the backup at ${config.address.url} is encrypted, and this member has no public key: ` +
      "set --backup-recipient on all members, or choose a new --backup-url to back up without encryption",
  );
}

/** The newest object of this member's history. While `known` has successors, that takes one request. */
export async function findNewest(context: UploadContext, known: ArchiveObject | undefined): Promise<ArchiveObject | undefined> {
  if (known !== undefined) {
    const folderAfter = ({ sequence }: ArchiveObject): string => changesFolder(timelineOf(known), sequence + 1);
    const newest = newestOf(await listObjects(context.bucket, folderAfter(known), context.signal));
    if (newest !== undefined && newest.index > known.index && folderAfter(newest) === folderAfter(known)) return newest;
  }
  return newestOf((await listRecent(context)).at(-1) ?? []);
}

/** Undefined for a damaged object, which nothing may be built on. */
export async function readHeader({ member, bucket, signal }: UploadContext, { path }: ArchiveObject): Promise<Header | undefined> {
  try {
    return await decodeObject(path, bucket.get(path, signal));
  } catch (error) {
    if (!(error instanceof DamagedObjectError)) throw error;
    member.deps.logger.warn({ error: error.message }, "found a damaged object in the backup");
    return undefined;
  }
}
