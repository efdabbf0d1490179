/** Finds the point of the archive from which this member continues. */
import { ArchiveError, DamagedObjectError } from "../errors.ts";
import { listChangesFolders, listObjects, listSnapshots, listTimelines } from "../format/listing.ts";
import { type ArchiveObject, compareAge, historyOfTimeline, newestOf, timelineOf } from "../format/names.ts";
import { decodeObject, type Header } from "../format/object.ts";
import type { UploadContext } from "./context.ts";
import { historyDigest, judge } from "./evidence.ts";

/** The end of a timeline. */
export interface Tail {
  readonly object: ArchiveObject;
  /** False unless the point is proven to be a past state of this member. */
  readonly isOwn: boolean;
  /** The newest snapshot from which the point can be reached. */
  readonly snapshot: ArchiveObject | undefined;
  readonly changedBytes: number;
  readonly isEncrypted: boolean;
}

/** The newest objects of each timeline with this member's history, oldest timeline first. */
export async function listRecent({ member, bucket, signal }: UploadContext): Promise<ArchiveObject[][]> {
  const history = historyDigest(member);
  const recent: ArchiveObject[][] = [];
  for (const timeline of await listTimelines(bucket, signal)) {
    if (historyOfTimeline(timeline) !== history) continue;
    // The last folder may be empty, or hold only late objects of an earlier leader.
    const folders = (await listChangesFolders(bucket, timeline, signal)).slice(-2);
    const objects = (await Promise.all(folders.map((folder) => listObjects(bucket, folder, signal)))).flat();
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
    tails.push({ object, isOwn, snapshot, changedBytes, isEncrypted: header?.encrypted === true });
  }
  const own = tails.filter(({ isOwn }) => isOwn).sort((a, b) => compareAge(a.object, b.object));
  const tail = own.at(-1) ?? tails.at(-1);
  if (tail?.isEncrypted === true && context.coding.cipher === undefined) {
    throw new ArchiveError(
      `the backup at ${context.config.address.url} is encrypted, and this member has no public key: ` +
        "set --backup-recipient on all members, or choose a new --backup-url to back up without encryption",
    );
  }
  return tail;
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
