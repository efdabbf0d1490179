/**
 * Whole-file locks that belong to the open file (F_OFD_SETLK on Linux, as in etcd; flock on macOS;
 * LockFileEx on Windows). Node has none. LevelDB's locks belong to the process, which loses them
 * when it closes any descriptor of the file, for example while copying a directory. The two kinds
 * exclude each other.
 */

import { requireAddon } from "../../base/system/require.ts";
import { rejectOn } from "../../base/system/runtime.ts";

/** LevelDB takes its lock on this file of a directory before it looks at any other. */
export const LOCK_FILE = "LOCK";

/** The binary's own call, which throws an error with the system's code. */
interface Native {
  tryLock(fd: number, offset: number, length: number, exclusive: boolean): void;
}

export interface FileLocks {
  /**
   * False if another open file holds the lock. Except on Windows, calling it again checks that a
   * lock is still held. Throws system errors.
   */
  tryLock(fd: number, kind: "exclusive" | "shared"): boolean;
}

const UNKNOWN_KIND: ReadonlySet<unknown> = new Set(["EINVAL", "ENOSYS", "ENOTSUP", "EOPNOTSUPP"]);

/**
 * What `tryLock` throws on systems that do not know this kind of lock: old kernels, some sandboxes
 * and file systems.
 */
export function isUnknownKind(error: unknown): boolean {
  return UNKNOWN_KIND.has((error as { code?: unknown }).code);
}

/** Undefined where the package has no binary for this machine, or it is not installed. */
export function systemFileLocks(): FileLocks | undefined {
  // Deno lacks a libuv function that the addon calls, so the process would be killed.
  rejectOn(["deno"], "a data directory");
  let native: Native;
  try {
    native = requireAddon("fs-native-extensions") as Native;
  } catch {
    return undefined;
  }
  return {
    tryLock(fd, kind) {
      try {
        native.tryLock(fd, 0, 0, kind === "exclusive");
        return true;
      } catch (error) {
        const { code } = error as { code?: string };
        if (code === "EAGAIN" || code === "EACCES" || code === "EBUSY") return false;
        throw error;
      }
    },
  };
}
