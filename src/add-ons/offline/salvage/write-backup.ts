/** Writes a salvaged state to a backup file, in the format of `Maintenance.Snapshot`. */

import type { Disk } from "../../../base/disk.ts";
import { parentOf } from "../../../base/system/paths.ts";
import type { State } from "../../../server/state/state.ts";
import { type SaveOptions, saveBackup } from "../save-backup.ts";

/**
 * Writes the new file `path`, which is an absolute one; durable when it resolves. Leaves nothing
 * behind when it fails. @throws the store's or the disk's error
 */
export async function writeBackup(state: State, disk: Disk, path: string, options: SaveOptions): Promise<void> {
  const temporary = `${path}.part`;
  const file = await disk.open(temporary, { create: true });
  try {
    try {
      await saveBackup(state, file, options);
      await file.sync();
    } finally {
      await file.close();
    }
    await disk.rename(temporary, path);
    await disk.syncDirectory(parentOf(path));
  } catch (error) {
    await disk.remove(temporary);
    throw error;
  }
}
