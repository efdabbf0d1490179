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
      // Every core has a run of its own: threads that collect garbage side by side would only wait
      // for each other. And most code of a member runs too seldom to be optimised soon.
      execArgv: [...process.execArgv, "--max-semi-space-size=64", "--single-threaded-gc", "--always-sparkplug"],
      stdio: ["ignore", "inherit", "inherit", "ipc"],
      serialization: "json",
    });
    this.#all.add(child);
    return child;
  }
}
