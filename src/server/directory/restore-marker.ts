/**
 * Marks a data directory while it is being restored. The marker is a directory, which also holds
 * the restore's temporary files.
 *
 * Invariant: the marker is durable before a restore reads its backup, and is removed only when the
 * result is complete or discarded. No member starts on a directory that has one.
 */

import type { Disk } from "../../base/disk.ts";
import { type Directories, memberDirectory } from "../config/directories.ts";
import { IDENTITY_FILE } from "./identity-file.ts";

/** An empty member sets its marker while it waits for a restore or for `init`, and discards it by itself. */
export type Restorer = "tool" | "member";
export const RESTORERS: readonly Restorer[] = ["tool", "member"];

export function restoreMarkerName(by: Restorer): string {
  return `restore-by-${by}`;
}

/** Who has begun a restore that is not finished. */
export async function readRestoreMarker(disk: Disk, directories: Directories): Promise<Restorer | undefined> {
  const names = (await disk.list(memberDirectory(directories))) ?? [];
  // The identity file shows that a member has run here since, so the marker is stale.
  return names.includes(IDENTITY_FILE) ? undefined : RESTORERS.find((by) => names.includes(restoreMarkerName(by)));
}
