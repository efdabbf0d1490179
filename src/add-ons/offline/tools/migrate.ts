/** `holdfastutl migrate --to`: converts a stopped member's data directory to one for etcd. */

import { stat } from "node:fs/promises";
import type { Logger } from "../../../base/logger.ts";
import { systemClock } from "../../../base/system/clock.ts";
import { readOnlyDisk, systemDisk } from "../../../base/system/disk.ts";
import { absolutePath } from "../../../base/system/paths.ts";
import { lockForReading, openCopy, systemFileLocks } from "../../../storage/backend/index.ts";
import { MIGRATION_TARGETS, type Migrated, type MigrationTarget, migrateToEtcd, StoreUnusableError } from "../index.ts";
import { type Patience, storeOf, withLock } from "./store-tools.ts";

export interface MigrateSettings {
  readonly dataDir: string;
  /** Default: `member/wal` in the data directory. */
  readonly walDir?: string | undefined;
  /** Such as `etcd-3.6`. */
  readonly to: string;
  /** Default: `<dataDir>.<to>`. */
  readonly outputDir?: string | undefined;
  readonly logger: Logger;
}

/**
 * @throws StoreBusyError, StoreUnusableError, errors of damage, the system's error. Then nothing
 * was written
 */
export async function migrateMember(settings: MigrateSettings, patience: Patience): Promise<Migrated & { readonly output: string }> {
  const target = MIGRATION_TARGETS.find((one) => settings.to === `etcd-${one}`);
  if (target === undefined) {
    const known = MIGRATION_TARGETS.map((one) => `etcd-${one}`).join(", ");
    throw new StoreUnusableError(`unknown migration target ${JSON.stringify(settings.to)}; supported targets are ${known}`);
  }
  const data = absolutePath(settings.dataDir);
  const log = settings.walDir === undefined ? `${data}/member/wal` : absolutePath(settings.walDir);
  const output = absolutePath(settings.outputDir ?? `${data}.${settings.to}`);
  if ((await stat(storeOf(data))).isFile()) throw new StoreUnusableError(`${data} is a data directory of etcd already`);
  const files = systemFileLocks();
  const work = (): Promise<Migrated> => migrate(data, log, output, target, settings.logger);
  const lockOf = (directory: string) => () => lockForReading(directory, files);
  // Without such locks the only ones are LevelDB's, which cannot be had by reading.
  const migrated = await (files === undefined
    ? work()
    : withLock(lockOf(`${data}/member/wal`), patience, () => withLock(lockOf(log), patience, work)));
  return { ...migrated, output };
}

function migrate(data: string, log: string, output: string, target: MigrationTarget, logger: Logger): Promise<Migrated> {
  return migrateToEtcd({
    dataDirectory: data,
    walDirectory: log,
    openCopy: (directory) => openCopy(storeOf(data), directory),
    disk: readOnlyDisk(),
    output,
    outputDisk: systemDisk(),
    target,
    clock: systemClock(),
    logger,
    defer: setImmediate,
  });
}
