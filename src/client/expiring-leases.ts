/** Leases that are never kept alive. They give keys a time to live. */
import { isRpcError } from "../api/index.ts";
import type { Clock } from "../base/clock.ts";
import type { CallOptions } from "./deadline.ts";
import type { LeaseClient } from "./lease.ts";

/** Limits the work of one expiry, and of the permission check that reads all keys of a lease. */
const USES_MAX = 1000;
/** The number of different TTLs for which a lease is remembered. */
const REMEMBERED_MAX = 64;

interface SharedLease {
  readonly id: bigint;
  readonly usableUntilMs: number;
  uses: number;
}

export interface Lifetime {
  /** The minimum time for which the lease lives after it is handed out. */
  readonly ttlSeconds: number;
  /** How much longer it may live. Writes within this period share one lease. */
  readonly slackSeconds: number;
}

export class ExpiringLeases {
  readonly #leases: Pick<LeaseClient<unknown>, "grant">;
  readonly #clock: Clock;
  readonly #shared = new Map<string, SharedLease>();

  constructor(leases: Pick<LeaseClient<unknown>, "grant">, clock: Clock) {
    this.#leases = leases;
    this.#clock = clock;
  }

  /**
   * Calls `write` with one lease for each lifetime. If a shared lease turns out to be revoked,
   * `write` is called once more with new leases.
   */
  async use<T>(lifetimes: readonly Lifetime[], options: CallOptions, write: (leases: readonly bigint[]) => Promise<T>): Promise<T> {
    const attempt = async (): Promise<T> => write(await Promise.all(lifetimes.map((lifetime) => this.#take(lifetime, options))));
    try {
      return await attempt();
    } catch (error) {
      if (!isRpcError(error, "lease-not-found")) throw error;
      this.#shared.clear();
      return attempt();
    }
  }

  async #take({ ttlSeconds, slackSeconds }: Lifetime, options: CallOptions): Promise<bigint> {
    const name = `${ttlSeconds}+${slackSeconds}`;
    const nowMs = this.#clock.monotonicMs();
    const shared = this.#shared.get(name);
    if (shared !== undefined && nowMs < shared.usableUntilMs && shared.uses < USES_MAX) {
      shared.uses += 1;
      return shared.id;
    }
    // A lease that is granted twice is unused and expires, so retrying is harmless.
    const { id } = await this.#leases.grant({
      ...options,
      retry: options.retry === "never" ? "never" : "always",
      ttlSeconds: ttlSeconds + slackSeconds,
    });
    if (this.#shared.size >= REMEMBERED_MAX) this.#shared.clear();
    if (slackSeconds > 0) this.#shared.set(name, { id, usableUntilMs: nowMs + slackSeconds * 1000, uses: 1 });
    return id;
  }
}
