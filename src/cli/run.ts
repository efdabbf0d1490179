/**
 * Runs the server command, from parsing its arguments to its exit. All dependencies are injected.
 */

import { isDeepStrictEqual } from "node:util";
import { pause, settlesWithin } from "../base/async/waiting.ts";
import type { Clock } from "../base/clock.ts";
import { EtcdError } from "../base/errors.ts";
import { optionsVariable } from "../base/system/node-options.ts";
import { shownWords } from "../base/text/redaction.ts";
import { SYSTEM_TEXTS, systemText } from "../base/text/system-errors.ts";
import {
  ADVERTISE_REQUIRED,
  ConfigError,
  type ConfigProblem,
  type EtcdConfig,
  environmentVariableOf,
  isSafetySetting,
  keyOf,
  type LogRotation,
  parseConfigFile,
  type ResolvedConfig,
  resolveConfig,
  type SettingName,
  toConfig,
  withEtcdAdvertiseDefaults,
} from "../config/index.ts";
import { parseCommandLine, readEnvironment, UsageError } from "./flags.ts";
import { helpText } from "./help.ts";
import { createLogger, type ProcessLogger } from "./log.ts";
import { withOwnProcessDefaults } from "./own-process.ts";
import { JOURNAL_SOCKET } from "./systemd/journal.ts";
import { ServiceManager } from "./systemd/service-manager.ts";
import { banner, terminalStream } from "./terminal.ts";

export type StopSignal = "SIGINT" | "SIGTERM";

/**
 * How the process ends: by a status, or by the signal that it was stopped with (so that a shell
 * sees 130 or 143).
 */
export type Exit = { readonly status: number } | { readonly signal: StopSignal };

/** The server command's interface to its process. */
export interface ProcessIo {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly clock: Clock;
  readonly pid: number;
  /** Both stdout and stderr are a terminal. */
  readonly isTerminal?: boolean | undefined;
  /** Four lines for `--version`. */
  readonly versionText: string;
  stdout(text: string): void;
  stderr(text: string): void;
  /** The source location of a log message. If undefined, lines have no caller. */
  readonly callerOf?: ((message: string) => string) | undefined;
  /** For a permission error: describes the owner of the path and the current user. */
  readonly ownerText?: ((path: string) => string) | undefined;
  /**
   * Opens where logs go: "stderr", "stdout", "systemd/journal" or the path of a file. Throws the
   * system's error.
   */
  logStream(output: string, rotation: LogRotation | undefined): { write(text: string): void };
  /** Calls `handler` when a log output takes lines again after it has dropped some. */
  onLogResumed?(handler: (dropped: number) => void): void;
  /** May start the process again with another heap. Returns Node's option for one if it cannot. */
  fitHeap?(resolved: ResolvedConfig, configFile: string, config: EtcdConfig): string | undefined;
  /** Throws the system's error. */
  readFile(path: string): string;
  /** Calls `handler` for every SIGINT and SIGTERM from now on. */
  onSignal(handler: (signal: StopSignal) => void): void;
  /** Sends a state of this process to systemd's socket. Rejects with the reason. */
  notifySystemd(socket: string, state: string): Promise<void>;
  /** Exits immediately. */
  end(ending: Exit): void;
}

type SettingsIo = Pick<ProcessIo, "environment" | "versionText" | "stdout" | "readFile">;

/** Why a server ended by itself. */
export type Failure = Error & {
  /** "removed" when the member was removed from the cluster, which is no error of its own. */
  readonly failure?: string;
};

/** What a run needs of a started server. */
export interface RunningServer {
  /** Resolves when it serves clients. */
  readonly ready: Promise<void>;
  /** Resolves when it can no longer do its work. */
  readonly failed: Promise<Failure>;
  /** Where it listens for clients, with the ports really bound. */
  readonly clientUrls: readonly string[];
  readonly peerUrls: readonly string[];
  close(): Promise<void>;
}

export interface RunParts {
  /** The command is `holdfast join`, which has taken its own arguments. */
  readonly joins?: boolean;
  startEtcd(
    config: EtcdConfig,
    options: {
      readonly lockTimeoutMs: number;
      readonly onSavingStore: (running: boolean) => void;
      readonly privateFiles: boolean;
      readonly ownsHeap: boolean;
      readonly waitsForSpace: boolean;
      readonly countsCrashes: boolean;
      onStatus(status: string): void;
      onWarning(): void;
    },
  ): Promise<RunningServer>;
}

/**
 * Ctrl-C reaches the process directly and again through a parent such as npm, possibly as another
 * signal. Signals within this time count as one.
 */
const SAME_REQUEST_MS = 500;
/**
 * The previous process may still be shutting down. This matches a typical supervisor's grace
 * period.
 */
const LOCK_TIMEOUT_MS = 30_000;
/** On top of the longest wait for requests that are under way. */
const CLOSE_GRACE_MS = 5000;
const REMOVED_TEXT = "the member has been permanently removed from the cluster";

/**
 * Runs until the server has ended. Never rejects because of what the user or the server did wrong.
 */
export async function runCli(words: readonly string[], io: ProcessIo, parts: RunParts): Promise<Exit> {
  const early = createLogger({
    level: "info",
    format: "json",
    streams: [{ write: (text) => io.stderr(text) }],
    wallMs: () => io.clock.wallMs(),
    callerOf: io.callerOf,
  });
  let settings: { config: EtcdConfig; resolved: ResolvedConfig };
  let log: ProcessLogger;
  const isLogShort = parts.joins !== true && isTrial(words, io);
  try {
    const read = readSettings(words, io, early);
    if ("status" in read) return read.status === 0 ? read : finalFailure(io);
    const config = withOwnProcessDefaults(read.config);
    const resolved = resolveConfig(config, { problems: read.problems });
    settings = { config, resolved };
    const option = io.fitHeap?.(resolved, configFileOf(parseCommandLine(words), io), config);
    log = isLogShort ? terminalLog(io) : openLog(resolved, io);
    const risk = option?.includes("semi-space") === true ? "exceed the memory limit" : "fill before the quota";
    if (option !== undefined) log.warn({ option }, `the JavaScript heap may ${risk}; add the option to ${optionsVariable()}`);
  } catch (error) {
    if (error instanceof UsageError) {
      io.stderr(`${error.message}\n`);
      return { status: 2 };
    }
    if (!ConfigError.is(error)) throw error;
    reportConfig(error, configFileOf(parseCommandLine(words), io), early);
    return error.problems.every(mayPass) ? { status: 1 } : finalFailure(io);
  }
  io.onLogResumed?.((dropped) => log.warn({ lines: dropped }, "dropped log lines because their output was full or failing"));
  log.info({ args: ["holdfast", ...shownWords(words)] }, "Running: ");
  return serve({ ...settings, isLogShort }, log, io, parts);
}

/**
 * Builds the configuration from flags, variables or a file. Returns an exit if there is nothing to
 * run.
 */
export function readSettings(
  words: readonly string[],
  io: SettingsIo,
  early: ProcessLogger,
): { config: EtcdConfig; problems: readonly ConfigProblem[] } | { status: number } {
  const line = parseCommandLine(words);
  if (line.help) {
    io.stdout(helpText());
    return { status: 0 };
  }
  if (line.positional !== undefined)
    throw new ConfigError([{ setting: line.positional, message: `${JSON.stringify(line.positional)} is not a valid flag` }]);
  if (line.version) {
    io.stdout(io.versionText);
    return { status: 0 };
  }
  // Other empty variables count as unset. These would leave the ports open.
  const empty = ["ETCD_CLUSTER_SECRET", "ETCD_CLUSTER_SECRET_FILE"].find((name) => io.environment[name] === "");
  if (empty !== undefined) throw new ConfigError([{ setting: "cluster-secret", message: `${empty} is empty; set it or remove it` }]);
  const file = configFileOf(line, io);
  return file === "" ? fromFlags(line, io, early) : fromFile(file, line, io, early);
}

function configFileOf({ configFile }: ReturnType<typeof parseCommandLine>, io: SettingsIo): string {
  return configFile === "" ? (io.environment.ETCD_CONFIG_FILE ?? "") : configFile;
}

function fromFile(
  path: string,
  line: ReturnType<typeof parseCommandLine>,
  io: SettingsIo,
  early: ProcessLogger,
): { config: EtcdConfig; problems: readonly ConfigProblem[] } {
  let text: string;
  try {
    text = io.readFile(path);
  } catch (error) {
    throw new ConfigError([{ setting: "config-file", message: systemText(error, path) }]);
  }
  const { config, unknownKeys, outdatedKeys, shortDurations } = parseConfigFile(text);
  checkIgnoredSettings(config, line.values, io);
  for (const { key, advice } of shortDurations) early.warn({ path, key, advice }, "duration in the configuration file has no unit");
  for (const { key, successor } of outdatedKeys)
    early.warn({ path, key, successor }, "key in the configuration file is outdated and was treated as its successor");
  for (const key of unknownKeys) early.warn({ path, key }, "ignored unknown key in the configuration file");
  early.info(
    { path },
    "loaded server configuration, other configuration command line flags and environment variables will be ignored if provided",
  );
  if (config.clusterSecret || config.clusterSecretFile) return { config, problems: [] };
  // The one exception, because ignoring a secret would leave the ports open.
  const clusterSecretFile = (line.values.get("cluster-secret-file") as string | undefined) ?? io.environment.ETCD_CLUSTER_SECRET_FILE;
  return { config: { ...config, clusterSecretFile, clusterSecret: io.environment.ETCD_CLUSTER_SECRET || undefined }, problems: [] };
}

/** @throws ConfigError if the file would override a flag or variable that protects the store */
function checkIgnoredSettings(file: EtcdConfig, flags: ReadonlyMap<SettingName, unknown>, io: SettingsIo): void {
  const problems = [...readEnvironment(io.environment, flags).values, ...flags].flatMap(([setting, value]) => {
    // The secret is read even beside a file.
    if (!isSafetySetting(setting) || setting.startsWith("cluster-secret") || isDeepStrictEqual(file[keyOf(setting)], value)) return [];
    const source = flags.has(setting) ? `--${setting}` : environmentVariableOf(setting);
    return { setting, message: `${source} has no effect with a configuration file; move it into the file, or remove it` };
  });
  if (problems.length > 0) throw new ConfigError(problems);
}

function fromFlags(
  line: ReturnType<typeof parseCommandLine>,
  io: SettingsIo,
  early: ProcessLogger,
): { config: EtcdConfig; problems: readonly ConfigProblem[] } | { status: number } {
  const version = io.environment.ETCD_VERSION;
  if (version !== undefined && version !== "")
    early.warn({ key: "ETCD_VERSION", value: version }, "cannot set special environment variable");
  const environment = readEnvironment(io.environment, line.values);
  const [conflict] = environment.conflicts;
  if (conflict !== undefined) {
    early.fatal(
      { "environment-variable": conflict },
      "conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))",
    );
    return { status: 1 };
  }
  if (environment.problems.length > 0) throw new ConfigError(environment.problems);
  for (const { variable, value } of environment.used) {
    early.info({ "variable-name": variable, "variable-value": value }, "recognized and used environment variable");
  }
  for (const variable of environment.unknown) early.warn({ "environment-variable": variable }, "unrecognized environment variable");
  for (const { variable, successor } of environment.outdated)
    early.warn({ "environment-variable": variable, successor }, "environment variable is outdated and was treated as its successor");
  for (const { flag, successor } of line.outdated)
    early.warn({ flag: `--${flag}`, successor }, "flag is outdated and was treated as its successor");

  const values = new Map<SettingName, unknown>([...environment.values, ...line.values]);
  const problems: ConfigProblem[] = [];
  if (values.has("listen-client-urls") && !values.has("advertise-client-urls")) {
    problems.push({ setting: "advertise-client-urls", message: ADVERTISE_REQUIRED });
  }
  return { config: withEtcdAdvertiseDefaults(toConfig(values)), problems };
}

function reportConfig(error: ConfigError, file: string, log: ProcessLogger): void {
  const fields = { error: error.message, ...(file === "" ? {} : { "config-file": file }) };
  // etcd finds these only when it starts, and logs them as fatal.
  if (error.problems.every((problem) => problem.stage === "start")) log.fatal(fields, "failed to start");
  else log.warn(fields, "failed to verify flags");
}

/**
 * A person tries the server, without any setting. A terminal alone does not show that: test
 * harnesses have one too, and so can a container, where the server is process 1.
 */
function isTrial(words: readonly string[], { isTerminal, pid, environment }: ProcessIo): boolean {
  if (isTerminal !== true || pid === 1 || words.length > 0 || environment.ETCD_CONFIG_FILE) return false;
  return readEnvironment(environment, new Map()).values.size === 0;
}

function terminalLog(io: ProcessIo): ProcessLogger {
  const stream = terminalStream((text) => io.stderr(text));
  return createLogger({ level: "warn", format: "json", streams: [stream], wallMs: () => io.clock.wallMs() });
}

function openLog(resolved: ResolvedConfig, io: ProcessIo): ProcessLogger {
  const streams = resolved.log.outputs.map((output) => {
    try {
      return io.logStream(output, resolved.log.rotation);
    } catch (error) {
      throw new ConfigError([{ setting: "log-outputs", message: sinkFailure(output, error) }]);
    }
  });
  return createLogger({ ...resolved.log, streams, wallMs: () => io.clock.wallMs(), callerOf: io.callerOf });
}

function sinkFailure(output: string, error: unknown): string {
  if (output !== "systemd/journal") return `open sink ${JSON.stringify(output)}: ${systemText(error, output)}`;
  const { code = "", message } = error as NodeJS.ErrnoException;
  return `can't find journal (dial unixgram ${JOURNAL_SOCKET}: connect: ${SYSTEM_TEXTS[code] ?? message})`;
}

/** EX_CONFIG, on which the unit stops restarting. Without systemd the status is 1, as in etcd. */
function finalFailure({ environment }: ProcessIo): Exit {
  return { status: environment.NOTIFY_SOCKET ? 78 : 1 };
}

/** A file may be mounted or renewed later. Any other problem needs a change of the settings. */
function mayPass({ setting, message }: ConfigProblem): boolean {
  return setting === "config-file" ? message.startsWith("open ") : setting.endsWith("-file") || setting === "log-outputs";
}

interface Run {
  readonly config: EtcdConfig;
  readonly resolved: ResolvedConfig;
  readonly isLogShort: boolean;
}

async function serve({ config, resolved, isLogShort }: Run, log: ProcessLogger, io: ProcessIo, parts: RunParts): Promise<Exit> {
  const manager = new ServiceManager({ ...io, log, notify: (socket, state) => io.notifySystemd(socket, state) });
  const onStatus = (status: string): void => {
    manager.starting(status);
    if (isLogShort) io.stderr(`${status}\n`);
  };
  let isSavingStore = false;
  const onSavingStore = (running: boolean): void => {
    isSavingStore = running;
  };
  let server: RunningServer;
  try {
    server = await parts.startEtcd(
      { ...config, logger: log },
      // Warnings are in the log already.
      {
        lockTimeoutMs: LOCK_TIMEOUT_MS,
        privateFiles: true,
        ownsHeap: true,
        waitsForSpace: true,
        countsCrashes: true,
        onSavingStore,
        onStatus,
        onWarning: () => undefined,
      },
    );
  } catch (error) {
    const { discovery } = resolved;
    const inDiscovery = EtcdError.is(error) && error.reason === "discovery";
    if (inDiscovery && discovery?.kind === "registry") {
      const fields = { "discovery-token": discovery.token, "discovery-endpoints": discovery.endpoints };
      log.warn({ ...fields, error: error.message }, "failed to bootstrap; discovery token was already used");
      log.warn({}, "do not reuse discovery token; generate a new one to bootstrap a cluster");
    } else log.fatal({ error: startText(error, io) }, inDiscovery ? "discovery failed" : "failed to start");
    const isPortTaken = (error as NodeJS.ErrnoException).code === "EADDRINUSE";
    return isPortTaken ? finalFailure(io) : { status: 1 };
  }
  // A start that fails later is reported by `failed`.
  void server.ready.then(
    () => {
      void manager.ready();
      if (io.isTerminal === true || io.environment.HOLDFAST_GREETING === "1") io.stdout(banner(server, resolved, isLogShort));
    },
    (error: unknown) => log.debug({ error }, "never became ready"),
  );
  const stopped = firstSignal(log, io);
  const first = await Promise.race([stopped, server.failed.then((error) => ({ error }))]);
  const told = manager.stopping();
  try {
    if ("error" in first) return await endAfterFailure(first.error, server, resolved, log, io);
    await closeWithin(server, resolved, log, io);
    return first;
  } finally {
    while (isSavingStore) {
      manager.starting("copying the deleted store from its open files");
      await pause(io.clock, 1000, undefined);
    }
    manager.close();
    await told;
  }
}

/**
 * Resolves with the first signal. A second one exits immediately, unless it is an echo of the
 * first.
 */
export function firstSignal(log: ProcessLogger, io: ProcessIo): Promise<{ signal: StopSignal }> {
  return new Promise((resolve) => {
    let first: { atMs: number } | undefined;
    io.onSignal((signal) => {
      const nowMs = io.clock.monotonicMs();
      if (first === undefined) {
        first = { atMs: nowMs };
        log.info({ signal: signal === "SIGINT" ? "interrupt" : "terminated" }, "received signal; shutting down");
        resolve({ signal });
      } else if (nowMs - first.atMs > SAME_REQUEST_MS) io.end({ signal });
    });
  });
}

async function endAfterFailure(
  error: Failure,
  server: RunningServer,
  resolved: ResolvedConfig,
  log: ProcessLogger,
  io: ProcessIo,
): Promise<Exit> {
  const removed = error.failure === "removed";
  if (removed) {
    log.warn({ error: REMOVED_TEXT }, "server error");
    log.warn({ "data-dir": resolved.server.dataDirectory }, "data-dir used by this member must be removed");
  } else log.fatal({ error }, "server failed");
  await closeWithin(server, resolved, log, io);
  return { status: removed ? 0 : 1 };
}

/** Waits for a graceful shutdown, with a deadline. Committed data is safe either way. */
async function closeWithin(server: RunningServer, resolved: ResolvedConfig, log: ProcessLogger, io: ProcessIo): Promise<void> {
  const requestTimeoutMs = 5000 + 2 * resolved.server.electionMs;
  const closed = server.close().catch((error: unknown) => log.error({ error }, "closing failed"));
  if (!(await settlesWithin(io.clock, requestTimeoutMs + CLOSE_GRACE_MS, closed)))
    log.warn({ "waited-ms": requestTimeoutMs + CLOSE_GRACE_MS }, "closing took too long; leaving");
}

/** What went wrong at the start, in one line and in etcd's words where it has some. */
function startText(error: unknown, { ownerText }: ProcessIo): string {
  const { code, syscall, address, port, path } = error as NodeJS.ErrnoException & { address?: string; port?: number };
  const reason = code === undefined ? undefined : SYSTEM_TEXTS[code];
  if (syscall === "listen" && reason !== undefined && address !== undefined) {
    const place = port === undefined ? `unix ${address}` : `tcp ${address.includes(":") ? `[${address}]` : address}:${port}`;
    return `listen ${place}: bind: ${reason}`;
  }
  if (!Error.isError(error)) return String(error);
  const text = EtcdError.is(error) || error.message !== "" ? error.message : error.name;
  const owner = (code === "EACCES" || code === "EPERM") && path !== undefined ? ownerText?.(path) : undefined;
  return `${text.replace(/\s*\n\s*/g, " ")}${owner === undefined ? "" : ` (${owner})`}`;
}
