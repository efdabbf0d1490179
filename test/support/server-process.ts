/**
 * Members as real processes: holdfast's or another program that takes etcd's flags. Used by the
 * benchmarks and by the chaos scenarios. What a member prints goes into a file; nothing is read
 * from pipes, so that a stopped reader never stops a member.
 */
import { readFileSync } from "node:fs";
import { basename, resolve } from "node:path";
import { Program } from "./program.ts";
import { post } from "./requests.ts";
import { eventually } from "./waiting.ts";

/** How to run a member: the program and its first arguments. */
export interface ServerKind {
  readonly name: string;
  readonly command: readonly [string, ...string[]];
}

/** holdfast's built command, whose runtime gets `nodeFlags`, or an executable of the release. */
export function holdfastKind(script: string, nodeFlags: readonly string[] = []): ServerKind {
  const isExecutable = basename(script).startsWith("holdfast-linux-");
  return { name: "holdfast", command: isExecutable ? [resolve(script)] : [process.execPath, ...nodeFlags, script] };
}

export function etcdKind(binary: string): ServerKind {
  return { name: "etcd", command: [binary] };
}

export interface MemberSpec {
  readonly name: string;
  /** Where clients are served, and what is advertised to them. */
  readonly clientUrl: string;
  /** What the member advertises to its peers. */
  readonly peerUrl: string;
  /** Where it listens for peers, when a proxy stands between. */
  readonly peerListenUrl?: string;
  readonly dataDir: string;
}

export interface ClusterSpec {
  readonly token: string;
  readonly initialCluster: string;
  readonly state: "new" | "existing";
}

/** The flags that every member needs. */
export function memberFlags(member: MemberSpec, cluster: ClusterSpec): string[] {
  return [
    ...["--name", member.name, "--data-dir", member.dataDir],
    ...["--listen-client-urls", member.clientUrl, "--advertise-client-urls", member.clientUrl],
    ...["--listen-peer-urls", member.peerListenUrl ?? member.peerUrl, "--initial-advertise-peer-urls", member.peerUrl],
    ...["--initial-cluster", cluster.initialCluster, "--initial-cluster-token", cluster.token],
    ...["--initial-cluster-state", cluster.state],
  ];
}

export class ServerProcess extends Program {
  constructor(kind: ServerKind, flags: readonly string[], logFile: string, env: NodeJS.ProcessEnv = process.env) {
    super([...kind.command, ...flags], { logFile, env });
  }
}

/**
 * Processor time of a process so far, in milliseconds, user and system together; 0 if it is gone or
 * the system does not tell.
 */
export function processorMs(pid: number): number {
  return spentMs(`/proc/${pid}/stat`);
}

/** The same for one thread. That of a process's main program has the number of the process. */
export function threadMs(pid: number, thread: number): number {
  return spentMs(`/proc/${pid}/task/${thread}/stat`);
}

function spentMs(file: string): number {
  try {
    const stat = readFileSync(file, "latin1");
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    // Fields 14 and 15 of the line, in hundredths of a second.
    return (Number(fields[11]) + Number(fields[12])) * 10;
  } catch {
    return 0;
  }
}

/** Resident memory of a process in bytes; 0 if it is gone or the system does not tell. */
export function residentBytes(pid: number, part: "VmRSS" | "VmHWM" | "RssAnon" | "RssFile" = "VmRSS"): number {
  try {
    const kilobytes = new RegExp(`^${part}:\\s+(\\d+) kB$`, "m").exec(readFileSync(`/proc/${pid}/status`, "latin1"))?.[1];
    return Number(kilobytes ?? 0) * 1024;
  } catch {
    return 0;
  }
}

/**
 * The peak of resident memory, less the mapped program files. The kernel drops those before it ends
 * a process for exceeding its limit.
 */
export function peakAnonymousBytes(pid: number): number {
  return residentBytes(pid, "VmHWM") - residentBytes(pid, "RssFile");
}

/**
 * One POST with a JSON body, on a connection of its own. Rejects when there is no whole answer
 * within the deadline.
 */
export function postJson(url: string, path: string, body: unknown, deadlineMs = 10_000): Promise<{ status: number; text: string }> {
  return new Promise((resolve, reject) => {
    const call = post(`${url}${path}`, (answer) => {
      const parts: Buffer[] = [];
      answer.on("data", (part: Buffer) => parts.push(part));
      answer.on("end", () => resolve({ status: answer.statusCode ?? 0, text: Buffer.concat(parts).toString("utf8") }));
      answer.on("error", reject);
    });
    const timer = setTimeout(() => call.destroy(new Error(`no answer within ${deadlineMs} ms`)), deadlineMs);
    call.on("error", reject);
    call.on("close", () => clearTimeout(timer));
    call.end(JSON.stringify(body));
  });
}

/** Waits until the member answers a linearizable read. */
export async function untilServing(server: ServerProcess, clientUrl: string, deadlineMs = 30_000): Promise<void> {
  await eventually(
    `${clientUrl} serves`,
    async () => {
      if (server.ending !== undefined) return "ended";
      return (await postJson(clientUrl, "/v3/kv/range", { key: "AA==" }, 2000)).status === 200;
    },
    deadlineMs,
  );
  if (server.ending !== undefined) throw new Error(`the member ended at start:\n${server.output().slice(-2000)}`);
}
