/** Offline operations: backups, restores, and tools for stores that are not in use. */
export { type BackupStatus, backupHashKv, backupStatus } from "./backup-file.ts";
export {
  type Defragmented,
  defragmentStore,
  describeEntry,
  inspectWal,
  type OfflineStoreOptions,
  requireStore,
  StoreUnusableError,
  storeBackup,
  storeHashKv,
  type WalInspection,
} from "./data-directory.ts";
export { MIGRATION_TARGETS, type Migrated, type MigrationTarget, migrateToEtcd } from "./migrate.ts";
export { type BackupInput, checkBackup, type Restored, restoreBackup, writeFounder } from "./restore.ts";
export { replay } from "./salvage/replay.ts";
export type { SalvageReport } from "./salvage/report.ts";
export { NothingToSalvageError, salvage } from "./salvage/salvage.ts";
export type { Scratch } from "./salvage/states.ts";
export { saveBackup } from "./save-backup.ts";
export { adviceFor } from "./takeover/advice.ts";
export { type DryRun, dryRun } from "./takeover/dry-run.ts";
export { TakeoverRefusedError } from "./takeover/rejection.ts";
export { megabytes } from "./takeover/survey.ts";
export { takeOver } from "./takeover/take-over.ts";
