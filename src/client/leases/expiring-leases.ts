/**
 * Leases that the client does not keep alive. They give keys a time to live.
 *
 * Writes share a lease if their keys expire at about the same time. A lease is granted for a little
 * longer than needed, so that later writes can use it too. This slack grows with the number of
 * leases that are still running: rare writes expire exactly, and frequent ones leave few leases.
 */

import { DEADLINE_REQUEST_IDS, deadlineRequestId, FIXED_DEADLINE_FROM_SECONDS, isRpcError } from "../../api/index.ts";
import { unlessAborted } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import type { CallOptions } from "../deadline.ts";
import { randomUint32 } from "../random.ts";
import type { LeaseClient } from "./lease.ts";

/** Limits the work of one expiry, and of the permission check that reads all keys of a lease. */
const USES_MAX = 1000;
const REMEMBERED_MAX = 2048;
/** With this many running leases, the slack is one second. It grows with their square. */
const SLACK_FROM_LEASES = 4;
const GRANT_ATTEMPTS = 5;

interface SharedLease {
  readonly id: Promise<bigint>;
  /** The earliest end, in monotonic time. */
  readonly endMs: number;
  /** The same in wall-clock time, which also passes while the machine is suspended. */
  readonly wallEndMs: number;
  readonly scope: string | undefined;
  isGranted: boolean;
  uses: number;
}

type Taken = Pick<SharedLease, "id" | "uses">;

export interface Lifetime {
  /** The minimum time for which the lease lives after it is requested. */
  readonly ttlSeconds: number;
  /** How much longer it may live. */
  readonly slackSeconds: number;
  /** No other write gets this lease. */
  readonly isPrivate?: boolean;
  /** Only writes with the same scope share a lease. */
  readonly scope?: string | undefined;
}

export class ExpiringLeases {
  readonly #leases: Pick<LeaseClient<unknown>, "grant" | "revoke">;
  readonly #clock: Clock;
  readonly #countsDowntime: boolean;
  /** Oldest first. */
  #running: SharedLease[] = [];

  /** With `countsDowntime`, it requests deadline leases, which end by the servers' wall clocks. */
  constructor(
    leases: Pick<LeaseClient<unknown>, "grant" | "revoke">,
    clock: Clock,
    { countsDowntime = false }: { countsDowntime?: boolean } = {},
  ) {
    this.#leases = leases;
    this.#clock = clock;
    this.#countsDowntime = countsDowntime;
  }

  /**
   * Calls `write` with one lease for each lifetime. It is called once more with new leases if one
   * was revoked, or may hold another key that the user is no longer permitted to write.
   */
  async use<T>(lifetimes: readonly Lifetime[], options: CallOptions, write: (leases: readonly bigint[]) => Promise<T>): Promise<T> {
    const take = (): Promise<Taken[]> => Promise.all(lifetimes.map((lifetime) => this.#take(lifetime, options)));
    const attempt = async (leases: readonly Taken[]): Promise<T> => write(await Promise.all(leases.map(({ id }) => id)));
    const taken = await take();
    try {
      return await attempt(taken);
    } catch (error) {
      const isShared = taken.some(({ uses }) => uses > 1);
      if (!isRpcError(error, "lease-not-found") && !(isShared && isRpcError(error, "permission-denied"))) throw error;
      for (const lease of this.#running) if (lease.isGranted) lease.uses = USES_MAX;
      return attempt(await take());
    }
  }

  async #take(lifetime: Lifetime, options: CallOptions): Promise<Taken> {
    if (lifetime.isPrivate === true) return { id: Promise.resolve(await this.#grant(lifetime.ttlSeconds, options)), uses: 1 };
    const slackSeconds = Math.min(lifetime.slackSeconds, Math.floor((this.#countRunning() / SLACK_FROM_LEASES) ** 2));
    const endMs = this.#clock.monotonicMs() + lifetime.ttlSeconds * 1000;
    const wallEndMs = this.#clock.wallMs() + lifetime.ttlSeconds * 1000;
    // A call that should fail fast must not wait for the retries of another one.
    const mayWait = options.retry !== "never" && options.requireLeader !== true;
    const shared = this.#running.findLast(
      (lease) =>
        lease.endMs >= endMs &&
        lease.endMs <= endMs + slackSeconds * 1000 &&
        lease.wallEndMs >= wallEndMs &&
        lease.uses < USES_MAX &&
        lease.scope === lifetime.scope &&
        (lease.isGranted || mayWait),
    );
    if (shared !== undefined) {
      shared.uses += 1;
      // The grant belongs to another call, whose failure says nothing about this one.
      if (!shared.isGranted) await unlessAborted(shared.id, options.signal).catch(() => undefined);
      if (shared.isGranted) return shared;
    }
    const id = this.#grant(lifetime.ttlSeconds + slackSeconds, options);
    const lease: SharedLease = {
      id,
      endMs: endMs + slackSeconds * 1000,
      wallEndMs: wallEndMs + slackSeconds * 1000,
      scope: lifetime.scope,
      isGranted: false,
      uses: 1,
    };
    if (this.#running.push(lease) > REMEMBERED_MAX) this.#running.shift();
    try {
      await id;
    } catch (error) {
      this.#running = this.#running.filter((other) => other !== lease);
      throw error;
    }
    lease.isGranted = true;
    return lease;
  }

  #countRunning(): number {
    const nowMs = this.#clock.monotonicMs();
    if (this.#running.some(({ endMs }) => endMs <= nowMs)) this.#running = this.#running.filter(({ endMs }) => endMs > nowMs);
    return this.#running.length;
  }

  async #grant(ttlSeconds: number, options: CallOptions): Promise<bigint> {
    // A lease that is granted twice is unused and expires, so retrying is harmless.
    const retry = options.retry === "never" ? "never" : "always";
    for (let attempt = 1; ; attempt++) {
      const id = this.#countsDowntime ? deadlineRequestId(randomUint32() % DEADLINE_REQUEST_IDS) : 0n;
      try {
        const granted = (await this.#leases.grant({ ...options, retry, id, ttlSeconds })).id;
        if (granted !== id || ttlSeconds < FIXED_DEADLINE_FROM_SECONDS) return granted;
        // This server has no deadline leases. One that has them would replace the ID when a program
        // copies the lease to it, so an ordinary ID is better.
        await this.#leases.revoke(id, { ...options, retry }).catch(() => undefined);
        return (await this.#leases.grant({ ...options, retry, ttlSeconds })).id;
      } catch (error) {
        if (!isRpcError(error, "lease-exists") || attempt === GRANT_ATTEMPTS) throw error;
      }
    }
  }
}
