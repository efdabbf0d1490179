/**
 * Ends a child process with its descendants, because a shell script does not pass SIGTERM on. A
 * process group would be simpler, but Node creates one only in a new session, without the terminal.
 */
import type { ChildProcess } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";

const GRACE_MS = 5000;
const POLL_MS = 100;

/** Sends SIGTERM, and SIGKILL to the processes that outlast the grace period. */
export async function terminate(child: ChildProcess): Promise<void> {
  const deadline = performance.now() + GRACE_MS;
  let pids = running(child, []);
  send(pids, "SIGTERM");
  while (pids.length > 0 && performance.now() < deadline) {
    await setTimeout(POLL_MS);
    pids = running(child, pids);
  }
  send(pids, "SIGKILL");
}

/** The child, `known` and their descendants. Parents come first, so a script starts no next step. */
function running(child: ChildProcess, known: readonly number[]): number[] {
  const parents = parentPids();
  const own = child.pid !== undefined && (child.exitCode ?? child.signalCode) === null ? [child.pid] : [];
  const found = new Set([...own, ...known.filter((pid) => parents.has(pid))]);
  for (const one of found) for (const [pid, parent] of parents) if (parent === one) found.add(pid);
  return [...found];
}

/** The parent of each process that is no zombie. Empty without Linux's `/proc`. */
function parentPids(): Map<number, number> {
  const parents = new Map<number, number>();
  for (const name of attempt(() => readdirSync("/proc")) ?? []) {
    const stat = /^\d+$/.test(name) ? attempt(() => readFileSync(`/proc/${name}/stat`, "latin1")) : undefined;
    // The state and the parent follow the program's name, which can contain any character.
    const parent = stat?.match(/^.*\) [^Z] (\d+) [^)]*$/s)?.[1];
    if (parent !== undefined) parents.set(Number(name), Number(parent));
  }
  return parents;
}

function send(pids: readonly number[], signal: NodeJS.Signals): void {
  for (const pid of pids) attempt(() => process.kill(pid, signal));
}

/** A process may have ended meanwhile, or belong to another user. */
function attempt<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
