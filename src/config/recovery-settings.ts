/** The settings of the cluster record and of failover (docs/operations/failover.md). */
import { NO_BACKUP } from "../base/no-backup.ts";
import { type BackupConfig, type BucketAddress, parseBucketUrl } from "./backup-settings.ts";
import { ValueError } from "./go-values.ts";
import type { SettingSpec } from "./settings-table.ts";

/** A shorter lease would end during an ordinary election. */
const LEASE_ELECTIONS_MIN = 10;
const LEASE_MS_MAX = 3_600_000;

export const RECOVERY_SETTINGS = {
  failover: {
    kind: "switch",
    default: false,
    section: "Holdfast's own",
    help: "Replicas recover from a lost quorum or a crash by themselves. Needs --backup-url.",
  },
  "pause-without-bucket": {
    kind: "switch",
    default: true,
    section: "Holdfast's own",
    help: "With --failover, pause while the bucket is unreachable. If false, serve as long as all in-sync replicas respond.",
  },
  "failover-lease": {
    kind: "duration",
    default: 30_000,
    section: "Holdfast's own",
    help: "With --failover, how long the cluster serves after its last heartbeat in the bucket. A recovery waits as long.",
  },
  "recovery-volume-timeout": {
    kind: "duration",
    default: 600_000,
    section: "Holdfast's own",
    help: "How long an automatic recovery waits for missing replicas that may have the only copy of some writes.",
  },
  "backup-record-url": {
    kind: "text",
    default: "",
    section: "Holdfast's own",
    help: "Keep the cluster record at this URL instead of --backup-url, such as outside a versioned bucket.",
  },
} as const satisfies Record<string, SettingSpec>;

export interface RecordConfig {
  readonly address: BucketAddress;
  /** The lease. Undefined without failover. */
  readonly failoverMs: number | undefined;
  readonly pausesWithoutBucket: boolean;
  readonly volumeTimeoutMs: number;
}

interface RecoveryValues {
  readonly failover: boolean;
  readonly "pause-without-bucket": boolean;
  readonly "failover-lease": number;
  readonly "recovery-volume-timeout": number;
  readonly "backup-record-url": string;
  readonly "backup-url": string;
  readonly "election-timeout": number;
}

/** Undefined without a backup, or after a problem. */
export function resolveRecord(
  values: RecoveryValues,
  backup: BackupConfig | undefined,
  problem: (setting: keyof RecoveryValues, message: string) => void,
): RecordConfig | undefined {
  const {
    failover,
    "pause-without-bucket": pausesWithoutBucket,
    "failover-lease": leaseMs,
    "recovery-volume-timeout": volumeTimeoutMs,
    "backup-record-url": url,
  } = values;
  for (const name of ["failover", "backup-record-url"] as const) {
    if (values[name] && ["", NO_BACKUP].includes(values["backup-url"])) problem(name, `--${name} needs --backup-url`);
  }
  const leaseMsMin = LEASE_ELECTIONS_MIN * values["election-timeout"];
  if (failover && (leaseMs < leaseMsMin || leaseMs > LEASE_MS_MAX))
    problem("failover-lease", `--failover-lease must be from ${leaseMsMin}ms (ten election timeouts) to 1h, not ${leaseMs}ms`);
  if (volumeTimeoutMs < 0) problem("recovery-volume-timeout", "--recovery-volume-timeout must not be negative");
  if (backup === undefined) return undefined;
  if (failover && backup.recipients.length > 0 && backup.identityFile === undefined)
    problem("failover", "--failover needs --backup-identity-file, because the backup is encrypted");
  try {
    const address = url === "" ? backup.address : parseBucketUrl(url);
    return { address, failoverMs: failover ? leaseMs : undefined, pausesWithoutBucket, volumeTimeoutMs };
  } catch (error) {
    if (!(error instanceof ValueError)) throw error;
    problem("backup-record-url", `--backup-record-url: ${error.message}`);
    return undefined;
  }
}
