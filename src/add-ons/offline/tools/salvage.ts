/**
 * `holdfastutl salvage` makes a backup from the directory of a member that cannot start. That
 * directory is only read. The work is done in a temporary directory next to the backup.
 */

import type { Stats } from "node:fs";
import { mkdtemp, readdir, realpath, rm, stat } from "node:fs/promises";
import { dirname, join, sep } from "node:path";
import type { Logger } from "../../../base/logger.ts";
import { systemClock } from "../../../base/system/clock.ts";
import { readOnlyDisk, systemDisk } from "../../../base/system/disk.ts";
import { absolutePath } from "../../../base/system/paths.ts";
import { shellWord } from "../../../base/text/shell-word.ts";
import {
  type DirectoryLock,
  lockForReading,
  openCopy,
  openScratchStore,
  recoverCopy,
  systemFileLocks,
} from "../../../storage/backend/index.ts";
import { type SalvageReport, StoreUnusableError, salvage } from "../index.ts";
import { type Patience, withLock } from "./store-tools.ts";

export interface SalvageSettings {
  readonly dataDir: string;
  /** Default: `member/wal` in the data directory. */
  readonly walDir?: string | undefined;
  readonly logger: Logger;
}

/**
 * Writes the new file `output`. Changes that could not be included go to `<output>.in-doubt.jsonl`.
 * After an error there is no output.
 * @throws StoreBusyError; StoreUnusableError for unusable paths or if the directories change
 * meanwhile; NothingToSalvageError; system errors
 */
export async function salvageMember(output: string, settings: SalvageSettings, patience: Patience): Promise<SalvageReport> {
  const data = absolutePath(settings.dataDir);
  const log = settings.walDir === undefined ? `${data}/member/wal` : absolutePath(settings.walDir);
  const path = absolutePath(output);
  await stat(data);
  await refuseOutput(path, [data, log]);
  const store = `${data}/member/snap/db`;
  if ((await statIfThere(store))?.isFile() === true) {
    throw new StoreUnusableError(
      `${store} is a database of etcd, which salvage does not read. For advice, run holdfastutl check-migration --data-dir ${shellWord(data)}`,
    );
  }
  const work = (): Promise<SalvageReport> => salvageInto(path, data, log, settings.logger);
  // Without such locks the only ones are LevelDB's, which cannot be had by reading.
  const files = systemFileLocks();
  if (files === undefined) return work();
  const lockOf = (directory: string) => (): Promise<DirectoryLock> => lockForReading(directory, files);
  return withLock(lockOf(`${data}/member/wal`), patience, () => withLock(lockOf(log), patience, work));
}

async function salvageInto(path: string, data: string, log: string, logger: Logger): Promise<SalvageReport> {
  const before = await fingerprint([data, log]);
  const scratch = await mkdtemp(`${path}.work-`);
  try {
    let copies = 0;
    const next = (): string => join(scratch, String(copies++));
    const report = await salvage({
      dataDirectory: data,
      walDirectory: log,
      output: path,
      logger,
      disk: readOnlyDisk(),
      outputDisk: systemDisk(),
      clock: systemClock(),
      defer: setImmediate,
      scratch: {
        copyOf: (directory) => openCopy(directory, next()),
        recoveredFrom: (directory) => recoverCopy(directory, next()),
        empty: () => openScratchStore(next()),
      },
    });
    if ((await fingerprint([data, log])) === before) return report;
    // Not every file system has locks that others see.
    for (const file of [path, report.changes?.path]) if (file !== undefined) await rm(file, { force: true });
    throw new StoreUnusableError(
      `${data} changed while it was read, so a member runs on it: take a backup from that (holdfastctl snapshot save), or stop it first`,
    );
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

/**
 * Never overwrite a backup, which may be the last one, and never write into the directories being
 * salvaged.
 */
async function refuseOutput(path: string, directories: readonly string[]): Promise<void> {
  const parent = await realpath(dirname(path));
  for (const directory of directories) {
    const real = (await statIfThere(directory)) === undefined ? directory : await realpath(directory);
    if (`${parent}${sep}`.startsWith(`${real}${sep}`)) {
      throw new StoreUnusableError(`${path} is inside ${directory}, which salvage must not change: name a file elsewhere`);
    }
  }
  if ((await statIfThere(path)) !== undefined) throw new StoreUnusableError(`${path} exists already: name a new file`);
}

async function statIfThere(path: string): Promise<Stats | undefined> {
  try {
    return await stat(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

/** Which files there are, how large they are and when they were last written. */
async function fingerprint(directories: readonly string[]): Promise<string> {
  const lines: string[] = [];
  for (const directory of directories) {
    if ((await statIfThere(directory)) === undefined) continue;
    for (const name of (await readdir(directory, { recursive: true })).sort()) {
      const found = await statIfThere(join(directory, name));
      if (found?.isFile() === true) lines.push(`${name} ${found.size} ${found.mtimeMs}`);
    }
  }
  return lines.join("\n");
}
