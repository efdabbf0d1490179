import * as fs from "node:fs";
import { type FileHandle, link, mkdir, readdir, rename, rm, stat } from "node:fs/promises";
import type { Disk, DiskFile } from "../disk.ts";
import { FilePages, onPoolRead, systemCachedReads } from "./cached-read.ts";
import { fileIdOf } from "./file-id.ts";
import { fileSystemSpace } from "./file-system-space.ts";
import { openFile } from "./open-file.ts";
import { systemReadSlots } from "./read-slots.ts";
import { flushDirectory, IS_WINDOWS, rejectDirectory, retryWhileShared } from "./windows.ts";

/**
 * A read-only view of the real file system. It also works on read-only media and without write
 * permission.
 */
export function readOnlyDisk(): Disk {
  const refuse = (): Promise<never> => Promise.reject(new Error("this disk is read-only"));
  return {
    ...systemDisk(),
    open: async (path) => new SystemFile(await openFile(path, fs.constants.O_RDONLY)),
    makeDirectory: refuse,
    rename: refuse,
    link: refuse,
    remove: refuse,
    removeTree: refuse,
    syncDirectory: refuse,
  };
}

/** The real file system. */
export function systemDisk(): Disk {
  return {
    async makeDirectory(path) {
      await mkdir(path, { recursive: true, mode: 0o700 });
    },
    async list(path) {
      try {
        return (await readdir(path)).sort();
      } catch (error) {
        if (isAbsent(error)) return undefined;
        throw error;
      }
    },
    async open(path, options = {}) {
      const { O_RDONLY, O_RDWR, O_CREAT } = fs.constants;
      const flags = options.readOnly === true ? O_RDONLY : O_RDWR | (options.create === true ? O_CREAT : 0);
      const handle = await openFile(path, flags, 0o600);
      if (IS_WINDOWS && options.readOnly !== true) await rejectDirectory(handle, path);
      return new SystemFile(handle);
    },
    async rename(from, to) {
      await retryWhileShared(() => rename(from, to));
    },
    async link(from, to) {
      await link(from, to);
    },
    async remove(path) {
      await retryWhileShared(() => rm(path, { force: true }));
    },
    async removeTree(path) {
      await retryWhileShared(() => rm(path, { recursive: true, force: true }));
    },
    async syncDirectory(path) {
      if (IS_WINDOWS) return flushDirectory(path);
      const handle = await openFile(path, "r");
      try {
        await handle.sync();
      } finally {
        await handle.close();
      }
    },
    fileId: fileIdOf,
    async exists(path) {
      try {
        await stat(path);
        return true;
      } catch (error) {
        if (isAbsent(error)) return false;
        throw error;
      }
    },
    async freeBytes(path) {
      return (await fileSystemSpace(path))?.freeBytes;
    },
    async totalBytes(path) {
      return (await fileSystemSpace(path))?.totalBytes;
    },
  };
}

function isAbsent(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === "ENOENT";
}

/** See `DiskFile.readNow`. */
export function readNow(fd: number, position: number, into: Uint8Array): number {
  let done = 0;
  while (done < into.length) {
    const bytesRead = fs.readSync(fd, into, done, into.length - done, position + done);
    if (bytesRead === 0) break;
    done += bytesRead;
  }
  return done;
}

class SystemFile implements DiskFile {
  readonly #handle: FileHandle;
  readonly #pages = new FilePages();
  #hasCachedReads = true;

  constructor(handle: FileHandle) {
    this.#handle = handle;
  }

  async read(position: number, length: number, isUrgent = false): Promise<Uint8Array> {
    const readSlots = systemReadSlots();
    const waiting = readSlots.take(isUrgent);
    if (waiting !== undefined) await waiting;
    try {
      const buffer = Buffer.allocUnsafe(length);
      let done = 0;
      while (done < length) {
        const { bytesRead } = await this.#handle.read(buffer, done, length - done, position + done);
        if (bytesRead === 0) break;
        done += bytesRead;
      }
      return buffer.subarray(0, done);
    } finally {
      readSlots.release();
      onPoolRead();
    }
  }

  readNow(position: number, into: Uint8Array): number {
    return readNow(this.#handle.fd, position, into);
  }

  readCached(position: number, into: Uint8Array): boolean {
    const outcome = this.#hasCachedReads ? systemCachedReads()?.read(this.#handle.fd, this.#pages, position, into) : undefined;
    if (outcome === "unsupported") this.#hasCachedReads = false;
    return outcome === "read";
  }

  async write(position: number, bytes: Uint8Array): Promise<void> {
    let done = 0;
    while (done < bytes.byteLength) {
      // A nearly full disk stores a part and reports no error (test/failure-catalogue.md:
      // BW22).
      const { bytesWritten } = await this.#handle.write(bytes, done, bytes.byteLength - done, position + done);
      done += bytesWritten;
    }
  }

  writeNow(position: number, bytes: Uint8Array): void {
    let done = 0;
    while (done < bytes.byteLength) {
      done += fs.writeSync(this.#handle.fd, bytes, done, bytes.byteLength - done, position + done);
    }
  }

  sync(): Promise<void> {
    return this.#handle.datasync();
  }

  syncNow(): void {
    fs.fdatasyncSync(this.#handle.fd);
  }

  async sizeBytes(): Promise<number> {
    return (await this.#handle.stat()).size;
  }

  async truncate(sizeBytes: number): Promise<void> {
    await this.#handle.truncate(sizeBytes);
  }

  async close(): Promise<void> {
    await this.#handle.close();
  }
}
