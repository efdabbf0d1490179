/** Connects the events of a member's components to its metrics. */

import { censusOf } from "../../add-ons/jobs/index.ts";
import { SERVER_VERSION } from "../../api/versions.ts";
import { bytesOfKey, utf8Text } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import type { ServerObserver, TimedWork } from "../../server/member/observer.ts";
import type { Server } from "../../server/server.ts";
import { quotaBytes } from "../../server/space/pressure.ts";
import type { ServerMetrics } from "./metrics.ts";

/** The kinds of requests as etcd's metrics name them. */
const OPERATIONS: Readonly<Record<string, string>> = {
  put: "Put",
  "delete-range": "DeleteRange",
  txn: "Txn",
  compaction: "Compaction",
  "lease-grant": "LeaseGrant",
  "lease-revoke": "LeaseRevoke",
  "lease-checkpoint": "LeaseCheckpoint",
  alarm: "Alarm",
  "cluster-version-set": "ClusterVersionSet",
  "member-attributes-set": "ClusterMemberAttrSet",
  "downgrade-info-set": "DowngradeInfoSet",
  authenticate: "Authenticate",
  "auth-enable": "AuthEnable",
  "auth-disable": "AuthDisable",
  "auth-status": "AuthStatus",
  "auth-user-add": "AuthUserAdd",
  "auth-user-delete": "AuthUserDelete",
  "auth-user-get": "AuthUserGet",
  "auth-user-change-password": "AuthUserChangePassword",
  "auth-user-grant-role": "AuthUserGrantRole",
  "auth-user-revoke-role": "AuthUserRevokeRole",
  "auth-user-list": "AuthUserList",
  "auth-role-list": "AuthRoleList",
  "auth-role-add": "AuthRoleAdd",
  "auth-role-delete": "AuthRoleDelete",
  "auth-role-get": "AuthRoleGet",
  "auth-role-grant-permission": "AuthRoleGrantPermission",
  "auth-role-revoke-permission": "AuthRoleRevokePermission",
};

export function metricsObserver(metrics: ServerMetrics, memberId: () => bigint | undefined, clock: Pick<Clock, "wallMs">): ServerObserver {
  return {
    onWalSync: (ms) => metrics.walFsyncSeconds.observe(ms / 1000),
    onBackendCommit: (ms) => {
      metrics.backendCommitSeconds.observe(ms / 1000);
      // Of etcd's phases of a commit only the write exists here.
      metrics.backendWriteSeconds.observe(ms / 1000);
    },
    onApplied: (kind, ok, applyMs, requestMs) => {
      const operation = OPERATIONS[kind] ?? "unknown";
      metrics.observeApply(operation, ok, applyMs / 1000);
      if (requestMs !== undefined) metrics.observeRequest(operation, ok, requestMs / 1000);
      if (!ok) return;
      if (kind === "lease-grant") metrics.leaseGranted.inc();
      else if (kind === "lease-revoke") metrics.leaseRevoked.inc();
    },
    onOperations: ({ ranges, puts, deletes, txns, putBytes }) => {
      metrics.ranges.value += ranges;
      metrics.puts.value += puts;
      metrics.deletes.value += deletes;
      metrics.txns.value += txns;
      metrics.putBytes.value += putBytes;
    },
    onRead: (kind, ok, ms) => {
      // As in etcd, each chunk of a RangeStream counts as a range, but not as a request.
      if (kind !== "RangeStreamChunk") metrics.observeRequest(kind, ok, ms / 1000);
      if (kind === "ReadonlyTxn") return;
      metrics.observeRange(ok, ms / 1000);
      if (ok) metrics.ranges.value += 1;
    },
    onBlockingRead: () => metrics.blockingReads.inc(),
    onMembers: (members) => {
      const id = memberId();
      if (id !== undefined) metrics.setKnownPeers(id as MemberId, members);
    },
    onLeaderChange: () => metrics.leaderChanges.inc(),
    onProposalFailed: () => metrics.proposalsFailed.inc(),
    onSlowRead: () => metrics.slowReadIndexes.inc(),
    onReadFailed: () => metrics.readIndexesFailed.inc(),
    onLateHeartbeat: () => metrics.heartbeatSendFailures.inc(),
    onLeaseExpired: (count) => metrics.leaseExpired.inc(count),
    onSlowApply: () => metrics.slowApplies.inc(),
    onTimed: (work, ms) => observeWork(metrics, work, ms, clock),
    onDefragment: (running) => {
      metrics.defragInflight.value = running ? 1 : 0;
    },
    onInstall: (running) => {
      metrics.snapshotApplyInProgress.value = running ? 1 : 0;
    },
    onCompacted: (revisions) => metrics.compactedKeys.inc(revisions),
    onScrubbed: (bytes) => metrics.scrubBytes.inc(bytes),
    onScrubPassed: () => metrics.scrubPasses.inc(),
    onDamage: () => metrics.damageFound.inc(),
    onPromotion: (rejection) => {
      if (rejection === undefined) metrics.learnerPromoteSuccesses.inc();
      else metrics.learnerPromoteFailures.series(rejection.message).inc();
    },
    onLeaseGranted: (ttlSeconds) => metrics.leaseTtlSeconds.observe(ttlSeconds),
    onLeaseRenewed: () => metrics.leaseRenewed.inc(),
    onLeasesPaused: (ms) => metrics.leasesPausedSeconds.inc(ms / 1000),
    onSlowDisk: (slow) => {
      metrics.slowDisk.value = slow ? 1 : 0;
    },
    onWritesStalled: (isStalled) => metrics.writesStalled.set(isStalled ? 1 : 0),
    onPairUnprotected: (isUnprotected) => metrics.pairUnprotected.set(isUnprotected ? 1 : 0),
    onSlowDiskTransfer: () => metrics.slowDiskTransfers.inc(),
    onAutopilotAction: (kind) => metrics.autopilotActions.series(kind).inc(),
    onAlarm: ({ action, alarm }) => {
      const id = memberId();
      if (id !== undefined) metrics.alarms.series(alarm, hexId(id)).inc(action === "activated" ? 1 : -1);
    },
  };
}

function observeWork(metrics: ServerMetrics, work: TimedWork, ms: number, clock: Pick<Clock, "wallMs">): void {
  const seconds = ms / 1000;
  switch (work) {
    case "wal-write":
      metrics.walWriteSeconds.observe(seconds);
      break;
    case "defragmentation":
      metrics.backendDefragSeconds.observe(seconds);
      break;
    case "backup":
      metrics.backendSnapshotSeconds.observe(seconds);
      break;
    case "hash":
      metrics.hashSeconds.observe(seconds);
      break;
    case "hash-of-revision":
      metrics.hashRevSeconds.observe(seconds);
      break;
    case "compaction-slice":
      metrics.compactionPauseMs.observe(ms);
      break;
    case "compaction-pause":
      metrics.indexCompactionPauseMs.observe(ms);
      break;
    case "compaction":
      metrics.compactionMs.observe(ms);
      metrics.compactionLast.value = Math.floor(clock.wallMs() / 1000);
      break;
    case "checkpoint":
      metrics.snapSaveSeconds.observe(seconds);
      break;
    case "checkpoint-mark":
      metrics.snapFsyncSeconds.observe(seconds);
      break;
    case "snapshot-receive":
      metrics.snapDbSaveSeconds.observe(seconds);
      break;
    case "snapshot-sync":
      metrics.snapDbFsyncSeconds.observe(seconds);
      break;
    default:
      work satisfies never;
  }
}

const JOB_CENSUS_MS = 1000;

/** Lets scrapes read the gauges of a running member. */
export function bindMetrics(metrics: ServerMetrics, server: Server, hasClusterSecret: boolean): void {
  const quota = server.config.quotaBackendBytes;
  metrics.lastRecovery.read = () => server.state.lastRecovery;
  // A member that is still catching up does not know whether authentication is enabled.
  metrics.backup.bind(
    () => server.backupStatus,
    () => !hasClusterSecret && !server.state.auth.enabled && server.notReadyReason === undefined,
  );
  // Metrics need no user, and these names are parts of keys.
  const hidesKeys = (): boolean => server.state.auth.enabled && !metrics.isExtensive;
  metrics.prefixLimits.bind(() =>
    server.prefixLimits.map(({ meter: { prefix, keys, bytes, currentBytes }, bytesMax, keysMax, rejections }) => ({
      prefix: hidesKeys() ? "" : utf8Text(bytesOfKey(prefix)),
      historyBytes: bytes - currentBytes,
      keys,
      bytes,
      bytesMax,
      keysMax,
      rejections,
    })),
  );
  metrics.jobs.bind(async () => {
    const folders = await censusOf(server.serviceCore).read(JOB_CENSUS_MS);
    return hidesKeys() ? folders.map((folder) => ({ ...folder, name: "" })) : folders;
  });
  metrics.bind({
    hasLeader: () => server.leader !== 0n,
    isLeader: () => server.isLeader,
    isLearner: () => server.isLearner,
    memberId: () => server.memberId,
    clusterVersion: () => server.state.clusterVersion?.split(".").slice(0, 2).join("."),
    serverVersion: () => SERVER_VERSION,
    commitIndex: () => server.commitIndex,
    appliedIndex: () => server.appliedIndex,
    proposalsPending: () => server.pendingProposals,
    quotaBytes: () => (quota < 0 ? quota : quotaBytes(quota)),
    pressure: () => server.pressure,
    pool: server.pool,
    databaseBytes: () => server.state.sizeInUse,
    databaseBytesInUse: () => server.state.sizeInUse,
    openReadTransactions: () => server.store.readerCount,
    keys: () => server.store.keyCount,
    currentRevision: () => server.store.revision,
    compactRevision: () => server.store.compactRevision,
    authRevision: () => server.state.auth.revision,
    watchStreams: () => server.hub.stats.streams,
    watchers: () => server.hub.stats.watchers,
    slowWatchers: () => server.hub.stats.slowWatchers,
    pendingEvents: () => server.hub.stats.pendingEvents,
    caches: () => server.store.caches,
    walBytesWritten: () => server.walBytesWritten,
  });
}
