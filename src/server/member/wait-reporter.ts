/** Reports why a member waits for its cluster or its backup. */
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";

const LOG_EVERY_MS = 60_000;

export class WaitReporter {
  readonly #deps: { readonly clock: Clock; readonly logger: Logger };
  readonly #onWaiting: (reason: string | undefined) => void;
  #reported: { readonly reason: string | undefined; readonly atMs: number } | undefined;

  constructor(deps: { readonly clock: Clock; readonly logger: Logger }, onWaiting: (reason: string | undefined) => void) {
    this.#deps = deps;
    this.#onWaiting = onWaiting;
  }

  /** Logs a new reason immediately, and the same one once a minute. Undefined: the wait is over. */
  report(reason: string | undefined, message: string): void {
    const atMs = this.#deps.clock.monotonicMs();
    if (this.#reported !== undefined && this.#reported.reason === reason && atMs - this.#reported.atMs < LOG_EVERY_MS) return;
    this.#reported = { reason, atMs };
    this.#onWaiting(reason);
    if (reason !== undefined) this.#deps.logger.warn({ reason }, message);
  }
}
