/** Generations, the cluster record and failover (docs/internals/adr/0019-generations.md). */
import { shellWord } from "../../base/text/shell-word.ts";
import { ConfigError } from "../../config/config-error.ts";
import type { RecordConfig } from "../../config/recovery-settings.ts";
import type { AddOns } from "../../server/index.ts";
import type { ConditionalBucket } from "../continuous-backup/bucket/bucket.ts";
import { warnIfRegional } from "../continuous-backup/bucket/endpoint.ts";
import { openBucket } from "../continuous-backup/bucket/open-bucket.ts";
import type { PreparedBackup } from "../continuous-backup/index.ts";
import type { ReplicaConfig } from "../joining/protocol.ts";
import type { Recovery, ReplicaSite } from "../joining/recovery.contract.ts";
import { foundingGate } from "./owner/founding-gate.ts";
import { type OwnerSettings, Ownership } from "./owner/ownership.ts";
import { type Owner, secretDigest } from "./protocol/record.ts";
import { LocalReplica } from "./replica/local-replica.ts";
import { QuorumObserver } from "./replica/quorum-observer.ts";
import { RecordStore } from "./replica/record-store.ts";
import { ReplicaRecovery } from "./replica-recovery.ts";

export interface RecoveryOptions {
  /** These two are defined together. */
  readonly prepared: PreparedBackup | undefined;
  readonly record: RecordConfig | undefined;
  /** The cluster secrets, or else the certificates of the peers' CA. */
  readonly secrets: readonly string[];
  readonly replica: Pick<ReplicaConfig, "service" | "ephemeral"> | undefined;
  /** Aborted when the member closes. */
  readonly signal: AbortSignal;
}

export interface PreparedRecovery extends Pick<AddOns, "createBackup" | "foundingGate"> {
  readonly createRecovery?: (site: ReplicaSite) => Recovery;
}

/** Without failover: the time for four heartbeats. */
const LEASE_MS = 20_000;

/** Sends no request. @throws ConfigError */
export async function prepareRecovery(options: RecoveryOptions): Promise<PreparedRecovery> {
  const { record, prepared, replica, signal } = options;
  if (replica === undefined && record?.failoverMs !== undefined) {
    const message = "--failover needs members that find their cluster by themselves; use joinCluster or `holdfast join`";
    throw new ConfigError([{ setting: "failover", message }]);
  }
  if (prepared === undefined || record === undefined) return { createRecovery: (site) => createRecovery(options, site, undefined) };
  const open = (): Promise<ConditionalBucket> => openBucket(record.address, "member");
  const settings: OwnerSettings = {
    ...{ record, owner: ownerOf(options), backupBucket: prepared.bucket },
    leaseMs: replica === undefined ? 0 : (failoverMsOf(options) ?? LEASE_MS),
    recordBucket: record.address.url === prepared.config.address.url ? prepared.bucket : await open(),
  };
  const createBackup = prepared.backupWith((context, endStreams) => new Ownership(context, settings, endStreams));
  if (replica === undefined) return { createBackup, foundingGate: foundingGate(prepared.config, settings, signal) };
  // Heartbeats must not wait for uploads, and a directory serves one call at a time.
  const bucket = await open();
  return { createBackup, createRecovery: (site) => createRecovery(options, site, bucket) };
}

function ownerOf({ replica, secrets }: RecoveryOptions): Owner {
  return { service: replica?.service, secrets: secrets.map(secretDigest), ephemeral: replica?.ephemeral === true };
}

function failoverMsOf({ prepared, record }: RecoveryOptions): number | undefined {
  return prepared?.keyProblem === undefined ? record?.failoverMs : undefined;
}

function createRecovery(options: RecoveryOptions, site: ReplicaSite, bucket: ConditionalBucket | undefined): Recovery {
  const { prepared, record: settings } = options;
  const { service, dns, bootstrap } = site.replica;
  const stop = new AbortController();
  const signal = AbortSignal.any([options.signal, stop.signal]);
  const failoverMs = failoverMsOf(options);
  const leaseMs = failoverMs ?? LEASE_MS;
  const store = settings && bucket && new RecordStore(bucket, settings.address.url, site.deps, signal, leaseMs);
  const record = settings && store && { ...settings, store, keyProblem: prepared?.keyProblem, leaseMs };
  if (settings !== undefined) warnIfRegional(settings.address, site.deps.logger);
  const policy = {
    failover: failoverMs !== undefined,
    bootstrap: bootstrap !== false,
    ephemeral: site.replica.ephemeral,
    expect: dns?.expect ?? Math.max(1, service.peers.length),
    volumeTimeoutMs: settings?.volumeTimeoutMs ?? 0,
    command: `holdfastutl recover --data-dir ${shellWord(site.config.dataDirectory)}`,
  };
  const local = new LocalReplica(site, new QuorumObserver(site, store));
  return new ReplicaRecovery({ ...site, local, owner: ownerOf(options), policy, backup: prepared?.config, record, signal }, () => {
    stop.abort(new Error("the member is stopping"));
    bucket?.close();
  });
}
