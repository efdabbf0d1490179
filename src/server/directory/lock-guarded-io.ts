/**
 * Wraps the disk and the backend so that they fail once the directory lock is lost. If the
 * directories are moved or the lock file is deleted, another process can take over. From then on
 * this member changes nothing and no fsync succeeds, so nothing more is acknowledged. If the lock
 * has a grace period, inline fsyncs succeed until it ends.
 *
 * The wrapper also records which files the member has written (own-files.ts).
 */

import type { Clock } from "../../base/clock.ts";
import type { Disk, DiskFile } from "../../base/disk.ts";
import type { Backend, DirectoryLock } from "../../storage/backend/index.ts";
import type { ServerDependencies } from "../config/config.ts";
import type { OwnFiles } from "./own-files.ts";

export function lockGuarded(deps: ServerDependencies, lock: DirectoryLock, own: OwnFiles): ServerDependencies {
  const hold = recentlyConfirmed(lock, deps.clock);
  return {
    ...deps,
    disk: heldDisk(deps.disk, hold, own),
    openBackend: async (directory) => {
      // Opening creates the store if it is missing.
      hold.confirm();
      return heldBackend(await own.record(directory, () => deps.openBackend(directory, (disk) => heldDisk(disk, hold, own))), hold);
    },
  };
}

interface Hold extends Pick<DirectoryLock, "confirm"> {
  /**
   * For writes and inline fsyncs: relies on a confirmation that is younger than the lock's grace
   * period. A lock on a shared disk has none, because the clock of a suspended machine stops while
   * another machine can take the directory. There every call confirms the lock.
   */
  confirmLately(): void;
}

function recentlyConfirmed(lock: DirectoryLock, clock: Clock): Hold {
  let confirmedMs = Number.NEGATIVE_INFINITY;
  const confirm = (): void => {
    const beganMs = clock.monotonicMs();
    lock.confirm();
    confirmedMs = beganMs;
  };
  const { graceMs = 0 } = lock;
  const confirmLately = (): void => {
    if (clock.monotonicMs() - confirmedMs >= graceMs) confirm();
  };
  return { confirm, confirmLately };
}

function heldDisk(disk: Disk, lock: Hold, own: OwnFiles): Disk {
  const ifHeld =
    <Words extends unknown[], Result>(act: (...words: Words) => Promise<Result>) =>
    async (...words: Words): Promise<Result> => {
      lock.confirm();
      return act(...words);
    };
  const { freeBytes, totalBytes, fileId } = disk;
  return {
    ...(fileId === undefined ? {} : { fileId: (path: string) => fileId.call(disk, path) }),
    ...(freeBytes === undefined ? {} : { freeBytes: (path: string) => freeBytes.call(disk, path) }),
    ...(totalBytes === undefined ? {} : { totalBytes: (path: string) => totalBytes.call(disk, path) }),
    list: (path) => disk.list(path),
    exists: (path) => disk.exists(path),
    open: async (path, options) => {
      if (options?.create === true) lock.confirm();
      return heldFile(await own.record(path, () => disk.open(path, options)), lock);
    },
    makeDirectory: ifHeld((path) => disk.makeDirectory(path)),
    rename: ifHeld((from, to) => own.record(to, () => disk.rename(from, to))),
    remove: ifHeld((path) => own.remove(path, () => disk.remove(path))),
    removeTree: ifHeld((path) => disk.removeTree(path)),
    syncDirectory: ifHeld((path) => disk.syncDirectory(path)),
  };
}

/**
 * Checks the lock before a write, because another process may be writing the same file. Checks it
 * after an fsync, because only a process that takes over later is sure to read the fsynced data.
 */
function heldFile(file: DiskFile, lock: Hold): DiskFile {
  return {
    read: (position, length, isUrgent) => file.read(position, length, isUrgent),
    readNow: file.readNow?.bind(file),
    readCached: file.readCached?.bind(file),
    write: async (position, bytes) => {
      lock.confirmLately();
      await file.write(position, bytes);
    },
    writeNow: (position, bytes) => {
      lock.confirmLately();
      file.writeNow(position, bytes);
    },
    sync: async () => {
      await file.sync();
      lock.confirm();
    },
    syncNow: () => {
      file.syncNow();
      lock.confirmLately();
    },
    sizeBytes: () => file.sizeBytes(),
    truncate: async (sizeBytes) => {
      lock.confirmLately();
      await file.truncate(sizeBytes);
    },
    close: () => file.close(),
  };
}

/** The catalog's LevelDB creates and deletes files by path, and bypasses the guarded disk. */
function heldBackend(backend: Backend, lock: Hold): Backend {
  return {
    get: (key) => backend.get(key),
    getSync: (key) => backend.getSync(key),
    getQuickly: (key) => backend.getQuickly?.(key),
    getMany: (keys, isUrgent) => backend.getMany(keys, isUrgent),
    isWaitingForDisk: () => backend.isWaitingForDisk?.() === true,
    tickReads: () => backend.tickReads?.() ?? 0,
    ...(backend.readRows === undefined ? {} : { readRows: backend.readRows.bind(backend) }),
    valueBytes: (key) => backend.valueBytes(key),
    tableBytes: () => backend.tableBytes?.() ?? 0,
    visitRows: (range, visitor) => backend.visitRows(range, visitor),
    ...(backend.checkFiles === undefined ? {} : { checkFiles: backend.checkFiles.bind(backend) }),
    deletedFile: async () => backend.deletedFile?.(),
    onFailure: (listener) => backend.onFailure?.(listener),
    iterate: (range, options) => backend.iterate(range, options),
    write: async (batch) => {
      lock.confirmLately();
      await backend.write(batch);
    },
    checkpoint: async () => {
      lock.confirm();
      await backend.checkpoint();
    },
    reclaim: async (afterStep, keepsDictionaries) => {
      lock.confirm();
      await backend.reclaim?.(afterStep, keepsDictionaries);
    },
    isReclaimDue: () => backend.isReclaimDue?.() === true,
    ...(backend.formatStatus === undefined ? {} : { formatStatus: backend.formatStatus.bind(backend) }),
    defragment: async () => {
      lock.confirm();
      await backend.defragment();
    },
    sizeBytes: () => backend.sizeBytes(),
    close: () => backend.close(),
  };
}
