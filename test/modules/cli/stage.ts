/** A process to run the command in, without a process. */

import { type Exit, type Failure, type ProcessIo, type RunningServer, runCli, type StopSignal } from "../../../src/cli/run.ts";
import type { EtcdConfig } from "../../../src/config/index.ts";
import { ManualClock } from "../../support/manual-clock.ts";

function deferred<Value>(): { promise: Promise<Value>; resolve: (value: Value) => void } {
  let resolve: (value: Value) => void = () => undefined;
  const promise = new Promise<Value>((settle) => {
    resolve = settle;
  });
  return { promise, resolve };
}

export class StubServer implements RunningServer {
  readonly clientUrls = ["http://127.0.0.1:2379"];
  readonly peerUrls = ["http://127.0.0.1:2380"];
  closes = 0;
  readonly ready: Promise<void>;
  readonly failed: Promise<Failure>;
  readonly becomeReady: () => void;
  readonly fail: (error: Failure) => void;
  /** Settled at once unless a test replaces it. */
  closing: Promise<void> = Promise.resolve();

  constructor() {
    const ready = deferred<void>();
    const failed = deferred<Failure>();
    this.ready = ready.promise;
    this.failed = failed.promise;
    this.becomeReady = () => ready.resolve();
    this.fail = failed.resolve;
  }

  close(): Promise<void> {
    this.closes += 1;
    return this.closing;
  }
}

export interface Stage {
  readonly ending: Promise<Exit>;
  readonly clock: ManualClock;
  readonly server: StubServer;
  /** What startEtcd was called with. */
  readonly started: readonly EtcdConfig[];
  readonly stdout: () => string;
  readonly stderr: () => string;
  /** The log lines on stderr, parsed. */
  readonly log: () => Record<string, unknown>[];
  readonly files: Map<string, string>;
  readonly ended: readonly Exit[];
  /** What systemd was told, behind the socket's name. */
  readonly told: readonly string[];
  signal(signal: StopSignal): void;
  /** Until the run waits for a signal. */
  readonly listening: Promise<void>;
}

export interface StageOptions {
  readonly environment?: Record<string, string>;
  readonly isTerminal?: boolean;
  readonly pid?: number;
  readonly files?: Record<string, string>;
  readonly whileStarting?: (onStatus: (status: string) => void, clock: Stage["clock"]) => void;
  readonly startFails?: unknown;
  /** What runs instead of the server's command. */
  readonly run?: (words: readonly string[], io: ProcessIo) => Promise<Exit>;
}

export function perform(words: readonly string[], options: StageOptions = {}): Stage {
  const clock = new ManualClock({ wallMs: Date.UTC(2026, 0, 2, 3, 4, 5, 123) });
  const server = new StubServer();
  const started: EtcdConfig[] = [];
  const files = new Map(Object.entries(options.files ?? {}));
  const ended: Exit[] = [];
  const told: string[] = [];
  let stdout = "";
  let stderr = "";
  let handler: ((signal: StopSignal) => void) | undefined;
  const listening = deferred<void>();
  const io: ProcessIo = {
    environment: options.environment ?? {},
    clock,
    pid: options.pid ?? 42,
    isTerminal: options.isTerminal,
    versionText: "etcd Version: 3.7.5\n",
    ownerText: (path) => `${path} is not yours`,
    stdout: (text) => {
      stdout += text;
    },
    stderr: (text) => {
      stderr += text;
    },
    logStream(output) {
      if (output === "stderr") return { write: io.stderr };
      if (output === "stdout") return { write: io.stdout };
      if (output.startsWith("/nowhere/")) throw Object.assign(new Error("ENOENT"), { code: "ENOENT" });
      return { write: (text) => void files.set(output, (files.get(output) ?? "") + text) };
    },
    readFile(path) {
      const text = files.get(path);
      if (text === undefined) throw Object.assign(new Error("ENOENT"), { code: "ENOENT" });
      return text;
    },
    onSignal: (listener) => {
      handler = listener;
      listening.resolve();
    },
    notifySystemd: async (socket, state) => {
      if (socket.startsWith("/nowhere/")) throw new Error("connect /nowhere/notify: ENOENT");
      told.push(`${socket} ${state}`);
    },
    end: (ending) => void ended.push(ending),
  };
  const startEtcd = async (config: EtcdConfig, { onStatus }: { onStatus(status: string): void }): Promise<RunningServer> => {
    started.push(config);
    options.whileStarting?.(onStatus, clock);
    if (options.startFails !== undefined) throw options.startFails;
    return server;
  };
  const ending = options.run?.(words, io) ?? runCli(words, io, { startEtcd });
  return {
    ending,
    clock,
    server,
    started,
    stdout: () => stdout,
    stderr: () => stderr,
    log: () => stderr.split("\n").flatMap((line) => (line.startsWith("{") ? [JSON.parse(line) as Record<string, unknown>] : [])),
    files,
    ended,
    told,
    signal: (signal) => handler?.(signal),
    listening: listening.promise,
  };
}
