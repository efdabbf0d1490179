/** `backup restore`: a point of an archive as a snapshot file, or as a data directory. */

import { type FileHandle, mkdir, rename, rm } from "node:fs/promises";
import { dirname } from "node:path";
import type { Restored } from "../../backup/index.ts";
import { type Patience, type RestoreSettings, restoreGenerated } from "../../backup/tools/store-tools.ts";
import type { Revision } from "../../base/ids.ts";
import { systemDisk } from "../../base/system/disk.ts";
import { openFile } from "../../base/system/open-file.ts";
import { absolutePath } from "../../base/system/paths.ts";
import { IS_WINDOWS } from "../../base/system/windows.ts";
import { ArchiveError } from "../errors.ts";
import { replay } from "../restore/replay.ts";
import { writeSnapshotFile } from "../restore/snapshot-file.ts";
import { openTemporaryFile, Spool } from "../restore/spool.ts";
import { type PointOptions, timelineFor, withArchive } from "./open-archive.ts";

export interface RestorePointOptions extends PointOptions {
  /** Added to the restored revision. "safe": {@link RestoredPoint.safeBump}. */
  readonly bump: number | "safe";
}

export interface RestoredPoint {
  readonly timeline: string;
  /** Before the bump. */
  readonly revision: Revision;
  readonly timeMs: number;
  readonly bump: number;
  /** A bump past every revision that a client may have seen, in any timeline. */
  readonly safeBump: number;
}

/** The old cluster may have made revisions that the archive lacks. */
const BUMP_MARGIN = 1_000_000_000;

/** Replaces `path` only with a complete file. */
export async function restoreToFile(path: string, options: RestorePointOptions): Promise<RestoredPoint> {
  const temporary = `${path}.part`;
  const file = await openFile(temporary, "w", 0o600);
  try {
    const point = await writePoint(file, dirname(path), options);
    await file.sync();
    await rename(temporary, path);
    await systemDisk().syncDirectory(dirname(path));
    return point;
  } finally {
    await file.close();
    await rm(temporary, { force: true });
  }
}

export async function restoreToDirectory(
  settings: Omit<RestoreSettings, "skipHashCheck" | "bumpRevision" | "markCompacted">,
  options: RestorePointOptions,
  patience: Patience,
): Promise<RestoredPoint & { readonly restored: Restored }> {
  let file: FileHandle | undefined;
  let point: RestoredPoint | undefined;
  const generate = async (): Promise<FileHandle> => {
    // The data directory's file system is the one that is known to be large enough.
    await mkdir(settings.dataDir, { recursive: true, mode: 0o700 });
    // Windows may list a deleted file until it is closed, and the data directory must be empty.
    file = await openTemporaryFile(IS_WINDOWS ? dirname(absolutePath(settings.dataDir)) : settings.dataDir);
    point = await writePoint(file, settings.dataDir, options);
    return file;
  };
  const onRows = (rows: number, bytes?: number): void =>
    options.onProgress(`${bytes === undefined ? "verifying" : "writing"} the store, ${rows} rows so far`);
  const onBytes = (bytes: number): void => options.onProgress(`checking the snapshot, ${Math.round(bytes / 1e6)} MB so far`);
  try {
    // This process has just written the file, and has verified each row's checksum.
    const restored = await restoreGenerated(
      generate,
      { ...settings, skipHashCheck: true, bumpRevision: 0, markCompacted: false, onRows, onBytes },
      patience,
    );
    return { ...(point as RestoredPoint), restored };
  } finally {
    await file?.close();
  }
}

function writePoint(file: FileHandle, scratchDirectory: string, options: RestorePointOptions): Promise<RestoredPoint> {
  return withArchive(options, async (archive, timelines) => {
    const timeline = timelineFor(timelines, options);
    const scratch = await openTemporaryFile(scratchDirectory);
    try {
      const spool = new Spool(scratch);
      const replayed = await replay(archive, timeline, options.target, spool);
      const { revision, timeMs } = replayed.mark;
      const safeBump = Math.max(...timelines.map(({ newest }) => newest.revision)) - revision + BUMP_MARGIN;
      const bump = options.bump === "safe" ? safeBump : options.bump;
      if (!Number.isSafeInteger(revision + bump)) throw new ArchiveError(`revision ${revision + bump} is too large`);
      await writeSnapshotFile(file, replayed, spool, { bumpTo: bump === 0 ? undefined : revision + bump, onProgress: options.onProgress });
      return { timeline: timeline.name, revision, timeMs, bump, safeBump };
    } finally {
      await scratch.close();
    }
  });
}
