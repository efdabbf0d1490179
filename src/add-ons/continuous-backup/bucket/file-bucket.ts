/**
 * A bucket in a directory. Objects are written under a temporary name, fsynced and renamed.
 *
 * Invariant: in a member, at most one system call runs at a time, also after its caller has given
 * up. The calls share the thread pool with the WAL's fsync, so a hung mount must not fill it.
 *
 * Invariant: the names that a member lists are fsynced. It builds on those objects, and deletes
 * older ones, although their writer may have been killed between its rename and its fsync.
 */

import { randomUUID } from "node:crypto";
import { type FileHandle, mkdir, readdir, rename, rm, rmdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { unlessAborted } from "../../../base/async/waiting.ts";
import type { Disk } from "../../../base/disk.ts";
import { syncIfPresent } from "../../../base/durable-directory.ts";
import { systemDisk } from "../../../base/system/disk.ts";
import { openFile } from "../../../base/system/open-file.ts";
import { DamagedObjectError } from "../errors.ts";
import type { BucketUser, ConditionalBucket, SwapResult, VersionedText } from "./bucket.ts";
import { readVersioned, swapVersioned } from "./versioned-file.ts";

const READ_BYTES = 256 * 1024;
/** A large object is fsynced in steps, so that small ones need not wait long for their turn. */
const SYNC_BYTES = 8 * 1024 * 1024;
const DURABLE_FOLDERS_MAX = 64;

export class FileBucket implements ConditionalBucket {
  readonly #directory: string;
  readonly #isMember: boolean;
  readonly #disk: Disk;
  readonly #durableFolders = new Set<string>();
  #running: Promise<unknown> | undefined;

  constructor(directory: string, user: BucketUser, disk: Disk = systemDisk()) {
    this.#disk = disk;
    this.#isMember = user === "member";
    this.#directory = directory;
  }

  async put(path: string, chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    const target = join(this.#directory, path);
    // Two members may upload the snapshot of the same point concurrently.
    const temporary = `${target}.${randomUUID().slice(0, 8)}.part`;
    const file = await this.#call(signal, async () => {
      await this.#makeFolder(dirname(target));
      return openFile(temporary, "w", 0o600);
    });
    try {
      await this.#fill(file, chunks, signal).finally(() => this.#call(undefined, () => file.close()));
      await this.#call(signal, async () => {
        await rename(temporary, target);
        await this.#disk.syncDirectory(dirname(target));
      });
    } catch (error) {
      await this.#call(undefined, () => rm(temporary, { force: true }));
      throw error;
    }
  }

  async #makeFolder(folder: string): Promise<void> {
    const first = await mkdir(folder, { recursive: true, mode: 0o700 });
    if (first === undefined && this.#durableFolders.has(folder)) return;
    // The process that created an existing folder may have been killed before its fsync.
    this.#durableFolders.delete(folder);
    for (let at = folder; at !== dirname(at); at = dirname(at)) await syncIfPresent(this.#disk, dirname(at));
    if (this.#durableFolders.size >= DURABLE_FOLDERS_MAX) this.#durableFolders.clear();
    this.#durableFolders.add(folder);
  }

  async #fill(file: FileHandle, chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    let unsynced = 0;
    for await (const chunk of chunks) {
      await this.#call(signal, () => file.writeFile(chunk));
      unsynced += chunk.length;
      if (unsynced < SYNC_BYTES) continue;
      await this.#call(signal, () => file.datasync());
      unsynced = 0;
    }
    await this.#call(signal, () => file.datasync());
  }

  async *get(path: string, signal: AbortSignal, offset = 0): AsyncGenerator<Uint8Array, void, undefined> {
    const file = await this.#call(signal, () => openFile(join(this.#directory, path), "r")).catch((error: unknown) => {
      throw hasCode(error, "ENOENT") ? new DamagedObjectError(path, "is missing") : error;
    });
    try {
      const { size } = await this.#call(signal, () => file.stat());
      for (let position = offset; position < size;) {
        const buffer = Buffer.allocUnsafe(Math.min(READ_BYTES, size - position));
        const { bytesRead } = await this.#call(signal, () => file.read({ buffer, position }));
        if (bytesRead === 0) return;
        position += bytesRead;
        yield buffer.subarray(0, bytesRead);
      }
    } finally {
      await this.#call(undefined, () => file.close());
    }
  }

  list(folder: string, signal: AbortSignal): Promise<string[]> {
    const path = join(this.#directory, folder);
    return this.#call(signal, async () => {
      const names = await readdir(path);
      if (this.#isMember) await syncIfPresent(this.#disk, path);
      return names;
    }).catch((error: unknown) => {
      if (hasCode(error, "ENOENT")) return [];
      throw error;
    });
  }

  remove(path: string, signal: AbortSignal): Promise<void> {
    const target = join(this.#directory, path);
    return this.#call(signal, async () => {
      await rm(target, { force: true });
      // As in S3, a folder disappears with its last object.
      try {
        for (let folder = dirname(path); folder !== "."; folder = dirname(folder)) await rmdir(join(this.#directory, folder));
      } catch (error) {
        if (!hasCode(error, "ENOTEMPTY", "EEXIST", "ENOENT")) throw error;
      }
    });
  }

  read(path: string, signal: AbortSignal): Promise<VersionedText | undefined> {
    return this.#call(signal, () => readVersioned(join(this.#directory, path)));
  }

  swap(path: string, text: string, expected: string | undefined, signal: AbortSignal): Promise<SwapResult> {
    const folder = join(this.#directory, path);
    return this.#call(signal, async () => {
      await this.#makeFolder(folder);
      const result = await swapVersioned(folder, text, expected);
      await this.#disk.syncDirectory(folder);
      return result;
    });
  }

  /** No file stays open between requests. */
  close(): void {
    return;
  }

  async #call<T>(signal: AbortSignal | undefined, call: () => Promise<T>): Promise<T> {
    while (this.#running !== undefined) await unlessAborted(this.#running, signal);
    signal?.throwIfAborted();
    const result = call();
    if (!this.#isMember) return result;
    this.#running = Promise.allSettled([result]).then(() => {
      this.#running = undefined;
    });
    return result;
  }
}

function hasCode(error: unknown, ...codes: string[]): boolean {
  return codes.includes((error as NodeJS.ErrnoException).code ?? "");
}
