/** Serves the handlers of one queue in this process. They share a lease and a watch. */
import { pauseUnlessAborted, settlesWithin, soon } from "../../base/async/waiting.ts";
import { EtcdError } from "../../base/errors.ts";
import type { EtcdClient } from "../client.ts";
import { abortWhenUnusable, needsNewSession, untilAnswered } from "../concurrency/outages.ts";
import { milliseconds } from "../concurrency/recipe-input.ts";
import { openSession } from "../concurrency/session.ts";
import { ClosedError } from "../errors.ts";
import { OptionNames } from "../option-names.ts";
import { Consumer, type ConsumerOptions } from "./consumer.ts";
import type { JobPolicy } from "./policy.ts";
import { StallLimit } from "./stall-limit.ts";
import { type SessionExtras, type SessionOwner, WorkerSession } from "./worker-session.ts";

export interface CloseOptions {
  /**
   * How long to wait for running handlers and calls of `onGiveUp`. After that, the signals of the
   * handlers are aborted and their jobs are delivered again. A job with a key, or a run that must
   * not overlap, is delivered again only once its handler has ended, but `close` does not wait for
   * that. Default 10,000.
   */
  readonly graceMs?: number | undefined;
}

/** A handler that is taking jobs. */
export interface Worker extends AsyncDisposable {
  /**
   * Resolves when the worker is registered. Awaiting it is optional. It rejects if the worker is
   * closed first, or if the cluster rejects it, for example for lack of permissions.
   */
  readonly ready: Promise<void>;
  /** Stops taking jobs and waits for the running ones. Call it before closing the client. */
  close(options?: CloseOptions): Promise<void>;
}

const CLOSE_OPTIONS = new OptionNames<CloseOptions>({ graceMs: true });
const GRACE_MS = 10_000;
/** Enough for a handler that ends on its signal. Its job then returns before the client closes. */
const STOP_MS = 50;
/** How long `close` waits for interrupted jobs to be returned to the queue. */
const RETURN_MS = 2000;
const NEW_SESSION_PAUSE_MS = 50;
const ERROR_PAUSE_MS = 2000;
/** A stall of this share of the TTL is harmless, even if it doubles. */
const STALL_SHARE = 1 / 4;

export class Dispatcher<V, K> {
  readonly #client: EtcdClient<V, K>;
  readonly #policy: JobPolicy;
  readonly #consumers = new Set<Consumer<V, K>>();
  readonly #stop = new AbortController();
  readonly #owner: SessionOwner<V, K>;
  readonly #ready: Promise<void>;
  #done: Promise<void> | undefined;
  #current: WorkerSession<V, K> | undefined;

  constructor(client: EtcdClient<V, K>, policy: JobPolicy, extras: SessionExtras) {
    this.#client = client;
    this.#policy = policy;
    const onFree = (): void => this.#current?.dispatchSoon();
    this.#owner = {
      policy,
      ...extras,
      consumers: this.#consumers,
      stopped: this.#stop.signal,
      unacknowledged: new Map(),
      onFree,
    };
    this.#ready = new Promise((resolve, reject) => {
      const forget = abortWhenUnusable(client, this.#stop);
      this.#done = this.#run(resolve, reject).finally(forget);
    });
    this.#ready.catch(() => undefined);
  }

  /** True once its last worker or the client is closed, or the embedded member has failed. */
  get stopped(): boolean {
    return this.#stop.signal.aborted;
  }

  /** The key of the current session's worker. */
  get workerKey(): string | undefined {
    return this.#current?.workerKey;
  }

  holds(id: string): boolean {
    return this.#current?.holds(id) === true;
  }

  start(options: ConsumerOptions<V, K>): Worker {
    const limit = new StallLimit(this.#client.clock, 1000 * this.#policy.ttlSeconds * STALL_SHARE, this.#owner.onFree, this.#stop.signal);
    const consumer = new Consumer(options, limit);
    this.#consumers.add(consumer);
    this.#current?.dispatchSoon();
    let closed: Promise<void> | undefined;
    const close = async (closing?: CloseOptions): Promise<void> => {
      CLOSE_OPTIONS.check("close", closing);
      closed ??= this.#close(consumer, milliseconds("graceMs", closing?.graceMs ?? GRACE_MS));
      await closed;
    };
    return { ready: this.#ready, close, [Symbol.asyncDispose]: () => close() };
  }

  async #close(consumer: Consumer<V, K>, graceMs: number): Promise<void> {
    const { clock } = this.#client;
    const reason = new ClosedError("the worker");
    const endMs = clock.monotonicMs() + graceMs;
    const settled = consumer.close();
    if (!(await settlesWithin(clock, graceMs, settled))) {
      for (const attempt of consumer.running) attempt.interrupt(reason);
      await settlesWithin(clock, STOP_MS, settled);
      await settlesWithin(clock, RETURN_MS, consumer.written());
    }
    // A call of `onGiveUp` needs the session to commit.
    const reported = (): Promise<unknown> => settlesWithin(clock, Math.max(endMs - clock.monotonicMs(), STOP_MS), this.#policy.reported());
    await reported();
    if (consumer.lingering === 0) await this.#remove(consumer, reason);
    // The remaining handlers hold their keys, so the session must outlast them.
    else
      settled
        .then(reported)
        .then(() => this.#remove(consumer, reason))
        .catch((error: unknown) => this.#policy.report(error));
  }

  async #remove(consumer: Consumer<V, K>, reason: ClosedError): Promise<void> {
    consumer.limit.stop();
    this.#consumers.delete(consumer);
    if (this.#consumers.size > 0) return;
    this.#stop.abort(reason);
    await this.#done;
    await Promise.all([this.#current?.end(), this.#owner.totals?.flush()]);
  }

  async #run(onReady: () => void, onRejected: (error: unknown) => void): Promise<void> {
    const client = this.#client;
    const { signal } = this.#stop;
    const { ttlSeconds } = this.#policy;
    while (!signal.aborted) {
      try {
        const session = await untilAnswered(client.clock, signal, (options) => openSession(client, { ...options, ttlSeconds }));
        this.#current = new WorkerSession(session, this.#owner);
        await this.#current.run(onReady);
      } catch (error) {
        if (signal.aborted || client.closed) break;
        const expected = needsNewSession(error) || isCompacted(error);
        if (!isCompacted(error)) this.#policy.report(error);
        if (!expected) onRejected(error);
        await pauseUnlessAborted(client.clock, expected ? NEW_SESSION_PAUSE_MS : ERROR_PAUSE_MS, signal);
      }
    }
    const reason: unknown = signal.reason ?? new ClosedError();
    onRejected(reason);
    // Their timers would keep the process alive.
    for (const { running } of this.#consumers) for (const attempt of running) attempt.abandon(reason);
    this.#owner.totals?.stop();
    // Deferred, because a member that has already ended gets here before the first `start`.
    soon(() => {
      if (client.embedding !== undefined && [...this.#consumers].some(({ closing }) => !closing)) this.#policy.report(reason);
    });
  }
}

/** The watch fell behind a compaction. The next session reads the queue again. */
function isCompacted(error: unknown): boolean {
  return EtcdError.is(error) && error.reason === "compacted";
}
