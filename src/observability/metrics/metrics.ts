/**
 * All metrics of one server. Names, labels, types and buckets are etcd's, because published
 * dashboards and alerts depend on them. The help texts are our own. Nothing is process-global, so
 * two servers in one process count separately.
 *
 * Hot paths increment the handles' fields directly (`metrics.puts.value++`). Gauges for the state
 * of other components are read at scrape time (see {@link ServerMetrics.bind}).
 */

import type * as PromClient from "prom-client";
import { ALL_METHODS, type WatchResponse } from "../../api/index.ts";
import type { BytePool } from "../../base/async/byte-pool.ts";
import type { Clock } from "../../base/clock.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import type { SchedulerObserver } from "../../base/scheduler/scheduler.ts";
import { buildCommit, HOLDFAST_VERSION } from "../../base/system/build-info.ts";
import { requirePackage } from "../../base/system/require.ts";
import type { PeerObserver, SnapshotEvent } from "../../net/peer/observer.ts";
import type { Pressure, Usage } from "../../server/space/pressure.ts";
import { BackupMetrics } from "./backup.ts";
import { DirectorySize } from "./directory-size.ts";
import { JobMetrics } from "./jobs.ts";
import { PrefixLimitMetrics } from "./prefix-limits.ts";
import { type ProcessFacts, ProcessReader, processFamilies } from "./process.ts";
import { LastRecoveryFamily } from "./recovery.ts";
import { RpcCounterFamily, RpcHandledFamily, RpcSecondsFamily, type RpcSeries, type RpcShape, rpcSeriesOf } from "./rpc.ts";
import { countScheduling } from "./scheduling.ts";
import { addServed, type ServedCounts, type ServedParts, takeServed } from "./served.ts";
import { Counter, doubling, Family, ForeignFamily, familyText, Gauge, Histogram, InfoFamily, isFamily, type MetricFamily } from "./text.ts";
import { TrafficCounts } from "./traffic.ts";

export { RpcSeries } from "./rpc.ts";
export { Counter, Family, Gauge, Histogram } from "./text.ts";

/** The content type of `GET /metrics`. */
export const METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores";

/** The bucket families of the specification, in seconds. */
const B1 = doubling(0.001, 14);
const B2 = doubling(0.0001, 20);
const B3 = doubling(0.01, 15);
const B4 = doubling(0.01, 17);
const B5 = doubling(0.1, 13);
const B6 = doubling(0.1, 10);
const B7 = doubling(0.0001, 16);

/**
 * Callbacks that are read at scrape time. Each must be cheap. If one is omitted, its gauge shows
 * the last value set.
 */
export interface MetricSources {
  readonly hasLeader?: () => boolean;
  readonly isLeader?: () => boolean;
  readonly isLearner?: () => boolean;
  readonly memberId?: () => bigint | undefined;
  /** Major and minor, such as `3.7`; undefined while it is not decided. */
  readonly clusterVersion?: () => string | undefined;
  readonly serverVersion?: () => string | undefined;
  readonly commitIndex?: () => number;
  readonly appliedIndex?: () => number;
  readonly proposalsPending?: () => number;
  readonly quotaBytes?: () => number;
  readonly pressure?: () => Pressure;
  readonly pool?: BytePool;
  readonly databaseBytes?: () => number;
  readonly databaseBytesInUse?: () => number;
  readonly openReadTransactions?: () => number;
  readonly keys?: () => number;
  readonly currentRevision?: () => number;
  readonly compactRevision?: () => number;
  readonly authRevision?: () => number;
  readonly watchStreams?: () => number;
  readonly watchers?: () => number;
  readonly slowWatchers?: () => number;
  readonly pendingEvents?: () => number;
  readonly walBytesWritten?: () => number;
  /** @internal */
  readonly caches?: () => Readonly<Record<"range" | "value", Readonly<Record<"bytes" | "hits" | "misses", number>>>>;
}

/** Services whose series exist from the start; those of the others appear with their first call. */
const REGISTERED_SERVICES = /^(etcdserverpb|grpc)\./;
/** A client can send any version string, so only a few well-formed ones become labels. */
const CLIENT_VERSION = /^\d{1,4}\.\d{1,4}(\.\d{1,6})?$/;
const CLIENT_VERSIONS_MAX = 32;

/**
 * The success and failure histograms of one request type. Each is created on first use, so a type
 * that never failed has no failure series.
 */
class Outcomes {
  readonly #make: (succeeded: "true" | "false") => Histogram;
  #succeeded: Histogram | undefined;
  #failed: Histogram | undefined;

  constructor(make: (succeeded: "true" | "false") => Histogram) {
    this.#make = make;
  }

  observe(success: boolean, seconds: number): void {
    if (success) {
      this.#succeeded ??= this.#make("true");
      this.#succeeded.observe(seconds);
    } else {
      this.#failed ??= this.#make("false");
      this.#failed.observe(seconds);
    }
  }
}

/** Calls of clients of one version. */
class VersionCalls {
  readonly #make: (type: "unary" | "stream") => Counter;
  #unary: Counter | undefined;
  #stream: Counter | undefined;

  constructor(make: (type: "unary" | "stream") => Counter) {
    this.#make = make;
  }

  count(stream: boolean): void {
    if (stream) {
      this.#stream ??= this.#make("stream");
      this.#stream.value++;
    } else {
      this.#unary ??= this.#make("unary");
      this.#unary.value++;
    }
  }
}

export interface ServerMetricsOptions {
  /** `--metrics=extensive`: also the latency of each RPC method. */
  readonly extensive?: boolean;
}

/** Construction takes about a millisecond. An instance holds no timers or handles. */
export class ServerMetrics {
  readonly #own: MetricFamily[] = [];
  #registry: PromClient.Registry | undefined;

  // --- server ---
  readonly hasLeader = this.#gauge("etcd_server_has_leader", "1 when this member knows a leader.");
  readonly isLeader = this.#gauge("etcd_server_is_leader", "1 when this member is the leader.");
  readonly isLearner = this.#gauge("etcd_server_is_learner", "1 when this member is a learner.");
  readonly leaderChanges = this.#counter("etcd_server_leader_changes_seen_total", "Leader changes seen, including the first leader.");
  readonly learnerPromoteSuccesses = this.#counter("etcd_server_learner_promote_successes", "Learners promoted through this member.");
  readonly learnerPromoteFailures = this.#counters("etcd_server_learner_promote_failures", "Refused promotions.", ["Reason"]);
  readonly heartbeatSendFailures = this.#counter(
    "etcd_server_heartbeat_send_failures_total",
    "Heartbeats that this leader sent later than two intervals after the one before.",
  );
  readonly snapshotApplyInProgress = this.#gauge(
    "etcd_server_snapshot_apply_in_progress_total",
    "1 while a received snapshot is being applied.",
  );
  readonly proposalsCommitted = this.#gauge("etcd_server_proposals_committed_total", "Commit index.");
  readonly proposalsApplied = this.#gauge("etcd_server_proposals_applied_total", "Applied index.");
  readonly proposalsPending = this.#gauge("etcd_server_proposals_pending", "Proposals that wait for their result.");
  readonly proposalsFailed = this.#counter("etcd_server_proposals_failed_total", "Proposals that were rejected or timed out.");
  readonly slowApplies = this.#counter("etcd_server_slow_apply_total", "Applies slower than the warning duration.");
  readonly slowReadIndexes = this.#counter("etcd_server_slow_read_indexes_total", "ReadIndex responses that were stale or timed out.");
  readonly readIndexesFailed = this.#counter("etcd_server_read_indexes_failed_total", "ReadIndex requests that failed.");
  readonly quotaBytes = this.#gauge(
    "etcd_server_quota_backend_bytes",
    "Size that the database may reach, in bytes; negative without a quota.",
  );
  readonly #quotaRatio = this.#gauge("holdfast_quota_used_ratio", "Used share of the space quota. Writes are rejected at 1.");
  readonly #memoryRatio = this.#gauge("holdfast_memory_used_ratio", "Used share of the memory limit. Writes are rejected at 1.");
  readonly #memoryUsed = this.#gauge("holdfast_memory_used_bytes", "Heap or memory that the data takes, whichever is closer to its limit.");
  readonly #memoryLimit = this.#gauge("holdfast_memory_limit_bytes", "Value of holdfast_memory_used_bytes at which writes are rejected.");
  readonly #poolUsed = this.#gauge("holdfast_memory_pool_used_bytes", "Memory of the large requests and responses in flight.");
  readonly #poolCapacity = this.#gauge("holdfast_memory_pool_capacity_bytes", "Size of the memory pool, beyond which large calls wait.");
  readonly #poolWaiting = this.#gauge("holdfast_memory_pool_waiting_calls", "Calls that wait for space in the memory pool.");
  readonly #queueFamilies = {
    waits: this.#counters("holdfast_scheduler_waits_total", "Client work that started after a wait, by queue.", ["queue"]),
    seconds: this.#counters("holdfast_scheduler_wait_seconds_total", "Time that client work waited for its start, by queue.", ["queue"]),
    dropped: this.#counters("holdfast_scheduler_dropped_total", "Queued work that expired, was canceled or was rejected, by queue.", [
      "queue",
    ]),
  };
  readonly leaseExpired = this.#counter("etcd_debugging_server_lease_expired_total", "Leases that expired on this leader.");
  readonly leasesPausedSeconds = this.#counter(
    "holdfast_lease_paused_seconds_total",
    "Time for which this leader was stalled, which gives leases a grace period.",
  );
  readonly slowDisk = this.#gauge("holdfast_disk_slow", "1 while this member is not ready because its disk is slow or hung.");
  /** @internal */
  readonly writesStalled = this.#gauge("holdfast_writes_stalled", "1 on the leader while writes wait for a missing in-sync replica.");
  /** @internal */
  readonly pairUnprotected = this.#gauge("holdfast_pair_unprotected", "1 while a pair of replicas would not survive the loss of either.");
  readonly slowDiskTransfers = this.#counter(
    "holdfast_disk_slow_leader_transfers_total",
    "Leadership transfers that this member started because its disk was slow or hung.",
  );
  readonly autopilotActions = this.#counters("holdfast_autopilot_actions_total", "Actions that autopilot took on this member.", ["action"]);
  /**
   * Labels `alarm_type`, `server_id`: one up for each activation applied, one down for each
   * deactivation.
   */
  readonly alarms = this.#gauges("etcd_debugging_server_alarms", "Alarm activations minus deactivations seen since the start.", [
    "alarm_type",
    "server_id",
  ]);
  readonly #requestSeconds = this.#histograms("etcd_server_request_duration_seconds", "Latency of client requests.", B1, [
    "success",
    "type",
  ]);
  readonly #rangeSeconds = this.#histograms("etcd_server_range_duration_seconds", "Time to read one range.", B2, ["success"]);
  readonly #applySeconds = this.#histograms("etcd_server_apply_duration_seconds", "Time to apply one request.", B2, [
    "op",
    "success",
    "version",
  ]);
  readonly #clientRequests = this.#counters("etcd_server_client_requests_total", "Client requests by version of the client.", [
    "client_api_version",
    "type",
  ]);
  readonly #serverVersion = this.#info("etcd_server_version", "server_version", "Version of this server.");
  readonly #clusterVersion = this.#info("etcd_cluster_version", "cluster_version", "Version that the whole cluster agrees on.");
  readonly #serverId = this.#info("etcd_server_id", "server_id", "Id of this member.");
  readonly #features = this.#gauges("etcd_server_feature_enabled", "1 for a feature gate that is on.", ["name", "stage"]);
  readonly healthSuccess = this.#counter("etcd_server_health_success", "Successful /health checks.");
  readonly healthFailures = this.#counter("etcd_server_health_failures", "Failed /health checks.");
  readonly #healthcheck = this.#gauges("etcd_server_healthcheck", "1 when the check passed the last time.", ["name", "type"]);
  readonly #healthchecks = this.#counters("etcd_server_healthchecks_total", "Health checks by outcome.", ["name", "status", "type"]);

  // --- disk ---
  readonly walFsyncSeconds = this.#histogram("etcd_disk_wal_fsync_duration_seconds", "Time to fsync the write-ahead log.", B1);
  readonly walWriteSeconds = this.#histogram("etcd_disk_wal_write_duration_seconds", "Time to write to the write-ahead log.", B1);
  readonly walWriteBytes = this.#gauge("etcd_disk_wal_write_bytes_total", "Bytes written to the write-ahead log.");
  readonly backendCommitSeconds = this.#histogram(
    "etcd_disk_backend_commit_duration_seconds",
    "Time to write one batch to the database.",
    B1,
  );
  readonly backendDefragSeconds = this.#histogram("etcd_disk_backend_defrag_duration_seconds", "Time of a defragmentation.", B5);
  readonly backendSnapshotSeconds = this.#histogram(
    "etcd_disk_backend_snapshot_duration_seconds",
    "Time to stream a database snapshot.",
    B4,
  );
  readonly defragInflight = this.#gauge("etcd_disk_defrag_inflight", "1 while a defragmentation runs.");
  readonly backendRebalanceSeconds = this.#histogram(
    "etcd_debugging_disk_backend_commit_rebalance_duration_seconds",
    "Not applicable to holdfast; always empty.",
    B1,
  );
  readonly backendSpillSeconds = this.#histogram(
    "etcd_debugging_disk_backend_commit_spill_duration_seconds",
    "Not applicable to holdfast; always empty.",
    B1,
  );
  readonly backendWriteSeconds = this.#histogram(
    "etcd_debugging_disk_backend_commit_write_duration_seconds",
    "Time of the write inside a database batch.",
    B1,
  );

  // --- MVCC and storage ---
  readonly dbTotalBytes = this.#gauge(
    "etcd_mvcc_db_total_size_in_bytes",
    "Logical size of the database, which the quota limits, in bytes.",
  );
  readonly #storeFilesBytes = this.#gauge("holdfast_store_files_bytes", "Disk space that the store's files take.");
  readonly #walFilesBytes = this.#gauge("holdfast_wal_files_bytes", "Disk space that the WAL's files take.");
  readonly dbInUseBytes = this.#gauge(
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    "Part of the database size that holds live data, in bytes.",
  );
  readonly openReadTransactions = this.#gauge("etcd_mvcc_db_open_read_transactions", "Read transactions that are open.");
  readonly ranges = this.#counter("etcd_mvcc_range_total", "Ranges read.");
  readonly puts = this.#counter("etcd_mvcc_put_total", "Puts applied.");
  readonly deletes = this.#counter("etcd_mvcc_delete_total", "Deletes applied.");
  readonly txns = this.#counter("etcd_mvcc_txn_total", "Transactions of more than one operation.");
  readonly hashSeconds = this.#histogram("etcd_mvcc_hash_duration_seconds", "Time to hash the whole store.", B3);
  readonly hashRevSeconds = this.#histogram("etcd_mvcc_hash_rev_duration_seconds", "Time to hash the store up to a revision.", B3);
  readonly keys = this.#gauge("etcd_debugging_mvcc_keys_total", "Keys in the store.");
  readonly currentRevision = this.#gauge("etcd_debugging_mvcc_current_revision", "Current revision.");
  readonly compactRevision = this.#gauge("etcd_debugging_mvcc_compact_revision", "Revision of the last compaction.");
  readonly putBytes = this.#gauge("etcd_debugging_mvcc_total_put_size_in_bytes", "Bytes of keys and values put since the start.");
  readonly compactedKeys = this.#counter("etcd_debugging_mvcc_db_compaction_keys_total", "Revisions that compactions removed.");
  /** Seconds since the Unix epoch. */
  readonly compactionLast = this.#gauge(
    "etcd_debugging_mvcc_db_compaction_last",
    "When the last compaction ended, in seconds since the Unix epoch.",
  );
  readonly compactionPauseMs = this.#histogram(
    "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
    "Time of one slice of a compaction.",
    doubling(1, 13),
  );
  readonly compactionMs = this.#histogram(
    "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
    "Time of a whole compaction.",
    doubling(100, 14),
  );
  readonly indexCompactionPauseMs = this.#histogram(
    "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
    "Pause caused by compacting the key index.",
    doubling(0.5, 14),
  );
  readonly events = this.#counter("etcd_debugging_mvcc_events_total", "Watch events sent.");
  readonly pendingEvents = this.#gauge("etcd_debugging_mvcc_pending_events_total", "Watch events that wait to be sent.");
  readonly watchStreams = this.#gauge("etcd_debugging_mvcc_watch_stream_total", "Open watch streams.");
  readonly watchers = this.#gauge("etcd_debugging_mvcc_watcher_total", "Watchers.");
  readonly slowWatchers = this.#gauge("etcd_debugging_mvcc_slow_watcher_total", "Watchers that are behind.");

  // --- lease, auth ---
  readonly leaseGranted = this.#counter("etcd_debugging_lease_granted_total", "Leases granted.");
  readonly leaseRevoked = this.#counter("etcd_debugging_lease_revoked_total", "Leases revoked.");
  readonly leaseRenewed = this.#counter("etcd_debugging_lease_renewed_total", "Lease keep-alives handled by this leader.");
  readonly leaseTtlSeconds = this.#histogram("etcd_debugging_lease_ttl_total", "TTLs of granted leases, in seconds.", doubling(1, 24));
  readonly authRevision = this.#gauge("etcd_debugging_auth_revision", "Revision of users, roles and permissions.");

  // --- watch send loop ---
  readonly watchSendSeconds = this.#histogram(
    "etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds",
    "Time to send one response with events.",
    B1,
  );
  readonly watchSendPerEventSeconds = this.#histogram(
    "etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds",
    "Time to send one response with events, divided by their number.",
    B1,
  );
  readonly watchSendControlSeconds = this.#histogram(
    "etcd_debugging_server_watch_send_loop_control_stream_duration_seconds",
    "Time to send one watch control response.",
    B1,
  );
  readonly watchSendProgressSeconds = this.#histogram(
    "etcd_debugging_server_watch_send_loop_progress_duration_seconds",
    "Time to send one progress response.",
    B1,
  );

  // --- integrity of the store; etcd has none of these ---
  /** @internal */
  readonly prefixLimits = new PrefixLimitMetrics((family) => this.#register(family));
  readonly jobs = new JobMetrics((family) => this.#register(family));
  readonly backup = new BackupMetrics((family) => this.#register(family));
  /** @internal */
  readonly lastRecovery = this.#register(new LastRecoveryFamily());
  readonly #cacheBytes = this.#gauges("holdfast_cache_bytes", "Memory that the cache holds.", ["cache"]);
  readonly #cacheHits = this.#totals("holdfast_cache_hits_total", "Key-values that were read from the cache.", ["cache"]);
  readonly #cacheMisses = this.#totals(
    "holdfast_cache_misses_total",
    "Key-values of a size for the cache that were read from the store's files.",
    ["cache"],
  );
  /** @internal */
  readonly diskReadSeconds = this.#histogram(
    "holdfast_store_disk_read_duration_seconds",
    "Reads of key-values that waited for the disk. Where the kernel cannot tell, all reads of key-values from files.",
    B7,
  );
  /** @internal */
  readonly blockingReads = this.#counter("holdfast_store_blocking_reads_total", "Reads that could block the event loop. Any is a bug.");
  readonly scrubBytes = this.#counter("holdfast_store_scrub_bytes_total", "Bytes of files and rows that the scrub has verified.");
  readonly scrubPasses = this.#counter("holdfast_store_scrub_passes_total", "Passes of the scrub that found no damage.");
  readonly damageFound = this.#counter("holdfast_store_damage_total", "Times that the running member found its data damaged.");

  // --- the gRPC proxy; 0 in a member ---
  readonly proxyCacheHits = this.#gauge("etcd_grpc_proxy_cache_hits_total", "Serializable reads served from the proxy's cache.");
  readonly proxyCacheMisses = this.#gauge(
    "etcd_grpc_proxy_cache_misses_total",
    "Serializable reads that the proxy forwarded to the cluster.",
  );
  readonly proxyCacheKeys = this.#gauge("etcd_grpc_proxy_cache_keys_total", "Responses in the proxy's cache.");
  readonly proxyEventsCoalesced = this.#counter(
    "etcd_grpc_proxy_events_coalescing_total",
    "Event responses that the proxy delivered from a shared watch.",
  );
  readonly proxyWatchersCoalesced = this.#gauge(
    "etcd_grpc_proxy_watchers_coalescing_total",
    "Watchers of the proxy that share the watch of another one.",
  );

  // --- clients and peers ---
  /** The encoded size of client messages, on any transport. */
  readonly clientReceivedBytes = this.#counter("etcd_network_client_grpc_received_bytes_total", "Bytes of messages received from clients.");
  readonly clientSentBytes = this.#counter("etcd_network_client_grpc_sent_bytes_total", "Bytes of messages sent to clients.");
  /** Labels `API` (`watch`, `lease-keepalive`), `Type` (`receive`, `send`). */
  readonly streamFailures = this.#counters("etcd_network_server_stream_failures_total", "Client streams that broke.", ["API", "Type"]);
  readonly #peerSentBytes = this.#counters("etcd_network_peer_sent_bytes_total", "Bytes sent to a peer.", ["To"]);
  readonly #peerReceivedBytes = this.#counters("etcd_network_peer_received_bytes_total", "Bytes received from a peer.", ["From"]);
  readonly #peerSentFailures = this.#counters("etcd_network_peer_sent_failures_total", "Messages to a peer that were dropped.", ["To"]);
  readonly #peerReceivedFailures = this.#counters("etcd_network_peer_received_failures_total", "Peer messages that were rejected.", [
    "From",
  ]);
  readonly #peerRoundTrip = this.#histograms("etcd_network_peer_round_trip_time_seconds", "Round trip to a peer.", B7, ["To"]);
  readonly #activePeers = this.#gauges("etcd_network_active_peers", "1 while the connection to that peer is up.", ["Local", "Remote"]);
  readonly #disconnectedPeers = this.#counters("etcd_network_disconnected_peers_total", "Lost connections to a peer.", ["Local", "Remote"]);
  readonly #knownPeers = this.#gauges("etcd_network_known_peers", "1 for each member of the cluster.", ["Local", "Remote"]);
  readonly #snapshotSend = this.#snapshots("send", "To");
  readonly #snapshotReceive = this.#snapshots("receive", "From");

  // --- snapshots ---
  readonly snapDbFsyncSeconds = this.#histogram("etcd_snap_db_fsync_duration_seconds", "Time to fsync a received database.", B1);
  readonly snapDbSaveSeconds = this.#histogram("etcd_snap_db_save_total_duration_seconds", "Time to receive a database.", B6);
  readonly snapFsyncSeconds = this.#histogram("etcd_snap_fsync_duration_seconds", "Time to mark a snapshot in the log.", B1);
  readonly snapMarshalSeconds = this.#histogram(
    "etcd_debugging_snap_save_marshalling_duration_seconds",
    "Not applicable to holdfast; always empty.",
    B1,
  );
  readonly snapSaveSeconds = this.#histogram(
    "etcd_debugging_snap_save_total_duration_seconds",
    "Time to make the state durable and mark that in the log.",
    B1,
  );

  // --- scrapes ---
  readonly scrapesInFlight = this.#gauge("promhttp_metric_handler_requests_in_flight", "Scrapes in progress.");
  readonly scrapes = this.#counters("promhttp_metric_handler_requests_total", "Scrapes by status code.", ["code"]);

  readonly #extensive: boolean;
  readonly #rpcs = new Map<string, RpcSeries>();
  readonly #process = new ProcessReader();
  readonly #requestSeries = new Map<string, Outcomes>();
  readonly #applySeries = new Map<string, Outcomes>();
  readonly #rangeSeries = new Outcomes((succeeded) => this.#rangeSeconds.series(succeeded));
  readonly #clientVersions = new Map<string, VersionCalls>();
  readonly #unknownVersion = new VersionCalls((type) => this.#clientRequests.series("unknown", type));
  #families: readonly MetricFamily[] | undefined;
  readonly traffic = new TrafficCounts();
  /** @internal */
  readonly scheduling: SchedulerObserver = countScheduling(this.#queueFamilies, this.traffic.clients);
  readonly #served: ServedParts;
  #refreshFiles: (() => Promise<unknown>) | undefined;
  readonly #gathering = new Set<() => Promise<void>>();

  constructor(options: ServerMetricsOptions = {}) {
    this.#extensive = options.extensive ?? false;
    this.#info("etcd_server_go_version", "server_go_version", "Version of the runtime.").readFrom(() => `node${process.versions.node}`);
    this.#info("nodejs_version_info", "version", "Version of Node.js.").readFrom(() => process.version);
    this.#gauges("holdfast_build_info", "Always 1; the labels identify the build of holdfast.", ["commit", "version"])
      .series(buildCommit() ?? "unknown", HOLDFAST_VERSION)
      .set(1);
    for (const code of ["200", "500", "503"]) this.scrapes.series(code);
    this.#nothingEver();
    processFamilies(this.#process, (name, help, type) => this.#register(new Family({ name, help, type }, () => new Gauge())));
    for (const method of ALL_METHODS) if (REGISTERED_SERVICES.test(method.service)) this.rpc(method);
    this.#rpcFamily("grpc_server_started_total", "RPCs begun.", (rpc) => rpc.started);
    this.#rpcFamily("grpc_server_msg_received_total", "Messages received.", (rpc) => rpc.received);
    this.#rpcFamily("grpc_server_msg_sent_total", "Messages sent.", (rpc) => rpc.sent);
    this.#register(new RpcHandledFamily(this.#rpcs));
    if (this.#extensive) this.#register(new RpcSecondsFamily(this.#rpcs));
    this.#served = {
      rpcs: this.#rpcs,
      series: [
        this.events,
        this.watchSendSeconds,
        this.watchSendPerEventSeconds,
        this.watchSendControlSeconds,
        this.watchSendProgressSeconds,
        this.clientReceivedBytes,
        this.clientSentBytes,
      ],
      labelled: [this.#clientRequests, this.streamFailures, ...Object.values(this.#queueFamilies)],
      clients: this.traffic.clients,
      extensive: this.#extensive,
    };
  }

  /**
   * Registers `sources` for future scrapes. May be called repeatedly, as components are created.
   */
  bind(sources: MetricSources): void {
    const flag = (gauge: Gauge, read: (() => boolean) | undefined): void => {
      if (read !== undefined) gauge.readFrom(() => (read() ? 1 : 0));
    };
    const number = (gauge: Gauge, read: (() => number) | undefined): void => {
      if (read !== undefined) gauge.readFrom(read);
    };
    flag(this.hasLeader, sources.hasLeader);
    flag(this.isLeader, sources.isLeader);
    flag(this.isLearner, sources.isLearner);
    number(this.proposalsCommitted, sources.commitIndex);
    number(this.proposalsApplied, sources.appliedIndex);
    number(this.proposalsPending, sources.proposalsPending);
    number(this.quotaBytes, sources.quotaBytes);
    number(this.dbTotalBytes, sources.databaseBytes);
    number(this.dbInUseBytes, sources.databaseBytesInUse);
    number(this.openReadTransactions, sources.openReadTransactions);
    number(this.keys, sources.keys);
    number(this.currentRevision, sources.currentRevision);
    number(this.compactRevision, sources.compactRevision);
    number(this.authRevision, sources.authRevision);
    number(this.watchStreams, sources.watchStreams);
    number(this.watchers, sources.watchers);
    number(this.slowWatchers, sources.slowWatchers);
    number(this.pendingEvents, sources.pendingEvents);
    number(this.walWriteBytes, sources.walBytesWritten);
    const { memberId, pressure, pool, caches } = sources;
    if (caches !== undefined) {
      for (const name of ["range", "value"] as const) {
        number(this.#cacheBytes.series(name), () => caches()[name].bytes);
        number(this.#cacheHits.series(name), () => caches()[name].hits);
        number(this.#cacheMisses.series(name), () => caches()[name].misses);
      }
    }
    if (pressure !== undefined) {
      const share = (usage: Usage | undefined): number => (usage === undefined ? 0 : usage.usedBytes / usage.limitBytes);
      number(this.#quotaRatio, () => share(pressure().quota));
      number(this.#memoryRatio, () => share(pressure().memory));
      number(this.#memoryUsed, () => pressure().memory?.usedBytes ?? 0);
      number(this.#memoryLimit, () => pressure().memory?.limitBytes ?? 0);
    }
    if (pool !== undefined) {
      number(this.#poolUsed, () => pool.usedBytes);
      number(this.#poolCapacity, () => pool.capacityBytes);
      number(this.#poolWaiting, () => pool.waiting);
    }
    if (memberId !== undefined) {
      this.#serverId.readFrom(() => {
        const id = memberId();
        return id === undefined ? undefined : hexId(id);
      });
    }
    if (sources.clusterVersion !== undefined) this.#clusterVersion.readFrom(sources.clusterVersion);
    if (sources.serverVersion !== undefined) this.#serverVersion.readFrom(sources.serverVersion);
  }

  /** @internal Makes each scrape measure the member's directories. */
  measureFiles(directories: Readonly<Record<"store" | "wal", string>>, clock: Clock): void {
    const [store, wal] = [new DirectorySize(directories.store), new DirectorySize(directories.wal)];
    this.#storeFilesBytes.readFrom(() => store.bytes);
    this.#walFilesBytes.readFrom(() => wal.bytes);
    this.#refreshFiles = () => Promise.all([store.refresh(clock), wal.refresh(clock)]);
  }

  /** `type` is the kind of raft request (`Put`, `ReadonlyTxn` ...). */
  observeRequest(type: string, success: boolean, seconds: number): void {
    let outcomes = this.#requestSeries.get(type);
    if (outcomes === undefined) {
      outcomes = new Outcomes((succeeded) => this.#requestSeconds.series(succeeded, type));
      this.#requestSeries.set(type, outcomes);
    }
    outcomes.observe(success, seconds);
  }

  /** `op` is the kind of applied request (`Put`, `ClusterVersionSet` ...). */
  observeApply(op: string, success: boolean, seconds: number): void {
    let outcomes = this.#applySeries.get(op);
    if (outcomes === undefined) {
      outcomes = new Outcomes((succeeded) => this.#applySeconds.series(op, succeeded, "v3"));
      this.#applySeries.set(op, outcomes);
    }
    outcomes.observe(success, seconds);
  }

  observeRange(success: boolean, seconds: number): void {
    this.#rangeSeries.observe(success, seconds);
  }

  /** Counts one call of a client. Versions that do not look like one count as `unknown`. */
  clientRequest(stream: boolean, version: string | undefined): void {
    let calls = version === undefined ? this.#unknownVersion : this.#clientVersions.get(version);
    if (calls === undefined && version !== undefined && CLIENT_VERSION.test(version) && this.#clientVersions.size < CLIENT_VERSIONS_MAX) {
      calls = new VersionCalls((type) => this.#clientRequests.series(version, type));
      this.#clientVersions.set(version, calls);
    }
    (calls ?? this.#unknownVersion).count(stream);
  }

  /** Records watch responses that were sent, and the total time that took. */
  watchSent(responses: readonly WatchResponse[], milliseconds: number): void {
    const seconds = milliseconds / 1000 / responses.length;
    for (const { created, canceled, events } of responses) {
      this.events.value += events.length;
      if (created || canceled) this.watchSendControlSeconds.observe(seconds);
      else if (events.length === 0) this.watchSendProgressSeconds.observe(seconds);
      else {
        this.watchSendSeconds.observe(seconds);
        this.watchSendPerEventSeconds.observe(seconds / events.length);
      }
    }
  }

  /**
   * The series of one method; made if it is new. Transports look it up once per method, not once
   * per call.
   */
  rpc(method: RpcShape): RpcSeries {
    const known = this.#rpcs.get(method.path);
    if (known !== undefined) return known;
    const made = rpcSeriesOf(method, this.#extensive);
    this.#rpcs.set(method.path, made);
    return made;
  }

  /** Returns and resets the counts of transports that run in a worker thread. */
  takeServed(): ServedCounts {
    return takeServed(this.#served);
  }

  addServed(counts: ServedCounts): void {
    addServed(this.#served, counts);
  }

  setFeature(name: string, stage: "ALPHA" | "BETA", on: boolean): void {
    this.#features.series(name, stage).set(on ? 1 : 0);
  }

  /** One health check of `/livez` or `/readyz` was made. */
  healthcheck(type: "livez" | "readyz", name: string, success: boolean): void {
    this.#healthcheck.series(name, type).set(success ? 1 : 0);
    this.#healthchecks.series(name, success ? "success" : "error", type).inc();
  }

  /** The members of the cluster, this one included. Members that are gone stay with 0. */
  setKnownPeers(local: MemberId, members: Iterable<MemberId>): void {
    this.#knownPeers.reset();
    for (const member of members) this.#knownPeers.series(hexId(local), hexId(member)).set(1);
  }

  /** The observer for the peer transport. */
  peerObserver(local: MemberId): PeerObserver {
    const localHex = hexId(local);
    const sentBytes = new Map<MemberId, Counter>();
    const receivedBytes = new Map<MemberId, Counter>();
    const cached = (map: Map<MemberId, Counter>, family: Family<Counter>, id: MemberId): Counter => {
      let series = map.get(id);
      if (series === undefined) {
        series = family.series(hexId(id));
        map.set(id, series);
      }
      return series;
    };
    return {
      sent: (to, bytes) => {
        cached(sentBytes, this.#peerSentBytes, to).value += bytes;
      },
      received: (from, bytes) => {
        cached(receivedBytes, this.#peerReceivedBytes, from).value += bytes;
      },
      sendFailed: (to) => this.#peerSentFailures.series(hexId(to)).inc(),
      receiveFailed: (from) => this.#peerReceivedFailures.series(from === undefined ? "unknown" : hexId(from)).inc(),
      roundTrip: (to, ms) => this.#peerRoundTrip.series(hexId(to)).observe(ms / 1000),
      active: (peer, active) => {
        const gauge = this.#activePeers.series(localHex, hexId(peer));
        if (!active && gauge.value === 1) this.#disconnectedPeers.series(localHex, hexId(peer)).inc();
        gauge.set(active ? 1 : 0);
      },
      snapshotSend: (to, event) => this.#snapshotSend(hexId(to), event),
      snapshotReceive: (from, event) => this.#snapshotReceive(hexId(from), event),
    };
  }

  /**
   * All families, for embedding programs that merge them with their own. A program may also
   * register metrics of its own here. Created on first use.
   */
  get registry(): PromClient.Registry {
    if (this.#registry === undefined) {
      const { Registry } = requirePackage("prom-client") as typeof PromClient;
      this.#registry = new Registry();
      for (const family of this.#own) this.#registry.registerMetric(family as unknown as PromClient.Metric);
    }
    return this.#registry;
  }

  /** Facts about the process, read now. The same object each time. */
  async processFacts(): Promise<Readonly<ProcessFacts>> {
    await this.#process.refresh();
    return this.#process.facts;
  }

  /**
   * Makes scrapes await `gather`, which collects counts from other threads. Returns a function that
   * unregisters it.
   */
  gatherFrom(gather: () => Promise<void>): () => void {
    this.#gathering.add(gather);
    return () => this.#gathering.delete(gather);
  }

  /** @internal */
  get isExtensive(): boolean {
    return this.#extensive;
  }

  /** Collects the counts of other threads. */
  async gather(): Promise<void> {
    await Promise.all([...this.#gathering].map((gather) => gather()));
  }

  /** The text of a scrape, families sorted by name. Rejects if a source throws. */
  async text(): Promise<string> {
    await Promise.all([this.#process.refresh(), this.jobs.refresh(), this.gather(), this.#refreshFiles?.()]);
    this.prefixLimits.refresh();
    const metrics: readonly unknown[] = this.#registry?.getMetricsAsArray() ?? this.#own;
    if (this.#families?.length !== metrics.length) {
      const families = metrics.map((metric) => (isFamily(metric) ? metric : new ForeignFamily(metric as PromClient.Metric)));
      this.#families = families.sort((a, b) => (a.name < b.name ? -1 : 1));
    }
    let text = "";
    for (const family of this.#families) {
      if (family instanceof ForeignFamily) await family.refresh();
      text += familyText(family);
    }
    return text;
  }

  #register<F extends MetricFamily>(family: F): F {
    this.#own.push(family);
    return family;
  }

  #counter(name: string, help: string): Counter {
    return this.#counters(name, help, []).series();
  }

  #gauge(name: string, help: string): Gauge {
    return this.#gauges(name, help, []).series();
  }

  #histogram(name: string, help: string, bounds: Float64Array): Histogram {
    return this.#histograms(name, help, bounds, []).series();
  }

  #counters(name: string, help: string, labels: readonly string[]): Family<Counter> {
    return this.#register(new Family({ name, help, type: "counter", labels }, () => new Counter()));
  }

  #gauges(name: string, help: string, labels: readonly string[]): Family<Gauge> {
    return this.#register(new Family({ name, help, type: "gauge", labels }, () => new Gauge()));
  }

  /** Counters whose values are read at each scrape. */
  #totals(name: string, help: string, labels: readonly string[]): Family<Gauge> {
    return this.#register(new Family({ name, help, type: "counter", labels }, () => new Gauge()));
  }

  #histograms(name: string, help: string, bounds: Float64Array, labels: readonly string[]): Family<Histogram> {
    return this.#register(new Family({ name, help, type: "histogram", labels }, () => new Histogram(bounds)));
  }

  #info(name: string, label: string, help: string): InfoFamily {
    return this.#register(new InfoFamily({ name, help, label }, () => undefined));
  }

  #rpcFamily(name: string, help: string, read: (rpc: RpcSeries) => number): void {
    this.#register(new RpcCounterFamily(name, help, this.#rpcs, read));
  }

  /** The four families about snapshots in one direction. */
  #snapshots(direction: "send" | "receive", label: "To" | "From"): (peer: string, event: SnapshotEvent) => void {
    const name = `etcd_network_snapshot_${direction}`;
    const success = this.#counters(`${name}_success`, "Successful snapshot transfers.", [label]);
    const failures = this.#counters(`${name}_failures`, "Failed snapshot transfers.", [label]);
    const inflight = this.#gauges(`${name}_inflights_total`, "Snapshot transfers in progress.", [label]);
    const seconds = this.#histograms(`${name}_total_duration_seconds`, "Time for one snapshot.", B6, [label]);
    return (peer, event) => {
      if (event.type === "started") {
        inflight.series(peer).inc();
        return;
      }
      inflight.series(peer).dec();
      (event.type === "succeeded" ? success : failures).series(peer).inc();
      seconds.series(peer).observe(event.ms / 1000);
    };
  }

  /** Metrics of etcd's v2 store, which holdfast does not have. Dashboards may still query them. */
  #nothingEver(): void {
    this.#counter("etcd_debugging_store_expires_total", "etcd v2 store metric; always 0.");
    this.#counters("etcd_debugging_store_reads_total", "etcd v2 store metric; always 0.", ["action"]).series("getRecursive");
    this.#counters("etcd_debugging_store_writes_total", "etcd v2 store metric; always 0.", ["action"]).series("set");
    this.#counter("etcd_debugging_store_watch_requests_total", "etcd v2 store metric; always 0.");
    this.#gauge("etcd_debugging_store_watchers", "etcd v2 store metric; always 0.");
  }
}
