/** Writes a point of an archive as a snapshot file. */
import type { DiskFile } from "../../../base/disk.ts";
import type { Revision, Term } from "../../../base/ids.ts";
import { ArchiveError } from "../errors.ts";
import { BUMP_MARGIN, endsDigest, type Summary, termAfter } from "../format/lineage.ts";
import { reservationPath, reservedRevisionOf } from "../format/names.ts";
import { encodeObject } from "../format/object.ts";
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
  /** A Raft term past those that clients may have seen. */
  readonly term: Term;
}

/** Of all timelines and reservations. */
export async function greatestRevision({ bucket, signal }: Archive, timelines: readonly Summary[]): Promise<Revision> {
  return Math.max(0, ...(await bucket.list("", signal)).map(reservedRevisionOf), ...timelines.map(({ newest }) => newest.revision));
}

/**
 * A cluster may serve and be lost before its first upload. The next one must not repeat its
 * revisions.
 */
export function reserveRevision({ bucket, coding, signal }: Archive, revision: Revision): Promise<void> {
  const path = reservationPath(revision);
  return bucket.put(path, encodeObject({ path }, [], { codec: coding.codec }), signal);
}

/** Closes `scratch`. */
export async function writePoint(archive: Archive, choice: Choice, file: DiskFile, scratch: DiskFile): Promise<RestoredPoint> {
  const { timelines, timeline, target } = choice;
  try {
    const spool = new Spool(scratch);
    const replayed = await replayFrom(archive, timeline, target, spool);
    const { revision, timeMs } = replayed.mark;
    const safeBump = Math.max(revision, await greatestRevision(archive, timelines)) - revision + BUMP_MARGIN;
    const bump = choice.bump === "safe" ? safeBump : choice.bump;
    if (!Number.isSafeInteger(revision + bump)) throw new ArchiveError(`revision ${revision + bump} is too large`);
    await writeSnapshotFile(file, replayed, spool, { bumpTo: bump === 0 ? undefined : revision + bump, onProgress: archive.onProgress });
    const { newest } = timeline;
    const isWhole = target.branch === undefined && replayed.mark.index >= newest.index && revision >= newest.revision;
    return {
      timeline: timeline.name,
      endedAt: newest.revision,
      wholeUpTo: isWhole ? newest.index : undefined,
      ends: endsDigest(timelines),
      revision,
      timeMs,
      bump,
      safeBump,
      term: termAfter(timelines, revision + safeBump),
    };
  } finally {
    await scratch.close();
  }
}
