/** Chooses the timeline and the objects for a restore. */
import type { LogIndex, Revision } from "../../../base/ids.ts";
import { ArchiveError } from "../errors.ts";
import { defaultTimelines, type Summary, timelinesText } from "../format/lineage.ts";
import { type ArchiveObject, compareAge, type Point } from "../format/names.ts";
import type { Range, Timeline } from "./timeline.ts";

/** The last state that has this revision, or the last one up to this time, or else the newest. */
export interface Target {
  readonly revision?: Revision | undefined;
  /** In ms since 1970. */
  readonly timeMs?: number | undefined;
  /** The log indexes between which the time lies. Times outside them are ignored. */
  readonly within?: { readonly after: LogIndex; readonly upTo: LogIndex } | undefined;
  /** The ID of the last point of the branch to follow (see `branches.ts`). */
  readonly branch?: string | undefined;
}

export function isPast({ revision, timeMs, within }: Target, state: Pick<Point, "index" | "revision" | "timeMs">): boolean {
  if (within !== undefined && (state.index <= within.after || state.index > within.upTo)) return state.index > within.upTo;
  return state.revision > (revision ?? Number.POSITIVE_INFINITY) || state.timeMs > (timeMs ?? Number.POSITIVE_INFINITY);
}

export function pointText({ revision, timeMs }: Pick<Point, "revision" | "timeMs">): string {
  return `revision ${revision} (${new Date(timeMs).toISOString()})`;
}

/** `timelines` is oldest first, and not empty. @throws ArchiveError */
export function chooseTimeline(timelines: readonly Summary[], target: Target, name: string | undefined): Summary {
  const names = (some: readonly Summary[]): string => some.map((timeline) => timeline.name).join(", ");
  if (name !== undefined) {
    const named = timelines.find((timeline) => timeline.name === name);
    if (named === undefined) throw new ArchiveError(`the backup has no timeline ${name}, only ${names(timelines)}`);
    return named;
  }
  const { revision } = target;
  const begun = timelines.filter(({ first }) => !isPast(target, first));
  const holding = revision === undefined ? [] : begun.filter(({ newest }) => newest.revision >= Math.max(2, revision));
  if (holding.length > 1)
    throw new ArchiveError(`several timelines have revision ${revision}: choose one of ${names(holding)} with --timeline`);
  const candidates = holding.length > 0 ? holding : defaultTimelines(begun);
  if (candidates.length <= 1) return candidates[0] ?? (timelines[0] as Summary);
  throw new ArchiveError(
    "several clusters have written to this backup concurrently, or without being restored from it: " +
      `choose one of ${timelinesText(candidates)} with --timeline`,
  );
}

/**
 * After a wrong clock, a timeline may pass the target's time more than once. The jump of a clock
 * is a long step, so the target is placed in the shortest one.
 */
export function placeTime(timeline: Timeline, target: Target): Target {
  const { timeMs } = target;
  if (timeMs === undefined || timeline.objects.every((one) => one.timeMs >= (timeline.point(one.parent)?.timeMs ?? 0))) return target;
  const points = timeline.objects.toSorted(compareAge);
  const steps = points.flatMap((point, at) => {
    const next = points[at + 1];
    if (point.timeMs > timeMs || (next !== undefined && next.timeMs <= timeMs)) return [];
    return { after: point.index, upTo: (next ?? point).index, ms: (next?.timeMs ?? timeMs) - point.timeMs };
  });
  return { ...target, within: steps.sort((a, b) => a.ms - b.ms)[0] };
}

/** A snapshot and the changes after it. Undefined if the target is not restorable. */
export function planRestore(timeline: Timeline, target: Target): ArchiveObject[] | undefined {
  const range = rangeWith(timeline, target);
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

export function rangeWith(timeline: Timeline, target: Target): Range | undefined {
  return timeline.ranges().findLast((one) => contains(timeline, one, target));
}

function contains({ newest }: Timeline, { from, to }: Range, target: Target): boolean {
  if (isPast(target, from)) return false;
  if (target.revision !== undefined) return target.revision <= to.revision;
  if (target.within !== undefined) return target.within.upTo <= to.index;
  return to.index === newest.index || (target.timeMs !== undefined && target.timeMs <= to.timeMs);
}
