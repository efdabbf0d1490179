/** The `ttlSeconds` option of puts. It is replaced by a lease before the request is sent. */

import type { Clock } from "../base/clock.ts";
import { type CallOptions, Deadline } from "./deadline.ts";
import { InvalidUseError } from "./errors.ts";
import { ExpiringLeases, type Lifetime } from "./expiring-leases.ts";
import { leaseId } from "./ids.ts";
import type { LeaseClient } from "./lease.ts";
import type { PutOptions } from "./requests.ts";
import type { Op } from "./txn.ts";
import { warnOnce } from "./warning.ts";

/** A key may outlive its TTL by a hundredth, or by a second, so that puts can share leases. */
const SLACK_PARTS = 100;

/** Whether a put needs a lease for its `ttlSeconds`. */
export function hasTtl(options: PutOptions | undefined): options is PutOptions & { readonly ttlSeconds: number } {
  if (options?.ttlSeconds === undefined) return false;
  if (leaseId(options.lease) === 0n && options.keepLease !== true) return true;
  warnOnce("HOLDFAST_IGNORED_OPTION", "put ignores ttlSeconds when lease or keepLease is set; pass only one of them");
  return false;
}

/** Adds the TTLs of all puts in `ops`, including nested ones, to `found`. */
export function ttlsIn(ops: readonly Op[], found: number[]): number[] {
  for (const one of ops) {
    if (one.op === "txn") ttlsIn(one.else as Op[], ttlsIn(one.do as Op[], found));
    else if (one.op === "put" && hasTtl(one.options) && !found.includes(one.options.ttlSeconds)) found.push(one.options.ttlSeconds);
  }
  return found;
}

/** Returns `ops` with a lease in place of each TTL. */
export function withLeases<V, K>(ops: readonly Op<V, K>[], leaseFor: (ttlSeconds: number) => bigint): Op<V, K>[] {
  return ops.map((one) => {
    if (one.op === "txn") return { ...one, do: withLeases(one.do as Op[], leaseFor), else: withLeases(one.else as Op[], leaseFor) };
    if (one.op !== "put" || !hasTtl(one.options)) return one;
    return { ...one, options: { ...one.options, lease: leaseFor(one.options.ttlSeconds) } };
  });
}

export class TtlWriter {
  readonly #leases: ExpiringLeases;
  readonly #clock: Clock;

  constructor(leases: Pick<LeaseClient<unknown>, "grant">, clock: Clock) {
    this.#leases = new ExpiringLeases(leases, clock, { countsDowntime: true });
    this.#clock = clock;
  }

  /** Obtains a lease for each TTL and calls `write`. The caller's timeout covers both steps. */
  async write<T>(
    ttls: readonly number[],
    options: CallOptions | undefined,
    write: (leaseFor: (ttlSeconds: number) => bigint, options: CallOptions) => Promise<T>,
  ): Promise<T> {
    const lifetimes = ttls.map(lifetimeOf);
    const { signal, timeoutMs, retry, requireLeader } = options ?? {};
    const deadline = new Deadline(this.#clock, timeoutMs ?? 0, signal);
    const call = { signal: deadline.signal, timeoutMs, retry, requireLeader };
    try {
      return await this.#leases.use(lifetimes, call, (ids) => write((ttlSeconds) => ids[ttls.indexOf(ttlSeconds)] as bigint, call));
    } catch (error) {
      throw deadline.error ?? error;
    } finally {
      deadline.done();
    }
  }
}

function lifetimeOf(seconds: number): Lifetime {
  if (!Number.isFinite(seconds) || seconds <= 0) throw new InvalidUseError(`ttlSeconds must be a number greater than 0, not ${seconds}`);
  const ttlSeconds = Math.ceil(seconds);
  return { ttlSeconds, slackSeconds: Math.max(1, Math.floor(ttlSeconds / SLACK_PARTS)) };
}
