/**
 * Distinguishes the member's WAL and store files from files that an operator has put in their place
 * while the member runs, typically to restore a backup. Names cannot do that, because every WAL and
 * every store begins with the same names. So the member records each segment's `Disk.fileId`.
 *
 * Invariant: a running member neither repairs nor purges over a file that it did not write.
 *
 * LevelDB creates the catalog's files by itself, so they count as part of the store's directory.
 */
import { type Disk, isOtherFile } from "../../base/disk.ts";
import { backendDirectory, type Directories } from "../config/directories.ts";

export class OwnFiles {
  readonly #disk: Disk;
  readonly #store: string;
  /** The directories that hold segments. */
  readonly #directories: readonly string[];
  /** By path. The ID is undefined while the file is being created. */
  readonly #ids = new Map<string, string | undefined>();

  constructor(disk: Disk, config: Directories) {
    this.#disk = disk;
    this.#store = backendDirectory(config);
    this.#directories = [config.walDirectory, `${this.#store}/format-2`];
  }

  /** Called before a start, which does not open the older segments of the WAL. */
  async adoptAll(): Promise<void> {
    for (const path of await this.#segments(this.#directories.slice(0, 1))) this.#ids.set(path, await this.#idOf(path));
  }

  /** Records the file or the store at `path`, which `step` creates or opens. Ignores other paths. */
  record<T>(path: string, step: () => Promise<T>): Promise<T> {
    if (this.#disk.fileId === undefined || (path !== this.#store && !this.#isSegment(path))) return step();
    this.#ids.set(path, undefined);
    return step().then(async (result) => {
      this.#ids.set(path, await this.#idOf(path));
      return result;
    });
  }

  /** Keeps a file that has taken the name of a deleted segment. */
  async remove(path: string, step: () => Promise<void>): Promise<void> {
    if (!this.#ids.has(path) || !(await this.#isReplaced(path))) await step();
    this.#ids.delete(path);
  }

  /** True if the store's directory is not the one that this member opened. */
  isStoreReplaced(): Promise<boolean> {
    return this.#isReplaced(this.#store);
  }

  /** The path of a segment or a store that this member did not write, if there is one. */
  async findForeign(): Promise<string | undefined> {
    // An empty directory is no store. etcd's store is a file, for which the listing fails.
    if ((await this.isStoreReplaced()) && (await this.#disk.list(this.#store).catch(() => undefined))?.length !== 0) return this.#store;
    for (const path of await this.#segments(this.#directories)) {
      if (this.#ids.has(path) ? await this.#isReplaced(path) : await this.#disk.exists(path)) return path;
    }
    return undefined;
  }

  async #isReplaced(path: string): Promise<boolean> {
    return isOtherFile(this.#ids.get(path), await this.#idOf(path));
  }

  /** Undefined for a missing file. */
  async #idOf(path: string): Promise<string | undefined> {
    return this.#disk.fileId?.(path).catch(() => undefined);
  }

  #isSegment(path: string): boolean {
    return /\/[\da-f-]+\.(wal|seg)$/.test(path) && this.#directories.includes(path.slice(0, path.lastIndexOf("/")));
  }

  async #segments(directories: readonly string[]): Promise<string[]> {
    if (this.#disk.fileId === undefined) return [];
    const paths: string[] = [];
    for (const directory of directories) for (const name of (await this.#disk.list(directory)) ?? []) paths.push(`${directory}/${name}`);
    return paths.filter((path) => this.#isSegment(path));
  }
}
