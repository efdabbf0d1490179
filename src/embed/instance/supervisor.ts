/**
 * Restarts the server in process after a recoverable failure: a full disk, no file descriptors, a
 * failed read, or damaged data, which the next start repairs or rejects. Listeners, metrics and the
 * embedder's handles survive the restart. Any other failure is fatal.
 */

import { backoffMs } from "../../base/async/backoff.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";

/** One run of the server, from a start to a stop. */
export interface Instance<Failure extends Error> {
  readonly ready: Promise<void>;
  readonly failed: Promise<Failure>;
  close(options?: { transfer?: boolean }): Promise<void>;
}

export interface SupervisorOptions<I extends Instance<Failure>, Failure extends Error> {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Starts an instance. Releases everything if it rejects. */
  startInstance(): Promise<I>;
  /** An instance has started and receives requests from now on. It may not be ready yet. */
  onStarted(instance: I): void;
  /** The current instance has become ready. */
  onReady(): void;
  /** An instance has failed and will be restarted. */
  onOutage(outage: EtcdError): void;
  /** An instance has failed and will not be restarted. */
  onFailed(failure: Failure): void;
  /**
   * For a recoverable failure, returns the error that clients get until the restart. Undefined
   * means fatal.
   */
  outageOf(failure: Failure): EtcdError | undefined;
  /** Whether to retry a restart that failed with this error. */
  mayRetry(error: unknown): boolean;
  /**
   * Converts a fatal error of `startInstance` to a failure like that of {@link Instance.failed}.
   */
  toFailure(error: unknown): Failure;
}

const PAUSE_MIN_MS = 1000;
const PAUSE_MAX_MS = 10_000;
/** The restart backoff is reset after an instance has been ready for this long. */
const STEADY_MS = 60_000;

export class Supervisor<I extends Instance<Failure>, Failure extends Error> {
  readonly #options: SupervisorOptions<I, Failure>;
  #instance: I | undefined;
  #outage: EtcdError | undefined;
  /** True if an outage has been logged but its end has not. */
  #outageLogged = false;
  #retries = 0;
  #readySinceMs: number | undefined;
  #pause: { timer: Timer; wake: () => void } | undefined;
  /** The most recent restart, which may have ended. */
  #restarting: Promise<void> | undefined;
  #closing: Promise<void> | undefined;

  constructor(options: SupervisorOptions<I, Failure>) {
    this.#options = options;
  }

  /** The current or most recent instance. Undefined before the first start. */
  get instance(): I | undefined {
    return this.#instance;
  }

  /** The error for clients between instances. Undefined while an instance runs. */
  get outage(): EtcdError | undefined {
    return this.#outage;
  }

  /** Starts the first instance. A failure is not retried. */
  async start(): Promise<void> {
    const instance = await this.#options.startInstance();
    if (this.#closing === undefined) this.#adopt(instance);
    else await instance.close();
  }

  /** Shuts the instance down gracefully, or cancels the pending restart. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    // Yield, so that `#closing` is set before the restart loop wakes.
    await Promise.resolve();
    this.#pause?.wake();
    await this.#restarting;
    await this.#instance?.close();
  }

  #adopt(instance: I): void {
    const { clock, logger, onStarted, onReady } = this.#options;
    this.#instance = instance;
    this.#outage = undefined;
    this.#readySinceMs = undefined;
    onStarted(instance);
    instance.ready.then(
      () => {
        if (instance !== this.#instance || this.#closing !== undefined) return;
        this.#readySinceMs = clock.monotonicMs();
        onReady();
        if (!this.#outageLogged) return;
        this.#outageLogged = false;
        logger.info({}, "the member has recovered and is serving requests");
      },
      // `failed` says why, and `close` needs no reason.
      () => undefined,
    );
    void instance.failed.then((failure) => {
      if (instance === this.#instance && this.#closing === undefined) this.#ended(failure);
    });
  }

  #ended(failure: Failure): void {
    const { clock, logger, onOutage, onFailed, outageOf } = this.#options;
    const outage = outageOf(failure);
    if (outage === undefined) {
      onFailed(failure);
      return;
    }
    if (this.#readySinceMs !== undefined && clock.monotonicMs() - this.#readySinceMs >= STEADY_MS) this.#retries = 0;
    if (!this.#outageLogged) logger.error({ error: failure.message }, outage.message);
    this.#outageLogged = true;
    this.#outage = outage;
    onOutage(outage);
    this.#restarting = this.#restart(failure.message);
  }

  async #restart(because: string): Promise<void> {
    const { logger, startInstance, onFailed, mayRetry, toFailure } = this.#options;
    try {
      await this.#instance?.close({ transfer: false });
    } catch (error) {
      // The old instance may still hold its resources, so a restart is not safe.
      onFailed(toFailure(error));
      return;
    }
    let lastLogged = because;
    for (;;) {
      await this.#wait(backoffMs(this.#retries, PAUSE_MIN_MS, PAUSE_MAX_MS));
      this.#retries += 1;
      if (this.#closing !== undefined) return;
      try {
        // If `close` was called meanwhile, it waits for this start and then closes the instance.
        this.#adopt(await startInstance());
        return;
      } catch (error) {
        if (this.#closing !== undefined) return;
        if (!mayRetry(error)) {
          onFailed(toFailure(error));
          return;
        }
        const text = Error.isError(error) ? error.message : String(error);
        if (text !== lastLogged) logger.warn({ error: text }, "the member cannot be started yet");
        lastLogged = text;
      }
    }
  }

  #wait(ms: number): Promise<void> {
    if (this.#closing !== undefined) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#pause?.timer.cancel();
        this.#pause = undefined;
        resolve();
      };
      this.#pause = { timer: this.#options.clock.timer(ms, wake), wake };
    });
  }
}
