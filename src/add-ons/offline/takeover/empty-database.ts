/**
 * Recognizes the empty database that a failed first start of etcd leaves. etcd creates its database
 * before its WAL. If its first start fails in between, for example because it cannot reach the
 * cluster to join, it leaves an empty database and no WAL. Such a member has never voted or stored
 * anything, so holdfast starts as a new member, like etcd.
 */
import type { Disk } from "../../../base/disk.ts";
import { readClusterMetadata } from "../../../server/snapshots/etcd-metadata.ts";
import { BoltCorruptError } from "../../../storage/etcd-compat/bolt/format.ts";
import { BoltFile, sourceOf } from "../../../storage/etcd-compat/bolt/index.ts";
import { segmentsIn } from "../../../storage/etcd-compat/files/index.ts";
import type { TakeoverPaths } from "./paths.ts";

/** True if the database has no records, and no WAL or snapshot exists. @throws the disk's error */
export async function hasEmptyDatabase(disk: Disk, { snap, wal }: TakeoverPaths): Promise<boolean> {
  const hasSnapshots = ((await disk.list(snap)) ?? []).some((name) => name.includes(".snap"));
  if (hasSnapshots || (await segmentsIn(disk, wal)).length > 0) return false;
  const file = await disk.open(`${snap}/db`);
  try {
    const sizeBytes = await file.sizeBytes();
    return sizeBytes === 0 || (await isEmpty(await BoltFile.open(sourceOf(file, sizeBytes))));
  } catch (error) {
    if (error instanceof BoltCorruptError) return false;
    throw error;
  } finally {
    await file.close();
  }
}

async function isEmpty(database: BoltFile): Promise<boolean> {
  for (const name of database.bucketNames.filter((one) => one !== "meta")) {
    for await (const { keys } of database.leaves(name)) if (keys.length > 0) return false;
  }
  return (await readClusterMetadata(database)).metadata.position.index === 0;
}
