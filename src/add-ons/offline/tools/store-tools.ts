/**
 * Implements the `holdfastutl` commands that work on backup files and on the data directory of a
 * stopped member. Paths of backups may name a backup file, of holdfast or of etcd, or the store in
 * a data directory on which no member runs (`<data-dir>/member/snap/db`).
 */

import { type FileHandle, open, realpath, stat } from "node:fs/promises";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import { systemClock } from "../../../base/system/clock.ts";
import { readNow, systemDisk } from "../../../base/system/disk.ts";
import { absolutePath } from "../../../base/system/paths.ts";
import { parseInitialCluster } from "../../../config/addresses.ts";
import { parseUrls } from "../../../config/urls.ts";
import { DataDirectoryLockedError } from "../../../server/index.ts";
import {
  type DirectoryLock,
  lockDirectories,
  lockForReading,
  openStoreDirectory,
  systemFileLocks,
} from "../../../storage/backend/index.ts";
import { whenUnlocked } from "../../../storage/backend/lock-wait.ts";
import type { BoltSource } from "../../../storage/etcd-compat/bolt/index.ts";
import {
  type BackupStatus,
  backupHashKv,
  backupStatus,
  type Defragmented,
  defragmentStore,
  inspectWal,
  type OfflineStoreOptions,
  type Restored,
  restoreBackup,
  StoreUnusableError,
  storeBackup,
  storeHashKv,
  type WalInspection,
} from "../index.ts";
import { type BackupInput, type RestoreOptions, restoreFrom } from "../restore.ts";
import { keepingOwner } from "./keep-owner.ts";

/** Another process held the store's lock beyond the timeout. */
export class StoreBusyError extends EtcdError {
  constructor(cause: DataDirectoryLockedError) {
    super("store-busy", GrpcCode.FailedPrecondition, `timeout: ${cause.message}`, { cause });
    this.name = "StoreBusyError";
  }
}

/** The lock timeout in milliseconds. 0 means no timeout. */
export interface Patience {
  readonly lockTimeoutMs: number;
}

export interface RestoreSettings extends Pick<RestoreOptions, "onRows" | "onBytes"> {
  readonly name: string;
  readonly dataDir: string;
  /** Default: `member/wal` in the data directory. */
  readonly walDir?: string | undefined;
  /** `name=url,name=url`, as etcd's flag. */
  readonly initialCluster: string;
  readonly initialClusterToken: string;
  readonly initialAdvertisePeerUrls: readonly string[];
  readonly skipHashCheck: boolean;
  readonly bumpRevision: number;
  readonly markCompacted: boolean;
  readonly logger: Logger;
}

/**
 * HashKV, hash and counts of a backup. Reads and checks all of it.
 * @throws EtcdError for what is no backup, or an altered one; the system's error
 */
export function snapshotStatus(path: string, patience: Patience): Promise<BackupStatus> {
  return withBackup(path, patience, backupStatus);
}

/**
 * The hash over keys and their history as of a revision; 0 is the newest. @throws as
 * snapshotStatus, or that the revision is compacted or to come
 */
export async function offlineHashKv(
  path: string,
  revision: number,
  patience: Patience,
): Promise<{ hash: number; hashRevision: number; compactRevision: number }> {
  if ((await stat(path)).isDirectory()) return withStore(path, patience, (store) => storeHashKv(store, revision));
  return withBackup(path, patience, (source) => backupHashKv(source, revision));
}

/**
 * Makes a data directory out of a backup. @throws as snapshotStatus; EtcdError for settings that do
 * not fit. Then nothing was written
 */
export function restoreSnapshot(path: string, settings: RestoreSettings, patience: Patience): Promise<Restored> {
  const options = restoreOptions(settings, patience);
  return withBackup(path, patience, (source) => restoreBackup({ ...options, source }));
}

/** As `restoreSnapshot`. It checks the settings and directories before it calls `generate`. */
export function restoreGenerated(
  generate: (scratch: string) => Promise<BackupInput>,
  settings: RestoreSettings,
  patience: Patience,
): Promise<Restored> {
  return restoreFrom(generate, restoreOptions(settings, patience));
}

function restoreOptions(settings: RestoreSettings, patience: Patience): Omit<RestoreOptions, "source"> {
  const initialCluster = parseInitialCluster(settings.initialCluster, (_part, url) => {
    if (Error.isError(url)) throw url;
  });
  const initialAdvertisePeerUrls = parseUrls(settings.initialAdvertisePeerUrls).map((url) => url.text);
  const { name, dataDir, initialClusterToken, skipHashCheck, bumpRevision, markCompacted, logger } = settings;
  return {
    name,
    dataDirectory: dataDir,
    walDirectory: settings.walDir ?? `${dataDir}/member/wal`,
    initialCluster,
    initialClusterToken,
    initialAdvertisePeerUrls,
    skipHashCheck,
    bumpRevision,
    markCompacted,
    logger,
    disk: systemDisk(),
    lockDirectories: (directories) => patiently(() => lockDirectories(directories, systemFileLocks()), patience),
    clock: systemClock(),
    openBackend: (directory) => openStoreDirectory(directory),
    defer: setImmediate,
    onRows: (rows, bytes) => settings.onRows?.(rows, bytes),
    onBytes: (bytes) => settings.onBytes?.(bytes),
  };
}

/**
 * Rewrites the store of a data directory compactly. @throws EtcdError when there is none or it is
 * in use for too long
 */
export async function defragmentOffline(dataDir: string, patience: Patience): Promise<Defragmented> {
  const directory = storeOf(dataDir);
  if (!(await stat(directory)).isDirectory()) throw new StoreUnusableError(`${directory} is a database of etcd, not a store of holdfast`);
  return withStore(directory, patience, defragmentStore);
}

/**
 * Reads and checks a log: a data directory, or the directory of its segments. @throws EtcdError,
 * also when it is in use for too long
 */
export async function inspectLog(path: string, logger: Logger, patience: Patience): Promise<WalInspection> {
  const disk = systemDisk();
  const inside = `${path}/member/wal`;
  const directory = (await disk.exists(inside)) ? inside : path;
  return withLock(
    () => lockForReading(directory, systemFileLocks()),
    patience,
    () => inspectWal({ disk, directory, logger }),
  );
}

/** Where the store of a data directory is. */
export function storeOf(dataDir: string): string {
  return `${dataDir}/member/snap/db`;
}

async function withBackup<T>(path: string, patience: Patience, work: (source: BoltSource) => Promise<T>): Promise<T> {
  if ((await stat(path)).isDirectory()) {
    return withStore(path, patience, async (store) => {
      const backup = await storeBackup(store, `offline${process.pid.toString(36)}`);
      try {
        return await work(backup);
      } finally {
        await backup.remove();
      }
    });
  }
  const file = await open(path, "r");
  try {
    return await work(await sourceOf(file));
  } finally {
    await file.close();
  }
}

async function sourceOf(file: FileHandle): Promise<BoltSource> {
  const { size } = await file.stat();
  const read = async (position: number, length: number): Promise<Uint8Array> => {
    const bytes = Buffer.allocUnsafeSlow(Math.max(0, Math.min(length, size - position)));
    let filled = 0;
    while (filled < bytes.byteLength) {
      const { bytesRead } = await file.read(bytes, filled, bytes.byteLength - filled, position + filled);
      if (bytesRead === 0) break;
      filled += bytesRead;
    }
    return bytes.subarray(0, filled);
  };
  // An offline tool has nothing else to do, so it may wait for the disk.
  return { sizeBytes: size, read, readCached: (position, into) => readNow(file.fd, position, into) === into.length };
}

/**
 * Matches a store inside a data directory, which is then locked too. A copy elsewhere has only its
 * own lock.
 */
const STORE_PLACE = /^(.*)\/member\/snap\/db$/;

async function withStore<T>(path: string, patience: Patience, work: (store: OfflineStoreOptions) => Promise<T>): Promise<T> {
  const store: OfflineStoreOptions = {
    directory: path,
    disk: systemDisk(),
    clock: systemClock(),
    defer: setImmediate,
    openBackend: (directory) => patiently(() => openStoreDirectory(directory), patience),
  };
  const data = STORE_PLACE.exec(absolutePath(await realpath(path)))?.[1];
  const run = (): Promise<T> => keepingOwner(path, () => work(store));
  if (data === undefined) return run();
  return withLock(() => lockDirectories({ data, log: undefined }, systemFileLocks()), patience, run);
}

/** Runs `work` while holding the lock. @throws StoreBusyError on a lock timeout */
export async function withLock<T>(lock: () => Promise<DirectoryLock>, patience: Patience, work: () => Promise<T>): Promise<T> {
  const held = await patiently(lock, patience);
  try {
    return await work();
  } finally {
    await held.close();
  }
}

/** @throws StoreBusyError */
async function patiently<T>(open: () => Promise<T>, { lockTimeoutMs }: Patience): Promise<T> {
  const timeoutMs = lockTimeoutMs === 0 ? Number.POSITIVE_INFINITY : lockTimeoutMs;
  try {
    return await whenUnlocked(open, { clock: systemClock(), timeoutMs });
  } catch (error) {
    throw error instanceof DataDirectoryLockedError ? new StoreBusyError(error) : error;
  }
}
