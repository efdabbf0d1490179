/**
 * Restores the ownership of a store's files after root has run a tool on it. The member could not
 * open files that belong to root.
 */
import { lchown, lstat, readdir, stat } from "node:fs/promises";
import { join } from "node:path";

/** Runs `work`. If this is root, then gives everything below the directory to its owner. */
export async function keepingOwner<T>(directory: string, work: () => Promise<T>): Promise<T> {
  const { uid, gid } = await stat(directory);
  if (process.getuid?.() !== 0 || uid === 0) return work();
  try {
    return await work();
  } finally {
    await giveAll(directory, uid, gid);
  }
}

/** Leaves alone what links lead to, because the owner may have made them. */
async function giveAll(directory: string, uid: number, gid: number): Promise<void> {
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) await giveAll(path, uid, gid);
    if (entry.isDirectory() || (await lstat(path)).nlink === 1) await lchown(path, uid, gid);
  }
}
