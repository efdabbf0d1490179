/** `backup list`, `verify` and `keygen`. */

import { absorbs, defaultTimelines, type Summary } from "../format/lineage.ts";
import { chooseTimeline } from "../restore/plan.ts";
import { type Range, readTimeline, type Timeline } from "../restore/timeline.ts";
import { type Verified, verifyTimeline } from "../restore/verify.ts";
import { type ArchiveOptions, withArchive } from "./open-archive.ts";

export interface ListedTimeline {
  readonly name: string;
  /** The timeline whose data it continues. */
  readonly parent: string | undefined;
  /** "expiring": a current timeline has all its changes. "kept": only an operator deletes it. */
  readonly state: "current" | "expiring" | "kept";
  /** Oldest first. Between two ranges is a gap. */
  readonly ranges: readonly Range[];
  readonly objects: number;
  /** False if the timeline has changes after its last range. */
  readonly isRestorableToEnd: boolean;
}

export interface Verification {
  /** With the ranges that are restorable despite the problems. */
  readonly timelines: readonly ListedTimeline[];
  readonly problems: readonly string[];
  /** The number of objects of which only the checksum was verified, because there was no key. */
  readonly undecrypted: number;
}

function listed(timeline: Timeline, summary: Summary, all: readonly Summary[]): ListedTimeline {
  const current = defaultTimelines(all);
  const ranges = timeline.ranges();
  return {
    name: timeline.name,
    parent: summary.origin?.parent ?? summary.origin?.ancestors[0],
    state: current.includes(summary) ? "current" : current.some((one) => absorbs(one, summary)) ? "expiring" : "kept",
    ranges,
    objects: timeline.objects.length,
    isRestorableToEnd: ranges.at(-1)?.to.index === timeline.newest.index,
  };
}

/** Reads the objects' names. `latest`: only those since each timeline's newest snapshot. */
export function listArchive(options: ArchiveOptions & { readonly latest?: boolean }): Promise<ListedTimeline[]> {
  return withArchive(options, async (archive, summaries) => {
    const timelines: ListedTimeline[] = [];
    for (const summary of summaries) {
      const timeline = await readTimeline(archive, summary.name, options.latest === true ? summary.snapshots.at(-1)?.sequence : 0);
      if (timeline !== undefined) timelines.push(listed(timeline, summary, summaries));
    }
    return timelines;
  });
}

export function verifyArchive(options: ArchiveOptions & { readonly timeline?: string | undefined }): Promise<Verification> {
  return withArchive(options, async (archive, all) => {
    const timelines: ListedTimeline[] = [];
    const results: Verified[] = [];
    for (const summary of options.timeline === undefined ? all : [chooseTimeline(all, {}, options.timeline)]) {
      const timeline = await readTimeline(archive, summary.name);
      if (timeline === undefined) continue;
      results.push(await verifyTimeline(archive, timeline));
      timelines.push(listed(timeline, summary, all));
    }
    const undecrypted = results.reduce((sum, result) => sum + result.undecrypted, 0);
    return { timelines, problems: results.flatMap(({ problems }) => problems), undecrypted };
  });
}

export async function generateKeys(): Promise<{ readonly identity: string; readonly recipient: string }> {
  return (await import("../format/encryption.ts")).generateKeys();
}
