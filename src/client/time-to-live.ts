/** The `ttlSeconds` option of puts. It is replaced by a lease before the request is sent. */

import { keyStringOf } from "../base/bytes/bytes.ts";
import type { Clock } from "../base/clock.ts";
import { type CallOptions, Deadline } from "./deadline.ts";
import { InvalidUseError } from "./errors.ts";
import { ExpiringLeases, type Lifetime } from "./expiring-leases.ts";
import { leaseId } from "./ids.ts";
import type { LeaseClient } from "./lease.ts";
import { RecentKeys } from "./recent-keys.ts";
import type { PutOptions } from "./requests.ts";
import type { Op, PutOp } from "./txn.ts";
import { warnOnce } from "./warning.ts";

/** A key may outlive its TTL by a hundredth, or by a second, so that puts can share leases. */
const SLACK_PARTS = 100;
/** Released programs may revoke the lease of a shorter TTL, so only rapid rewrites share those. */
const SHARED_FROM_SECONDS = 100;
const REWRITE_MS = 1000;

export interface TtlPut<K = Uint8Array> {
  readonly key: K;
  readonly ttlSeconds: number;
}

/** Whether a put needs a lease for its `ttlSeconds`. */
export function hasTtl(options: PutOptions | undefined): options is PutOptions & { readonly ttlSeconds: number } {
  if (options?.ttlSeconds === undefined) return false;
  if (leaseId(options.lease) === 0n && options.keepLease !== true) return true;
  warnOnce("HOLDFAST_IGNORED_OPTION", "put ignores ttlSeconds when lease or keepLease is set; pass only one of them");
  return false;
}

/** Adds the puts with a TTL in `ops`, including nested ones, to `found`. */
export function ttlsIn(ops: readonly Op[], found: TtlPut<PutOp["key"]>[]): TtlPut<PutOp["key"]>[] {
  for (const one of ops) {
    if (one.op === "txn") ttlsIn(one.else as Op[], ttlsIn(one.do as Op[], found));
    else if (one.op === "put" && hasTtl(one.options)) found.push({ key: one.key, ttlSeconds: one.options.ttlSeconds });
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
  readonly #recent: RecentKeys;

  constructor(leases: Pick<LeaseClient<unknown>, "grant">, clock: Clock) {
    this.#leases = new ExpiringLeases(leases, clock, { countsDowntime: true });
    this.#clock = clock;
    this.#recent = new RecentKeys(clock, REWRITE_MS);
  }

  /** Obtains a lease for each TTL and calls `write`. The caller's timeout covers both steps. */
  async write<T>(
    puts: readonly TtlPut[],
    options: CallOptions | undefined,
    write: (leaseFor: (ttlSeconds: number) => bigint, options: CallOptions) => Promise<T>,
  ): Promise<T> {
    const ttls = [...new Set(puts.map(({ ttlSeconds }) => ttlSeconds))];
    const unshared = puts.filter(({ key, ttlSeconds }) => ttlSeconds < SHARED_FROM_SECONDS && !this.#recent.add(keyStringOf(key)));
    const lifetimes = ttls.map((ttl) => ({ ...lifetimeOf(ttl), isPrivate: unshared.some(({ ttlSeconds }) => ttlSeconds === ttl) }));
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
