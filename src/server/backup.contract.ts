/** The interface between a member and its continuous backup, which `src/continuous-backup` implements. */
import type { BackendBatch } from "../backend/index.ts";
import type { ClusterId, Revision } from "../base/ids.ts";
import type { ServerConfig, ServerDependencies } from "./config.ts";

export interface BackupStatus {
  readonly url: string;
  /** True on the member that uploads, which is normally the leader. */
  readonly uploading: boolean;
  /** The age of the oldest change that cannot be restored yet; 0 if there is none. */
  readonly lagMs: number;
  /** The newest revision that is known to be restorable, or 0. Only the uploader checks it. */
  readonly archivedRevision: Revision;
  /** The time of the newest snapshot, in ms since 1970. Known only on the member that uploads. */
  readonly lastSnapshotMs: number | undefined;
  /** Kept after a recovery. `atMs` is in ms since 1970. */
  readonly lastError: { readonly message: string; readonly atMs: number } | undefined;
  /** True until the work that caused `lastError` has succeeded. */
  readonly failing: boolean;
  readonly failures: number;
  readonly uploadedBytes: number;
}

/** No method throws or rejects: a failing backup never stops the member. */
export interface ContinuousBackup {
  readonly status: BackupStatus;
  /** Called after each applied entry. The entry's rows are the newest ones in `batch`. */
  onEntry(batch: BackendBatch): void;
  /** Resolves when the archive can be expected to have `revision`, after at most a second. */
  beforeCompaction(revision: Revision): Promise<void>;
  /** Uploads the remaining changes before a graceful shutdown, for at most a few seconds. */
  flush(): Promise<void>;
  /** Resolves when the backup no longer reads the store. */
  close(): Promise<void>;
}

/** A member that is about to found a cluster. Its directories are locked and hold no data. */
export interface FoundingSite {
  readonly config: ServerConfig;
  readonly deps: ServerDependencies;
  /** Must precede the first write. Returns a directory for temporary files. */
  begin(): Promise<string>;
  /** The cluster that runs at a peer URL. */
  clusterAt(url: string): Promise<ClusterId | undefined>;
  onProgress(status: string): void;
}

/** Present with `--backup-restore auto`. */
export interface BackupRestorer {
  readonly url: string;
  /** Aborted when the start is canceled. */
  readonly signal: AbortSignal;
  /** Writes the store and the WAL. False if there is no backup. @throws the reason to wait */
  restore(site: FoundingSite): Promise<boolean>;
}
