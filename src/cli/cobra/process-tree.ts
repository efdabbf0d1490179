/**
 * Ends a child process with its descendants, because a shell script does not pass SIGTERM on. A
 * process group would be simpler, but Node creates one only in a new session, without the terminal.
 */
import { type ChildProcess, execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";

const GRACE_MS = 5000;
/** A process outlasts SIGKILL while it waits for a disk, or if it belongs to another user. */
const KILL_MS = 1000;
const POLL_MS = 100;
/** For `ps` and `taskkill`. */
const HELPER = { timeout: 2000, stdio: "pipe", encoding: "latin1", windowsHide: true } as const;

export class ProcessTree {
  readonly #child: ChildProcess;
  readonly #marks: readonly string[];
  #known: readonly number[] = [];
  #killAtMs = Number.POSITIVE_INFINITY;

  /**
   * @param variables in the child's environment, and together in no unrelated one. They identify
   * the descendants whose parent has exited.
   */
  constructor(child: ChildProcess, variables: Readonly<Record<string, string>>) {
    this.#child = child;
    this.#marks = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
  }

  /** Sends SIGTERM, and waits for all processes. Those that outlast a grace period get SIGKILL. */
  async terminate(): Promise<void> {
    this.#send("SIGTERM");
    while (this.#running().length > 0 && performance.now() < this.#killAtMs) await setTimeout(POLL_MS);
    // Repeatedly, because a process may have forked since the last look.
    for (const endMs = performance.now() + KILL_MS; this.kill().length > 0 && performance.now() < endMs;) await setTimeout(POLL_MS);
  }

  startGracePeriod(): void {
    this.#killAtMs = Math.min(this.#killAtMs, performance.now() + GRACE_MS);
  }

  /** Returns the processes that were still running. */
  kill(): readonly number[] {
    return this.#send("SIGKILL");
  }

  #send(signal: NodeJS.Signals): readonly number[] {
    const pids = this.#running();
    for (const pid of pids) {
      if (process.platform === "win32") attempt(() => killWindowsTree(pid));
      attempt(() => process.kill(pid, signal));
    }
    return pids;
  }

  /** Parents come first, so a script starts no next step. */
  #running(): readonly number[] {
    const { pid, exitCode, signalCode } = this.#child;
    const parents = process.platform === "linux" ? parentsInProc() : process.platform === "win32" ? new Map() : parentsByPs();
    const own = pid !== undefined && (exitCode ?? signalCode) === null ? [pid] : [];
    const related = new Set([...own, ...[...parents.keys()].filter((one) => this.#known.includes(one) || this.#isMarked(one))]);
    const found = new Set([...related].filter((one) => !related.has(parents.get(one))));
    for (const one of found) for (const [other, parent] of parents) if (parent === one) found.add(other);
    this.#known = [...found];
    return this.#known;
  }

  #isMarked(pid: number): boolean {
    if (this.#marks.length === 0 || pid === process.pid) return false;
    const environment = attempt(() => readFileSync(`/proc/${pid}/environ`, "utf8").split("\0")) ?? [];
    return this.#marks.every((mark) => environment.includes(mark));
  }
}

/** The parent of each process that is no zombie. */
function parentsInProc(): Map<number, number> {
  const parents = new Map<number, number>();
  for (const name of attempt(() => readdirSync("/proc")) ?? []) {
    const stat = /^\d+$/.test(name) ? attempt(() => readFileSync(`/proc/${name}/stat`, "latin1")) : undefined;
    // The state and the parent follow the program's name, which can contain any character.
    const parent = stat?.match(/^.*\) [^Z] (\d+) [^)]*$/s)?.[1];
    if (parent !== undefined) parents.set(Number(name), Number(parent));
  }
  return parents;
}

/** The same on macOS and the BSDs. */
function parentsByPs(): Map<number, number> {
  const table = attempt(() => execFileSync("/bin/ps", ["-A", "-o", "pid=", "-o", "ppid=", "-o", "stat="], HELPER)) ?? "";
  return new Map(table.matchAll(/^ *(\d+) +(\d+) +[^Z ]/gm).map(([, pid, parent]) => [Number(pid), Number(parent)]));
}

/** Windows has no signal that lets a process clean up. */
function killWindowsTree(pid: number): void {
  execFileSync(join(process.env.SystemRoot ?? "C:\\Windows", "System32", "taskkill.exe"), ["/pid", String(pid), "/t", "/f"], HELPER);
}

/** A process may have ended meanwhile, or belong to another user. */
function attempt<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
