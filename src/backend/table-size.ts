/**
 * Chooses LevelDB's table size. During a merge, the old and new tables both take disk space. One
 * merge reads a table and the overlapping tables of the next level: up to 10 times the table size,
 * and sometimes 25 times (version_set.cc: MaxGrandParentOverlapBytes,
 * ExpandedCompactionByteSizeLimit). One rarely written row next to new revisions makes a table
 * overlap the whole store. So tables are small when disk space is scarce, and otherwise large,
 * because each is an open file.
 */
import { readdir, stat, statfs } from "node:fs/promises";
import { join } from "node:path";

/** The least that LevelDB takes. */
const BYTES_MIN = 1 << 20;
const BYTES_MAX = 8 << 20;
/**
 * The number of tables that LevelDB keeps open. A merge then needs at most a fortieth of the space,
 * except in the smallest stores.
 */
const TABLES_MAX = 1000;

/** For a store that can grow to `roomBytes`. */
export function tableBytesFor(roomBytes: number): number {
  return Math.min(BYTES_MAX, Math.max(BYTES_MIN, Math.ceil(roomBytes / TABLES_MAX)));
}

/** The store's size plus the free disk space. Effectively unlimited if that is unknown. */
export async function roomIn(directory: string): Promise<number> {
  try {
    const { bavail, bsize } = await statfs(directory);
    let bytes = bavail * bsize;
    for (const name of await readdir(directory)) bytes += (await stat(join(directory, name))).size;
    return bytes;
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}
