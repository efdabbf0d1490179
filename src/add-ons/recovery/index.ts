/** Generations, the cluster record and failover (docs/internals/adr/0019-generations.md). */
import { pause } from "../../base/async/waiting.ts";
import { shellWord } from "../../base/text/shell-word.ts";
import type { BackupConfig } from "../../config/backup-settings.ts";
import { ConfigError } from "../../config/config-error.ts";
import type { RecordConfig } from "../../config/recovery-settings.ts";
import type { BackupRestorer, FoundingSite } from "../../server/member/add-ons.contract.ts";
import type { ConditionalBucket } from "../continuous-backup/bucket/bucket.ts";
import { warnIfRegional } from "../continuous-backup/bucket/endpoint.ts";
import { openBucket } from "../continuous-backup/bucket/open-bucket.ts";
import { TimedBucket } from "../continuous-backup/bucket/timed-bucket.ts";
import { ArchiveError } from "../continuous-backup/errors.ts";
import type { PreparedBackup } from "../continuous-backup/index.ts";
import type { Recovery, ReplicaSite } from "../joining/recovery.contract.ts";
import { secretDigest, whyForeign } from "./protocol/record.ts";
import { LocalReplica } from "./replica/local-replica.ts";
import { QuorumObserver } from "./replica/quorum-observer.ts";
import { RECORD_PATH, RecordStore } from "./replica/record-store.ts";
import { ReplicaRecovery } from "./replica-recovery.ts";

export interface RecoveryOptions {
  readonly backup: BackupConfig | undefined;
  readonly prepared: PreparedBackup | undefined;
  readonly record: RecordConfig | undefined;
  readonly secrets: readonly string[];
  readonly isReplica: boolean;
  /** Aborted when the member closes. */
  readonly signal: AbortSignal;
}

export interface PreparedRecovery {
  readonly createRecovery?: (site: ReplicaSite) => Recovery;
  readonly restorer: BackupRestorer | undefined;
}

/** Without failover: the time for four heartbeats. */
const LEASE_MS = 20_000;
const POLL_MS = 1000;

/** Sends no request. @throws ConfigError */
export async function prepareRecovery(options: RecoveryOptions): Promise<PreparedRecovery> {
  const { record, prepared, isReplica } = options;
  if (!isReplica && record?.failoverMs !== undefined) {
    const message = "--failover needs members that find their cluster by themselves; use joinCluster or `holdfast join`";
    throw new ConfigError([{ setting: "failover", message }]);
  }
  const plain = prepared?.restorer;
  const restorer = plain &&
    record && { ...plain, restore: (site: FoundingSite) => respectRecord(options, record, site).then(() => plain.restore(site)) };
  if (!isReplica) return { restorer };
  const bucket = record && (await openBucket(record.address, "member"));
  return { restorer: plain, createRecovery: (site) => createRecovery(options, site, bucket) };
}

function createRecovery(options: RecoveryOptions, site: ReplicaSite, bucket: ConditionalBucket | undefined): Recovery {
  const { backup, record: settings, secrets } = options;
  const { service, dns, bootstrap } = site.replica;
  const stop = new AbortController();
  const signal = AbortSignal.any([options.signal, stop.signal]);
  const keyProblem = options.prepared?.keyProblem;
  const failoverMs = keyProblem === undefined ? settings?.failoverMs : undefined;
  const leaseMs = failoverMs ?? LEASE_MS;
  const store = settings && bucket && new RecordStore(bucket, settings.address.url, site.deps, signal, leaseMs);
  const record = settings && store && { ...settings, store, keyProblem, leaseMs };
  if (settings !== undefined) warnIfRegional(settings.address, site.deps.logger);
  const policy = {
    failover: failoverMs !== undefined,
    bootstrap,
    expect: dns?.expect ?? Math.max(1, service.peers.length),
    volumeTimeoutMs: settings?.volumeTimeoutMs ?? 0,
    command: `holdfastutl recover --data-dir ${shellWord(site.config.dataDirectory)}`,
  };
  const owner = { service, secrets: secrets.map(secretDigest) };
  const local = new LocalReplica(site, new QuorumObserver(site, store));
  return new ReplicaRecovery({ ...site, local, owner, policy, backup, record, signal }, () => {
    stop.abort(new Error("the member is stopping"));
    bucket?.close();
  });
}

/**
 * A member with `--initial-cluster` keeps no record, but must not restore beside one that is in
 * use.
 */
async function respectRecord(
  { secrets, signal }: RecoveryOptions,
  { address, adopt }: RecordConfig,
  { deps }: FoundingSite,
): Promise<void> {
  const bucket = await openBucket(address, "member");
  try {
    // Most of these backups have no record, and their restore should depend only on the archive.
    if (!(await new TimedBucket(bucket, address.url, deps.clock).list("", signal)).includes(RECORD_PATH)) return;
    const store = new RecordStore(bucket, address.url, deps, signal, LEASE_MS);
    const first = await store.read();
    const foreign = first.record && whyForeign(first.record, { service: undefined, secrets: secrets.map(secretDigest) }, adopt);
    if (foreign !== undefined) throw new ArchiveError(foreign);
    for (let view = first; view.version === first.version; view = await store.read()) {
      if (view.staleMs >= (view.record?.leaseMs ?? 0)) return;
      await pause(deps.clock, POLL_MS, signal);
    }
    throw new ArchiveError("a cluster still writes its heartbeat there: stop it, or give this cluster its own --backup-url");
  } finally {
    bucket.close();
  }
}
