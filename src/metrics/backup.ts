/** The metrics of the continuous backup. They have no series without `--backup-url`. */
import type { BackupStatus } from "../server/backup.contract.ts";
import { Family, Gauge, InfoFamily, type MetricFamily } from "./text.ts";

const NUMBERS: readonly (readonly [name: string, help: string, read: (status: BackupStatus) => number])[] = [
  ["holdfast_backup_lag_seconds", "Age of the oldest change that cannot be restored from the backup yet.", ({ lagMs }) => lagMs / 1000],
  ["holdfast_backup_uploading", "1 on the member that uploads the backup.", ({ uploading }) => (uploading ? 1 : 0)],
  [
    "holdfast_backup_revision",
    "The newest restorable revision. Only the member that uploads checks it.",
    ({ archivedRevision }) => archivedRevision,
  ],
  [
    "holdfast_backup_last_snapshot_timestamp_seconds",
    "Time of the backup's newest snapshot; 0 on members that do not upload.",
    ({ lastSnapshotMs = 0 }) => lastSnapshotMs / 1000,
  ],
  ["holdfast_backup_uploaded_bytes_total", "Bytes that this member has uploaded to the backup.", ({ uploadedBytes }) => uploadedBytes],
  ["holdfast_backup_failures_total", "Failed uploads, checks and deletions of the backup.", ({ failures }) => failures],
];

export class BackupMetrics {
  readonly #numbers: readonly (readonly [Family<Gauge>, (status: BackupStatus) => number])[];
  readonly #error: InfoFamily;

  constructor(register: <F extends MetricFamily>(family: F) => F) {
    this.#numbers = NUMBERS.map(([name, help, read]) => {
      const type = name.endsWith("_total") ? "counter" : "gauge";
      return [register(new Family({ name, help, type, labels: ["url"] }, () => new Gauge())), read];
    });
    const help = "Present while the backup is failing. The log and doctor have the error.";
    this.#error = register(new InfoFamily({ name: "holdfast_backup_error", help, label: "message" }, () => undefined));
  }

  bind(status: () => BackupStatus | undefined): void {
    const first = status();
    if (first === undefined) return;
    // Metrics need no user, so the labels reveal neither the destination nor its responses.
    const scheme = first.url.replace(/\/\/.*/s, "//");
    for (const [family, read] of this.#numbers) family.series(scheme).readFrom(() => read(status() ?? first));
    this.#error.readFrom(() => (status()?.failing === true ? "see the log or holdfastctl doctor" : undefined));
  }
}
