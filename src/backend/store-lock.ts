/**
 * The lock of an open store. LevelDB's own lock is lost when this process closes any descriptor of
 * the file. Tools of release 0bc424f check only this file, and would then write to a running
 * member's store.
 */
import { closeSync, openSync } from "node:fs";
import { join } from "node:path";
import { DataDirectoryLockedError } from "./errors.ts";
import { type FileLocks, isUnknownKind, LOCK_FILE } from "./file-lock.ts";

/**
 * Takes the lock over from LevelDB, which has just opened the store. Returns a function to call
 * after LevelDB has closed it. @throws DataDirectoryLockedError
 */
export function takeStoreLock(directory: string, files: FileLocks): () => void {
  const path = join(directory, LOCK_FILE);
  const descriptor = openSync(path, "r+");
  const release = (): void => closeSync(descriptor);
  try {
    // This attempt fails because LevelDB holds the lock. It detects a platform without this kind of
    // lock before LevelDB's is released.
    files.tryLock(descriptor, "exclusive");
    closeSync(openSync(path, "r"));
    if (!files.tryLock(descriptor, "exclusive")) throw new DataDirectoryLockedError(directory, undefined);
  } catch (error) {
    // Closing the descriptor now would release LevelDB's lock.
    if (isUnknownKind(error)) return release;
    release();
    throw error;
  }
  return release;
}
