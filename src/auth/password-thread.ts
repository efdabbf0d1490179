import type { Worker } from "node:worker_threads";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import { lateBuiltin } from "../base/system/builtin.ts";
import { requireText } from "../base/system/require.ts";

export interface HashRequest {
  readonly kind: "hash" | "verify";
  readonly password: string;
  /** The salt, or the hash to compare with. */
  readonly text: string;
}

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

/** A worker thread that computes one bcrypt hash at a time. It does not keep the process running. */
export class PasswordThread {
  hasEnded = false;
  readonly #worker: Worker;
  #pending: { resolve(answer: string | boolean): void; reject(error: EtcdError): void } | undefined;

  constructor() {
    this.#worker = new (lateBuiltin<typeof import("node:worker_threads")>("node:worker_threads").Worker)(workerText(), {
      eval: true,
      name: "passwords",
      // The worker needs none of the process's environment or arguments.
      env: {},
      argv: [],
      execArgv: [],
      resourceLimits: { maxOldGenerationSizeMb: 32, stackSizeMb: 2 },
    });
    const onEnd = (cause: unknown): void => {
      this.hasEnded = true;
      this.#pending?.reject(new EtcdError("password-worker", GrpcCode.Internal, "hashing the password failed", { cause }));
    };
    this.#worker.on("message", (answer: string | boolean) => this.#pending?.resolve(answer));
    this.#worker.on("error", onEnd);
    this.#worker.on("exit", (code) => onEnd(new Error(`the worker ended with ${code}`)));
    this.#worker.unref();
  }

  /** Rejects if the thread ends first. */
  run(request: HashRequest): Promise<string | boolean> {
    return new Promise((resolve, reject) => {
      this.#pending = { resolve, reject };
      this.#worker.postMessage(request);
    });
  }

  async end(): Promise<void> {
    this.hasEnded = true;
    await this.#worker.terminate();
  }
}
