/**
 * Processes that work on tasks side by side. One that does not answer in time is ended and
 * replaced.
 */
import { type ChildProcess, fork } from "node:child_process";
import { extname } from "node:path";
import { fileURLToPath } from "node:url";
import type { Task, TaskResult } from "./worker.ts";

/**
 * As this file is: compiled, or TypeScript with a loader, which is then among the arguments of this
 * process.
 */
const WORKER = fileURLToPath(new URL(`./worker${extname(import.meta.url)}`, import.meta.url));

/** Less inlining is not among them: it speeds up the first twenty seeds, and slows the rest. */
const V8_FLAGS = [
  // Every core has its own run, so parallel collector threads would only wait for each other.
  "--single-threaded-gc",
  // A run leaves almost nothing behind, after which V8 would shrink the heap and collect more often.
  "--min-semi-space-size=64",
  "--max-semi-space-size=64",
  "--initial-old-space-size=512",
  // Most code of a member runs too seldom to be optimized soon, and some only in a few seeds.
  "--always-sparkplug",
  "--no-flush-bytecode",
];

type Crashed = Extract<TaskResult, { kind: "crashed" }>;

export class Pool<Input extends object = Task, Output = TaskResult> {
  readonly #timeoutMs: number;
  readonly #execPath: string;
  readonly #worker: string;
  readonly #idle: ChildProcess[] = [];
  readonly #all = new Set<ChildProcess>();

  /**
   * `execPath`: another Node than this one. `worker`: worker.ts as somebody else has compiled it.
   */
  constructor(options: { readonly timeoutMs: number; readonly execPath?: string | undefined; readonly worker?: string | undefined }) {
    this.#timeoutMs = options.timeoutMs;
    this.#execPath = options.execPath ?? process.execPath;
    this.#worker = options.worker ?? WORKER;
  }

  /** The caller sees to it that no more are under way than there are cores. */
  perform(task: Input, timeoutMs = this.#timeoutMs): Promise<Output | Crashed> {
    const child = this.#idle.pop() ?? this.#spawn();
    return new Promise((resolve) => {
      const settle = (result: Output | Crashed, isUsable: boolean): void => {
        clearTimeout(timer);
        child.removeAllListeners("message");
        child.removeAllListeners("exit");
        if (isUsable) this.#idle.push(child);
        else {
          this.#all.delete(child);
          child.kill("SIGKILL");
        }
        resolve(result);
      };
      const timer = setTimeout(() => settle({ kind: "crashed", message: `no result after ${timeoutMs} ms: ended` }, false), timeoutMs);
      child.on("message", (result) => settle(result as Output, true));
      child.on("exit", (code, signal) => settle({ kind: "crashed", message: `the worker ended (${signal ?? code})` }, false));
      child.send(task);
    });
  }

  close(): void {
    for (const child of this.#all) child.kill("SIGKILL");
    this.#all.clear();
  }

  #spawn(): ChildProcess {
    const child = fork(this.#worker, {
      execPath: this.#execPath,
      execArgv: [...process.execArgv, ...V8_FLAGS],
      stdio: ["ignore", "inherit", "inherit", "ipc"],
      serialization: "json",
    });
    this.#all.add(child);
    return child;
  }
}
