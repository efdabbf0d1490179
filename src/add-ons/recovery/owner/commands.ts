/** The commands that a waiting member prints. Each runs as it is printed. */
import { shellWord } from "../../../base/text/shell-word.ts";
import type { BackupConfig } from "../../../config/backup-settings.ts";
import type { RecordConfig } from "../../../config/recovery-settings.ts";
import type { ServerConfig } from "../../../server/config/config.ts";

export function commandFor(name: "init" | "recover" | "backup promote", { address }: BackupConfig, record: RecordConfig): string {
  const elsewhere = record.address.url === address.url ? "" : ` --record-url ${shellWord(record.address.url)}`;
  return `holdfastutl ${name} ${shellWord(address.url)}${elsewhere}`;
}

export function initAdvice(backup: BackupConfig, record: RecordConfig): string {
  const check = backup.address.kind === "file" ? "mount its volume or correct the URL" : "correct the URL";
  return `${backup.address.url} has no store. If it should have one, ${check}. For a first deployment, run: ${commandFor("init", backup, record)}`;
}

/** For a member with `--initial-cluster`. */
export function restoreCommand(config: ServerConfig, { address, identityFile }: BackupConfig): string {
  const flags = {
    "data-dir": config.dataDirectory,
    "wal-dir": config.walDirectory === `${config.dataDirectory}/member/wal` ? undefined : config.walDirectory,
    name: config.name,
    "initial-advertise-peer-urls": config.initialAdvertisePeerUrls.join(),
    "initial-cluster": config.initialCluster.flatMap(({ name, urls }) => urls.map((url) => `${name}=${url}`)).join(),
    "initial-cluster-token": config.initialClusterToken,
    identity: identityFile,
  };
  const words = Object.entries(flags).flatMap(([name, value]) => (value === undefined ? [] : `--${name} ${shellWord(value)}`));
  return `holdfastutl backup restore ${shellWord(address.url)} --replace ${words.join(" ")}`;
}
