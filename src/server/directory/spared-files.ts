/**
 * Stores the IDs of the members that `--force-new-cluster` removed while they had a quorum, as one
 * empty file each. It is a second copy of `Identity.spared`. A member that forgot them would report
 * their removal, and so stop a running quorum. Empty files cannot be damaged.
 */
import type { Disk } from "../../base/disk.ts";
import { makeDurableDirectories } from "../../base/durable-directory.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import { idFromHex } from "./identity-file.ts";

export async function readSpared(disk: Disk, memberDirectory: string): Promise<MemberId[]> {
  const names = (await disk.list(`${memberDirectory}/spared`)) ?? [];
  return names.filter((name) => /^[0-9a-f]{1,16}$/.test(name)).map(idFromHex);
}

/** Durable when it resolves. */
export async function writeSpared(disk: Disk, memberDirectory: string, ids: readonly MemberId[]): Promise<void> {
  const directory = `${memberDirectory}/spared`;
  await makeDurableDirectories(disk, [directory]);
  for (const id of ids) await (await disk.open(`${directory}/${hexId(id)}`, { create: true })).close();
  await disk.syncDirectory(directory);
}

export function removeSpared(disk: Disk, memberDirectory: string): Promise<void> {
  return disk.removeTree(`${memberDirectory}/spared`);
}
