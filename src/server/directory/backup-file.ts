/**
 * The file `member/backup`: which backup the store has, and what the cluster record there last said
 * about this store (src/add-ons/recovery/owner).
 *
 * Invariant: a member does not start without the backup that its store was accepted at, unless an
 * operator removes that backup.
 *
 * Every store gets the file before its identity file. A store with only the latter is therefore
 * from a release that kept no such file.
 */
import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import { NO_BACKUP } from "../../base/no-backup.ts";
import { readSnapshotFile, WalCorruptError, writeSnapshotFile } from "../../storage/wal/index.ts";
import type { ServerConfig } from "../config/config.ts";
import { memberDirectory } from "../config/directories.ts";
import { BootstrapError } from "../failures/bootstrap-error.ts";
import type { DirectorySite } from "./transitions.ts";

/**
 * - "accepted": the record has named the store.
 * - "presumed": no record has, but the store may serve until it can read one. It comes from an
 *   earlier release, or an operator has recovered it without the bucket.
 * - "released": the replica has closed gracefully, and its successors may have taken the record.
 * - "rejected": the record has named another store.
 */
export type Standing = "accepted" | "presumed" | "released" | "rejected";

export interface BackupFile {
  /** The last backup URL at which the store has served. */
  readonly url?: string | undefined;
  /** It holds for that URL, and for the record and the store if it names them. */
  readonly verdict?:
    | { readonly url: string; readonly recordUrl?: string; readonly store?: string; readonly standing: Standing }
    | undefined;
}

const FILE = "backup";
/** 0.10.0 has this file while its store is rejected. */
const EARLIER_REJECTION = "backup-rejection";

type Site = DirectorySite & { readonly config: Pick<ServerConfig, "backupUrl"> };

/** A damaged file says nothing, so its store needs the bucket or a peer to serve. */
export async function readBackupFile({ config, deps }: DirectorySite): Promise<BackupFile | undefined> {
  if (config.inMemory === true) return {};
  try {
    const bytes = await readSnapshotFile(deps.disk, memberDirectory(config), FILE);
    return bytes && JSON.parse(utf8Text(bytes));
  } catch (error) {
    if (!(error instanceof WalCorruptError)) throw error;
    deps.logger.warn({ directory: memberDirectory(config), name: FILE }, "the file that names the store's backup is damaged");
    return {};
  }
}

/** False after a failure, such as a full disk, which must not keep the member down. */
export async function writeBackupFile({ config, deps }: DirectorySite, file: BackupFile): Promise<boolean> {
  try {
    if (config.inMemory !== true) await writeSnapshotFile(deps.disk, memberDirectory(config), FILE, utf8Bytes(JSON.stringify(file)));
    return true;
  } catch (error) {
    deps.logger.warn({ error: String(error) }, "failed to write the file that names the store's backup");
    return false;
  }
}

export function presumedAt(url: string): BackupFile {
  return { url, verdict: { url, standing: "presumed" } };
}

/** @throws BootstrapError */
export async function requireRememberedBackup(site: Site): Promise<void> {
  const url = site.config.backupUrl === undefined ? (await readBackupFile(site))?.url : undefined;
  if (url === undefined) return;
  throw new BootstrapError(
    `the store in ${site.config.dataDirectory} has a backup at ${url}, which would lack the writes of this process. ` +
      `Set --backup-url to that URL, or to "${NO_BACKUP}" to remove the backup. ` +
      "A script should call attach, or pass all of the application's options",
  );
}

/** For a member that is about to run. `hasRun`: it has an identity file. */
export async function prepareBackupFile(site: Site, { hasRun, isForced }: { hasRun: boolean; isForced: boolean }): Promise<void> {
  const [stored, { backupUrl }] = [await readBackupFile(site), site.config];
  const isEarlier = stored === undefined && hasRun && backupUrl !== undefined;
  const wasRejected = isEarlier && (await site.deps.disk.exists(`${memberDirectory(site.config)}/${EARLIER_REJECTION}`));
  let file = isEarlier && !wasRejected ? presumedAt(backupUrl) : (stored ?? {});
  if (backupUrl === NO_BACKUP) file = {};
  else if (isForced) file = { url: file.url };
  if (JSON.stringify(file) !== JSON.stringify(stored)) await writeBackupFile(site, file);
}
