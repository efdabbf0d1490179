/** Hashes passwords on a pool of threads, which grows with the queue up to the number of CPUs. */

import { rpcError } from "../api/index.ts";
import { addAbortListener, removeAbortListener } from "../base/async/abort-listeners.ts";
import type { Timer } from "../base/clock.ts";
import { systemClock } from "../base/system/clock.ts";
import { memoryBytes } from "../base/system/memory.ts";
import { processors } from "../base/system/processors.ts";
import { type HashRequest, PasswordThread } from "./password-thread.ts";
import type { PasswordHasher } from "./passwords.ts";

/** Bounds the memory of waiting requests. A job counts once more for each KiB of its password. */
const WAITING_MAX = 10_000;
/** A thread takes about 10 MB. */
const MEMORY_BYTES_PER_THREAD = 128 * 1024 ** 2;
/** A hash whose caller has gone may finish within this time, because a new thread costs more. */
const ABANDONED_MS = 1000;
/** All threads but one end after this time without work. */
const IDLE_MS = 10_000;

interface Job {
  readonly request: HashRequest;
  readonly weight: number;
  readonly resolve: (answer: string | boolean) => void;
  readonly reject: (error: unknown) => void;
  readonly signal: AbortSignal | undefined;
  readonly onAbort: () => void;
  abandoned?: Timer;
}

/** The first job starts the first thread. */
export function passwordWorker(limits: { readonly threadsMax?: number; readonly waitingMax?: number } = {}): PasswordHasher {
  return new PooledHasher(limits.threadsMax, limits.waitingMax ?? WAITING_MAX);
}

class PooledHasher implements PasswordHasher {
  /** Hashing takes real time, whatever clock the member has. */
  readonly #clock = systemClock();
  #threadsMax: number | undefined;
  readonly #waitingMax: number;
  readonly #idle: PasswordThread[] = [];
  readonly #running = new Map<Job, PasswordThread>();
  readonly #waiting: Job[] = [];
  #waitingWeight = 0;
  /**
   * Set from the first caller that gives up until the queue is empty. In strict order each job
   * would start just before its caller gives up too, so every other turn goes to the newest job.
   */
  #isOverloaded = false;
  #turns = 0;
  #shrinking: Timer | undefined;
  #closed = false;

  constructor(threadsMax: number | undefined, waitingMax: number) {
    this.#threadsMax = threadsMax;
    this.#waitingMax = waitingMax;
  }

  async hash(password: string, salt: string, signal?: AbortSignal): Promise<string> {
    return (await this.#enqueue({ kind: "hash", password, text: salt }, signal)) as string;
  }

  async verify(password: string, hash: string, signal?: AbortSignal): Promise<boolean> {
    return (await this.#enqueue({ kind: "verify", password, text: hash }, signal)) as boolean;
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#shrinking?.cancel();
    for (const job of [...this.#running.keys(), ...this.#waiting.splice(0)]) settle(job).reject(rpcError("server-stopped"));
    await Promise.all([...this.#running.values(), ...this.#idle.splice(0)].map((thread) => thread.end()));
  }

  #enqueue(request: HashRequest, signal: AbortSignal | undefined): Promise<string | boolean> {
    if (this.#closed) return Promise.reject(rpcError("server-stopped"));
    if (signal?.aborted === true) return Promise.reject(signal.reason);
    if (this.#waitingWeight >= this.#waitingMax) return Promise.reject(rpcError("too-many-requests"));
    return new Promise((resolve, reject) => {
      const weight = 1 + (request.password.length >> 10);
      const job: Job = { request, weight, resolve, reject, signal, onAbort: () => this.#abort(job) };
      addAbortListener(signal, job.onAbort);
      this.#waiting.push(job);
      this.#waitingWeight += weight;
      this.#next();
    });
  }

  #next(): void {
    this.#threadsMax ??= Math.max(1, Math.min(Math.ceil(processors()), Math.floor(memoryBytes() / MEMORY_BYTES_PER_THREAD)));
    while (this.#waiting.length > 0 && this.#running.size < this.#threadsMax) {
      const takesNewest = this.#isOverloaded && this.#turns++ % 2 === 0;
      void this.#run(this.#remove(takesNewest ? this.#waiting.length - 1 : 0));
    }
    if (this.#waiting.length === 0) this.#isOverloaded = false;
    if (this.#idle.length > 1) this.#shrinking ??= this.#clock.timer(IDLE_MS, () => this.#shrink());
  }

  #remove(at: number): Job {
    const job = this.#waiting.splice(at, 1)[0] as Job;
    this.#waitingWeight -= job.weight;
    return job;
  }

  async #run(job: Job): Promise<void> {
    let thread = this.#idle.pop();
    try {
      if (thread === undefined || thread.hasEnded) thread = new PasswordThread();
    } catch (error) {
      settle(job).reject(error);
      return;
    }
    this.#running.set(job, thread);
    await thread.run(job.request).then(job.resolve, job.reject);
    settle(job);
    this.#running.delete(job);
    if (this.#closed) return;
    if (!thread.hasEnded) this.#idle.push(thread);
    this.#next();
  }

  #abort(job: Job): void {
    const thread = this.#running.get(job);
    this.#isOverloaded = true;
    // A high-cost hash can take hours, and must not delay other jobs.
    if (thread !== undefined) job.abandoned = this.#clock.timer(ABANDONED_MS, () => void thread.end());
    else this.#remove(this.#waiting.indexOf(job));
    if (this.#waiting.length === 0) this.#isOverloaded = false;
    job.reject(job.signal?.reason);
  }

  #shrink(): void {
    this.#shrinking = undefined;
    for (const thread of this.#idle.splice(1)) void thread.end();
  }
}

function settle(job: Job): Job {
  removeAbortListener(job.signal, job.onAbort);
  job.abandoned?.cancel();
  return job;
}
