/** Reports readiness, watchdog keep-alives and shutdown to systemd (sd_notify). */
import type { Clock, Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";

export interface ServiceManagerParts {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly pid: number;
  readonly clock: Clock;
  readonly log: Logger;
  /** Sends from this process, as systemd ignores other senders. Rejects if sending fails. */
  notify(socket: string, state: string): Promise<void>;
}

/** systemd's default for a whole start. */
const EXTENSION_MS = 90_000;

export class ServiceManager {
  readonly #parts: ServiceManagerParts;
  /** Undefined if the process does not run under systemd. */
  readonly #socket: string | undefined;
  readonly #signOfLifeMs: number | undefined;
  #timer: Timer | undefined;
  #startingSinceMs: number | undefined;
  #stopping = false;

  constructor(parts: ServiceManagerParts) {
    const { environment, pid } = parts;
    this.#parts = parts;
    this.#socket = environment.NOTIFY_SOCKET || undefined;
    const watchdogMs = Number(environment.WATCHDOG_USEC ?? "") / 1000;
    const meant = (environment.WATCHDOG_PID ?? "") === "" || Number(environment.WATCHDOG_PID) === pid;
    // Half of the time that it has, as systemd recommends.
    if (meant && watchdogMs > 0 && Number.isFinite(watchdogMs)) this.#signOfLifeMs = watchdogMs / 2;
  }

  /**
   * The start has made progress. systemd shows `status` and waits longer. The extension grows with
   * the time spent so far, because the steps that report nothing also grow with the data.
   */
  starting(status: string): void {
    if (this.#socket === undefined) return;
    const { clock, log } = this.#parts;
    this.#startingSinceMs ??= clock.monotonicMs();
    const extensionMs = Math.ceil(EXTENSION_MS + clock.monotonicMs() - this.#startingSinceMs);
    this.#tell(`STATUS=${status}\nEXTEND_TIMEOUT_USEC=${extensionMs * 1000}`).catch((error: Error) =>
      log.debug({ error: error.message }, "failed to report the progress of the start to systemd"),
    );
  }

  async ready(): Promise<void> {
    const { log } = this.#parts;
    if (this.#socket === undefined || this.#stopping) return;
    log.info({}, "notifying init daemon");
    try {
      await this.#tell(this.#startingSinceMs === undefined ? "READY=1" : "READY=1\nSTATUS=");
    } catch (error) {
      log.error({ error: (error as Error).message }, "failed to notify systemd for readiness");
      return;
    }
    log.info({}, "successfully notified init daemon");
    this.#watch();
  }

  /** Resolves when the notification has been sent or has failed. */
  async stopping(): Promise<void> {
    if (this.#socket === undefined || this.#stopping) return;
    this.#stopping = true;
    await this.#tell("STOPPING=1").catch((error: Error) =>
      this.#parts.log.warn({ error: error.message }, "failed to notify systemd of the shutdown"),
    );
  }

  /** Stops the watchdog keep-alives. */
  close(): void {
    this.#timer?.cancel();
  }

  #watch(): void {
    if (this.#signOfLifeMs === undefined) return;
    this.#timer = this.#parts.clock.timer(this.#signOfLifeMs, () => {
      this.#watch();
      this.#tell("WATCHDOG=1").catch((error: Error) =>
        this.#parts.log.warn({ error: error.message }, "failed to send a watchdog keep-alive to systemd"),
      );
    });
  }

  #tell(state: string): Promise<void> {
    return this.#parts.notify(this.#socket ?? "", state);
  }
}
