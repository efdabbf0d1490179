/**
 * The table of settings. The flags, the `ETCD_*` variables, the configuration file's keys, `--help`
 * and {@link EtcdConfig} are all derived from it. Names, types and defaults are those of etcd 3.7.
 *
 * A setting for something that holdfast does not have carries `noEffect`. It is accepted with a
 * warning, because runbooks set it.
 */

import { AUTOPILOT_SETTINGS } from "./autopilot-settings.ts";
import { BACKUP_SETTINGS } from "./backup-settings.ts";
import type { FeatureGate } from "./feature-gates.ts";
import type { GoInteger } from "./go-values.ts";
import { RECOVERY_SETTINGS } from "./recovery-settings.ts";
import { SECRET_SETTINGS } from "./secret-settings.ts";

export const SECTIONS = [
  "Member",
  "Clustering",
  "Security",
  "Auth",
  "Profiling and monitoring",
  "Logging",
  "Distributed tracing",
  "Features and tuning",
  "Holdfast's own",
  "Unsafe",
] as const;

interface SettingBase {
  readonly section: (typeof SECTIONS)[number];
  /** One sentence for `--help`. */
  readonly help: string;
  /** The default as shown by `--help`, if the value itself would be misleading. */
  readonly shown?: string;
  /** Why a value other than the default changes nothing: it is accepted with a warning. */
  readonly noEffect?: string;
  /** etcd's own warning for a deprecated setting, given whenever it is set. */
  readonly deprecated?: string;
  /**
   * Place in the configuration file when it is not the flag's name at the top; "none" when etcd has
   * none.
   */
  readonly file?: readonly [string, string] | "none";
}

export type SettingSpec = SettingBase &
  (
    | { readonly kind: "text"; readonly default: string }
    | { readonly kind: "choice"; readonly default: string; readonly choices: readonly string[]; readonly invalid?: "quoted" }
    | { readonly kind: "list"; readonly default: readonly string[]; readonly unique?: true }
    | { readonly kind: "urls"; readonly default: readonly string[] }
    | { readonly kind: "origins"; readonly default: readonly string[] }
    | { readonly kind: "switch"; readonly default: boolean }
    | { readonly kind: "integer"; readonly type: GoInteger; readonly default: number }
    /** Milliseconds. */
    | { readonly kind: "duration"; readonly default: number }
    | { readonly kind: "gates"; readonly default: Partial<Record<FeatureGate, boolean>> }
    /** A path; a program may give the contents, too. */
    | { readonly kind: "file"; readonly default: "" }
  );

const DISCOVERY_PINGS = "each request to the registry has its own deadline";
const NO_LOOP = "the server does not connect to its own listeners";
const PEER_TIMEOUTS = "connections between members have their own heartbeats";

export const DEFAULT_NAME = "default";
export const DEFAULT_PEER_URL = "http://localhost:2380";
export const DEFAULT_CLIENT_URL = "http://localhost:2379";
export const DEFAULT_INITIAL_CLUSTER = `${DEFAULT_NAME}=${DEFAULT_PEER_URL}`;

const DEFAULT_ROTATION = '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}';

export const SETTINGS = {
  name: { kind: "text", default: DEFAULT_NAME, section: "Member", help: "Human-readable name of this member." },
  "data-dir": {
    kind: "text",
    default: "",
    shown: "NAME.etcd",
    section: "Member",
    help: "Path of the data directory.",
  },
  "wal-dir": {
    kind: "text",
    default: "",
    section: "Member",
    help: "Path of a dedicated directory for the write-ahead log (WAL). By default the WAL is in the data directory.",
  },
  "snapshot-count": {
    kind: "integer",
    type: "uint64",
    default: 10_000,
    section: "Member",
    help: "Number of applied entries that triggers a snapshot, after which the log can be truncated.",
  },
  "snapshot-catchup-entries": {
    kind: "integer",
    type: "uint64",
    default: 5000,
    section: "Features and tuning",
    help: "Number of log entries before a snapshot that are kept for slow followers, at most. The memory budget also limits their bytes.",
  },
  "heartbeat-interval": {
    kind: "integer",
    type: "uint",
    default: 100,
    section: "Member",
    help: "Interval between the leader's heartbeats, in milliseconds.",
  },
  "election-timeout": {
    kind: "integer",
    type: "uint",
    default: 1000,
    section: "Member",
    help: "Milliseconds without a leader before an election starts. Must be at least five heartbeat intervals.",
  },
  "initial-election-tick-advance": {
    kind: "switch",
    default: true,
    section: "Member",
    help: "Shorten the first election timeout after a start.",
  },
  "listen-peer-urls": { kind: "urls", default: [DEFAULT_PEER_URL], section: "Member", help: "URLs to listen on for peer traffic." },
  "listen-client-urls": {
    kind: "urls",
    default: [DEFAULT_CLIENT_URL],
    section: "Member",
    help: "URLs to listen on for client traffic.",
  },
  "listen-client-http-urls": {
    kind: "urls",
    default: [],
    section: "Member",
    help: "URLs to listen on for HTTP clients only. If set, --listen-client-urls serves only gRPC.",
  },
  "max-snapshots": {
    kind: "integer",
    type: "uint",
    default: 5,
    section: "Member",
    help: "Snapshot files to keep (0: all).",
    noEffect: "the store is its own snapshot",
    deprecated: "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.",
  },
  "max-wals": { kind: "integer", type: "uint", default: 5, section: "Member", help: "Write-ahead log files to keep (0: all)." },
  "memory-mlock": {
    kind: "switch",
    default: false,
    section: "Member",
    help: "Keep the store's pages in memory.",
    noEffect: "the store's pages are in the OS page cache; set MemorySwapMax=0 in the systemd unit to prevent swapping",
  },
  "quota-backend-bytes": {
    kind: "integer",
    type: "int64",
    default: 0,
    section: "Member",
    help: "Size in use, in bytes, at which the member raises the NOSPACE alarm and rejects writes (0: 2 GiB, negative: no limit).",
  },
  "backend-bbolt-freelist-type": {
    kind: "text",
    default: "",
    shown: "map",
    section: "Member",
    help: "Free list of etcd's bbolt file: array or map.",
    noEffect: "there is no bbolt file",
  },
  "backend-batch-interval": {
    kind: "duration",
    default: 0,
    section: "Member",
    help: "Longest time before a batch is committed.",
    noEffect: "rows are written after 100 ms, or when 256 of them or 1 MiB have gathered",
  },
  "backend-batch-limit": {
    kind: "integer",
    type: "int",
    default: 0,
    section: "Member",
    help: "Operations after which a batch is committed.",
    noEffect: "rows are written after 100 ms, or when 256 of them or 1 MiB have gathered",
  },
  "max-txn-ops": {
    kind: "integer",
    type: "uint",
    default: 128,
    section: "Member",
    help: "Maximum number of operations in one branch of a transaction.",
  },
  "max-request-bytes": {
    kind: "integer",
    type: "uint",
    default: 1_572_864,
    section: "Member",
    help: "Maximum size of a client request, in bytes.",
  },
  "max-concurrent-streams": {
    kind: "integer",
    type: "uint32",
    default: 4_294_967_295,
    section: "Member",
    help: "Maximum number of concurrent streams per client connection.",
  },
  "grpc-keepalive-min-time": {
    kind: "duration",
    default: 5000,
    section: "Member",
    help: "Minimum interval between a client's pings. A client that pings more often is disconnected.",
  },
  "grpc-keepalive-interval": {
    kind: "duration",
    default: 7_200_000,
    section: "Member",
    help: "Interval between the server's pings to an idle client (0: disabled).",
  },
  "grpc-keepalive-timeout": {
    kind: "duration",
    default: 20_000,
    section: "Member",
    help: "How long to wait for a ping response before closing the connection (0: no timeout).",
  },
  "socket-reuse-port": {
    kind: "switch",
    default: false,
    section: "Member",
    help: "Set SO_REUSEPORT on listeners.",
    file: ["socket-options", "reuse-port"],
  },
  "socket-reuse-address": {
    kind: "switch",
    default: false,
    section: "Member",
    help: "Set SO_REUSEADDR on listeners; Node always does.",
    file: ["socket-options", "reuse-address"],
  },
  "enable-grpc-gateway": { kind: "switch", default: true, section: "Member", help: "Serve the JSON API under /v3." },
  "raft-read-timeout": {
    kind: "duration",
    default: 5000,
    section: "Member",
    help: "Read timeout of connections between members.",
    noEffect: PEER_TIMEOUTS,
    file: "none",
  },
  "raft-write-timeout": {
    kind: "duration",
    default: 5000,
    section: "Member",
    help: "Write timeout of connections between members.",
    noEffect: PEER_TIMEOUTS,
    file: "none",
  },
  "feature-gates": { kind: "gates", default: {}, section: "Member", help: "Feature gates as Name=true,Other=false." },

  "initial-advertise-peer-urls": {
    kind: "urls",
    default: [DEFAULT_PEER_URL],
    section: "Clustering",
    help: "This member's peer URLs, as the other members reach them.",
  },
  "initial-cluster": {
    kind: "text",
    default: DEFAULT_INITIAL_CLUSTER,
    section: "Clustering",
    help: "All members of a new cluster, as name=peer-url,name=peer-url. Only used at the first start.",
  },
  "initial-cluster-state": {
    kind: "choice",
    choices: ["new", "existing"],
    default: "new",
    section: "Clustering",
    help: "'new' to create a cluster, 'existing' to join one after 'member add'. Only used at the first start.",
  },
  "initial-cluster-token": {
    kind: "text",
    default: "etcd-cluster",
    section: "Clustering",
    help: "Token from which the cluster and member IDs are derived, so that clusters created with the same URLs are distinct.",
  },
  "advertise-client-urls": {
    kind: "urls",
    default: [DEFAULT_CLIENT_URL],
    section: "Clustering",
    help: "This member's client URLs, as clients reach them.",
  },
  "discovery-token": {
    kind: "text",
    default: "",
    section: "Clustering",
    help: "Token of the cluster at the discovery service.",
    file: ["discovery-config", "token"],
  },
  "discovery-endpoints": {
    kind: "list",
    unique: true,
    default: [],
    section: "Clustering",
    help: "Endpoints of the discovery service.",
    file: ["discovery-config.client", "endpoints"],
  },
  "discovery-dial-timeout": {
    kind: "duration",
    default: 2000,
    section: "Clustering",
    help: "Discovery: connection timeout.",
    file: ["discovery-config.client", "dial-timeout"],
  },
  "discovery-request-timeout": {
    kind: "duration",
    default: 5000,
    section: "Clustering",
    help: "Discovery: request timeout.",
    file: ["discovery-config.client", "request-timeout"],
  },
  "discovery-keepalive-time": {
    kind: "duration",
    default: 2000,
    section: "Clustering",
    help: "Discovery: interval between pings.",
    noEffect: DISCOVERY_PINGS,
    file: ["discovery-config.client", "keepalive-time"],
  },
  "discovery-keepalive-timeout": {
    kind: "duration",
    default: 6000,
    section: "Clustering",
    help: "Discovery: ping timeout.",
    noEffect: DISCOVERY_PINGS,
    file: ["discovery-config.client", "keepalive-timeout"],
  },
  "discovery-insecure-transport": {
    kind: "switch",
    default: true,
    section: "Clustering",
    help: "Discovery: connect without TLS.",
    file: ["discovery-config.client.secure", "insecure-transport"],
  },
  "discovery-insecure-skip-tls-verify": {
    kind: "switch",
    default: false,
    section: "Clustering",
    help: "Discovery: do not verify the server's certificate.",
    file: ["discovery-config.client.secure", "insecure-skip-tls-verify"],
  },
  "discovery-cert": {
    kind: "text",
    default: "",
    section: "Clustering",
    help: "Discovery: client certificate.",
    file: ["discovery-config.client.secure", "cert"],
  },
  "discovery-key": {
    kind: "text",
    default: "",
    section: "Clustering",
    help: "Discovery: client key.",
    file: ["discovery-config.client.secure", "key"],
  },
  "discovery-cacert": {
    kind: "text",
    default: "",
    section: "Clustering",
    help: "Discovery: CA bundle.",
    file: ["discovery-config.client.secure", "cacert"],
  },
  "discovery-user": {
    kind: "text",
    default: "",
    section: "Clustering",
    help: "Discovery: user[:password].",
    file: ["discovery-config.client.auth", "username"],
  },
  "discovery-password": {
    kind: "text",
    default: "",
    section: "Clustering",
    help: "Discovery: password.",
    file: ["discovery-config.client.auth", "password"],
  },
  "discovery-fallback": {
    kind: "choice",
    choices: ["exit", "proxy"],
    default: "exit",
    section: "Clustering",
    help: "What to do when discovery fails: exit.",
    file: "none",
  },
  "discovery-srv": {
    kind: "text",
    default: "",
    section: "Clustering",
    help: "DNS domain whose SRV records name the members.",
  },
  "discovery-srv-name": { kind: "text", default: "", section: "Clustering", help: "Suffix of the SRV service name." },
  "strict-reconfig-check": {
    kind: "switch",
    default: true,
    section: "Clustering",
    help: "Reject membership changes that would cause quorum loss.",
  },
  "pre-vote": {
    kind: "switch",
    default: true,
    section: "Clustering",
    help: "Use Raft's PreVote phase, so that a partitioned member does not disrupt the cluster when it rejoins.",
  },
  "auto-compaction-retention": {
    kind: "text",
    default: "0",
    section: "Clustering",
    help: "History to keep: a duration (a bare number is hours) in periodic mode, a number of revisions in revision mode. 0 keeps all.",
  },
  "auto-compaction-mode": { kind: "text", default: "periodic", section: "Clustering", help: "'periodic' or 'revision'." },
  "v2-deprecation": {
    kind: "choice",
    choices: ["write-only", "write-only-skip-check", "write-only-drop-data", "gone"],
    invalid: "quoted",
    default: "write-only",
    section: "Clustering",
    help: "Phase of the removal of etcd's v2 store. The value is ignored.",
    deprecated: "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input.",
  },

  "cert-file": {
    kind: "file",
    default: "",
    section: "Security",
    help: "TLS certificate of the client listeners. It is reloaded when the file changes.",
    file: ["client-transport-security", "cert-file"],
  },
  "key-file": {
    kind: "file",
    default: "",
    section: "Security",
    help: "Key of the client listeners.",
    file: ["client-transport-security", "key-file"],
  },
  "client-cert-auth": {
    kind: "switch",
    default: false,
    section: "Security",
    help: "Require client certificates (mutual TLS).",
    file: ["client-transport-security", "client-cert-auth"],
  },
  "client-cert-file": {
    kind: "file",
    default: "",
    section: "Security",
    help: "Certificate for connections of this server to client listeners.",
    noEffect: NO_LOOP,
    file: ["client-transport-security", "client-cert-file"],
  },
  "client-key-file": {
    kind: "file",
    default: "",
    section: "Security",
    help: "Key for connections of this server to client listeners.",
    noEffect: NO_LOOP,
    file: ["client-transport-security", "client-key-file"],
  },
  "client-crl-file": {
    kind: "file",
    default: "",
    section: "Security",
    help: "Certificate revocation list (CRL) for clients.",
    file: "none",
  },
  "client-cert-allowed-hostname": {
    kind: "list",
    default: [],
    section: "Security",
    help: "Allowed host names of client certificates.",
    file: ["client-transport-security", "allowed-hostname"],
  },
  "trusted-ca-file": {
    kind: "file",
    default: "",
    section: "Security",
    help: "CA bundle for client certificates.",
    file: ["client-transport-security", "trusted-ca-file"],
  },
  "auto-tls": {
    kind: "switch",
    default: false,
    section: "Security",
    help: "Generate a self-signed certificate for the client listeners.",
    file: ["client-transport-security", "auto-tls"],
  },
  "peer-cert-file": {
    kind: "file",
    default: "",
    section: "Security",
    help: "TLS certificate of the peer listeners. It is reloaded when the file changes.",
    file: ["peer-transport-security", "cert-file"],
  },
  "peer-key-file": {
    kind: "file",
    default: "",
    section: "Security",
    help: "Key of the peer listeners.",
    file: ["peer-transport-security", "key-file"],
  },
  "peer-client-cert-auth": {
    kind: "switch",
    default: false,
    section: "Security",
    help: "Require client certificates from peers (mutual TLS).",
    file: ["peer-transport-security", "client-cert-auth"],
  },
  "peer-client-cert-file": {
    kind: "file",
    default: "",
    section: "Security",
    help: "Certificate for connections to peers.",
    file: ["peer-transport-security", "client-cert-file"],
  },
  "peer-client-key-file": {
    kind: "file",
    default: "",
    section: "Security",
    help: "Key for connections to peers.",
    file: ["peer-transport-security", "client-key-file"],
  },
  "peer-trusted-ca-file": {
    kind: "file",
    default: "",
    section: "Security",
    help: "CA bundle for peer certificates.",
    file: ["peer-transport-security", "trusted-ca-file"],
  },
  "peer-cert-allowed-cn": {
    kind: "list",
    default: [],
    section: "Security",
    help: "Allowed common names (CN) of peer certificates.",
    file: ["peer-transport-security", "allowed-cn"],
  },
  "peer-cert-allowed-hostname": {
    kind: "list",
    default: [],
    section: "Security",
    help: "Allowed host names of peer certificates.",
    file: ["peer-transport-security", "allowed-hostname"],
  },
  "peer-auto-tls": {
    kind: "switch",
    default: false,
    section: "Security",
    help: "Generate a self-signed certificate for the peer listeners.",
    file: ["peer-transport-security", "auto-tls"],
  },
  "self-signed-cert-validity": {
    kind: "integer",
    type: "uint",
    default: 1,
    section: "Security",
    help: "Validity of generated certificates, in years.",
  },
  "peer-crl-file": { kind: "file", default: "", section: "Security", help: "Certificate revocation list (CRL) for peers.", file: "none" },
  "cipher-suites": { kind: "list", default: [], section: "Security", help: "TLS cipher suites to allow." },
  cors: {
    kind: "origins",
    default: [],
    section: "Security",
    help: "Origins whose web pages may call the member (*: all). Unset: none, or all with authentication.",
  },
  "host-whitelist": {
    kind: "list",
    unique: true,
    default: [],
    section: "Security",
    help: "Allowed Host headers of plaintext HTTP requests (*: all). Unset: all, but on loopback a web page must use localhost or an IP address.",
  },
  "tls-min-version": { kind: "text", default: "TLS1.2", section: "Security", help: "Lowest TLS version: TLS1.2 or TLS1.3." },
  "tls-max-version": { kind: "text", default: "", section: "Security", help: "Highest TLS version: TLS1.2 or TLS1.3." },
  "peer-skip-client-san-verification": {
    kind: "switch",
    default: false,
    section: "Security",
    help: "Do not compare a peer certificate's names with its address.",
    file: ["peer-transport-security", "skip-client-san-verification"],
  },

  "auth-token": {
    kind: "text",
    default: "simple",
    section: "Auth",
    help: "Token type: simple, or jwt,sign-method=...,pub-key=...,priv-key=...,ttl=... with the paths of key files.",
  },
  "bcrypt-cost": {
    kind: "integer",
    type: "uint",
    default: 10,
    section: "Auth",
    help: "The bcrypt cost of password hashes, from 4 to 31.",
  },
  "auth-token-ttl": {
    kind: "integer",
    type: "uint",
    default: 300,
    section: "Auth",
    help: "Seconds after which an unused simple token expires.",
  },

  "enable-pprof": {
    kind: "switch",
    default: false,
    section: "Profiling and monitoring",
    help: "Serve profiles for 'go tool pprof' under /debug/pprof on the client URLs. Always enabled at log level debug.",
  },
  metrics: {
    kind: "text",
    default: "basic",
    section: "Profiling and monitoring",
    help: "Detail of the metrics: 'extensive' adds the latency of each RPC method.",
  },
  "listen-metrics-urls": {
    kind: "urls",
    default: [],
    section: "Profiling and monitoring",
    help: "Additional URLs that serve /metrics, /health, /livez and /readyz.",
  },

  logger: { kind: "text", default: "zap", section: "Logging", help: "Only 'zap', which stands for structured logs." },
  "log-outputs": {
    kind: "list",
    unique: true,
    default: ["default"],
    section: "Logging",
    help: "Where logs go: 'default' (stderr), 'stderr', 'stdout', 'systemd/journal' or paths of files.",
  },
  "log-level": { kind: "text", default: "info", section: "Logging", help: "debug, info, warn, error, dpanic, panic or fatal." },
  "log-format": { kind: "text", default: "json", section: "Logging", help: "json or console." },
  "enable-log-rotation": { kind: "switch", default: false, section: "Logging", help: "Rotate the log file." },
  "log-rotation-config-json": {
    kind: "text",
    default: DEFAULT_ROTATION,
    section: "Logging",
    help: "How to rotate the log file.",
  },
  "warning-unary-request-duration": {
    kind: "duration",
    default: 300,
    section: "Logging",
    help: "Log unary requests that take longer than this, with the client's address. At log level debug, all are logged.",
  },

  "enable-distributed-tracing": {
    kind: "switch",
    default: false,
    section: "Distributed tracing",
    help: "Send a trace of each sampled call to a collector (OpenTelemetry, OTLP over gRPC without TLS).",
  },
  "distributed-tracing-address": {
    kind: "text",
    default: "localhost:4317",
    section: "Distributed tracing",
    help: "The collector, as host:port.",
  },
  "distributed-tracing-service-name": {
    kind: "text",
    default: "etcd",
    section: "Distributed tracing",
    help: "Service name in traces.",
  },
  "distributed-tracing-instance-id": {
    kind: "text",
    default: "",
    section: "Distributed tracing",
    help: "Instance ID of this member in traces. Must be unique.",
  },
  "distributed-tracing-sampling-rate": {
    kind: "integer",
    type: "int",
    default: 0,
    section: "Distributed tracing",
    help: "Traces per million calls (0: only traces that the caller has sampled).",
  },

  "corrupt-check-time": {
    kind: "duration",
    default: 0,
    section: "Features and tuning",
    help: "Interval between corruption checks, which compare the data of all members (0: disabled).",
  },
  "compact-hash-check-time": {
    kind: "duration",
    default: 60_000,
    section: "Features and tuning",
    help: "Interval between comparisons of compaction hashes (feature gate CompactHashCheck).",
  },
  "compaction-batch-limit": {
    kind: "integer",
    type: "int",
    default: 0,
    shown: "1000",
    section: "Features and tuning",
    help: "Revisions removed by one step of a compaction.",
  },
  "compaction-sleep-interval": {
    kind: "duration",
    default: 0,
    shown: "10ms",
    section: "Features and tuning",
    help: "Pause between two steps of a compaction.",
  },
  "watch-progress-notify-interval": {
    kind: "duration",
    default: 0,
    shown: "10m0s",
    section: "Features and tuning",
    help: "Interval between progress notifications to an idle watcher.",
  },
  "warning-apply-duration": {
    kind: "duration",
    default: 100,
    section: "Features and tuning",
    help: "Log a warning if applying entries takes longer than this.",
  },
  "max-learners": {
    kind: "integer",
    type: "int",
    default: 1,
    section: "Features and tuning",
    help: "Maximum number of learners in the cluster. Must be the same on all members.",
  },
  "downgrade-check-time": {
    kind: "duration",
    default: 5000,
    section: "Features and tuning",
    help: "Interval between checks of the downgrade status.",
    noEffect: "only an etcd leader ends a downgrade job",
  },
  "bootstrap-defrag-threshold-megabytes": {
    kind: "integer",
    type: "uint",
    default: 0,
    section: "Features and tuning",
    help: "Defragment at startup if at least this many megabytes can be freed.",
    noEffect: "the store reclaims space by itself",
  },

  ...AUTOPILOT_SETTINGS,
  ...BACKUP_SETTINGS,
  ...RECOVERY_SETTINGS,
  ...SECRET_SETTINGS,

  "memory-limit-bytes": {
    kind: "integer",
    type: "uint",
    default: 0,
    section: "Holdfast's own",
    help: "Memory that the member may use, in bytes, at least 96 MiB (0: the least of the machine and its cgroups).",
  },

  "value-cache-bytes": {
    kind: "integer",
    type: "uint",
    default: 67_108_864,
    section: "Holdfast's own",
    help: "Limit of the cache for values above 32 KiB and older revisions, in bytes. The default is capped at 1/16 of the memory limit.",
  },

  console: {
    kind: "choice",
    choices: ["auto", "on", "read-only", "off"],
    default: "auto",
    section: "Holdfast's own",
    help: "Web console at /console/ on the client URLs: 'auto' serves it to this machine, and to others if clients must authenticate; 'on' serves it to all; 'read-only' does so without writes; 'off' disables it.",
  },

  "range-cache-bytes": {
    kind: "integer",
    type: "uint",
    default: 0,
    section: "Holdfast's own",
    help: "Limit of the cache for current values of up to 32 KiB, in bytes (0: 1/16 of the memory limit, at most 256 MiB).",
  },

  "wal-inline-sync-duration": {
    kind: "duration",
    default: 1,
    section: "Holdfast's own",
    help: "A single-node cluster runs WAL fsyncs on its event loop while they take less than this on average. 0 means never, which is the default for embedded members.",
  },

  threads: {
    kind: "integer",
    type: "uint",
    default: 0,
    section: "Holdfast's own",
    help: "Number of worker threads that serve gRPC and JSON clients, including TLS (0: the member's own thread serves them).",
  },

  "client-cert-allowed-cn": {
    kind: "list",
    default: [],
    section: "Holdfast's own",
    help: "Allowed common names (CN) of client certificates. etcd has this setting only in its configuration file.",
    file: ["client-transport-security", "allowed-cn"],
  },

  "force-new-cluster": {
    kind: "switch",
    default: false,
    section: "Unsafe",
    help: "Create a new single-node cluster from this member's data, to recover from quorum loss.",
  },
  "unsafe-no-fsync": {
    kind: "switch",
    default: false,
    section: "Unsafe",
    help: "Disable fsync. A power failure can then lose acknowledged writes.",
  },
} as const satisfies Record<string, SettingSpec>;
