/** Chooses the timeline and the objects for a restore. */
import type { Revision } from "../../base/ids.ts";
import { ArchiveError } from "../errors.ts";
import type { ArchiveObject, Point } from "../format/names.ts";
import type { Range, Timeline } from "./timeline.ts";

/** The last state that has this revision, or the last one up to this time, or else the newest. */
export interface Target {
  readonly revision?: Revision | undefined;
  /** In ms since 1970. */
  readonly timeMs?: number | undefined;
}

export function isPast({ revision, timeMs }: Target, state: Pick<Point, "revision" | "timeMs">): boolean {
  return state.revision > (revision ?? Number.POSITIVE_INFINITY) || state.timeMs > (timeMs ?? Number.POSITIVE_INFINITY);
}

export function pointText({ revision, timeMs }: Pick<Point, "revision" | "timeMs">): string {
  return `revision ${revision} (${new Date(timeMs).toISOString()})`;
}

/** `timelines` is oldest first, and not empty. @throws ArchiveError */
export function chooseTimeline(timelines: readonly Timeline[], target: Target, name: string | undefined): Timeline {
  const names = (some: readonly Timeline[]): string => some.map((timeline) => timeline.name).join(", ");
  if (name !== undefined) {
    const named = timelines.find((timeline) => timeline.name === name);
    if (named === undefined) throw new ArchiveError(`the backup has no timeline ${name}, only ${names(timelines)}`);
    return named;
  }
  // Members that lose their disks may found an empty cluster before the operator restores.
  const used = timelines.filter(({ newest }) => newest.revision > 1);
  const candidates = used.length > 0 ? used : timelines;
  const begun = candidates.filter(({ first }) => !isPast(target, first));
  const { revision } = target;
  const holding = revision === undefined ? [] : begun.filter(({ newest }) => newest.revision >= revision);
  if (holding.length > 1)
    throw new ArchiveError(`several timelines have revision ${revision}: choose one of ${names(holding)} with --timeline`);
  const chosen = holding[0] ?? begun.at(-1) ?? (candidates[0] as Timeline);
  // The newest timeline may be that of a test restore, while the real cluster kept running.
  const endMs = Math.min(chosen.newest.timeMs, target.timeMs ?? Number.POSITIVE_INFINITY);
  const rivals = revision === undefined ? begun.filter((timeline) => timeline !== chosen && timeline.newest.timeMs > endMs) : [];
  if (rivals.length > 0) {
    throw new ArchiveError(
      `several clusters have written to this backup concurrently: choose one of ${names([...rivals, chosen])} with --timeline`,
    );
  }
  return chosen;
}

/** A snapshot and the changes after it. Undefined if the target is not restorable. */
export function planRestore(timeline: Timeline, target: Target): ArchiveObject[] | undefined {
  const range = timeline.ranges().findLast((one) => contains(timeline, one, target));
  if (range === undefined) return undefined;
  const plan: ArchiveObject[] = [];
  for (let point = timeline.point(range.to.id) as ArchiveObject; ; point = timeline.point(point.parent) as ArchiveObject) {
    // Of the objects that end past the target, only the first is needed.
    if (isPast(target, point)) plan.length = 0;
    const snapshot = isPast(target, point) ? undefined : timeline.snapshot(point.id);
    plan.push(snapshot ?? point);
    if (snapshot !== undefined) return plan.reverse();
  }
}

function contains({ newest }: Timeline, { from, to }: Range, target: Target): boolean {
  if (isPast(target, from)) return false;
  if (target.revision !== undefined) return target.revision <= to.revision;
  return to.index === newest.index || (target.timeMs !== undefined && target.timeMs <= to.timeMs);
}
