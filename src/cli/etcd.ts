/** The server as a process: `holdfast [flags]`. */

import { readFileSync } from "node:fs";
import { flushCompileCache } from "node:module";
import { systemClock } from "../base/system/clock.ts";
import { installedFile } from "../base/system/installed.ts";
import { trustPoolSize } from "../base/system/read-slots.ts";
import { tuneCollections } from "./gc-tuning.ts";
import { fitHeap } from "./heap-size.ts";
import { createLogger } from "./log.ts";
import { LogOutputs } from "./log-outputs.ts";
import { ownerText } from "./owner-text.ts";
import { type Exit, type ProcessIo, runCli, type StopSignal } from "./run.ts";
import { notifySystemd } from "./systemd/notify.ts";
import { userText } from "./user-text.ts";
import { versionText } from "./version.ts";

/** The source location of each log message, recorded by the build. */
const LOG_CALLERS = installedFile("dist/cli/log-callers.json");
const callers = LOG_CALLERS === undefined ? {} : (JSON.parse(Buffer.from(LOG_CALLERS).toString()) as Readonly<Record<string, string>>);
function callerOf(message: string): string {
  return callers[message] ?? "cli/etcd.ts";
}

const outputs = new LogOutputs();

const io: ProcessIo = {
  environment: process.env,
  clock: systemClock(),
  pid: process.pid,
  isTerminal: process.stdout.isTTY && process.stderr.isTTY,
  get versionText() {
    return versionText();
  },
  stdout: (text) => void process.stdout.write(text),
  stderr: (text) => outputs.open("stderr").write(text),
  callerOf,
  ownerText,
  logStream: (output, rotation) => outputs.open(output, rotation),
  onLogResumed(handler) {
    outputs.onResumed = handler;
  },
  fitHeap,
  readFile: (path) => userText(readFileSync(path)),
  onSignal(handler) {
    for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => handler(signal));
  },
  notifySystemd,
  end,
};

function end(ending: Exit): void {
  outputs.flushBeforeExit();
  if ("status" in ending) process.exit(ending.status);
  dieBy(ending.signal);
}

function dieBy(signal: StopSignal): void {
  // The kernel does not let the first process of a container die by a signal that it handles by
  // default.
  if (process.pid === 1) process.exit(0);
  // For the modules that were loaded on demand, such as the router of the health probes.
  flushCompileCache();
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
}

// After a bug the process state cannot be trusted, so exit immediately. Acknowledged writes are in
// the WAL.
process.on("uncaughtException", (error) => {
  const log = createLogger({ level: "error", format: "json", streams: [{ write: io.stderr }], wallMs: io.clock.wallMs, callerOf });
  log.fatal({ error }, "unexpected error; exiting");
  end({ status: 1 });
});

for (const stream of [process.stdout, process.stderr]) {
  stream.on("error", () => undefined); // As for the logs.
}

let serves: () => void = () => undefined;
/**
 * Resolves when the server that this process runs serves its clients, or the proxy is loaded. For
 * `holdfast.ts`, which loads this file later. @public
 */
export const serving = new Promise<void>((resolve) => {
  serves = resolve;
});

trustPoolSize();
void serving.then(tuneCollections);
void main(process.argv.slice(2));

async function main(words: readonly string[]): Promise<void> {
  if (words[0] === "gateway" || words[0] === "grpc-proxy") {
    const { runProxy } = await import("./proxy/tool.ts");
    serves();
    end(await runProxy(words, io));
    return;
  }
  if (words[0] === "cluster") {
    (await import("./cluster.ts")).runCluster(words.slice(1), process.argv[1] as string);
    return;
  }
  if (words[0] === "join") {
    const { runJoin } = await import("./join/command.ts");
    const ending = await runJoin(words.slice(1), io, (server) => server.ready.then(serves, () => undefined));
    end(ending);
    return;
  }
  const { startEtcd } = await import("../embed/start-etcd.ts");
  const start: typeof startEtcd = async (...parts) => {
    const server = await startEtcd(...parts);
    server.ready.then(serves, () => undefined);
    return server;
  };
  end(await runCli(words, io, { startEtcd: start }));
}
