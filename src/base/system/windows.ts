/** File system operations that differ on Windows. See docs/operations/install.md, "Windows". */

import type { FileHandle } from "node:fs/promises";
import { pause } from "../async/waiting.ts";
import { systemClock } from "./clock.ts";
import { openFile } from "./open-file.ts";

export const IS_WINDOWS: boolean = process.platform === "win32";

/** The user may not write to the directory, or its file system cannot flush one. */
const CANNOT_FLUSH: ReadonlySet<unknown> = new Set(["EACCES", "EPERM", "EBUSY", "EISDIR", "EINVAL", "ENOTSUP", "EROFS"]);
/** Another handle is open on the file, or on a file in the directory. */
const SHARED: ReadonlySet<unknown> = new Set(["EACCES", "EPERM", "EBUSY", "ENOTEMPTY"]);
/** About two and a half seconds in total. */
const RETRY_DELAYS_MS = [10, 20, 40, 80, 160, 320, 640, 1280];

/**
 * Flushes a directory if the file system allows it. Unlike fsync, this needs write access, and
 * Windows does not promise that it makes the entries durable. Rejects with any other disk error.
 */
export async function flushDirectory(path: string): Promise<void> {
  try {
    const handle = await openFile(path, "r+");
    await handle.sync().finally(() => handle.close());
  } catch (error) {
    if (!CANNOT_FLUSH.has((error as NodeJS.ErrnoException).code)) throw error;
  }
}

/** Windows opens a directory for writing. This closes it and fails as other systems do. */
export async function rejectDirectory(handle: FileHandle, path: string): Promise<void> {
  try {
    if (!(await handle.stat()).isDirectory()) return;
    throw Object.assign(new Error(`EISDIR: illegal operation on a directory, open '${path}'`), { code: "EISDIR", syscall: "open", path });
  } catch (error) {
    await handle.close();
    throw error;
  }
}

/**
 * Runs a rename or a removal. On Windows it fails while another program has the file open, as virus
 * scanners and indexers briefly do with new files, so it is retried there.
 */
export async function retryWhileShared(change: () => Promise<void>): Promise<void> {
  for (const delayMs of IS_WINDOWS ? RETRY_DELAYS_MS : []) {
    try {
      return await change();
    } catch (error) {
      if (!SHARED.has((error as NodeJS.ErrnoException).code)) throw error;
    }
    await pause(systemClock(), delayMs, undefined);
  }
  return change();
}
