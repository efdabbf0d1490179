/**
 * Limits client connections so that enough file descriptors remain for the WAL, the store, peers,
 * backups and the rest of the process.
 */
import type { Clock, Timer } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import { ConnectionLimit } from "./connection-limit.ts";

/** The number that etcd reserves for its files and peers, regardless of use. */
const RESERVED = 150;
/** With a low limit, at most this fraction is reserved. */
const RESERVED_SHARE = 0.75;
/** Descriptors that must stay free in addition to those open for other purposes. */
const FREE = 64;
const FREE_SHARE = 0.2;
/** The minimum and maximum interval between two counts of open descriptors. */
const COUNT_MS_MIN = 1000;
const COUNT_MS_MAX = 10_000;
/** The minimum interval between warnings about waiting clients. */
const LOG_MS = 60_000;

export interface ClientDescriptorsOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The process's file descriptor limit. */
  readonly limit: number;
  /** Counts the open descriptors. Returns undefined if the platform cannot. */
  readonly countOpen: () => Promise<number | undefined>;
}

export class ClientDescriptors {
  readonly #options: ClientDescriptorsOptions;
  /** Shared by all client listeners. */
  readonly connections: ConnectionLimit;
  readonly #reserved: number;
  readonly #free: number;
  /** The value of `#accepted` at which to count again. */
  #countAt = 0;
  #accepted = 0;
  #countedMs = Number.NEGATIVE_INFINITY;
  #counting = false;
  #recount: Timer | undefined;
  #loggedMs = Number.NEGATIVE_INFINITY;
  #closed = false;

  constructor(options: ClientDescriptorsOptions) {
    this.#options = options;
    const { limit, logger } = options;
    this.#reserved = Math.min(RESERVED, Math.ceil(limit * RESERVED_SHARE));
    this.#free = Math.min(FREE, Math.ceil(limit * FREE_SHARE));
    this.connections = new ConnectionLimit(this.#maxBeside(0), () => this.#entered());
    if (limit > RESERVED) return;
    logger.warn({ limit, "recommended-limit": RESERVED }, "file descriptor limit of etcd process is too low; please set higher");
  }

  close(): void {
    this.#closed = true;
    this.#recount?.cancel();
  }

  /**
   * The number of client connections allowed when `others` descriptors are open for other purposes.
   */
  #maxBeside(others: number): number {
    return Math.max(1, this.#options.limit - Math.max(this.#reserved, others + this.#free));
  }

  #entered(): void {
    this.#accepted += 1;
    const nowMs = this.#options.clock.monotonicMs();
    if (this.connections.full) this.#clientsWait();
    if (this.#accepted >= this.#countAt || nowMs - this.#countedMs >= COUNT_MS_MAX) void this.#count(nowMs);
  }

  /**
   * Recounts, because the member and other code in the process open and close descriptors without
   * notice.
   */
  async #count(nowMs: number): Promise<void> {
    const { limit, countOpen } = this.#options;
    if (this.#counting || this.#closed || limit === Number.POSITIVE_INFINITY) return;
    this.#counting = true;
    this.#countedMs = nowMs;
    // If counting fails, assume that no descriptor is left.
    const open = await countOpen().catch(() => limit);
    this.#counting = false;
    if (open === undefined || this.#closed) return;
    const { connections } = this;
    connections.max = this.#maxBeside(open - connections.open);
    this.#countAt = this.#accepted + Math.max(1, Math.floor((limit - open) / 4));
    if (connections.full) this.#clientsWait();
  }

  #clientsWait(): void {
    const { clock } = this.#options;
    this.#logState(clock.monotonicMs());
    // If other code has lowered the limit by using many descriptors, it may release some, so count
    // again.
    if (this.#recount !== undefined || this.#closed || this.connections.max === this.#maxBeside(0)) return;
    this.#recount = clock.timer(COUNT_MS_MIN, () => {
      this.#recount = undefined;
      void this.#count(clock.monotonicMs());
    });
  }

  #logState(nowMs: number): void {
    if (nowMs - this.#loggedMs < LOG_MS) return;
    this.#loggedMs = nowMs;
    const { limit, logger } = this.#options;
    logger.warn(
      { "open-connections": this.connections.open, "file-descriptor-limit": limit },
      "clients wait for a connection: the remaining file descriptors are reserved for the WAL, store and peers; raise the limit (ulimit -n)",
    );
  }
}
