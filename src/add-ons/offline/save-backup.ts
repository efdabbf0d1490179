import type { DiskFile } from "../../base/disk.ts";
import { beginBackup, sendBackup } from "../../server/snapshots/backup.ts";
import type { State } from "../../server/state/state.ts";

export interface SaveOptions {
  readonly defer: (fn: () => void) => void;
  /** Instead of the cluster's own. */
  readonly clusterVersion?: string | undefined;
}

/**
 * Writes a state into a file as clients of `Maintenance.Snapshot` save it; returns the size without
 * the digest. Nothing is synced. @throws the store's or the disk's error
 */
export async function saveBackup(state: State, file: DiskFile, { defer, clusterVersion }: SaveOptions): Promise<number> {
  const begun = await beginBackup(state, clusterVersion);
  await file.truncate(0);
  let at = 0;
  for await (const { blob } of sendBackup(begun, { defer, signal: new AbortController().signal })) {
    await file.write(at, blob);
    at += blob.length;
  }
  return begun.writer.sizeBytes;
}
