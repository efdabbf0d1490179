/**
 * Resolves the configuration from a program, the command line or a file. It fills in defaults,
 * checks etcd's rules, reports all problems together and freezes the result. It touches neither the
 * data directory nor the network.
 */

import { resolve } from "node:path";
import type { Clock } from "../base/clock.ts";
import type { Disk } from "../base/disk.ts";
import type { LogFields, Logger } from "../base/logger.ts";
import { MESSAGE_OVERHEAD_BYTES } from "../base/net/message-limits.ts";
import type { Random } from "../base/random.ts";
import { memoryBytes } from "../base/system/memory.ts";
import { absolutePath } from "../base/system/paths.ts";
import { closestName } from "../base/text/closest-name.ts";
import { formatDurationMs } from "../base/text/go-duration.ts";
import { shownValue, withoutCredentials } from "../base/text/redaction.ts";
import type { PeerTransport } from "../net/peer/index.ts";
import type { ServerConfig, ServerDependencies } from "../server/index.ts";
import {
  advertisedUrls,
  bindUrls,
  checkAdvertised,
  checkOverlap,
  defaultRouteAddress,
  isOnNetwork,
  type ListenUrl,
  replaceDefaultHosts,
  resolveInitialCluster,
  toListenUrl,
} from "./addresses.ts";
import { resolveAutopilot } from "./autopilot-rules.ts";
import { type BackupConfig, backupInsideProblem, resolveBackup } from "./backup-settings.ts";
import { ConfigError, type ConfigProblem } from "./config-error.ts";
import type { Discovery } from "./discovery.ts";
import { type FeatureGates, resolveFeatureGates } from "./feature-gates.ts";
import { ValueError } from "./go-values.ts";
import { type MemoryBudget, memoryBudget } from "./memory-budget.ts";
import { type RecordConfig, resolveRecord } from "./recovery-settings.ts";
import { removalOf } from "./removed-settings.ts";
import {
  type AuthTokens,
  type ConfigNotice,
  checkAmounts,
  checkTiming,
  type LogConfig,
  noteSettings,
  resolveAuthTokens,
  resolveBcryptCost,
  resolveDiscovery,
  resolveLog,
  resolveRetention,
  resolveThreads,
  resolveTracing,
  retentionText,
  type TracingConfig,
} from "./rules.ts";
import { resolveSecrets, withSecuredClients } from "./secret-rules.ts";
import { serverSettings } from "./server-settings.ts";
import {
  DEFAULT_NAME,
  keyOf,
  readSettingInput,
  SETTING_NAMES,
  SETTINGS,
  type SettingInputs,
  type SettingName,
  type SettingValues,
} from "./settings.ts";
import { shownSettings } from "./shown-settings.ts";
import { type ResolvedTls, resolveTls } from "./tls.ts";
import { isSocketFile, parseUrl, withAddress } from "./urls.ts";

export type { ListenUrl } from "./addresses.ts";
export { ConfigError, type ConfigProblem } from "./config-error.ts";
export type { AuthTokens, ConfigNotice } from "./rules.ts";

/**
 * The settings of one member: every etcd flag in camelCase (`listenClientUrls` for
 * `--listen-client-urls`), plus options for embedding. Durations are milliseconds or strings such
 * as "1m30s".
 *
 * All settings are optional and have etcd's defaults. An empty config serves on ports 2379 and 2380
 * and stores its data in `default.etcd` in the working directory.
 *
 * Differences from the flags:
 * - An empty URL list opens no port.
 * - Port 0 lets the operating system choose the port.
 * - Advertised URLs default to the listen URLs.
 */
export interface EtcdConfig extends SettingInputs {
  /** Keeps all data in memory. The data directory is not used, and the data is lost on close. */
  readonly inMemory?: boolean | undefined;
  /**
   * Runs the member in a worker thread, so that a busy event loop in your program cannot delay
   * heartbeats and cause elections. Calls are passed between the threads. Default: false.
   */
  readonly thread?: boolean | undefined;
  /** Default: nothing is logged. */
  readonly logger?: Logger | undefined;
  /** Default: the system clock. */
  readonly clock?: Clock | undefined;
  /** Default: the system's random source. */
  readonly random?: Random | undefined;
  /** Default: the file system. */
  readonly disk?: Disk | undefined;
  /**
   * The peer transport. Default: HTTP on the peer URLs. A function is called again for each
   * in-process restart, for example after a full disk. With an object, such a failure is fatal.
   * @internal
   */
  readonly transport?: PeerTransport | (() => PeerTransport) | undefined;
  /** @internal Default: `setImmediate`. */
  readonly defer?: ServerDependencies["defer"] | undefined;
  /** @internal The password hasher. Default: a worker thread. */
  readonly passwords?: ServerDependencies["passwords"];
}

export interface ResolvedConfig {
  readonly server: ServerConfig;
  readonly memory: Pick<MemoryBudget, "limitBytes" | "poolBytes">;
  readonly listen: {
    readonly peer: readonly ListenUrl[];
    /** gRPC, and HTTP too while `clientHttp` is empty. */
    readonly client: readonly ListenUrl[];
    readonly clientHttp: readonly ListenUrl[];
    readonly metrics: readonly ListenUrl[];
    readonly reusePort: boolean;
    /** The number of threads that serve `client`. 0 means the member's own thread. */
    readonly threads: number;
  };
  readonly tls: ResolvedTls;
  /** The operator trusts every process that reaches the ports. */
  readonly insecure: boolean;
  readonly allowPlaintext: "none" | "clients" | "all";
  /** Undefined: the initial cluster is named. */
  readonly discovery: Discovery | undefined;
  /** The base directory of relative paths. */
  readonly workingDirectory: string;
  /** Origins, or just "*". */
  readonly cors: readonly string[];
  /** Host names, or just "*". */
  readonly hostWhitelist: readonly string[];
  readonly enableGrpcGateway: boolean;
  /** Default: `off` for an embedded member. The command passes its own default. */
  readonly console: SettingValues["console"];
  /** Serve profiles over HTTP. True if configured, or if the log level is debug. */
  readonly enableProfiling: boolean;
  readonly grpc: {
    readonly keepaliveMinTimeMs: number;
    /** 0: the server does not ping. */
    readonly keepaliveIntervalMs: number;
    /** 0: an unanswered ping does not end the connection. */
    readonly keepaliveTimeoutMs: number;
    readonly maxConcurrentStreams: number;
    /** The maximum gRPC message size: the request limit plus overhead. */
    readonly receiveBytesMax: number;
  };
  /** Which requests of clients are logged. */
  readonly requests: { readonly slowMs: number; readonly all: boolean };
  /** Undefined: nothing is traced. */
  readonly tracing: TracingConfig | undefined;
  /** Undefined: there is no continuous backup. */
  readonly backup: BackupConfig | undefined;
  /** The cluster record. Undefined without a backup. */
  readonly record: RecordConfig | undefined;
  readonly authTokens: AuthTokens;
  readonly log: LogConfig;
  readonly featureGates: FeatureGates;
  /** The latency of each RPC method, too. */
  readonly extensiveMetrics: boolean;
  readonly notices: readonly ConfigNotice[];
  /** For the log, under the flags' names. */
  readonly shown: Readonly<Partial<Record<SettingName, unknown>>>;
  /** What the program injected; absent parts are the system's. */
  readonly injected: Pick<EtcdConfig, "logger" | "clock" | "random" | "disk" | "transport" | "defer" | "passwords">;
}

export interface ResolveOptions {
  /** Problems found before (in flags or a file), reported together with those found here. */
  readonly problems?: readonly ConfigProblem[];
  /** Base of relative paths. Default: the working directory. */
  readonly workingDirectory?: string;
  /**
   * Address of the interface with the default route, if it is known. Default: queries the system.
   */
  readonly defaultHost?: () => string | undefined;
}

const MIB = 2 ** 20;
const REQUEST_BYTES_RECOMMENDED_MAX = 10 * MIB;
const QUOTA_BYTES_DEFAULT = 2 * 2 ** 30;
const QUOTA_BYTES_RECOMMENDED_MAX = 8 * 2 ** 30;

const INJECTED = ["inMemory", "thread", "logger", "clock", "random", "disk", "transport", "defer", "passwords"] as const;
/** Every key of {@link EtcdConfig}. */
export const CONFIG_KEYS: readonly string[] = [...SETTING_NAMES.map(keyOf), ...INJECTED];

/**
 * Validates a configuration and fills in defaults. Throws a {@link ConfigError} that lists every
 * problem. The same input always gives the same result.
 */
export function resolveConfig(input: EtcdConfig = {}, options: ResolveOptions = {}): ResolvedConfig {
  const problems: ConfigProblem[] = [];
  const notices: ConfigNotice[] = [];
  const { values: written, given } = readInputs(input, problems);
  const isGiven = (name: SettingName): boolean => given.has(name);
  const problem = (setting: SettingName, message: string, stage?: "start"): void => {
    problems.push(stage === undefined ? { setting, message } : { setting, message, stage });
  };
  const warn = (message: string, fields: LogFields = {}): void => {
    notices.push({ level: "warn", message, fields });
  };
  const report: Report = { isGiven, problem, warn, notices };
  const inMemory = input.inMemory === true;
  const workingDirectory = options.workingDirectory ?? process.cwd();
  const secrets = resolveSecrets(written, isGiven, workingDirectory, problem);
  const values = withSecuredClients(written, secrets !== undefined);

  // The order is etcd's, so that the first problem named is the one that etcd would name.
  const log = resolveLog(values, problem);

  const { listen, advertisedPeer, advertisedClient } = resolveUrls(values, report, options.defaultHost ?? defaultRouteAddress);
  const initialCluster = resolveInitialCluster(values, isGiven, advertisedPeer, problem);
  if (listen.peer.length === 0 && input.transport === undefined && initialCluster.some((member) => member.name !== values.name)) {
    problem("listen-peer-urls", "--listen-peer-urls must not be empty when --initial-cluster names other members");
  }

  const discovery = resolveDiscovery(values, isGiven, workingDirectory, problem);
  checkTiming(values, problem);
  const autopilot = resolveAutopilot(values, initialCluster, { problem, warn });
  const retention = resolveRetention(values, problem, notices);
  const featureGates = checkedFeatureGates(values, report);
  if (values.name === DEFAULT_NAME && !inMemory) {
    warn(
      "it isn't recommended to use default name, please set a value for --name. Note that etcd might run into issue when multiple members have the same " +
        "default name",
      { name: values.name },
    );
  }
  const tls = resolveTls(values, listen, { problem, notices, workingDirectory, secrets });
  checkAmounts(values, problem);
  const authTokens = resolveAuthTokens(values, problem, notices);
  const bcryptCost = resolveBcryptCost(values, notices);
  if (values["enable-pprof"]) notices.push({ level: "info", message: "pprof is enabled", fields: { path: "/debug/pprof" } });
  const tracing = resolveTracing(values, problem);
  const backup = resolveBackup(values, problem);
  const record = resolveRecord(values, backup, problem);

  const threads = resolveThreads(values.threads, problem);
  if (threads > 0 && input.clock !== undefined) problem("threads", "threads have the system's clock, so that no other can be given");

  warnOfLargeLimits(values, report);
  const dataDirectoryName = values["data-dir"] === "" ? `${values.name}.etcd` : values["data-dir"];
  if (values["data-dir"] === "" && !inMemory) warn("'data-dir' was empty; using default", { "data-dir": dataDirectoryName });
  const dataDirectory = absolutePath(workingDirectory, dataDirectoryName);
  const inside = backup?.address.kind === "file" && !inMemory ? backupInsideProblem(backup.address.directory, dataDirectory) : undefined;
  if (inside !== undefined) problem("backup-url", inside);
  noteSettings(values, given, notices);
  const memory = memoryBudget(values["memory-limit-bytes"] || memoryBytes());

  const all = [...problems, ...(options.problems ?? [])];
  if (all.length > 0) throw new ConfigError(all.map((one) => ({ ...one, message: withoutCredentials(one.message) })));

  // Do not block the embedding program's event loop by default.
  const walInlineSyncMs = isGiven("wal-inline-sync-duration") ? values["wal-inline-sync-duration"] : 0;
  const consoleMode = isGiven("console") ? values.console : "off";
  return {
    ...freeze({
      server: {
        name: values.name,
        dataDirectory,
        walDirectory:
          values["wal-dir"] === "" ? absolutePath(dataDirectory, "member", "wal") : absolutePath(workingDirectory, values["wal-dir"]),
        inMemory,
        initialCluster,
        initialClusterState: values["initial-cluster-state"],
        initialClusterToken: discovery?.kind === "registry" ? discovery.token : values["initial-cluster-token"],
        initialAdvertisePeerUrls: advertisedPeer.urls.map((url) => url.text).sort(),
        advertiseClientUrls: advertisedClient.urls.map((url) => url.text).sort(),
        ...serverSettings(values, isGiven, featureGates, memory),
        ...autopilot,
        // A cluster on one machine is for development, where the start should be quick.
        listensBeforeFounding: input.transport === undefined && listen.peer.length > 0 && advertisedPeer.urls.some(isOnNetwork),
        autoCompactionRetention: retention,
        bcryptCost,
        walInlineSyncMs,
      },
      memory: { limitBytes: memory.limitBytes, poolBytes: memory.poolBytes },
      listen: {
        peer: listen.peer.map(toListenUrl),
        client: listen.client.map(toListenUrl),
        clientHttp: listen.clientHttp.map(toListenUrl),
        metrics: listen.metrics.map(toListenUrl),
        reusePort: values["socket-reuse-port"],
        threads,
      },
      tls,
      insecure: values.insecure,
      allowPlaintext: values["allow-plaintext"],
      discovery,
      workingDirectory,
      cors: values.cors,
      hostWhitelist: values["host-whitelist"].includes("") ? [] : values["host-whitelist"],
      enableGrpcGateway: values["enable-grpc-gateway"],
      console: consoleMode,
      enableProfiling: values["enable-pprof"] || log.level === "debug",
      grpc: {
        keepaliveMinTimeMs: values["grpc-keepalive-min-time"],
        keepaliveIntervalMs: values["grpc-keepalive-interval"],
        keepaliveTimeoutMs: values["grpc-keepalive-timeout"],
        maxConcurrentStreams: values["max-concurrent-streams"],
        receiveBytesMax: values["max-request-bytes"] + MESSAGE_OVERHEAD_BYTES,
      },
      requests: { slowMs: values["warning-unary-request-duration"], all: log.level === "debug" },
      tracing,
      backup,
      record,
      authTokens: withAbsolutePaths(authTokens, workingDirectory),
      log,
      featureGates,
      extensiveMetrics: values.metrics === "extensive",
      notices,
      shown: shownSettings(values, {
        "data-dir": dataDirectory,
        "initial-cluster": initialCluster.flatMap(({ name, urls }) => urls.map((url) => `${name}=${url}`)).join(","),
        "initial-advertise-peer-urls": advertisedPeer.urls.map((url) => url.text),
        "advertise-client-urls": advertisedClient.urls.map((url) => url.text),
        "quota-backend-bytes": values["quota-backend-bytes"] || QUOTA_BYTES_DEFAULT,
        "auto-compaction-retention": autoRetentionText(values["auto-compaction-mode"], retention),
        "log-level": log.level,
        console: consoleMode,
        "wal-inline-sync-duration": walInlineSyncMs,
      }),
    }),
    injected: {
      logger: input.logger,
      clock: input.clock,
      random: input.random,
      disk: input.disk,
      transport: input.transport,
      defer: input.defer,
      passwords: input.passwords,
    },
  };
}

/** What the steps of {@link resolveConfig} share. */
interface Report {
  readonly isGiven: (name: SettingName) => boolean;
  readonly problem: (setting: SettingName, message: string, stage?: "start") => void;
  readonly warn: (message: string, fields?: LogFields) => void;
  readonly notices: ConfigNotice[];
}

function resolveUrls(values: SettingValues, { isGiven, problem, warn, notices }: Report, defaultHost: () => string | undefined) {
  const listenPeer = bindUrls("listen-peer-urls", values["listen-peer-urls"], problem);
  const listenClient = bindUrls("listen-client-urls", values["listen-client-urls"], problem);
  const listenClientHttp = bindUrls("listen-client-http-urls", values["listen-client-http-urls"], problem);
  const listenMetrics = bindUrls("listen-metrics-urls", values["listen-metrics-urls"], problem);
  if (listenClient.length > 0 && listenClientHttp.length === 0) {
    warn("Running http and grpc server on single port. This is not recommended for production.");
  }
  checkOverlap(listenClient, listenClientHttp, problem);

  const advertisedPeer = advertisedUrls(
    isGiven("initial-advertise-peer-urls"),
    values["initial-advertise-peer-urls"],
    listenPeer,
    isGiven("listen-peer-urls"),
  );
  const advertisedClient = advertisedUrls(
    isGiven("advertise-client-urls"),
    values["advertise-client-urls"],
    listenClient,
    isGiven("listen-client-urls"),
  );
  // The peer URL stays even if there is no listener: the member's id is made of it.
  if (listenClient.length === 0 && !isGiven("advertise-client-urls")) advertisedClient.urls = [];
  const host = replaceDefaultHosts(advertisedPeer, listenPeer, advertisedClient, listenClient, defaultHost);
  if (host !== undefined) notices.push({ level: "info", message: "detected default host for advertise", fields: { host } });
  checkAdvertised(advertisedPeer.urls, advertisedClient, problem);
  const listen = { peer: listenPeer, client: listenClient, clientHttp: listenClientHttp, metrics: listenMetrics };
  return { listen, advertisedPeer, advertisedClient };
}

function checkedFeatureGates(values: SettingValues, { problem }: Report): FeatureGates {
  const featureGates = resolveFeatureGates(values["feature-gates"]);
  if (featureGates.LeaseCheckpointPersist && !featureGates.LeaseCheckpoint) {
    problem("feature-gates", "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint");
  }
  if (values["compact-hash-check-time"] <= 0) {
    problem(
      "compact-hash-check-time",
      `--compact-hash-check-time must be >0 (set to ${formatDurationMs(values["compact-hash-check-time"])})`,
    );
  }
  return featureGates;
}

function warnOfLargeLimits(values: SettingValues, { warn }: Report): void {
  const maxRequestBytes = values["max-request-bytes"];
  if (maxRequestBytes > REQUEST_BYTES_RECOMMENDED_MAX) {
    warn("exceeded recommended request limit", {
      "max-request-bytes": maxRequestBytes,
      "recommended-request-bytes": REQUEST_BYTES_RECOMMENDED_MAX,
    });
  }
  if (values["quota-backend-bytes"] > QUOTA_BYTES_RECOMMENDED_MAX) {
    warn("quota exceeds the maximum value", {
      "quota-name": "v3-applier",
      "quota-size-bytes": values["quota-backend-bytes"],
      "quota-maximum-size-bytes": QUOTA_BYTES_RECOMMENDED_MAX,
    });
  }
}

/**
 * The configuration with the ports that the system chose: advertised URLs with port 0 get the port
 * of the listener with the same host (or the first one), also in the initial cluster. Call it after
 * binding and before the member's identity is computed. `bound` are the URLs really listened on.
 */
export function withBoundPorts(
  config: ResolvedConfig,
  bound: { readonly peer: readonly string[]; readonly client: readonly string[] },
): ResolvedConfig {
  const fill = (urls: readonly string[], listeners: readonly string[]): readonly string[] => {
    const parsed = listeners.map(parseUrl);
    return urls
      .map((text) => {
        const url = parseUrl(text);
        if (isSocketFile(url) || url.port !== 0) return text;
        const listener = parsed.find((candidate) => candidate.host === url.host) ?? parsed[0];
        return listener === undefined ? text : withAddress(url, { port: listener.port }).text;
      })
      .sort();
  };
  const server: ServerConfig = {
    ...config.server,
    initialAdvertisePeerUrls: fill(config.server.initialAdvertisePeerUrls, bound.peer),
    advertiseClientUrls: fill(config.server.advertiseClientUrls, bound.client),
    initialCluster: config.server.initialCluster.map((member) =>
      member.name === config.server.name ? { name: member.name, urls: fill(member.urls, bound.peer) } : member,
    ),
  };
  return { ...config, server: freeze(server) };
}

function autoRetentionText(mode: string, retention: number): string {
  return mode === "revision" ? String(retention) : formatDurationMs(retention);
}

function withAbsolutePaths(tokens: AuthTokens, workingDirectory: string): AuthTokens {
  if (tokens.kind !== "jwt") return tokens;
  const absolute = (path: string | undefined): string | undefined => (path === undefined ? undefined : resolve(workingDirectory, path));
  return { ...tokens, publicKeyFile: absolute(tokens.publicKeyFile), privateKeyFile: absolute(tokens.privateKeyFile) };
}

type Values = { -readonly [Name in SettingName]: SettingValues[Name] };

function readInputs(input: EtcdConfig, problems: ConfigProblem[]): { values: SettingValues; given: ReadonlySet<SettingName> } {
  const values = {} as Record<SettingName, unknown>;
  const given = new Set<SettingName>();
  for (const name of SETTING_NAMES) {
    const key = keyOf(name);
    values[name] = SETTINGS[name].default;
    const raw: unknown = input[key];
    if (raw === undefined) continue;
    given.add(name);
    try {
      const isNumericRetention = name === "auto-compaction-retention" && typeof raw === "number";
      values[name] = isNumericRetention ? retentionText(raw, input.autoCompactionMode) : readSettingInput(name, raw);
    } catch (error) {
      if (!(error instanceof ValueError)) throw error;
      problems.push({ setting: name, message: wrongValue(name, raw, error.message) });
    }
  }
  for (const key of Object.keys(input)) {
    const removal = removalOf(key);
    if (CONFIG_KEYS.includes(key) || (removal !== undefined && input[key as keyof EtcdConfig] === undefined)) continue;
    problems.push({ setting: key, message: removal ?? unknownSetting(key) });
  }
  return { values: values as unknown as Values, given };
}

function unknownSetting(key: string): string {
  const closest = closestName(key, CONFIG_KEYS);
  return `unknown setting ${JSON.stringify(key)}${closest === undefined ? "" : ` (did you mean ${closest}?)`}`;
}

function wrongValue(name: SettingName, raw: unknown, why: string): string {
  // The only choice that a configuration file or a program can get wrong and etcd has a text for.
  if (name === "initial-cluster-state") return `unexpected clusterState ${JSON.stringify(raw)}`;
  if (name === "feature-gates") return why;
  // The value may be a private key, so do not print it.
  if (SETTINGS[name].kind === "file") return `invalid value for --${name}: ${why}`;
  const shown = Array.isArray(raw) ? raw.join(",") : String(raw);
  return `invalid value ${JSON.stringify(shownValue(name, shown))} for --${name}: ${why}`;
}

function freeze<Value>(value: Value): Value {
  // Typed arrays cannot be frozen.
  if (typeof value !== "object" || value === null || value instanceof Set || ArrayBuffer.isView(value)) return value;
  for (const part of Object.values(value)) freeze(part);
  return Object.freeze(value);
}
