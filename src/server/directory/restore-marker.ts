/**
 * Marks a data directory while it is being restored. The marker is a directory, which also holds
 * the restore's temporary files.
 *
 * Invariant: the marker is durable before a restore reads its backup, and is removed only when the
 * result is complete or discarded. No member starts on a directory that has one.
 */
import type { Disk } from "../../base/disk.ts";
import { makeDurableDirectories } from "../../base/durable-directory.ts";
import type { ServerConfig } from "../config/config.ts";
import { IDENTITY_FILE } from "./identity-file.ts";

/** A member may repeat its own restore, but does not know which point an operator wanted. */
export type Restorer = "tool" | "member";
const RESTORERS: readonly Restorer[] = ["tool", "member"];

export class RestoreMarker {
  readonly #disk: Disk;
  readonly #member: string;
  readonly #wal: string;

  constructor(disk: Disk, { dataDirectory, walDirectory }: Pick<ServerConfig, "dataDirectory" | "walDirectory">) {
    this.#disk = disk;
    this.#member = `${dataDirectory}/member`;
    this.#wal = walDirectory;
  }

  /** Who has begun a restore that is not finished. */
  async read(): Promise<Restorer | undefined> {
    const names = (await this.#disk.list(this.#member)) ?? [];
    // An earlier release ignores the marker, and may have run here since.
    return names.includes(IDENTITY_FILE) ? undefined : RESTORERS.find((by) => names.includes(`restore-by-${by}`));
  }

  /** Returns the directory for temporary files. The directories must hold no member. */
  async begin(by: Restorer): Promise<string> {
    const path = `${this.#member}/restore-by-${by}`;
    await makeDurableDirectories(this.#disk, [path]);
    await this.discardData();
    return path;
  }

  async discardData(): Promise<void> {
    for (const directory of [this.#wal, `${this.#member}/snap`]) {
      const names = ((await this.#disk.list(directory)) ?? []).filter((name) => /^db\b|\.(wal|tmp)$/.test(name));
      for (const name of names) await this.#disk.removeTree(`${directory}/${name}`);
      if (names.length > 0) await this.#disk.syncDirectory(directory);
    }
  }

  async discard(): Promise<void> {
    await this.discardData();
    await this.end();
  }

  async end(): Promise<void> {
    for (const by of RESTORERS) await this.#disk.removeTree(`${this.#member}/restore-by-${by}`);
    await this.#disk.syncDirectory(this.#member);
  }
}
