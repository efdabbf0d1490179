/**
 * Checks the tables of an open store. LevelDB never changes a finished table, so when the system
 * reports a change, the table is checked in the same event-loop iteration, before another request
 * can make LevelDB read it: a truncated table would end the process with SIGBUS. Damage that the
 * system does not report is left to the scrub.
 */
import { type FSWatcher, statSync, watch } from "node:fs";
import { BackendCorruptError } from "./errors.ts";
import { TABLE } from "./level-format.ts";
import type { LiveTables } from "./level-manifest.ts";
import { type Table, TableChecker, tableIn } from "./table-check.ts";

/** A write sets both times of a file. A new owner or mode, which needs no check, sets only one. */
const SAME_TIME_MS = 1000;

export class TableGuard {
  readonly #directory: string;
  readonly #live: () => LiveTables;
  /** Tables that LevelDB is writing. Each block causes an event, so these must cost little. */
  readonly #unfinished = new Set<number>();
  #newest = 0;
  #watcher: FSWatcher | undefined;

  /** `live` lists the tables that LevelDB uses now; none once it is closed. */
  constructor(directory: string, live: () => LiveTables) {
    this.#directory = directory;
    this.#live = live;
  }

  /** Until `close`. Does nothing where the system cannot watch the directory. */
  watch(onDamage: (error: BackendCorruptError) => void): void {
    this.close();
    for (const number of this.#live().keys()) this.#newest = Math.max(this.#newest, number);
    const onEvent = (event: string, name: string | null): void => {
      try {
        if (name !== null) this.#onEvent(event, name);
      } catch (error) {
        // Other errors, such as EMFILE, say nothing about the table.
        if (error instanceof BackendCorruptError) onDamage(error);
      }
    };
    try {
      this.#watcher = watch(this.#directory, { persistent: false }, onEvent).on("error", () => this.close());
    } catch {
      this.#watcher = undefined;
    }
  }

  /** Checks all tables; yields the number of bytes after each read. @throws BackendCorruptError */
  async *checkAll(): AsyncGenerator<number, void, undefined> {
    const checker = new TableChecker();
    for (const [number, sizeBytes] of this.#live()) {
      try {
        yield* checker.check(tableIn(this.#directory, number, sizeBytes));
      } catch (error) {
        // Else it was merged into other tables meanwhile.
        if (this.#live().has(number)) throw error;
      }
    }
  }

  close(): void {
    this.#watcher?.close();
    this.#watcher = undefined;
  }

  #onEvent(event: string, name: string): void {
    // Events come in order, and a table is finished before the manifest lists it.
    if (name.startsWith("MANIFEST-")) this.#unfinished.clear();
    if (!TABLE.test(name)) return;
    const number = Number.parseInt(name, 10);
    if (this.#unfinished.has(number)) return;
    const isCreated = event === "rename" && number > this.#newest;
    this.#newest = Math.max(this.#newest, number);
    const sizeBytes = isCreated ? undefined : this.#live().get(number);
    if (sizeBytes === undefined) {
      this.#unfinished.add(number);
      return;
    }
    const table = tableIn(this.#directory, number, sizeBytes);
    try {
      if (event === "rename" || mayBeChanged(table)) new TableChecker().checkNow(table);
    } catch (error) {
      if (this.#live().has(number)) throw error;
    }
  }
}

function mayBeChanged({ path, sizeBytes }: Table): boolean {
  const stats = statSync(path, { throwIfNoEntry: false });
  return stats?.size !== sizeBytes || stats.ctimeMs - stats.mtimeMs < SAME_TIME_MS;
}
