/** The servers under measurement, and the processes that ask them. */
import { type ChildProcess, fork } from "node:child_process";
import { fileURLToPath } from "node:url";
import { ProcessCluster } from "../../support/process-cluster.ts";
import type { Credentials } from "../../support/requests.ts";
import { postJson, residentBytes, type ServerKind } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";
import type { EmbeddedAnswer, EmbeddedRequest } from "./embedded-process.ts";
import type { FillJob, LoadJob, LoadMessage } from "./load-process.ts";
import type { LoadResult } from "./samples.ts";

/** A cluster of one kind. */
export class Target extends ProcessCluster {
  constructor(kind: ServerKind, size: number, portBase: number, flags: readonly string[] = [], secure = false) {
    super({ kind, size, portBase, secure, token: `bench-${kind.name}`, flags: ["--log-level", "warn", ...flags] });
  }
}

const LARGE_PRIME = 15_485_863;
const LOAD_PROCESS = fileURLToPath(new URL("load-process.ts", import.meta.url));
const EMBEDDED_PROCESS = fileURLToPath(new URL("embedded-process.ts", import.meta.url));

/** The load generator. */
export class Loader {
  readonly #child: ChildProcess = fork(LOAD_PROCESS, [], { execArgv: ["--import", "tsx"], serialization: "advanced" });

  /** Writes the keys `from` to `upTo - 1`. */
  async load(urls: readonly string[], from: number, upTo: number, valueBytes: number, credentials?: Credentials): Promise<void> {
    await this.#ask({ kind: "fill", urls, credentials, from, upTo, valueBytes }, 60_000 + (upTo - from), () => 0);
  }

  /**
   * Writes so many keys, neighbours at times far apart, as in a store that has been in use for
   * long.
   */
  async scatter(urls: readonly string[], keys: number, valueBytes: number): Promise<void> {
    await this.#ask({ kind: "fill", urls, from: 0, upTo: keys, valueBytes, stride: LARGE_PRIME }, 60_000 + keys, () => 0);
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

/** A process that embeds a member. */
export class Embedded {
  readonly #child: ChildProcess;

  constructor(nodeFlags: readonly string[] = []) {
    this.#child = fork(EMBEDDED_PROCESS, [], { execArgv: [...nodeFlags, "--import", "tsx"] });
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  /** Asks it one thing; nothing else may be under way. */
  ask(request: EmbeddedRequest, deadlineMs = 120_000): Promise<EmbeddedAnswer> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => settle(undefined, new Error("the embedding process does not answer")), deadlineMs);
      const settle = (answer: EmbeddedAnswer | undefined, error: Error): void => {
        clearTimeout(timer);
        this.#child.removeListener("message", listen);
        this.#child.removeListener("exit", exited);
        if (answer === undefined) reject(error);
        else resolve(answer);
      };
      const exited = (): void => settle(undefined, new Error("the embedding process has ended"));
      const listen = (answer: EmbeddedAnswer): void => {
        if (answer.kind === "failed") settle(undefined, new Error(answer.reason));
        else settle(answer, new Error("unreachable"));
      };
      this.#child.on("message", listen);
      this.#child.on("exit", exited);
      this.#child.send(request);
    });
  }

  residentBytes(): number {
    return residentBytes(this.pid);
  }

  /** Makes the embedded member the leader of its cluster. */
  async lead(target: Target): Promise<void> {
    await eventually(
      "the embedded member leads",
      async () => {
        const answer = await this.ask({ kind: "identity" });
        if (answer.kind !== "identity") return false;
        if (answer.leader === answer.id) return true;
        const targetID = BigInt(`0x${answer.id}`).toString();
        for (const url of target.urls.slice(1)) await postJson(url, "/v3/maintenance/transfer-leadership", { targetID });
        return false;
      },
      30_000,
    );
  }

  /** Ends it as it is. */
  close(): void {
    this.#child.kill("SIGKILL");
  }
}
