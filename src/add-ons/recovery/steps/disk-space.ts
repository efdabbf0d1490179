/**
 * Checks the free disk space before a recovery. A member that ran out of space after its claim
 * would have stopped its cluster for nothing.
 */

import { beginBackup } from "../../../server/snapshots/backup.ts";
import { ArchiveError } from "../../continuous-backup/errors.ts";
import type { RecoveryContext } from "../replica/context.ts";

/** For the new WAL and the catalog. */
const SPARE_BYTES = 16e6;

/**
 * The new store is at most about as large as its snapshot file, which is at `path`. Without a path,
 * that file must first be made from the member's data. @throws ArchiveError
 */
export async function requireSpace(
  { config, deps: { disk }, local: { member } }: RecoveryContext,
  path: string | undefined,
): Promise<void> {
  if (member === undefined || disk.freeBytes === undefined) return;
  let needed = SPARE_BYTES;
  if (path === undefined) {
    const { copy, writer } = await beginBackup(member.state);
    copy.close();
    needed += 2 * writer.sizeBytes;
  } else {
    const file = await disk.open(path, { readOnly: true });
    needed += await file.sizeBytes().finally(() => file.close());
  }
  if (((await disk.freeBytes(config.dataDirectory)) ?? needed) >= needed) return;
  const advice = "enlarge the volume, or delete member/kept-N folders that you no longer need";
  throw new ArchiveError(`the recovery needs ${Math.ceil(needed / 1e6)} MB of free space in ${config.dataDirectory}; ${advice}`);
}
