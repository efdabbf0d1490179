/** The member's settings that no rule checks: they only get their defaults and their names. */
import type { ServerConfig } from "../server/index.ts";
import type { FeatureGates } from "./feature-gates.ts";
import type { MemoryBudget } from "./memory-budget.ts";
import { SETTINGS, type SettingName, type SettingValues } from "./settings.ts";

const AUTH_TOKEN_TTL_SECONDS_DEFAULT = 300;

export function serverSettings(
  values: SettingValues,
  isGiven: (name: SettingName) => boolean,
  featureGates: FeatureGates,
  memory: MemoryBudget,
) {
  return {
    heartbeatMs: values["heartbeat-interval"],
    electionMs: values["election-timeout"],
    initialElectionTickAdvance: values["initial-election-tick-advance"],
    preVote: values["pre-vote"],
    strictReconfigCheck: values["strict-reconfig-check"],
    forceNewCluster: values["force-new-cluster"],
    maxLearners: values["max-learners"],
    backupUrl: values["backup-url"] || undefined,
    autopilot: values.autopilot,
    autopilotMinHistoryMs: Math.max(0, values["autopilot-min-history"]),
    snapshotCount: values["snapshot-count"] || SETTINGS["snapshot-count"].default,
    snapshotCatchUpEntries: values["snapshot-catchup-entries"] || SETTINGS["snapshot-catchup-entries"].default,
    maxWals: values["max-wals"] || Number.POSITIVE_INFINITY,
    quotaBackendBytes: values["quota-backend-bytes"],
    maxRequestBytes: values["max-request-bytes"],
    maxTxnOps: values["max-txn-ops"],
    autoCompactionMode: values["auto-compaction-mode"] === "revision" ? ("revision" as const) : ("periodic" as const),
    isRetentionSet: isGiven("auto-compaction-retention") && values["auto-compaction-retention"] !== "",
    compactionBatchLimit: values["compaction-batch-limit"] === 0 ? 1000 : values["compaction-batch-limit"],
    compactionSleepMs: values["compaction-sleep-interval"] === 0 ? 10 : values["compaction-sleep-interval"],
    watchProgressNotifyMs:
      values["watch-progress-notify-interval"] === 0 ? 600_000 : Math.max(values["watch-progress-notify-interval"], 100),
    warningApplyMs: values["warning-apply-duration"],
    leaseCheckpoint: featureGates.LeaseCheckpoint,
    urgentRevocations: featureGates.PriorityRequest,
    unhealthyWhileDefragmenting: featureGates.StopGRPCServiceOnDefrag,
    initialCorruptCheck: featureGates.InitialCorruptCheck,
    corruptCheckMs: values["corrupt-check-time"],
    compactHashCheckMs: featureGates.CompactHashCheck ? values["compact-hash-check-time"] : 0,
    authTokenTtlMs: (values["auth-token-ttl"] === 0 ? AUTH_TOKEN_TTL_SECONDS_DEFAULT : values["auth-token-ttl"]) * 1000,
    clientCertAuth: values["client-cert-auth"],
    valueCacheBytes: isGiven("value-cache-bytes") ? values["value-cache-bytes"] : memory.valueCacheBytes,
    rangeCacheBytes: values["range-cache-bytes"] === 0 ? memory.rangeCacheBytes : values["range-cache-bytes"],
    hasFixedCaches: isGiven("value-cache-bytes") || values["range-cache-bytes"] !== 0,
    limits: memory.limits,
    unsafeNoFsync: values["unsafe-no-fsync"],
  } satisfies Partial<ServerConfig>;
}
