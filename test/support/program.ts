/** Launches a child process for a test: a member, a command-line tool or an application. */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, fstatSync, openSync, readFileSync } from "node:fs";
import { eventually } from "./waiting.ts";

export interface ProgramOptions {
  readonly cwd?: string;
  readonly env?: NodeJS.ProcessEnv;
  /** Keeps stdin open for `type` and `endInput`. */
  readonly interactive?: boolean;
  /**
   * Appends the output to this file instead of `stdout` and `stderr`. Unlike a pipe, a file never
   * blocks the program while the test is busy.
   */
  readonly logFile?: string;
}

export interface Ending {
  /** Negative if the program could not be started. */
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

const running = new Set<Program>();
process.on("exit", () => {
  for (const program of running) program.signal("SIGKILL");
});

export class Program {
  stdout = "";
  stderr = "";
  /** Undefined while the program runs. */
  ending: Ending | undefined;
  /** Resolves when the program has exited and its output is complete. */
  readonly ended: Promise<Ending>;
  readonly #child: ChildProcess;
  readonly #logFile: string | undefined;
  readonly #logOffset: number;

  constructor([file = "", ...args]: readonly string[], { cwd, env, interactive = false, logFile }: ProgramOptions = {}) {
    const out = logFile === undefined ? "pipe" : openSync(logFile, "a");
    this.#logFile = logFile;
    this.#logOffset = out === "pipe" ? 0 : fstatSync(out).size;
    this.#child = spawn(file, args, { cwd, env, stdio: [interactive ? "pipe" : "ignore", out, out] });
    if (out !== "pipe") closeSync(out);
    for (const stream of ["stdout", "stderr"] as const) {
      this.#child[stream]?.setEncoding("utf8").on("data", (text: string) => {
        this[stream] += text;
      });
    }
    // The program may exit without reading its input.
    this.#child.stdin?.on("error", () => undefined);
    // After a failed start, "close" follows.
    this.#child.on("error", (error) => {
      this.stderr += `${error.message}\n`;
    });
    running.add(this);
    this.ended = new Promise((resolve) => {
      this.#child.on("close", (code, signal) => {
        running.delete(this);
        this.ending = { code, signal };
        resolve(this.ending);
      });
    });
  }

  /** 0 if the program could not be started. */
  get pid(): number {
    return this.#child.pid ?? 0;
  }

  /** Everything that this run has printed so far. */
  output(): string {
    const logged = this.#logFile === undefined ? "" : readFileSync(this.#logFile).toString("utf8", this.#logOffset);
    return logged + this.stdout + this.stderr;
  }

  /** Waits until stdout matches. */
  says(pattern: RegExp, withinMs = 20_000): Promise<void> {
    return this.#untilPrinted(String(pattern), () => pattern.test(this.stdout), withinMs);
  }

  /** Waits until any of the output contains `text`. */
  prints(text: string, withinMs?: number): Promise<void> {
    return this.#untilPrinted(text, () => this.output().includes(text), withinMs);
  }

  async #untilPrinted(what: string, isPrinted: () => boolean, withinMs: number | undefined): Promise<void> {
    await eventually(what, () => isPrinted() || this.ending !== undefined, withinMs).catch(() => undefined);
    if (isPrinted()) return;
    throw new Error(`the program (${JSON.stringify(this.ending) ?? "running"}) has not printed ${what}:\n${this.output()}`);
  }

  /** Waits for exit status 0, and returns the output. */
  async succeeds(): Promise<string> {
    const { code, signal } = await this.ended;
    if (code !== 0) throw new Error(`${this.#child.spawnargs.join(" ")} ended with ${code ?? signal}:\n${this.output()}`);
    return this.output();
  }

  type(text: string): void {
    this.#child.stdin?.write(text);
  }

  endInput(): void {
    this.#child.stdin?.end();
  }

  signal(signal: NodeJS.Signals): void {
    if (this.pid !== 0) this.#child.kill(signal);
  }

  /** Sends SIGKILL, and waits for the exit. */
  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await this.ended;
  }

  /** Sends SIGTERM, and SIGKILL at the deadline. Returns true if SIGTERM was enough. */
  async stop(deadlineMs = 20_000): Promise<boolean> {
    this.signal("SIGTERM");
    const timer = setTimeout(() => this.signal("SIGKILL"), deadlineMs);
    const { signal } = await this.ended;
    clearTimeout(timer);
    return signal !== "SIGKILL";
  }
}
