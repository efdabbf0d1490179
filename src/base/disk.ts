/**
 * The file system interface. The WAL, snapshot files and bootstrap use only this, so the simulator
 * can substitute a disk that injects faults: loss of any blocks or directory entries that were not
 * fsynced, errors, and short writes. Paths are absolute or relative to the working directory, with
 * `/` as the separator.
 *
 * Errors are system errors (`code` such as ENOSPC, EIO, ENOENT). Never retry a failed `sync`: the
 * kernel may have dropped the dirty pages, so a second call could succeed without persisting them
 * (test/failure-catalogue.md: BW19).
 */
export interface Disk {
  /**
   * Creates the directory and its parents with mode 0700; a no-op when it exists. Durable only
   * after `syncDirectory` of the parent.
   */
  makeDirectory(path: string): Promise<void>;
  /** Names (not paths) in byte order; an absent directory gives `undefined`. */
  list(path: string): Promise<string[] | undefined>;
  /**
   * Opens for reading and writing; `create` makes an absent file with mode 0600 (fails with ENOENT
   * otherwise). With `readOnly` the file needs no write permission.
   */
  open(path: string, options?: { create?: boolean; readOnly?: boolean }): Promise<DiskFile>;
  rename(from: string, to: string): Promise<void>;
  /**
   * Creates a hard link. Absent if the implementation has none. Fails with EXDEV, EPERM or similar
   * if the file system has none.
   */
  link?(from: string, to: string): Promise<void>;
  /** A no-op when absent. */
  remove(path: string): Promise<void>;
  /** Removes a directory and everything below it; a no-op when absent. */
  removeTree(path: string): Promise<void>;
  /** Makes creations, renames and removals in that directory durable. */
  syncDirectory(path: string): Promise<void>;
  exists(path: string): Promise<boolean>;
  /**
   * Differs between a directory and its copy. It has parts, separated by `-`, and an unknown part is
   * `0`. Absent if the implementation cannot tell.
   */
  fileId?(path: string): Promise<string>;
  /** The free space on the file system of `path`. Absent or undefined if it is unknown. */
  freeBytes?(path: string): Promise<number | undefined>;
  /** The size of that file system. Absent or undefined if it is unknown. */
  totalBytes?(path: string): Promise<number | undefined>;
}

/** True if two results of {@link Disk.fileId} differ in a part that both know. */
export function isOtherFile(id: string | undefined, other: string | undefined): boolean {
  if (id === undefined || other === undefined) return false;
  const others = other.split("-");
  return id.split("-").some((part, at) => part !== others[at] && part !== "0" && others[at] !== "0");
}

export interface DiskFile {
  /**
   * Bytes at `position`; shorter than requested only at the end of the file. An urgent read starts
   * before the others that wait for a thread.
   */
  read(position: number, length: number, isUrgent?: boolean): Promise<Uint8Array>;
  /**
   * Fills `into` on the calling thread and returns how many bytes it read: fewer only at the end of
   * the file. It may wait for the disk, so a serving member must not use it. Absent where it is not
   * cheaper than `read`.
   */
  readonly readNow?: ((position: number, into: Uint8Array) => number) | undefined;
  /**
   * Fills `into` on the calling thread if that needs no wait for the disk. Otherwise it returns
   * false, and may have changed `into`. Use `read` then, which also reports any error.
   */
  readonly readCached?: ((position: number, into: Uint8Array) => boolean) | undefined;
  /**
   * Writes everything (short writes are retried inside). The bytes may be reused once the promise
   * has settled.
   */
  write(position: number, bytes: Uint8Array): Promise<void>;
  /**
   * Same, but on the calling thread where the platform can do so cheaply (page cache). Used for the
   * WAL's hot path, where a hop to the thread pool costs more than the copy.
   */
  writeNow(position: number, bytes: Uint8Array): void;
  /** fdatasync: contents and the size needed to read them are durable when it resolves. */
  sync(): Promise<void>;
  /** Same, on the calling thread. */
  syncNow(): void;
  sizeBytes(): Promise<number>;
  /** Sets the size; growing fills with zeros. */
  truncate(sizeBytes: number): Promise<void>;
  close(): Promise<void>;
}
