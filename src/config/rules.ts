/** Validates the settings other than addresses, and collects warnings for the operator. */

import { resolve } from "node:path";
import type { LogFields } from "../base/logger.ts";
import { MEMORY_BYTES_MIN } from "../base/system/memory.ts";
import { DurationError, formatDurationMs, parseDurationMs } from "../base/text/go-duration.ts";
import type { JwtMethod } from "../server/index.ts";
import type { Report } from "./config-error.ts";
import type { Discovery } from "./discovery.ts";
import { ValueError } from "./go-values.ts";
import { environmentVariableOf, isDefault, SETTING_NAMES, type SettingName, type SettingValues, settingSpec } from "./settings.ts";

const ELECTION_MS_MAX = 50_000;

export const LOG_LEVELS = ["debug", "info", "warn", "error", "dpanic", "panic", "fatal"] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

/** Something the operator should know. Log these once, when the member starts. */
export interface ConfigNotice {
  readonly level: "info" | "warn";
  readonly message: string;
  readonly fields: LogFields;
}

/** When the log file is rotated, and how long old files are kept. */
export interface LogRotation {
  readonly maxBytes: number;
  /** 0: for ever. */
  readonly daysMax: number;
  /** 0: all. */
  readonly backupsMax: number;
  /** Times in names are local ones. */
  readonly localTime: boolean;
  readonly compress: boolean;
}

export interface LogConfig {
  readonly level: LogLevel;
  readonly format: "json" | "console";
  /** "stderr", "stdout", "systemd/journal" or paths of files. */
  readonly outputs: readonly string[];
  /** Applies to the single file among the outputs. */
  readonly rotation: LogRotation | undefined;
}

export function resolveLog(values: SettingValues, problem: Report): LogConfig {
  if (values.logger === "capnslog") problem("logger", "--logger=capnslog is removed in v3.5");
  else if (values.logger !== "zap") problem("logger", `unknown logger option ${JSON.stringify(values.logger)}`);
  const given = values["log-outputs"];
  if (given.length > 1 && given.includes("default")) problem("log-outputs", 'multi logoutput for "default" is not supported yet');
  else if (given.length > 1 && given.includes("systemd/journal")) {
    const all = given.map((output) => JSON.stringify(output)).join(" ");
    problem(
      "log-outputs",
      `running with systemd/journal but other '--log-outputs' values ([${all}]) are configured with 'default'; override 'default' value with something else`,
    );
  }
  if (given.includes("")) problem("log-outputs", 'open sink "": open : no such file or directory');
  if (
    values["enable-log-rotation"] &&
    given.filter((output) => !["default", "stderr", "stdout", "systemd/journal"].includes(output)).length !== 1
  ) {
    problem("enable-log-rotation", "--log-outputs requires a single file path when --log-rotate-config-json is defined");
  }
  if (values["log-format"] !== "json" && values["log-format"] !== "console") {
    problem("log-format", `unknown log format: ${values["log-format"]}, supported values json, console`);
  }
  const level = readLogLevel(values["log-level"]);
  if (level === undefined) problem("log-level", `unrecognized level: ${JSON.stringify(values["log-level"])}`);
  return {
    level: level ?? "info",
    format: values["log-format"] === "console" ? "console" : "json",
    outputs: given.map((output) => (output === "default" ? "stderr" : output)),
    rotation: values["enable-log-rotation"] ? readRotation(values["log-rotation-config-json"], problem) : undefined,
  };
}

const ROTATION_MIB_DEFAULT = 100;
const ROTATION_TYPES = { maxsize: "int", maxage: "int", maxbackups: "int", localtime: "bool", compress: "bool" } as const;

function readRotation(text: string, problem: Report): LogRotation | undefined {
  const refuse = (message: string): undefined => problem("log-rotation-config-json", message) as undefined;
  let given: unknown;
  try {
    given = JSON.parse(text);
  } catch (error) {
    return refuse(`improperly formatted log rotation config: ${(error as Error).message}`);
  }
  const found = (value: unknown): string =>
    Array.isArray(value) ? "array" : value === null ? "null" : typeof value === "boolean" ? "bool" : typeof value;
  if (found(given) !== "object")
    return refuse(`invalid log rotation config: json: cannot unmarshal ${found(given)} into Go value of type embed.logRotationConfig`);
  const fields = given as Readonly<Record<string, unknown>>;
  for (const [name, type] of Object.entries(ROTATION_TYPES)) {
    const value = fields[name];
    if (value === undefined || (type === "bool" ? typeof value === "boolean" : Number.isSafeInteger(value))) continue;
    return refuse(
      `invalid log rotation config: json: cannot unmarshal ${found(value)} into Go struct field logRotationConfig.Logger.${name} of type ${type}`,
    );
  }
  const number = (name: "maxsize" | "maxage" | "maxbackups"): number => Math.max(0, (fields[name] as number | undefined) ?? 0);
  return {
    maxBytes: (number("maxsize") || ROTATION_MIB_DEFAULT) * 2 ** 20,
    daysMax: number("maxage"),
    backupsMax: number("maxbackups"),
    localTime: fields.localtime === true,
    compress: fields.compress === true,
  };
}

/** In any case, and "warning" for warn; empty means info. Undefined for anything else. */
export function readLogLevel(text: string): LogLevel | undefined {
  if (text === "") return "info";
  const level = text.toLowerCase();
  return level === "warning" ? "warn" : LOG_LEVELS.find((one) => one === level);
}

/** The discovery settings. Undefined if the initial cluster is listed explicitly. */
export function resolveDiscovery(
  values: SettingValues,
  isGiven: (name: SettingName) => boolean,
  workingDirectory: string,
  problem: Report,
): Discovery | undefined {
  checkDiscovery(values, isGiven, problem);
  if (values["discovery-srv"] !== "") return { kind: "dns", domain: values["discovery-srv"], serviceName: values["discovery-srv-name"] };
  if (values["discovery-endpoints"].length === 0) return undefined;
  const file = (name: "discovery-cacert" | "discovery-cert" | "discovery-key"): string | undefined =>
    values[name] === "" ? undefined : resolve(workingDirectory, values[name]);
  const [username = "", ...password] = values["discovery-user"].split(":");
  return {
    kind: "registry",
    token: values["discovery-token"],
    endpoints: values["discovery-endpoints"],
    dialTimeoutMs: values["discovery-dial-timeout"],
    requestTimeoutMs: values["discovery-request-timeout"],
    credentials: username === "" ? undefined : { username, password: values["discovery-password"] || password.join(":") },
    tls: {
      caFile: file("discovery-cacert"),
      certFile: file("discovery-cert"),
      keyFile: file("discovery-key"),
      skipVerify: values["discovery-insecure-skip-tls-verify"],
    },
  };
}

function checkDiscovery(values: SettingValues, isGiven: (name: SettingName) => boolean, problem: Report): void {
  const endpoints = values["discovery-endpoints"];
  const initialCluster = isGiven("initial-cluster") && values["initial-cluster"] !== "";
  if ([initialCluster, values["discovery-srv"] !== "", endpoints.length > 0].filter(Boolean).length > 1) {
    problem(
      values["discovery-srv"] === "" ? "discovery-endpoints" : "discovery-srv",
      'multiple discovery or bootstrap flags are set. Choose one of "initial-cluster", "discovery-endpoints" or "discovery-srv"',
    );
  }
  if ((values["discovery-token"] !== "") !== endpoints.length > 0) {
    problem(
      endpoints.length > 0 ? "discovery-endpoints" : "discovery-token",
      "both --discovery-token and --discovery-endpoints must be set",
    );
  }
  if (endpoints.some((endpoint) => endpoint.trim() === ""))
    problem("discovery-endpoints", "--discovery-endpoints must not contain empty endpoints");
  if (values["discovery-fallback"] === "proxy") {
    problem("discovery-fallback", 'v2 proxy is deprecated, and --discovery-fallback can\'t be configured as "proxy"');
  }
}

export function checkTiming(values: SettingValues, problem: Report): void {
  const heartbeat = values["heartbeat-interval"];
  const election = values["election-timeout"];
  if (heartbeat === 0) problem("heartbeat-interval", "--heartbeat-interval must be >0 (set to 0ms)");
  if (election === 0) problem("election-timeout", "--election-timeout must be >0 (set to 0ms)");
  if (heartbeat === 0 || election === 0) return;
  if (5 * heartbeat > election) {
    problem("election-timeout", `--election-timeout[${election}ms] should be at least as 5 times as --heartbeat-interval[${heartbeat}ms]`);
  }
  if (election > ELECTION_MS_MAX) {
    problem("election-timeout", `--election-timeout[${election}ms] is too long, and should be set less than ${ELECTION_MS_MAX}ms`);
  }
}

/** Milliseconds or revisions, by the mode. */
export function resolveRetention(values: SettingValues, problem: Report, notices: ConfigNotice[]): number {
  const mode = values["auto-compaction-mode"];
  if (mode === "") problem("auto-compaction-mode", "undefined auto-compaction-mode");
  else if (mode !== "periodic" && mode !== "revision")
    problem("auto-compaction-mode", `unknown auto-compaction-mode ${JSON.stringify(mode)}`);
  const text = values["auto-compaction-retention"];
  if (text === "") return 0;
  if (/^\+?\d+$/.test(text)) return mode === "revision" ? Number(text) : Number(text) * 3_600_000;
  try {
    const milliseconds = parseDurationMs(text);
    if (milliseconds < 0) {
      problem(
        "auto-compaction-retention",
        `--auto-compaction-retention must not be negative (set to ${formatDurationMs(milliseconds)})`,
        "start",
      );
    } else if (mode === "revision") {
      // etcd takes the nanoseconds for a number of revisions, which keeps practically everything.
      const revisions = Math.round(milliseconds * 1e6);
      notices.push({
        level: "warn",
        message: "--auto-compaction-retention is a duration, but counts revisions in revision mode",
        fields: { given: text, revisions },
      });
      return revisions;
    }
    return milliseconds;
  } catch (error) {
    if (!(error instanceof DurationError)) throw error;
    problem("auto-compaction-retention", `error parsing CompactionRetention: ${error.message}`, "start");
    return 0;
  }
}

/** Rejects values that etcd accepts but that make the member unusable. */
export function checkAmounts(values: SettingValues, problem: Report): void {
  if (values["max-request-bytes"] === 0) problem("max-request-bytes", "--max-request-bytes must be >0 (set to 0)");
  if (values["max-learners"] < 0) problem("max-learners", "membership: too many learner members in cluster", "start");
  if (values["compaction-batch-limit"] < 0) {
    problem("compaction-batch-limit", `--compaction-batch-limit must not be negative (set to ${values["compaction-batch-limit"]})`);
  }
  const memory = values["memory-limit-bytes"];
  if (memory > 0 && memory < MEMORY_BYTES_MIN) {
    problem("memory-limit-bytes", `--memory-limit-bytes must be 0 or at least ${MEMORY_BYTES_MIN}, which is 96 MiB (set to ${memory})`);
  }
  const durations = [
    "corrupt-check-time",
    "compaction-sleep-interval",
    "watch-progress-notify-interval",
    "warning-apply-duration",
    "grpc-keepalive-min-time",
    "grpc-keepalive-interval",
    "grpc-keepalive-timeout",
  ] as const;
  for (const name of durations) {
    if (values[name] < 0) problem(name, `--${name} must not be negative (set to ${formatDurationMs(values[name])})`);
  }
}

/** The auth token provider. Key file paths are as given. */
export type AuthTokens =
  | { readonly kind: "simple" }
  | { readonly kind: "none" }
  | {
      readonly kind: "jwt";
      readonly method: JwtMethod;
      readonly publicKeyFile: string | undefined;
      readonly privateKeyFile: string | undefined;
      readonly ttlMs: number;
    };

/** All of them, as the type makes sure. */
const JWT_METHODS: Readonly<Record<JwtMethod, true>> = {
  ...{ RS256: true, RS384: true, RS512: true, PS256: true, PS384: true, PS512: true },
  ...{ ES256: true, ES384: true, ES512: true, EdDSA: true, HS256: true, HS384: true, HS512: true },
};
const JWT_OPTIONS = ["sign-method", "pub-key", "priv-key", "ttl"];
const JWT_TTL_MS_DEFAULT = 5 * 60_000;
const BCRYPT_COST_MIN = 4;
const BCRYPT_COST_MAX = 31;
const BCRYPT_COST_DEFAULT = 10;

export function resolveAuthTokens(values: SettingValues, problem: Report, notices: ConfigNotice[]): AuthTokens {
  const text = values["auth-token"];
  const refused = (message: string): AuthTokens => {
    problem("auth-token", message, "start");
    return { kind: "simple" };
  };
  // etcd also accepts this. It disables password logins.
  if (text === "") return { kind: "none" };
  const [kind, ...parts] = text.split(",");
  const options = new Map<string, string>();
  for (const part of parts) {
    const [name = "", value, ...more] = part.split("=");
    if (value === undefined || more.length > 0 || options.has(name)) return refused("auth: invalid auth options");
    options.set(name, value);
  }
  if (kind === "simple") return { kind };
  if (kind !== "jwt") return refused("auth: invalid auth options");
  const method = (Object.keys(JWT_METHODS) as JwtMethod[]).find((one) => one === options.get("sign-method"));
  const ttlMs = readTtl(options.get("ttl"));
  if (method === undefined || ttlMs === undefined) return refused("auth: invalid auth options");
  const publicKeyFile = options.get("pub-key");
  const privateKeyFile = options.get("priv-key");
  if (privateKeyFile === undefined && (publicKeyFile === undefined || method.startsWith("HS"))) return refused("auth: missing key data");
  const unknown = [...options.keys()].filter((name) => !JWT_OPTIONS.includes(name));
  if (unknown.length > 0) notices.push({ level: "warn", message: "unknown JWT options", fields: { keys: unknown } });
  return { kind, method, publicKeyFile, privateKeyFile, ttlMs };
}

function readTtl(text: string | undefined): number | undefined {
  if (text === undefined) return JWT_TTL_MS_DEFAULT;
  try {
    return parseDurationMs(text);
  } catch (error) {
    if (!(error instanceof DurationError)) throw error;
    return undefined;
  }
}

/** Costs out of range are replaced by the default, as in etcd. */
export function resolveBcryptCost(values: SettingValues, notices: ConfigNotice[]): number {
  const cost = values["bcrypt-cost"];
  if (cost >= BCRYPT_COST_MIN && cost <= BCRYPT_COST_MAX) return cost;
  notices.push({
    level: "warn",
    message: "use default bcrypt cost instead of the invalid given cost",
    fields: { "min-cost": BCRYPT_COST_MIN, "max-cost": BCRYPT_COST_MAX, "default-cost": BCRYPT_COST_DEFAULT, "given-cost": cost },
  });
  return BCRYPT_COST_DEFAULT;
}

/** The tracing collector and the sampling rate. */
export interface TracingConfig {
  /** `host:port` */
  readonly address: string;
  readonly serviceName: string;
  /** "" when there is none. */
  readonly instanceId: string;
  /** Traces per million. */
  readonly samplingRate: number;
}

const COLLECTOR = /^(\[[0-9a-f:.]+\]|[^\s:/@[\]]+):\d{1,5}$/i;

/** Undefined when it is off. */
export function resolveTracing(values: SettingValues, problem: Report): TracingConfig | undefined {
  if (!values["enable-distributed-tracing"]) return undefined;
  const samplingRate = values["distributed-tracing-sampling-rate"];
  const wrong =
    samplingRate < 0
      ? "tracing sampling rate must be positive"
      : samplingRate > 1_000_000
        ? "tracing sampling rate must be less than 1000000"
        : undefined;
  if (wrong !== undefined) problem("distributed-tracing-sampling-rate", `distributed tracing configurition is not valid: (${wrong})`);
  const address = values["distributed-tracing-address"];
  if (!COLLECTOR.test(address)) {
    problem("distributed-tracing-address", `--distributed-tracing-address must be host:port (set to ${JSON.stringify(address)})`);
  }
  return {
    address,
    serviceName: values["distributed-tracing-service-name"],
    instanceId: values["distributed-tracing-instance-id"],
    samplingRate,
  };
}

const THREADS_MAX = 64;

export function resolveThreads(threads: number, problem: Report): number {
  if (threads > THREADS_MAX) problem("threads", `must be at most ${THREADS_MAX}`);
  return threads;
}

export function noteSettings(values: SettingValues, given: ReadonlySet<SettingName>, notices: ConfigNotice[]): void {
  for (const name of SETTING_NAMES) {
    if (!given.has(name)) continue;
    const { deprecated, noEffect } = settingSpec(name);
    if (deprecated !== undefined) notices.push({ level: "warn", message: deprecated, fields: {} });
    if (noEffect !== undefined && !isDefault(name, values[name])) {
      notices.push({
        level: "warn",
        message: "setting has no effect",
        fields: { setting: name, variable: environmentVariableOf(name), reason: noEffect },
      });
    }
  }
}

/**
 * Converts a program's number, which is milliseconds or revisions, to the flag's text, where a bare
 * number is hours. A small number is rejected because it was probably meant as hours.
 * @throws ValueError
 */
export function retentionText(retention: number, mode: unknown): string {
  if (!Number.isSafeInteger(retention) || retention < 0) throw new ValueError("must be a whole number that is not negative");
  if (mode === "revision" || retention === 0) return String(retention);
  if (retention < 1000) throw new ValueError(`a number is milliseconds and must be at least 1000; for hours, write "${retention}h"`);
  return `${retention}ms`;
}
