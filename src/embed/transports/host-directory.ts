/**
 * Elects one of the processes that share a data directory as the host, which runs the member. The
 * host holds a file lock, which the operating system releases when the process dies, and publishes
 * the member's port and key in a private file. There is no timeout, so a paused host is never
 * replaced.
 *
 * The member locks its data as always. Safety therefore does not depend on this election.
 */
import { rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { DataDirectoryLockedError, type DirectoryLock, lockDirectories, systemFileLocks } from "../../storage/backend/index.ts";
import { type HostFacts, hostFileOf, readJsonFile } from "./host-file.ts";
import type { HostOptions } from "./host-options.ts";

export class HostDirectory {
  readonly #directory: string;
  readonly #file: string;
  readonly #requestFile: string;
  readonly #locks = systemFileLocks();
  #lock: DirectoryLock | undefined;
  #published: string | undefined;

  constructor(dataDirectory: string) {
    this.#file = hostFileOf(dataDirectory);
    this.#directory = dirname(this.#file);
    this.#requestFile = join(this.#directory, "request.json");
  }

  /** Returns false if another process is the host. @throws the system's error */
  async tryToHost(): Promise<boolean> {
    try {
      this.#lock = await lockDirectories({ data: this.#directory, log: undefined }, this.#locks);
      return true;
    } catch (error) {
      if (error instanceof DataDirectoryLockedError) return false;
      throw error;
    }
  }

  /** The file is not replaced by a rename, which fails on Windows while a reader has it open. */
  publish(facts: HostFacts): void {
    // The mode applies only to a new file, and that of a dead host may have another one by now.
    if (this.#published === undefined && process.platform !== "win32") rmSync(this.#file, { force: true });
    const text = JSON.stringify(facts);
    if (text !== this.#published) writeFileSync(this.#file, text, { mode: 0o600 });
    this.#published = text;
  }

  /** The options of a process that has requested the member. It may have exited since. */
  get request(): HostOptions | undefined {
    return readJsonFile(this.#requestFile);
  }

  setRequest(options: HostOptions | undefined): void {
    if (options === undefined) rmSync(this.#requestFile, { force: true });
    else writeFileSync(this.#requestFile, JSON.stringify(options), { mode: 0o600 });
  }

  async release(): Promise<void> {
    const lock = this.#lock;
    if (lock === undefined) return;
    this.#lock = undefined;
    this.#published = undefined;
    try {
      rmSync(this.#file, { force: true });
    } finally {
      await lock.close();
    }
  }
}
