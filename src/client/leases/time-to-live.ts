/** The `ttlSeconds` option of puts. It is replaced by a lease before the request is sent. */

import { FIXED_DEADLINE_FROM_SECONDS } from "../../api/index.ts";
import type { Clock } from "../../base/clock.ts";
import { type CallOptions, Deadline } from "../deadline.ts";
import { InvalidUseError } from "../errors.ts";
import { describeNumber, leaseId } from "../ids.ts";
import type { PutOptions } from "../kv/requests.ts";
import type { Op, PutOp } from "../kv/txn.ts";
import type { Caller } from "../transports/retrying-caller.ts";
import { ExpiringLeases, type Lifetime } from "./expiring-leases.ts";
import type { LeaseClient } from "./lease.ts";
import { ReplacedLeases } from "./replaced-leases.ts";

/** A key with a long TTL may outlive it by a hundredth, so that puts can share leases. */
const SLACK_PARTS = 100;

/** An internal option of a put. Only puts with the same value share a lease. */
export const LEASE_SCOPE: unique symbol = Symbol.for("holdfast.leaseScope");

interface Ttl {
  readonly ttlSeconds: number;
  readonly [LEASE_SCOPE]?: string | undefined;
}

export interface TtlPut<K = Uint8Array> {
  readonly key: K;
  readonly ttl: Ttl;
}

function isSameTtl(a: Ttl, b: Ttl): boolean {
  return Object.is(a.ttlSeconds, b.ttlSeconds) && a[LEASE_SCOPE] === b[LEASE_SCOPE];
}

/** @throws InvalidUseError if more than one option decides the key's lease */
export function checkOneLease(options: PutOptions | undefined): void {
  if (options === undefined) return;
  const { ttlSeconds, keepLease, lease } = options;
  if (ttlSeconds === undefined && keepLease !== true) return;
  if (leaseId(lease) !== 0n || (ttlSeconds !== undefined && keepLease === true))
    throw new InvalidUseError("a key has one lease, so pass only one of ttlSeconds, lease and keepLease");
}

/** Whether a put needs a lease for its `ttlSeconds`. */
export function hasTtl(options: PutOptions | undefined): options is PutOptions & { readonly ttlSeconds: number } {
  return options?.ttlSeconds !== undefined;
}

/** Adds the puts with a TTL in `ops`, including nested ones, to `found`. */
export function ttlsIn(ops: readonly Op[], found: TtlPut<PutOp["key"]>[]): TtlPut<PutOp["key"]>[] {
  for (const one of ops) {
    if (one.op === "txn") ttlsIn(one.else as Op[], ttlsIn(one.do as Op[], found));
    else if (one.op === "put" && hasTtl(one.options)) found.push({ key: one.key, ttl: one.options });
  }
  return found;
}

/** Returns `ops` with a lease in place of each TTL. */
export function withLeases<V, K>(ops: readonly Op<V, K>[], leaseFor: (ttl: Ttl) => bigint): Op<V, K>[] {
  return ops.map((one) => {
    if (one.op === "txn") return { ...one, do: withLeases(one.do as Op[], leaseFor), else: withLeases(one.else as Op[], leaseFor) };
    if (one.op !== "put" || !hasTtl(one.options)) return one;
    return { ...one, options: { ...one.options, lease: leaseFor(one.options) } };
  });
}

export class TtlWriter {
  readonly #leases: ExpiringLeases;
  readonly #clock: Clock;
  readonly #replaced: ReplacedLeases;

  constructor(leases: Pick<LeaseClient<unknown>, "grant" | "revoke">, caller: Caller) {
    this.#leases = new ExpiringLeases(leases, caller.clock, { countsDowntime: true });
    this.#clock = caller.clock;
    this.#replaced = new ReplacedLeases(caller);
  }

  /** Obtains a lease for each TTL and calls `write`. The caller's timeout covers both steps. */
  async write<T>(
    puts: readonly TtlPut[],
    options: CallOptions | undefined,
    write: (leaseFor: (ttl: Ttl) => bigint, options: CallOptions) => Promise<T>,
  ): Promise<T> {
    const firsts = puts.filter((put) => put === puts.find(({ ttl }) => isSameTtl(ttl, put.ttl)));
    const lifetimes = firsts.map(({ ttl }) => ({ ...lifetimeOf(ttl.ttlSeconds), scope: ttl[LEASE_SCOPE] }));
    const { signal, timeoutMs, retry, requireLeader } = options ?? {};
    const deadline = new Deadline(this.#clock, timeoutMs ?? 0, signal);
    const call = { signal: deadline.signal, timeoutMs, retry, requireLeader };
    try {
      return await this.#leases.use(lifetimes, call, async (ids) => {
        const leaseFor = (ttl: Ttl): bigint => ids[firsts.findIndex((put) => isSameTtl(put.ttl, ttl))] as bigint;
        const result = await write(leaseFor, call);
        for (const { key, ttl } of firsts.filter((_, at) => lifetimes[at]?.isPrivate))
          this.#replaced.onWritten(key, leaseFor(ttl), ttl.ttlSeconds);
        return result;
      });
    } catch (error) {
      throw deadline.error ?? error;
    } finally {
      deadline.done();
    }
  }
}

/** @throws InvalidUseError */
export function lifetimeOf(seconds: number): Lifetime {
  if (!Number.isFinite(seconds) || seconds <= 0)
    throw new InvalidUseError(`ttlSeconds must be a number greater than 0, not ${describeNumber(seconds)}`);
  const ttlSeconds = Math.ceil(seconds);
  return { ttlSeconds, slackSeconds: Math.floor(ttlSeconds / SLACK_PARTS), isPrivate: ttlSeconds < FIXED_DEADLINE_FROM_SECONDS };
}
