/** `backup list`, `verify` and `keygen`. */
import { chooseTimeline } from "../restore/plan.ts";
import type { Range, Timeline } from "../restore/timeline.ts";
import { type Verified, verifyTimeline } from "../restore/verify.ts";
import { type ArchiveOptions, withArchive } from "./open-archive.ts";

export interface ListedTimeline {
  readonly name: string;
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

function listed(timeline: Timeline): ListedTimeline {
  const ranges = timeline.ranges();
  return {
    name: timeline.name,
    ranges,
    objects: timeline.objects.length,
    isRestorableToEnd: ranges.at(-1)?.to.index === timeline.newest.index,
  };
}

/** Reads only the objects' names. */
export function listArchive(options: ArchiveOptions): Promise<ListedTimeline[]> {
  return withArchive(options, async (_, timelines) => timelines.map(listed));
}

export function verifyArchive(options: ArchiveOptions & { readonly timeline?: string | undefined }): Promise<Verification> {
  return withArchive(options, async (archive, all) => {
    const timelines = options.timeline === undefined ? all : [chooseTimeline(all, {}, options.timeline)];
    const results: Verified[] = [];
    for (const timeline of timelines) results.push(await verifyTimeline(archive, timeline));
    const undecrypted = results.reduce((sum, result) => sum + result.undecrypted, 0);
    return { timelines: timelines.map(listed), problems: results.flatMap(({ problems }) => problems), undecrypted };
  });
}

export async function generateKeys(): Promise<{ readonly identity: string; readonly recipient: string }> {
  return (await import("../format/encryption.ts")).generateKeys();
}
