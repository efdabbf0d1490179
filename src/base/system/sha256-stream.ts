/** SHA-256 of a stream. A long one is hashed by a worker, because that is a quarter of a backup. */
import { createHash } from "node:crypto";
import { once } from "node:events";
import type { Worker } from "node:worker_threads";
import { addAbortListener, removeAbortListener } from "../async/abort-listeners.ts";
import { allocateBytes } from "../bytes/bytes.ts";
import { lateBuiltin } from "./builtin.ts";

export interface Sha256Stream {
  /** Await the result before the next call. The caller keeps the bytes. */
  update(bytes: Uint8Array): Promise<void> | undefined;
  digest(): Promise<Uint8Array>;
  close(): void;
}

/** Starting a worker takes as long as hashing this much. */
const THREADED_BYTES_MIN = 64 << 20;
const CHUNK_BYTES = 2 << 20;
/** Per process, because a worker takes over 10 MB. Further streams are hashed on this thread. */
const WORKERS_MAX = 2;
let workers = 0;

/** Inline, because a file would have to be found from the sources, the package and bundles. */
const WORKER_TEXT = `
const { parentPort } = require("node:worker_threads");
const hash = require("node:crypto").createHash("sha256");
parentPort.on("message", ({ chunk, length, isLast }) => {
  hash.update(chunk.subarray(0, length));
  if (isLast) parentPort.postMessage(hash.digest());
  else parentPort.postMessage(chunk, [chunk.buffer]);
});
`;

/** `signal` closes the stream, because a caller that waits for its own reader may never do so. */
export async function sha256Stream(expectedBytes: number, signal: AbortSignal): Promise<Sha256Stream> {
  if (expectedBytes >= THREADED_BYTES_MIN && workers < WORKERS_MAX) {
    workers += 1;
    const worker = await startWorker();
    if (worker !== undefined) return new ThreadedStream(worker, signal);
    workers -= 1;
  }
  const hash = createHash("sha256");
  return { update: (bytes) => void hash.update(bytes), digest: async () => hash.digest(), close: () => undefined };
}

/** Undefined if threads are not available. */
async function startWorker(): Promise<Worker | undefined> {
  try {
    const { Worker: Thread } = lateBuiltin<typeof import("node:worker_threads")>("node:worker_threads");
    const worker = new Thread(WORKER_TEXT, { eval: true, name: "sha256", env: {}, argv: [], execArgv: [] });
    await once(worker, "online");
    return worker;
  } catch {
    return undefined;
  }
}

/** Fills one chunk while the worker hashes the other. */
class ThreadedStream implements Sha256Stream {
  readonly #worker: Worker;
  readonly #signal: AbortSignal;
  readonly #exited = new AbortController();
  #chunk = allocateBytes(CHUNK_BYTES);
  #length = 0;
  #isClosed = false;
  /** The worker's response to the last message. */
  #response = Promise.resolve(allocateBytes(CHUNK_BYTES));

  constructor(worker: Worker, signal: AbortSignal) {
    this.#worker = worker;
    this.#signal = signal;
    worker.on("error", (error) => this.#exited.abort(error)).on("exit", () => this.#exited.abort());
    if (signal.aborted) this.close();
    else addAbortListener(signal, this.close);
  }

  update(bytes: Uint8Array): Promise<void> | undefined {
    const taken = Math.min(bytes.length, CHUNK_BYTES - this.#length);
    this.#chunk.set(bytes.subarray(0, taken), this.#length);
    this.#length += taken;
    return taken === bytes.length ? undefined : this.#send(false).then(() => this.update(bytes.subarray(taken)));
  }

  async digest(): Promise<Uint8Array> {
    await this.#send(true);
    return this.#response;
  }

  readonly close = (): void => {
    if (this.#isClosed) return;
    this.#isClosed = true;
    workers -= 1;
    removeAbortListener(this.#signal, this.close);
    void this.#worker.terminate();
  };

  async #send(isLast: boolean): Promise<void> {
    const spare = await this.#response;
    this.#response = once(this.#worker, "message", { signal: this.#exited.signal }).then(([bytes]) => bytes as Uint8Array);
    // The next call reports a failure.
    this.#response.catch(() => undefined);
    this.#worker.postMessage({ chunk: this.#chunk, length: this.#length, isLast }, [this.#chunk.buffer as ArrayBuffer]);
    this.#chunk = spare;
    this.#length = 0;
  }
}
