import type { Worker } from "node:worker_threads";
import { rpcError } from "../api/index.ts";
import { addAbortListener, removeAbortListener } from "../base/async/abort-listeners.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import { lateBuiltin } from "../base/system/builtin.ts";
import { requireText } from "../base/system/require.ts";
import type { PasswordHasher } from "./passwords.ts";

/**
 * The queue limit. At the default cost this is about six seconds of work, after which callers have
 * given up.
 */
const WAITING_MAX = 100;

/**
 * The worker's code. It is inline JavaScript, because a separate file would have to be found both
 * from the sources and from the built package. An invalid hash matches no password.
 */
const workerText = (): string => `
const { parentPort } = require("node:worker_threads");
const { hashSync, compareSync } = ${requireText("bcryptjs")};
parentPort.on("message", ({ kind, password, text }) => {
  let answer = false;
  try {
    answer = kind === "hash" ? hashSync(password, text) : compareSync(password, text);
  } catch (error) {
    if (kind === "hash") throw error;
  }
  parentPort.postMessage(answer);
});
`;

interface Job {
  readonly message: { readonly kind: "hash" | "verify"; readonly password: string; readonly text: string };
  readonly resolve: (answer: string | boolean) => void;
  readonly reject: (error: unknown) => void;
  readonly signal: AbortSignal | undefined;
  readonly onAbort: () => void;
}

/**
 * One worker thread, started by the first job, one job at a time. It does not keep the process
 * running.
 */
export function passwordWorker(): PasswordHasher {
  return new WorkerHasher();
}

class WorkerHasher implements PasswordHasher {
  #worker: Worker | undefined;
  #running: Job | undefined;
  #waiting: Job[] = [];
  #closed = false;

  async hash(password: string, salt: string, signal?: AbortSignal): Promise<string> {
    return (await this.#enqueue({ kind: "hash", password, text: salt }, signal)) as string;
  }

  async verify(password: string, hash: string, signal?: AbortSignal): Promise<boolean> {
    return (await this.#enqueue({ kind: "verify", password, text: hash }, signal)) as boolean;
  }

  async close(): Promise<void> {
    this.#closed = true;
    const jobs = this.#running === undefined ? this.#waiting : [this.#running, ...this.#waiting];
    this.#running = undefined;
    this.#waiting = [];
    for (const job of jobs) settle(job).reject(rpcError("server-stopped"));
    await this.#terminate();
  }

  #enqueue(message: Job["message"], signal: AbortSignal | undefined): Promise<string | boolean> {
    if (this.#closed) return Promise.reject(rpcError("server-stopped"));
    if (signal?.aborted === true) return Promise.reject(signal.reason);
    if (this.#waiting.length >= WAITING_MAX) return Promise.reject(rpcError("too-many-requests"));
    return new Promise((resolve, reject) => {
      const job: Job = { message, resolve, reject, signal, onAbort: () => this.#abort(job) };
      addAbortListener(signal, job.onAbort);
      this.#waiting.push(job);
      this.#next();
    });
  }

  #next(): void {
    if (this.#running !== undefined || this.#closed) return;
    const job = this.#waiting.shift();
    if (job === undefined) return;
    try {
      this.#worker ??= this.#start();
    } catch (error) {
      settle(job).reject(error);
      this.#next();
      return;
    }
    this.#running = job;
    this.#worker.postMessage(job.message);
  }

  #start(): Worker {
    const worker = new (lateBuiltin<typeof import("node:worker_threads")>("node:worker_threads").Worker)(workerText(), {
      eval: true,
      name: "passwords",
      // The worker needs none of the process's environment or arguments.
      env: {},
      argv: [],
      execArgv: [],
      resourceLimits: { maxOldGenerationSizeMb: 32, stackSizeMb: 2 },
    });
    worker.unref();
    worker.on("message", (answer: string | boolean) => {
      if (worker !== this.#worker) return;
      const job = this.#running;
      this.#running = undefined;
      if (job !== undefined) settle(job).resolve(answer);
      this.#next();
    });
    const onEnd = (cause: unknown): void => {
      if (worker !== this.#worker) return;
      this.#worker = undefined;
      const job = this.#running;
      this.#running = undefined;
      if (job !== undefined)
        settle(job).reject(new EtcdError("password-worker", GrpcCode.Internal, "hashing the password failed", { cause }));
      this.#next();
    };
    worker.on("error", onEnd);
    worker.on("exit", (code) => onEnd(new Error(`the worker ended with ${code}`)));
    return worker;
  }

  /**
   * Drops a job whose caller is gone. It must not delay other jobs, because a high-cost hash can
   * take hours.
   */
  #abort(job: Job): void {
    if (job === this.#running) {
      this.#running = undefined;
      void this.#terminate();
    } else {
      this.#waiting = this.#waiting.filter((one) => one !== job);
    }
    job.reject(job.signal?.reason);
    this.#next();
  }

  async #terminate(): Promise<void> {
    const worker = this.#worker;
    this.#worker = undefined;
    await worker?.terminate();
  }
}

function settle(job: Job): Job {
  removeAbortListener(job.signal, job.onAbort);
  return job;
}
