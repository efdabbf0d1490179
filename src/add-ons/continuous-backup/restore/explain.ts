/** Says why a target cannot be restored, and which points can. */
import type { DamagedObjectError } from "../errors.ts";
import { type ArchiveObject, objectAt } from "../format/names.ts";
import { intactHeader } from "../format/object.ts";
import type { Archive } from "./archive.ts";
import { isPast, pointText, type Target } from "./plan.ts";
import type { Timeline } from "./timeline.ts";

/** `damage` is what the restore has found so far. */
export async function explainUnrestorable(
  archive: Archive,
  timeline: Timeline,
  target: Target,
  damage: readonly DamagedObjectError[],
): Promise<string> {
  const { revision, timeMs } = target;
  const wanted =
    revision !== undefined
      ? `revision ${revision}`
      : timeMs !== undefined
        ? `the state at ${new Date(timeMs).toISOString()}`
        : "the newest state";
  const reason = damage.length > 0 ? damage.map(({ message }) => message).join("; ") : await reasonFor(archive, timeline, target);
  const ranges = timeline.ranges();
  const before = ranges.findLast(({ to }) => !isPast(target, to))?.to;
  const after = ranges.find(({ from }) => isPast(target, from))?.from;
  const lines = [`cannot restore ${wanted} from timeline ${timeline.name}: ${reason}`];
  for (const [point, name] of [
    [before, "last"],
    [after, "next"],
  ] as const) {
    if (point !== undefined)
      lines.push(`The ${name} good point is ${pointText(point)}: --timeline ${timeline.name} --to-revision ${point.revision}`);
  }
  if (ranges.length === 0)
    lines.push("No point of this timeline can be restored. `holdfastutl backup list` shows whether there are others.");
  return lines.join("\n");
}

async function reasonFor(archive: Archive, timeline: Timeline, target: Target): Promise<string> {
  const { revision } = target;
  if (revision !== undefined && revision > timeline.newest.revision) return `it ends at ${pointText(timeline.newest)}`;
  const needed =
    timeline.objects.find((object) => isPast(target, object) || object.revision === revision) ?? timeline.point(timeline.newest.id);
  const last = needed as ArchiveObject;
  let first = last;
  while (first.kind === "changes" && timeline.point(first.parent) !== undefined) first = timeline.point(first.parent) as ArchiveObject;
  if (first.kind === "changes" || (first.kind === "snapshot" && first.sequence > timeline.prunedUpTo)) {
    const header = await intactHeader(archive.bucket, first.path, archive.signal);
    const missing = first.sequence - 1 === timeline.prunedUpTo ? (header?.snapshot ?? header?.nextSnapshot) : header?.previous;
    return `${missing ?? `the object before ${first.path}`} is missing`;
  }
  if (isPast(target, first)) return first.sequence === timeline.first.sequence ? `it begins at ${pointText(first)}` : "it has a gap there";
  const snapshot = (await intactHeader(archive.bucket, last.path, archive.signal))?.snapshot;
  if (snapshot !== undefined) return `${snapshot} is missing`;
  return `${objectAt(timeline.name, first, "snapshot").path} is missing, or its upload has not finished`;
}
