/** Writes a point of an archive as a snapshot file. */
import type { DiskFile } from "../../base/disk.ts";
import type { Revision } from "../../base/ids.ts";
import { ArchiveError } from "../errors.ts";
import { BUMP_MARGIN, type Summary } from "../format/lineage.ts";
import { reservedRevisionOf } from "../format/names.ts";
import type { RestoredFrom } from "../format/restored-from.ts";
import type { Archive } from "./archive.ts";
import type { Target } from "./plan.ts";
import { replayFrom } from "./replay.ts";
import { writeSnapshotFile } from "./snapshot-file.ts";
import { Spool } from "./spool.ts";

export interface Choice {
  readonly timelines: readonly Summary[];
  readonly timeline: Summary;
  readonly target: Target;
  /** Added to the restored revision. "safe": {@link RestoredPoint.safeBump}. */
  readonly bump: number | "safe";
}

export interface RestoredPoint extends RestoredFrom {
  /** Before the bump. */
  readonly revision: Revision;
  readonly timeMs: number;
  readonly bump: number;
  /** A bump past every revision that a client may have seen, in any timeline. */
  readonly safeBump: number;
}

/** Closes `scratch`. */
export async function writePoint(archive: Archive, choice: Choice, file: DiskFile, scratch: DiskFile): Promise<RestoredPoint> {
  const { timelines, timeline, target } = choice;
  try {
    const spool = new Spool(scratch);
    const replayed = await replayFrom(archive, timeline, target, spool);
    const { revision, timeMs } = replayed.mark;
    const reserved = (await archive.bucket.list("", archive.signal)).map(reservedRevisionOf);
    const safeBump = Math.max(revision, ...reserved, ...timelines.map(({ newest }) => newest.revision)) - revision + BUMP_MARGIN;
    const bump = choice.bump === "safe" ? safeBump : choice.bump;
    if (!Number.isSafeInteger(revision + bump)) throw new ArchiveError(`revision ${revision + bump} is too large`);
    await writeSnapshotFile(file, replayed, spool, { bumpTo: bump === 0 ? undefined : revision + bump, onProgress: archive.onProgress });
    const { newest } = timeline;
    const wholeUpTo = replayed.mark.index >= newest.index && revision >= newest.revision ? newest.index : undefined;
    return { timeline: timeline.name, endedAt: newest.revision, wholeUpTo, revision, timeMs, bump, safeBump };
  } finally {
    await scratch.close();
  }
}
