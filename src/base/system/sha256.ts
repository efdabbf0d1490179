/**
 * The SHA-256 of a long stream, on a thread of its own. Node hashes a stream only on the calling
 * thread, and on a CPU without SHA instructions that takes half the time of a backup.
 */
import { createHash } from "node:crypto";
import type { Worker } from "node:worker_threads";
import { lateBuiltin } from "./builtin.ts";
import { hasMemoryForWorker } from "./memory.ts";

/** A shorter stream does not repay the start of a thread. */
const THREADED_BYTES_MIN = 32 << 20;
/** The bytes pass through a ring of slots in shared memory. */
const SLOT_BYTES = 512 << 10;
const SLOTS = 4;

export interface StreamHash {
  /** Await the result before the next call. */
  update(bytes: Uint8Array): Promise<void> | undefined;
  digest(): Promise<Uint8Array>;
  /** Always call it. */
  close(): void;
}

/** Inline, because a file would have to be found from the sources, the package and bundles. */
const WORKER_TEXT = `
const { parentPort, workerData: ring } = require("node:worker_threads");
const hash = require("node:crypto").createHash("sha256");
parentPort.on("message", ({ from, to, isLast }) => {
  hash.update(ring.subarray(from, to));
  parentPort.postMessage(isLast ? hash.digest() : undefined);
});
parentPort.postMessage(undefined);
`;

/** A thread takes about 10 MB, so a process has at most one. */
let current: ThreadedHash | undefined;

/** Hashes on this thread if the stream is short, or no other thread is available. */
export async function sha256Of(streamBytes: number): Promise<StreamHash> {
  const threaded =
    current === undefined && streamBytes >= THREADED_BYTES_MIN && hasMemoryForWorker() ? await ThreadedHash.start() : undefined;
  if (threaded !== undefined) return threaded;
  const hash = createHash("sha256");
  return { update: (bytes) => void hash.update(bytes), digest: async () => hash.digest(), close: () => undefined };
}

class ThreadedHash implements StreamHash {
  readonly #ring = new Uint8Array(new SharedArrayBuffer(SLOTS * SLOT_BYTES));
  readonly #worker: Worker;
  /** The worker's responses that have not been awaited. The first one says that it has started. */
  #pending = 1;
  readonly #responses: AsyncIterator<[Uint8Array | undefined]>;
  #slot = 0;
  #used = 0;

  static async start(): Promise<ThreadedHash | undefined> {
    try {
      current = new ThreadedHash();
      await current.#nextResponse();
      return current;
    } catch {
      current = undefined;
      return undefined;
    }
  }

  private constructor() {
    const { Worker: Thread } = lateBuiltin<typeof import("node:worker_threads")>("node:worker_threads");
    const { on } = lateBuiltin<typeof import("node:events")>("node:events");
    this.#worker = new Thread(WORKER_TEXT, { eval: true, name: "hash", env: {}, argv: [], execArgv: [], workerData: this.#ring });
    this.#responses = on(this.#worker, "message", { close: ["exit"] }) as AsyncIterator<[Uint8Array | undefined]>;
  }

  async update(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + SLOT_BYTES - this.#used);
      this.#ring.set(part, this.#slot * SLOT_BYTES + this.#used);
      this.#used += part.length;
      at += part.length;
      if (this.#used === SLOT_BYTES) this.#send(false);
      if (this.#pending === SLOTS) await this.#nextResponse();
    }
  }

  async digest(): Promise<Uint8Array> {
    this.#send(true);
    while (this.#pending > 1) await this.#nextResponse();
    return (await this.#nextResponse()) as Uint8Array;
  }

  close(): void {
    if (current === this) current = undefined;
    void this.#worker.terminate();
  }

  #send(isLast: boolean): void {
    const from = this.#slot * SLOT_BYTES;
    this.#worker.postMessage({ from, to: from + this.#used, isLast });
    this.#pending += 1;
    this.#slot = (this.#slot + 1) % SLOTS;
    this.#used = 0;
  }

  async #nextResponse(): Promise<Uint8Array | undefined> {
    const { done, value } = await this.#responses.next();
    if (done === true) throw new Error("the thread that computes a SHA-256 has ended");
    this.#pending -= 1;
    return value[0];
  }
}
