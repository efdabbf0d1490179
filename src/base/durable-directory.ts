import type { Disk } from "./disk.ts";
import { parentOf } from "./system/paths.ts";

/**
 * Error codes for a directory that we cannot open, or whose file system cannot fsync one. Its
 * creator is responsible for its durability.
 */
const NOT_OURS: ReadonlySet<string> = new Set(["EACCES", "EPERM", "EROFS", "EINVAL", "ENOTSUP"]);

/**
 * Creates the directories and fsyncs all their ancestors. An existing parent may have been created
 * by a process that crashed before fsyncing it, and a power loss would then remove everything below
 * it (test/failure-catalogue.md: BW5). Rejects with a disk error.
 */
export async function makeDurableDirectories(disk: Disk, paths: readonly string[]): Promise<void> {
  const parents = new Set<string>();
  for (const path of paths) {
    await disk.makeDirectory(path);
    for (let at = path; parentOf(at) !== at; at = parentOf(at)) parents.add(parentOf(at));
  }
  // Run them concurrently, because startup waits for them.
  await Promise.all([...parents].map((parent) => syncIfOurs(disk, parent)));
}

async function syncIfOurs(disk: Disk, directory: string): Promise<void> {
  try {
    await disk.syncDirectory(directory);
  } catch (error) {
    if (!NOT_OURS.has((error as { code?: string }).code ?? "")) throw error;
  }
}

/** Makes the entries durable that an earlier process has changed, if the directory exists. */
export async function syncIfPresent(disk: Disk, directory: string): Promise<void> {
  try {
    await syncIfOurs(disk, directory);
  } catch (error) {
    const { code } = error as { code?: string };
    if (code !== "ENOENT" && code !== "ENOTDIR") throw error;
  }
}
