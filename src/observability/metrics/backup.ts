/** The metrics of the continuous backup. They have no series without `--backup-url`. */
import type { BackupStatus } from "../../server/member/add-ons.contract.ts";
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

/** One series, whose label changes when authentication is enabled or disabled. */
class BackupFamily extends Family<Gauge> {
  readonly #status: () => BackupStatus | undefined;
  readonly #read: (status: BackupStatus) => number;
  #url = "";

  constructor([name, help, read]: (typeof NUMBERS)[number], status: () => BackupStatus | undefined) {
    super({ name, help, type: name.endsWith("_total") ? "counter" : "gauge", labels: ["url"] }, () => new Gauge());
    this.#status = status;
    this.#read = read;
  }

  override write(lines: string[]): void {
    this.#update();
    super.write(lines);
  }

  override get(): ReturnType<MetricFamily["get"]> {
    this.#update();
    return super.get();
  }

  #update(): void {
    const status = this.#status();
    if (status === undefined) return;
    this.remove(this.#url);
    this.#url = status.url;
    this.series(status.url).set(this.#read(status));
  }
}

export class BackupMetrics {
  #status: () => BackupStatus | undefined = () => undefined;

  constructor(register: <F extends MetricFamily>(family: F) => F) {
    for (const definition of NUMBERS) register(new BackupFamily(definition, () => this.#status()));
    const help = "Present while the backup is failing. The label has the error, unless it is for root only.";
    register(
      new InfoFamily({ name: "holdfast_backup_error", help, label: "message" }, () => {
        const status = this.#status();
        return status?.failing === true ? status.lastError?.message : undefined;
      }),
    );
  }

  /** Metrics need no user. So unless `isPublic`, they reveal neither the destination nor its responses. */
  bind(read: () => BackupStatus | undefined, isPublic: () => boolean): void {
    this.#status = () => {
      const status = read();
      if (status === undefined || isPublic()) return status;
      return { ...status, url: status.url.replace(/\/\/.*/s, "//"), lastError: { atMs: 0, message: "see the log or holdfastctl doctor" } };
    };
  }
}
