/** The size and the free space of a file system. */
import { statfs } from "node:fs/promises";

type Statfs = (path: string) => Promise<{ frsize: number; blocks: number; bavail: number }>;

/** Undefined if the file system reports no size, as ramfs and a tmpfs without a limit do. */
export async function fileSystemSpace(path: string, stat: Statfs = statfs): Promise<{ freeBytes: number; totalBytes: number } | undefined> {
  // Blocks are counted in `frsize`. With virtiofs, `bsize` is 256 times that.
  const { frsize, blocks, bavail } = await stat(path);
  return blocks === 0 ? undefined : { freeBytes: bavail * frsize, totalBytes: blocks * frsize };
}
