/** The system's disk, which fails when it is told to. The store does not write through it. */
import type { Disk, DiskFile } from "../../src/base/disk.ts";
import { systemDisk } from "../../src/base/system/disk.ts";

export class FailingDisk implements Disk {
  /** Every write fails for want of space. */
  full = false;
  /** After so many changes it is full. */
  fullAfter = Number.POSITIVE_INFINITY;
  /**
   * Code with which the next sync of a WAL segment fails; later ones succeed, as kernels do. Other
   * files are synced in the background at any time, so they must not consume the fault.
   */
  nextWalSyncFails: string | undefined;
  /** After so many changes all further operations fail, as if the process had died then. */
  diesAfter = Number.POSITIVE_INFINITY;
  /** Syncs of files wait for it. */
  held: Promise<void> | undefined;
  /** Syncs of WAL segments so far. */
  walSyncs = 0;
  readonly #disk = systemDisk();
  /** The current path of each open file. A WAL segment is renamed while it is open. */
  readonly #paths = new Map<DiskFile, string>();

  async makeDirectory(path: string): Promise<void> {
    this.#change("mkdir");
    this.#needsSpace("mkdir");
    await this.#disk.makeDirectory(path);
  }
  list(path: string): Promise<string[] | undefined> {
    return this.#disk.list(path);
  }
  async open(path: string, options?: { create?: boolean }): Promise<DiskFile> {
    const file = await this.#disk.open(path, options);
    this.#paths.set(file, path);
    return {
      read: (position, length) => file.read(position, length),
      write: async (position, bytes) => {
        this.#change("write");
        this.#needsSpace("write");
        await file.write(position, bytes);
      },
      writeNow: (position, bytes) => {
        this.#change("write");
        if (this.full) file.writeNow(position, bytes.subarray(0, bytes.byteLength >> 1));
        this.#needsSpace("write");
        file.writeNow(position, bytes);
      },
      sync: async () => {
        await this.held;
        this.#beforeSync(file);
        await file.sync();
      },
      syncNow: () => {
        this.#beforeSync(file);
        file.syncNow();
      },
      sizeBytes: () => file.sizeBytes(),
      truncate: async (sizeBytes) => {
        this.#change("ftruncate");
        await file.truncate(sizeBytes);
      },
      close: () => {
        this.#paths.delete(file);
        return file.close();
      },
    };
  }
  async rename(from: string, to: string): Promise<void> {
    this.#change("rename");
    await this.#disk.rename(from, to);
    for (const [file, path] of this.#paths) if (path === from) this.#paths.set(file, to);
  }
  async remove(path: string): Promise<void> {
    this.#change("unlink");
    await this.#disk.remove(path);
  }
  async removeTree(path: string): Promise<void> {
    this.#change("unlink");
    await this.#disk.removeTree(path);
  }
  syncDirectory(path: string): Promise<void> {
    return this.#disk.syncDirectory(path);
  }
  exists(path: string): Promise<boolean> {
    return this.#disk.exists(path);
  }

  #change(syscall: string): void {
    this.diesAfter -= 1;
    this.fullAfter -= 1;
    if (this.fullAfter < 0) this.full = true;
    if (this.diesAfter < 0) throw systemError("EIO", syscall);
  }

  #needsSpace(syscall: string): void {
    if (this.full) throw systemError("ENOSPC", syscall);
  }

  #beforeSync(file: DiskFile): void {
    if (this.#paths.get(file)?.endsWith(".wal") !== true) return;
    this.walSyncs += 1;
    const code = this.nextWalSyncFails;
    this.nextWalSyncFails = undefined;
    if (code !== undefined) throw systemError(code, "fdatasync");
  }
}

function systemError(code: string, syscall: string): Error {
  return Object.assign(new Error(`${code}: ${syscall} failed`), { code, syscall });
}
