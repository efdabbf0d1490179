/** Warns if a point-in-time restore may lack changes from before the requested time. */
import type { ArchiveObject } from "../format/names.ts";
import { pointText, type Target } from "./plan.ts";
import type { Timeline } from "./timeline.ts";

/** A healthy backup is not further behind. */
const TOLERANCE_MS = 2000;

/** A warning, or undefined. `last` is the last object that the restore has read. */
export function timeDoubt(timeline: Timeline, { timeMs }: Target, last: ArchiveObject): string | undefined {
  if (timeMs === undefined) return undefined;
  // The archive of an idle cluster looks like one whose uploads fail.
  if (timeMs > timeline.newest.timeMs + TOLERANCE_MS) {
    return `the backup ends at ${pointText(timeline.newest)}, before the requested time: it lacks any change that was made in between`;
  }
  // In stored archives, the times in names may stand still after a clock was set back.
  const standsStill = timeline.objects.some((next) => next.kind === "changes" && next.parent === last.id && next.timeMs === last.timeMs);
  if (standsStill && last.timeMs > timeMs + TOLERANCE_MS) {
    return `a member's clock may have been ahead at ${pointText(last)}: changes from there on count as made after the requested time`;
  }
  return undefined;
}
