/**
 * `holdfast cluster [--size 1|3|5|7] [--fresh] [flags for every member]`: runs a local cluster with
 * one process per member and merges their logs. Ctrl-C shuts all members down gracefully, and a
 * second Ctrl-C kills them.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { resolve, sep } from "node:path";
import { createInterface } from "node:readline";
import { styleText } from "node:util";
import { installedFile } from "../base/system/installed.ts";
import { systemText } from "../base/text/system-errors.ts";
import { type Cluster, type ClusterMember, parseClusterFile } from "./cluster-file.ts";

/** Read from the working directory, with the package's own file as the fallback. */
const CONFIG = "cluster.config.json";
/** Client ports of the members of a cluster of another size; the peer port is the next one. */
const PORTS = [2379, 22_379, 32_379, 42_379, 52_379, 62_379, 12_379];
const SIZES = [1, 3, 5, 7];
/** One Ctrl-C arrives from the terminal and again from each parent process. */
const SAME_REQUEST_MS = 500;
const COLOURS = ["cyan", "yellow", "magenta", "green", "blue", "red", "white"] as const;
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
const USAGE = `Usage: holdfast cluster [--size 1|3|5|7] [--fresh] [flags]

Starts the local cluster that ${CONFIG} describes, for development.

  --size N   Start N members instead, with data directories of their own.
  --fresh    Delete the members' data first.

The members run with --autopilot. All other flags are passed to each member. See holdfast --help.
`;

interface Wanted {
  readonly size: number | undefined;
  readonly fresh: boolean;
  readonly flags: readonly string[];
}

/** `server` is the member's program. Sets the exit status when the last member has exited. */
export function runCluster(words: readonly string[], server: string): void {
  if (words.some((word) => /^--?(h|help)$/.test(word))) {
    process.stdout.write(USAGE);
    return;
  }
  let wanted: Wanted;
  let cluster: Cluster;
  try {
    wanted = readWords(words);
    cluster = readCluster(wanted.size);
    if (wanted.fresh) for (const { dataDir } of cluster.members) wipe(dataDir);
  } catch (error) {
    say(Error.isError(error) ? error.message : String(error));
    process.exitCode = 2;
    return;
  }
  new RunningCluster(cluster, wanted.flags, server);
}

class RunningCluster {
  readonly #cluster: Cluster;
  readonly #running = new Map<string, ChildProcess>();
  readonly #ready = new Set<string>();
  readonly #width: number;
  readonly #stop = (): void => this.#onStop();
  #stoppingSinceMs: number | undefined;
  #failed = false;

  constructor(cluster: Cluster, flags: readonly string[], server: string) {
    this.#cluster = cluster;
    this.#width = Math.max(...cluster.members.map(({ name }) => name.length));
    for (const signal of SIGNALS) process.on(signal, this.#stop);
    for (const [at, member] of cluster.members.entries()) this.#start(member, at, flags, server);
  }

  #start(member: ClusterMember, at: number, more: readonly string[], server: string): void {
    const { token, members } = this.#cluster;
    const flags = [
      ...["--name", member.name, "--data-dir", resolve(member.dataDir)],
      ...["--listen-client-urls", member.clientUrl, "--advertise-client-urls", member.clientUrl],
      ...["--listen-peer-urls", member.peerUrl, "--initial-advertise-peer-urls", member.peerUrl],
      ...["--initial-cluster", members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",")],
      ...["--initial-cluster-token", token, "--initial-cluster-state", "new"],
      // A setting cannot be given both as a flag and as a variable.
      ...(process.env.ETCD_AUTOPILOT === undefined ? ["--autopilot"] : []),
    ];
    const child = spawn(process.execPath, [server, ...flags, ...more], { stdio: ["ignore", "pipe", "pipe"] });
    this.#running.set(member.name, child);
    const label = `${member.name.padEnd(this.#width)} |`;
    const prefix = `${styleText(COLOURS[at % COLOURS.length] ?? "white", label)} `;
    for (const stream of [child.stdout, child.stderr]) {
      createInterface({ input: stream, crlfDelay: Number.POSITIVE_INFINITY }).on("line", (line) => {
        process.stdout.write(`${prefix}${line}\n`);
        if (line.includes('"ready to serve client requests"')) this.#onReady(member.name);
      });
    }
    child.on("error", (error) => this.#onEnd(member.name, error.message, false));
    // Unlike "exit", "close" fires after all output has been read.
    child.on("close", (code, signal) => {
      const clean = code === 0 || signal === "SIGTERM" || signal === "SIGINT";
      this.#onEnd(member.name, signal ?? `status ${code}`, clean);
    });
  }

  #onReady(name: string): void {
    const { members } = this.#cluster;
    this.#ready.add(name);
    if (this.#ready.size !== members.length) return;
    const urls = members.map(({ clientUrl }) => clientUrl);
    say(`all ${members.length} members are ready: ${urls.join(", ")}`);
    say(`try: curl ${urls[0]}/v3/cluster/member/list -d '{}'`);
    say("Ctrl-C stops them");
  }

  #onEnd(name: string, how: string, clean: boolean): void {
    if (!this.#running.delete(name)) return;
    const asked = this.#stoppingSinceMs !== undefined;
    if (!asked || !clean) {
      say(`member ${name} ${asked ? "did not end cleanly" : "has ended"}: ${how}`);
      this.#failed = true;
    }
    if (this.#running.size > 0) return;
    say(asked ? "stopped" : "no member is left");
    process.exitCode = this.#failed ? 1 : 0;
    for (const signal of SIGNALS) process.removeListener(signal, this.#stop);
  }

  #onStop(): void {
    const nowMs = performance.now();
    if (this.#stoppingSinceMs !== undefined && nowMs - this.#stoppingSinceMs < SAME_REQUEST_MS) return;
    const again = this.#stoppingSinceMs !== undefined;
    this.#stoppingSinceMs ??= nowMs;
    say(again ? "killing the remaining members" : "stopping all members (Ctrl-C again kills them)");
    for (const child of this.#running.values()) child.kill(again ? "SIGKILL" : "SIGTERM");
  }
}

function readWords(words: readonly string[]): Wanted {
  const flags: string[] = [];
  let size: number | undefined;
  let fresh = false;
  for (let at = 0; at < words.length; at += 1) {
    const word = words[at] as string;
    if (word === "--fresh") fresh = true;
    else if (word === "--size" || word.startsWith("--size=")) {
      if (word === "--size") at += 1;
      size = Number(word === "--size" ? words[at] : word.slice("--size=".length));
      if (!SIZES.includes(size)) throw new Error(`--size must be one of ${SIZES.join(", ")}`);
    } else flags.push(word);
  }
  return { size, fresh, flags };
}

/**
 * The configured cluster, or one of another size with directories of its own: members of one
 * cluster cannot be in another.
 */
function readCluster(size: number | undefined): Cluster {
  const { token, members } = parseClusterFile(readConfig(), resolve(CONFIG));
  if (size === undefined || size === members.length) return { token, members };
  return {
    token: `${token}-${size}`,
    members: PORTS.slice(0, size).map((port, at) => ({
      name: `n${at + 1}`,
      clientUrl: `http://127.0.0.1:${port}`,
      peerUrl: `http://127.0.0.1:${port + 1}`,
      dataDir: `.holdfast/cluster-${size}/n${at + 1}`,
    })),
  };
}

function readConfig(): Uint8Array {
  try {
    return existsSync(CONFIG) ? readFileSync(CONFIG) : (installedFile(CONFIG) as Uint8Array);
  } catch (cause) {
    throw new Error(systemText(cause, resolve(CONFIG)), { cause });
  }
}

function wipe(dataDir: string): void {
  const path = resolve(dataDir);
  if (!path.startsWith(process.cwd() + sep)) throw new Error(`--fresh does not delete paths outside the working directory: ${path}`);
  rmSync(path, { recursive: true, force: true });
}

function say(text: string): void {
  process.stderr.write(`cluster: ${text}\n`);
}
