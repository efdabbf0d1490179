/** `backup restore`: a point of an archive as a snapshot file, or as a data directory. */

import { dirname } from "node:path";
import type { DiskFile } from "../../../base/disk.ts";
import { systemDisk } from "../../../base/system/disk.ts";
import type { BackupInput, Restored } from "../../offline/index.ts";
import { type Patience, type RestoreSettings, restoreGenerated } from "../../offline/tools/store-tools.ts";
import { type RestoredFrom, restoredFromText } from "../format/restored-from.ts";
import { openTemporaryFile, sourceOf } from "../restore/spool.ts";
import { type Choice, type RestoredPoint, writePoint } from "../restore/write-point.ts";
import { type PointOptions, timelineFor, withArchive } from "./open-archive.ts";

export type { RestoredPoint };

export interface RestorePointOptions extends PointOptions, Pick<Choice, "bump"> {}

/** Replaces `path` only with a complete file. */
export async function restoreToFile(path: string, options: RestorePointOptions): Promise<RestoredPoint> {
  const temporary = `${path}.part`;
  const disk = systemDisk();
  await disk.remove(temporary);
  const file = await disk.open(temporary, { create: true });
  try {
    const point = await download(file, `${temporary}.revisions`, options);
    await file.sync();
    await disk.rename(temporary, path);
    await disk.syncDirectory(dirname(path));
    return point;
  } finally {
    await file.close();
    await disk.remove(temporary);
  }
}

export async function restoreToDirectory(
  settings: Omit<RestoreSettings, "skipHashCheck" | "bumpRevision" | "markCompacted">,
  options: RestorePointOptions & Pick<RestoredFrom, "mustReplace">,
  patience: Patience,
): Promise<RestoredPoint & { readonly restored: Restored }> {
  let point: RestoredPoint | undefined;
  const generate = async (scratch: string): Promise<BackupInput> => {
    const file = await openTemporaryFile(systemDisk(), `${scratch}/snapshot`);
    try {
      point = await download(file, `${scratch}/revisions`, options);
      const restoredFrom = restoredFromText({ ...point, mustReplace: options.mustReplace });
      return { source: await sourceOf(file), restoredFrom, term: point.term, close: () => file.close() };
    } catch (error) {
      await file.close();
      throw error;
    }
  };
  const onRows = (rows: number, bytes?: number): void =>
    options.onProgress(`${bytes === undefined ? "verifying" : "writing"} the store, ${rows} rows so far`);
  const onBytes = (bytes: number): void => options.onProgress(`checking the snapshot, ${Math.round(bytes / 1e6)} MB so far`);
  // This process has just written the file, and has verified each row's checksum.
  const restored = await restoreGenerated(
    generate,
    { ...settings, skipHashCheck: true, bumpRevision: 0, markCompacted: false, onRows, onBytes },
    patience,
  );
  return { ...(point as RestoredPoint), restored };
}

function download(file: DiskFile, scratchPath: string, options: RestorePointOptions): Promise<RestoredPoint> {
  return withArchive(options, async (archive, timelines) => {
    const choice = { ...options, timelines, timeline: timelineFor(timelines, options) };
    return writePoint(archive, choice, file, await openTemporaryFile(systemDisk(), scratchPath));
  });
}
