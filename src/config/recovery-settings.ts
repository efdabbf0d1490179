/** The settings of the cluster record and of failover (docs/operations/failover.md). */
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
    help: "Replicas recover from a lost quorum by themselves. Needs --backup-restore auto.",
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
  "backup-adopt": {
    kind: "text",
    default: "",
    section: "Holdfast's own",
    help: "Take over the backup of another service once it has stopped. A waiting member prints the value.",
  },
} as const satisfies Record<string, SettingSpec>;

export interface RecordConfig {
  readonly address: BucketAddress;
  /** The lease. Undefined without failover. */
  readonly failoverMs: number | undefined;
  readonly pausesWithoutBucket: boolean;
  readonly volumeTimeoutMs: number;
  readonly adopt: string | undefined;
}

interface RecoveryValues {
  readonly failover: boolean;
  readonly "pause-without-bucket": boolean;
  readonly "failover-lease": number;
  readonly "recovery-volume-timeout": number;
  readonly "backup-record-url": string;
  readonly "backup-adopt": string;
  readonly "backup-restore": string;
  readonly "election-timeout": number;
}

/** Undefined without `--backup-restore auto`, or after a problem. */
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
    "backup-adopt": adopt,
  } = values;
  for (const name of ["failover", "backup-record-url", "backup-adopt"] as const) {
    if (values[name] && values["backup-restore"] !== "auto") problem(name, `--${name} needs --backup-url and --backup-restore auto`);
  }
  const leaseMsMin = LEASE_ELECTIONS_MIN * values["election-timeout"];
  if (failover && (leaseMs < leaseMsMin || leaseMs > LEASE_MS_MAX))
    problem("failover-lease", `--failover-lease must be from ${leaseMsMin}ms (ten election timeouts) to 1h, not ${leaseMs}ms`);
  if (volumeTimeoutMs < 0) problem("recovery-volume-timeout", "--recovery-volume-timeout must not be negative");
  if (!/^(cluster-[0-9a-f]{8})?$/.test(adopt))
    problem("backup-adopt", `--backup-adopt takes the value that a waiting member prints, not ${JSON.stringify(adopt)}`);
  if (backup?.restore !== "auto") return undefined;
  if (failover && backup.recipients.length > 0 && backup.identityFile === undefined)
    problem("failover", "--failover needs --backup-identity-file, because the backup is encrypted");
  try {
    const address = url === "" ? backup.address : parseBucketUrl(url);
    return { address, failoverMs: failover ? leaseMs : undefined, pausesWithoutBucket, volumeTimeoutMs, adopt: adopt || undefined };
  } catch (error) {
    if (!(error instanceof ValueError)) throw error;
    problem("backup-record-url", `--backup-record-url: ${error.message}`);
    return undefined;
  }
}
