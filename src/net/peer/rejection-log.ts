/** Logs rejected peer connections. A rejected member keeps retrying, so the log is rate-limited. */

import type { IncomingMessage } from "node:http";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { unmapped } from "../../base/net/remote-address.ts";
import { ADDRESSEE_MISMATCH, LOG_MISADDRESSED } from "./handshake.ts";

const LOG_INTERVAL_MS = 5000;
/** The number of distinct rejections whose last log time is remembered. */
const REJECTIONS_MAX = 32;

export class RejectionLog {
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** When each rejection was last logged. */
  readonly #loggedMs = new Map<string, number>();

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  warn(request: IncomingMessage, text: string): void {
    const from = request.headers["x-server-from"];
    if (!this.shouldLog(`${request.socket.remoteAddress} ${from} ${text}`)) return;
    const message = text === ADDRESSEE_MISMATCH ? LOG_MISADDRESSED : "rejected a peer connection";
    this.#logger.warn({ "remote-address": unmapped(request.socket.remoteAddress ?? ""), "remote-peer-id": from, text }, message);
  }

  /** Returns true at most once per interval for the same `rejection`. */
  shouldLog(rejection: string): boolean {
    const now = this.#clock.monotonicMs();
    const last = this.#loggedMs.get(rejection);
    if (last !== undefined && now - last < LOG_INTERVAL_MS) return false;
    if (this.#loggedMs.size >= REJECTIONS_MAX) this.#loggedMs.clear();
    this.#loggedMs.set(rejection, now);
    return true;
  }
}
