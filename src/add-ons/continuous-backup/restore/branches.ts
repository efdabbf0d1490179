/**
 * Compares the branches of a timeline before a restore.
 *
 * A deposed leader adds a branch with the same changes as the others. But each exact copy of a data
 * directory counts as the original, so two running copies add different changes.
 *
 * Invariant: a restore follows one of two differing branches only if an operator has chosen it.
 */
import { createHash } from "node:crypto";
import type { Revision } from "../../../base/ids.ts";
import { ArchiveError, DamagedObjectError } from "../errors.ts";
import type { ArchiveObject, Point } from "../format/names.ts";
import { decodeObject } from "../format/object.ts";
import { isRevision, type Mark, RecordKind, RecordReader } from "../format/records.ts";
import type { Archive } from "./archive.ts";
import { isPast, pointText, type Target } from "./plan.ts";
import { Timeline } from "./timeline.ts";

/** The digests of each revision's rows. */
type Changes = Map<Revision, Set<string>>;

/** The timeline as if it had only the branch that ends at that point. @throws ArchiveError */
export function onlyBranch(timeline: Timeline, id: string): Timeline {
  const ids = new Set(pathTo(timeline, id).map((point) => point.id));
  if (ids.size === 0) throw new ArchiveError(`timeline ${timeline.name} has no branch ${JSON.stringify(id)}`);
  const objects = timeline.objects.filter((object) => ids.has(object.id));
  return new Timeline(timeline.name, objects, timeline.prunedUpTo);
}

/** `end` is the last point of the branch that the restore would follow. @throws ArchiveError */
export async function rejectDifferingBranches(archive: Archive, timeline: Timeline, end: Point, target: Target): Promise<void> {
  const main = pathTo(timeline, end.id);
  const ids = new Set(main.map(({ id }) => id));
  const startOf = (object: ArchiveObject): Point | undefined => timeline.point(object.parent);
  const [read, own]: [Set<string>, Changes] = [new Set(), new Map()];
  for (const side of timeline.objects.filter(({ kind, id }) => kind === "changes" && !ids.has(id))) {
    const start = startOf(side);
    if (start !== undefined && (isPast(target, start) || start.revision === side.revision)) continue;
    const theirs = await readChanges(archive, side, target, new Map());
    const [from = Number.POSITIVE_INFINITY] = theirs.keys();
    for (const object of main) {
      const overlaps = object.kind === "changes" && object.revision >= from && (startOf(object)?.revision ?? 0) < side.revision;
      if (overlaps && !read.has(object.id)) await readChanges(archive, object, target, own);
      if (overlaps) read.add(object.id);
    }
    const differs = ([revision, rows]: [Revision, Set<string>]): boolean =>
      revision > end.revision || (own.get(revision)?.symmetricDifference(rows).size ?? 0) > 0;
    const [revision] = theirs.entries().find(differs) ?? [];
    if (revision === undefined) continue;
    const choices = [end, leafOf(timeline, side)].map((leaf) => `--branch ${leaf.id}, up to ${pointText(leaf)}`);
    throw new ArchiveError(
      `two copies of a data directory have written different changes to timeline ${timeline.name}, from revision ${revision} on: ` +
        `choose ${choices.join(" or ")}`,
    );
  }
}

/** That point and its ancestors. */
function pathTo(timeline: Timeline, id: string): ArchiveObject[] {
  const path: ArchiveObject[] = [];
  for (let point = timeline.point(id); point !== undefined; point = timeline.point(point.parent)) path.push(point);
  return path;
}

/** The objects are in the order of their sequences, so each child comes after its parent. */
function leafOf({ objects }: Timeline, start: ArchiveObject): ArchiveObject {
  return objects.reduce((leaf, object) => (object.parent === leaf.id ? object : leaf), start);
}

/** Adds the revisions up to the target. A damaged object adds none, because no restore can use it. */
async function readChanges({ bucket, coding, signal }: Archive, { path }: ArchiveObject, target: Target, into: Changes): Promise<Changes> {
  const changes: Changes = new Map();
  let mark: Mark | undefined;
  const onBlock = (block: Uint8Array): void => {
    for (const record = new RecordReader(block); record.next();) {
      if (record.kind === RecordKind.mark) mark = record.mark;
      else if (mark !== undefined && isRevision(record) && !isPast(target, mark))
        changes.getOrInsert(mark.revision, new Set()).add(createHash("sha256").update(record.key).update(record.value).digest("base64"));
    }
  };
  try {
    await decodeObject(path, bucket.get(path, signal), { ...coding, onBlock });
  } catch (error) {
    if (!(error instanceof DamagedObjectError)) throw error;
    return into;
  }
  for (const [revision, rows] of changes) into.set(revision, rows);
  return into;
}
