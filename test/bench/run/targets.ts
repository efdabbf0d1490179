/** The servers under measurement, and the processes that ask them. */
import { type ChildProcess, fork } from "node:child_process";
import { fileURLToPath } from "node:url";
import { ProcessCluster } from "../../support/process-cluster.ts";
import type { Credentials } from "../../support/requests.ts";
import type { ServerKind } from "../../support/server-process.ts";
import type { FillJob, LoadJob, LoadMessage } from "./load-process.ts";
import type { LoadResult } from "./samples.ts";

/** A cluster of one kind. */
export class Target extends ProcessCluster {
  constructor(kind: ServerKind, size: number, portBase: number, flags: readonly string[] = [], secure = false) {
    super({ kind, size, portBase, secure, token: `bench-${kind.name}`, flags: ["--log-level", "warn", ...flags] });
  }
}

const LOAD_PROCESS = fileURLToPath(new URL("load-process.ts", import.meta.url));

/** The load generator. */
export class Loader {
  readonly #child: ChildProcess = fork(LOAD_PROCESS, [], { serialization: "advanced" });

  /** Writes the keys `from` to `upTo - 1`. */
  async load(urls: readonly string[], from: number, upTo: number, valueBytes: number, credentials?: Credentials): Promise<void> {
    await this.#ask({ kind: "fill", urls, credentials, from, upTo, valueBytes }, 60_000 + (upTo - from), () => 0);
  }

  /** Runs one job; `cpu` is read at both ends of the measured time. */
  run(job: LoadJob, cpu: () => number): Promise<{ load: LoadResult; processorMs: number }> {
    return this.#ask(job, job.warmUpMs + job.durationMs + 30_000, cpu);
  }

  async #ask(job: LoadJob | FillJob, deadlineMs: number, cpu: () => number): Promise<{ load: LoadResult; processorMs: number }> {
    let from = 0;
    let used = 0;
    const load = await new Promise<LoadResult>((resolve, reject) => {
      const timer = setTimeout(() => settle(new Error("the load generator does not answer")), deadlineMs);
      const settle = (outcome: LoadResult | Error): void => {
        clearTimeout(timer);
        this.#child.removeListener("message", listen);
        if (outcome instanceof Error) reject(outcome);
        else resolve(outcome);
      };
      const listen = (message: LoadMessage): void => {
        if (message.kind === "measuring") from = cpu();
        else if (message.kind === "measured") used = cpu() - from;
        else if (message.kind === "result") settle(message.result);
        else settle(new Error(message.reason));
      };
      this.#child.on("message", listen);
      this.#child.send(job);
    });
    return { load, processorMs: used };
  }

  close(): void {
    this.#child.kill();
  }
}
