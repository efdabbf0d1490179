/**
 * Gives one user at a time access to a member's directories, across processes, containers and
 * paths. The lock is on the file `lock/LOCK` in each directory, so symlinks and mounts cannot
 * bypass it.
 */

import { closeSync, constants, existsSync, fstatSync, mkdirSync, openSync, realpathSync, rmdirSync, statSync, unlinkSync } from "node:fs";
import { basename, dirname, join, toNamespacedPath } from "node:path";
import { pause } from "../../base/async/waiting.ts";
import { systemClock } from "../../base/system/clock.ts";
import { IS_WINDOWS } from "../../base/system/windows.ts";
import { DataDirectoryLockedError, DirectoryLostError } from "./errors.ts";
import { type FileLocks, isUnknownKind, LOCK_FILE } from "./file-lock.ts";
import { lockByLevel } from "./level-lock.ts";
import { isOnOwnDisk } from "./own-disk.ts";

export interface DirectoryLock {
  /** Throws DirectoryLostError if the lock has been lost. Cheap enough for every WAL fsync. */
  confirm(): void;
  /**
   * For this long after a `confirm` starts, no other process uses the directories, even if the lock
   * is lost meanwhile. Absent if there is no such guarantee.
   */
  readonly graceMs?: number;
  close(): Promise<void>;
}

/** A new holder waits this long for a previous holder that may have just lost the lock. */
const GRACE_MS = 25;

export interface MemberDirectories {
  /** The whole data directory, which holds `member`. */
  readonly data: string;
  /** May be outside the data directory. Undefined when only the store is used. */
  readonly log: string | undefined;
}

/**
 * The lock is held until `close` or process exit. `files` comes from {@link systemFileLocks}.
 * Throws DataDirectoryLockedError, having created nothing, if the directories are in use. May also
 * throw a system error.
 */
export async function lockDirectories({ data, log }: MemberDirectories, files: FileLocks | undefined): Promise<DirectoryLock> {
  const held: HeldLock[] = [];
  const directories = [join(data, "member"), ...(log === undefined ? [] : [log])];
  const wereThere = directories.some((directory) => existsSync(directory));
  try {
    for (const other of membersAround(data, log)) held.push(await lockDirectory(other, "shared", files));
    held.push(await lockDirectory(lockOf(data), "exclusive", files));
    if (log !== undefined) held.push(await lockDirectory(join(log, "lock"), "exclusive", files));
  } catch (error) {
    for (const lock of held.reverse()) await lock.close({ undo: true });
    throw error;
  }
  if (wereThere) await waitOutGrace();
  // No grace on a shared file system: a suspended machine's clock stops while another's keeps
  // running.
  return new AllOf(held, data, directories.every(isOnOwnDisk) ? GRACE_MS : 0);
}

/**
 * A shared lock, for tools that only read a log and may lack write permission. @throws as
 * {@link lockDirectories}
 */
export async function lockForReading(log: string, files: FileLocks | undefined): Promise<DirectoryLock> {
  const held: HeldLock[] = [];
  try {
    const own = join(log, "lock");
    for (const lock of [...membersAround(undefined, log), ...(existsSync(join(own, LOCK_FILE)) ? [own] : [])]) {
      held.push(await lockDirectory(lock, "shared", files));
    }
  } catch (error) {
    for (const lock of held.reverse()) await lock.close();
    throw error;
  }
  await waitOutGrace();
  return new AllOf(held, log, 0);
}

function waitOutGrace(): Promise<void> {
  // Timers count in whole milliseconds, and may come early by one.
  return pause(systemClock(), GRACE_MS + 1, undefined);
}

/** One lock of several. */
interface HeldLock {
  confirm(): void;
  /** `undo`: also removes the directories that were made for it. */
  close(options?: { undo: boolean }): Promise<void>;
}

class AllOf implements DirectoryLock {
  readonly graceMs: number;
  readonly #held: readonly HeldLock[];
  readonly #what: string;
  /** Permanent once set, because another process may have used the directories meanwhile. */
  #end: unknown;
  #closing: Promise<void> | undefined;

  constructor(held: readonly HeldLock[], what: string, graceMs: number) {
    this.graceMs = graceMs;
    this.#held = held;
    this.#what = what;
  }

  confirm(): void {
    if (this.#end !== undefined) throw this.#end;
    try {
      for (const lock of this.#held) lock.confirm();
    } catch (error) {
      this.#end = error;
      throw error;
    }
  }

  close(): Promise<void> {
    this.#end ??= new DirectoryLostError(this.#what, "the lock was released");
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    for (const lock of [...this.#held].reverse()) await lock.close();
  }
}

/** An old data directory may have an empty LevelDB store here, whose lock is on the same file. */
function lockOf(data: string): string {
  return join(data, "member", "lock");
}

/**
 * The locks of other members whose data directories contain these directories. They are taken as
 * shared locks, to keep out the owner, which moves and deletes files there. A nested data directory
 * counts only if it is under `member`, the only part that a member touches.
 */
function membersAround(data: string | undefined, log: string | undefined): string[] {
  const own = data === undefined ? undefined : realPathOf(data);
  const found = new Set<string>();
  for (const at of upwards(own)) if (basename(at) === "member" && isDataDirectory(dirname(at))) found.add(dirname(at));
  for (const at of upwards(log === undefined ? undefined : realPathOf(log))) {
    if (own !== undefined && isSameDirectory(at, own)) break;
    if (isDataDirectory(at)) found.add(at);
  }
  return [...found].map(lockOf);
}

function isDataDirectory(path: string): boolean {
  return existsSync(join(lockOf(path), LOCK_FILE));
}

/** Two mounts of one directory have different real paths. */
function isSameDirectory(a: string, b: string): boolean {
  if (a === b) return true;
  const [one, other] = [a, b].map((path) => statSync(path, { throwIfNoEntry: false }));
  return one !== undefined && one.ino === other?.ino && one.dev === other.dev;
}

/** Also works for a path that does not exist yet. */
function realPathOf(path: string): string {
  if (existsSync(path) || dirname(path) === path) return realpathSync(path);
  return join(realPathOf(dirname(path)), basename(path));
}

/** The path itself, then its parents. */
function* upwards(path: string | undefined): Generator<string> {
  for (let at = path; at !== undefined; at = dirname(at) === at ? undefined : dirname(at)) yield at;
}

/** `directory` holds nothing but the lock. */
async function lockDirectory(directory: string, kind: "exclusive" | "shared", files: FileLocks | undefined): Promise<HeldLock> {
  if (files === undefined) return lockByLevel(directory);
  const path = join(directory, LOCK_FILE);
  const made = kind === "exclusive" ? mkdirSync(directory, { recursive: true, mode: 0o700 }) : undefined;
  for (;;) {
    const descriptor = openSync(path, kind === "exclusive" ? constants.O_RDWR | constants.O_CREAT : constants.O_RDONLY, 0o600);
    try {
      if (!files.tryLock(descriptor, kind)) throw new DataDirectoryLockedError(directory, undefined);
      const lock = new HeldFile({ directory, path, descriptor, kind, files, made });
      if (lock.isInPlace()) return lock;
    } catch (error) {
      closeSync(descriptor);
      if (isUnknownKind(error)) return lockByLevel(directory);
      throw error;
    }
    // The file was deleted after it was opened, so its lock excludes no other process. Retry.
    closeSync(descriptor);
  }
}

/** That directory and those above it, `last` at the end. */
function removeEmpty(directory: string, last: string): void {
  for (const at of upwards(directory)) {
    try {
      rmdirSync(at);
    } catch {
      // Another process has created a file there meanwhile.
      return;
    }
    // On Windows, mkdir may return its path in the `\\?\` form.
    if (toNamespacedPath(at) === toNamespacedPath(last)) return;
  }
}

interface HeldFileFacts {
  readonly directory: string;
  readonly path: string;
  readonly descriptor: number;
  readonly kind: "exclusive" | "shared";
  readonly files: FileLocks;
  /** The topmost directory that was made for it. */
  readonly made: string | undefined;
}

class HeldFile implements HeldLock {
  readonly #facts: HeldFileFacts;
  readonly #device: number;
  readonly #inode: number;

  constructor(facts: HeldFileFacts) {
    this.#facts = facts;
    ({ dev: this.#device, ino: this.#inode } = fstatSync(facts.descriptor));
  }

  /** True if the path still leads to the locked file. */
  isInPlace(): boolean {
    const found = statSync(this.#facts.path, { throwIfNoEntry: false });
    // On Windows, `stat` and `fstat` get the volume number in different ways, and may disagree.
    return found !== undefined && found.ino === this.#inode && (IS_WINDOWS || found.dev === this.#device);
  }

  confirm(): void {
    const { directory, descriptor, kind, files } = this.#facts;
    if (!this.isInPlace()) throw new DirectoryLostError(directory, "its lock was deleted or replaced, or the directory moved");
    // On Windows a lock also excludes its own handle, so locking again cannot check it.
    if (IS_WINDOWS) return;
    // A file server may have dropped the lock and granted it to another client.
    if (!files.tryLock(descriptor, kind)) throw new DirectoryLostError(directory, "another process holds its lock");
  }

  async close(options?: { undo: boolean }): Promise<void> {
    const { directory, path, descriptor, made } = this.#facts;
    const isUndone = options?.undo === true && made !== undefined;
    if (isUndone) unlinkSync(path);
    // Windows may keep a deleted file in its directory until it is closed.
    closeSync(descriptor);
    if (isUndone) removeEmpty(directory, made);
  }
}
