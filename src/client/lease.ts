/**
 * Leases: granting, background keep-alives, and reporting a loss before the cluster can expire
 * them.
 */

import * as api from "../api/index.ts";
import type { Timer } from "../base/clock.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import type { Coding } from "./coding.ts";
import { type CallOptions, Deadline, pause } from "./deadline.ts";
import { Ending } from "./ending.ts";
import { ClientError, ClosedError, InvalidUseError } from "./errors.ts";
import { type LeaseInput, leaseId, stringifiable } from "./ids.ts";
import { CALL_NAMES, CALL_OPTIONS, OptionNames } from "./option-names.ts";
import type { Caller } from "./retrying-caller.ts";

export interface GrantOptions extends CallOptions {
  /**
   * Seconds without a keep-alive until the lease expires. The cluster raises it to its minimum TTL
   * (2 s by default) if necessary.
   */
  readonly ttlSeconds: number;
  /** A signed 64-bit ID. If absent or 0n, the cluster chooses one. */
  readonly id?: bigint | undefined;
}

export interface LeaseOptions extends GrantOptions {
  /** Whether to keep the lease alive in the background. Default true. */
  readonly keepAlive?: boolean | undefined;
}

/** Why a lease is no longer held. */
export type LeaseEnd = "unconfirmed" | "expired" | "closed";

/**
 * The client no longer holds the lease, or cannot be sure that it does. `end` gives the reason:
 * - "unconfirmed": no keep-alive was acknowledged in time, so the lease may expire at any moment.
 * - "expired": the cluster has expired or revoked it.
 * - "closed": this client closed it.
 */
export class LeaseLostError extends ClientError {
  readonly lease: bigint;
  readonly end: LeaseEnd;

  constructor(facts: { lease: bigint; end: LeaseEnd }, options?: { cause?: unknown }) {
    super(
      "lease-lost",
      GrpcCode.FailedPrecondition,
      `lease ${BigInt.asUintN(64, facts.lease).toString(16)} is lost (${facts.end})`,
      options,
    );
    this.name = "LeaseLostError";
    this.lease = facts.lease;
    this.end = facts.end;
    stringifiable(this);
  }
}

export interface TimeToLive<K = string> {
  /** The remaining TTL in whole seconds. */
  readonly ttlSeconds: number;
  readonly grantedTtlSeconds: number;
  /** The attached keys within the client's namespace. Empty unless requested. */
  readonly keys: readonly K[];
}

const GRANT_NAMES = { ttlSeconds: true, id: true, ...CALL_NAMES } as const;
const GRANT_OPTIONS = new OptionNames<GrantOptions>(GRANT_NAMES);
const LEASE_OPTIONS = new OptionNames<LeaseOptions>({ ...GRANT_NAMES, keepAlive: true });
const TIME_TO_LIVE_OPTIONS = new OptionNames<CallOptions & { keys: boolean }>({ keys: true, ...CALL_NAMES });

/** The number of keep-alives per TTL. */
const RENEWALS_PER_TTL = 3;
const RETRY_MS = 250;
const CLOSE_MS_MIN = 1000;
/** The maximum time that a keep-alive attempt waits before another member is tried. */
const ATTEMPT_MS_MAX = 5000;
/** The safety margin for clock drift and late timers: 1/100 of the TTL, and at least 100 ms. */
const MARGIN_PARTS = 100;
const MARGIN_MIN_MS = 100;

/**
 * A lease that is kept alive in the background until it is closed or lost.
 *
 * While the process is running, `lost` is aborted with a {@link LeaseLostError} before the cluster
 * can expire the lease. A process that may be paused for long, such as on a suspended machine, must
 * also guard its writes: see `Mutex`.
 */
export class Lease {
  readonly id: bigint;
  /** The TTL that the cluster granted. */
  readonly ttlSeconds: number;
  readonly #caller: Caller;
  readonly #lost = new AbortController();
  readonly #closing = new Ending();
  readonly #releaseClient: () => void;
  /** The time on this client's clock until which the lease certainly has not expired. */
  #safeUntilMs: number;
  #ending: Timer | undefined;
  #renewal: Timer | undefined;
  #closed: Promise<void> | undefined;

  /** @param facts.sentMs when the request that last confirmed the lease was sent */
  constructor(caller: Caller, facts: { id: bigint; ttlSeconds: number; sentMs: number; keepAlive: boolean }) {
    this.#caller = caller;
    this.id = facts.id;
    this.ttlSeconds = facts.ttlSeconds;
    this.#safeUntilMs = 0;
    stringifiable(this);
    this.#confirmed(facts.sentMs);
    if (facts.keepAlive) this.#scheduleRenewal();
    this.#releaseClient = caller.closing.onEnd(() => this.abandon());
    if (caller.closed) this.abandon();
  }

  /** Aborted when the lease is no longer safely held. */
  get lost(): AbortSignal {
    return this.#lost.signal;
  }

  /**
   * Milliseconds for which the lease is certainly held without another keep-alive; 0 if it is lost.
   */
  get safeForMs(): number {
    return this.lost.aborted ? 0 : Math.max(0, this.#safeUntilMs - this.#caller.clock.monotonicMs());
  }

  /**
   * @throws LeaseLostError if the lease is lost, even if a late timer has not aborted `lost` yet
   */
  throwIfLost(): void {
    if (!this.lost.aborted && this.safeForMs > 0) return;
    this.#lose("unconfirmed");
    throw this.lost.reason;
  }

  /**
   * Sends a keep-alive now.
   * @throws LeaseLostError if the lease has expired
   */
  async renew(options?: CallOptions): Promise<void> {
    CALL_OPTIONS.warn("renew", options);
    if (this.lost.aborted) throw this.lost.reason;
    const sentMs = this.#caller.clock.monotonicMs();
    const ttlSeconds = await keepAliveOnce(this.#caller, this.id, options, this.#closing);
    if (ttlSeconds <= 0) {
      this.#lose("expired");
      throw this.lost.reason;
    }
    this.#confirmed(sentMs);
  }

  /** Stops the keep-alives without revoking the lease, which then expires after its TTL. */
  abandon(): void {
    this.#closing.end(new ClosedError("the lease"));
    this.#renewal?.cancel();
    this.#lose("closed");
  }

  /**
   * Revokes the lease, which deletes its keys. Also succeeds if it has already expired. Idempotent.
   */
  close(options?: CallOptions): Promise<void> {
    CALL_OPTIONS.warn("close", options);
    this.#closed ??= this.#close(options);
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(options: CallOptions | undefined): Promise<void> {
    // The lease expires by itself after this time, so waiting longer would be pointless.
    const timeoutMs = Math.max(CLOSE_MS_MIN, this.safeForMs);
    this.abandon();
    if (this.#caller.closed) return;
    try {
      // Revoking is idempotent.
      await this.#caller.unary(api.LeaseService.leaseRevoke, { id: this.id }, { retry: "always", timeoutMs, ...options }, "write");
    } catch (error) {
      if (!api.isRpcError(error, "lease-not-found")) throw error;
    }
  }

  #confirmed(sentMs: number): void {
    if (this.lost.aborted) return;
    const ttlMs = this.ttlSeconds * 1000;
    const safeUntilMs = sentMs + ttlMs - Math.max(MARGIN_MIN_MS, ttlMs / MARGIN_PARTS);
    if (safeUntilMs <= this.#safeUntilMs) return;
    this.#safeUntilMs = safeUntilMs;
    if (this.#ending === undefined) this.#scheduleEnd();
  }

  /**
   * Uses a single timer, which re-arms itself if the lease was renewed meanwhile or the clock
   * capped a long delay.
   */
  #scheduleEnd(): void {
    const { clock } = this.#caller;
    this.#ending = clock.timer(Math.max(0, this.#safeUntilMs - clock.monotonicMs()), () => {
      if (clock.monotonicMs() >= this.#safeUntilMs) this.#lose("unconfirmed");
      else this.#scheduleEnd();
    });
  }

  #scheduleRenewal(): void {
    const periodMs = (this.ttlSeconds * 1000) / RENEWALS_PER_TTL;
    this.#renewal = this.#caller.clock.timer(periodMs, () => {
      this.#renewUntilConfirmed(periodMs).then(
        () => {
          if (!this.lost.aborted) this.#scheduleRenewal();
        },
        // This rejects only when the lease is lost, which `lost` has already reported.
        () => undefined,
      );
    });
  }

  async #renewUntilConfirmed(periodMs: number): Promise<void> {
    for (;;) {
      try {
        await this.renew({ timeoutMs: Math.max(Math.min(periodMs, ATTEMPT_MS_MAX), RETRY_MS), signal: this.lost });
        return;
      } catch (error) {
        if (this.lost.aborted) throw error;
        if (EtcdError.is(error) && NON_RETRYABLE_CODES.has(error.grpcCode)) {
          this.#lose("unconfirmed", error);
          throw error;
        }
      }
      await pause(this.#caller.clock, Math.min(RETRY_MS, periodMs), this.lost);
    }
  }

  #lose(end: LeaseEnd, cause?: unknown): void {
    if (this.lost.aborted) return;
    this.#ending?.cancel();
    this.#renewal?.cancel();
    this.#releaseClient?.();
    this.#lost.abort(new LeaseLostError({ lease: this.id, end }, { cause }));
  }
}

/** Codes that indicate an unhealthy member or connection. */
const UNHEALTHY_CODES: ReadonlySet<number> = new Set([GrpcCode.Unavailable, GrpcCode.DeadlineExceeded]);
/** Errors that a retry would not fix. */
const NON_RETRYABLE_CODES: ReadonlySet<number> = new Set([GrpcCode.PermissionDenied, GrpcCode.Unimplemented, GrpcCode.Unauthenticated]);

/** Returns the TTL after the keep-alive, or 0 if the lease does not exist. */
async function keepAliveOnce(caller: Caller, id: bigint, options: CallOptions | undefined, closing?: Ending): Promise<number> {
  const endings = closing === undefined ? [caller.closing] : [closing, caller.closing];
  const deadline = new Deadline(caller.clock, options?.timeoutMs ?? 0, options?.signal, ...endings);
  try {
    for (let refused = 0; ; refused += 1) {
      const { channel, waitMs } = caller.endpoints.pick();
      // Cap the backoff, because the lease is running out.
      if (waitMs > 0) await deadline.pause(Math.min(waitMs, RETRY_MS));
      const context = await caller.context(deadline, options);
      try {
        const { ttl } = await channel.keepAlive({ id }, context);
        caller.endpoints.worked(channel);
        return ttl;
      } catch (error) {
        if (caller.tokenRefused(error, context.token) && refused < 2) continue;
        const failure = deadline.error ?? error;
        if (EtcdError.is(failure) && UNHEALTHY_CODES.has(failure.grpcCode)) caller.endpoints.failed(channel, failure === deadline.error);
        throw failure;
      }
    }
  } finally {
    deadline.done();
  }
}

/** Lease operations by ID. */
export class LeaseClient<K> {
  readonly #caller: Caller;
  readonly #coding: Coding<unknown, K>;

  constructor(caller: Caller, coding: Coding<unknown, K>) {
    this.#caller = caller;
    this.#coding = coding;
  }

  /** Grants a lease, and by default keeps it alive. */
  async open(options: LeaseOptions): Promise<Lease> {
    LEASE_OPTIONS.warn("lease", options);
    const sentMs = this.#caller.clock.monotonicMs();
    const { id, ttlSeconds } = await this.#grant(options);
    return new Lease(this.#caller, { id, ttlSeconds, sentMs, keepAlive: options.keepAlive ?? true });
  }

  /** Keeps an existing lease alive, whichever client granted it. */
  async adopt(lease: LeaseInput, options?: CallOptions): Promise<Lease> {
    CALL_OPTIONS.warn("adopt", options);
    const id = leaseId(lease);
    const sentMs = this.#caller.clock.monotonicMs();
    const ttlSeconds = await keepAliveOnce(this.#caller, id, options);
    if (ttlSeconds <= 0) throw new LeaseLostError({ lease: id, end: "expired" });
    return new Lease(this.#caller, { id, ttlSeconds, sentMs, keepAlive: true });
  }

  /** Grants a lease without keeping it alive. */
  grant(options: GrantOptions): Promise<{ readonly id: bigint; readonly ttlSeconds: number }> {
    GRANT_OPTIONS.warn("grant", options);
    return this.#grant(options);
  }

  async #grant(options: GrantOptions): Promise<{ readonly id: bigint; readonly ttlSeconds: number }> {
    if (!Number.isSafeInteger(options.ttlSeconds))
      throw new InvalidUseError(`ttlSeconds must be a whole number, not ${options.ttlSeconds}`);
    const request = { id: options.id ?? 0n, ttl: options.ttlSeconds };
    const { id, ttl } = await this.#caller.unary(api.LeaseService.leaseGrant, request, options, "write");
    return stringifiable({ id, ttlSeconds: ttl });
  }

  /**
   * Revokes a lease and deletes its keys.
   * @throws RpcError `lease-not-found`
   */
  async revoke(lease: LeaseInput, options?: CallOptions): Promise<void> {
    CALL_OPTIONS.warn("revoke", options);
    await this.#caller.unary(api.LeaseService.leaseRevoke, { id: leaseId(lease) }, options, "write");
  }

  /** Sends one keep-alive. Returns the new TTL in seconds, or 0 if the lease does not exist. */
  async keepAliveOnce(lease: LeaseInput, options?: CallOptions): Promise<number> {
    CALL_OPTIONS.warn("keepAliveOnce", options);
    return keepAliveOnce(this.#caller, leaseId(lease), options);
  }

  /** Returns undefined if the lease does not exist. */
  async timeToLive(lease: LeaseInput, options?: CallOptions & { readonly keys?: boolean }): Promise<TimeToLive<K> | undefined> {
    TIME_TO_LIVE_OPTIONS.warn("timeToLive", options);
    const request = { id: leaseId(lease), keys: options?.keys === true };
    const response = await this.#caller.unary(api.LeaseService.leaseTimeToLive, request, options, "read");
    if (response.ttl < 0) return undefined;
    const { prefix } = this.#coding;
    const own = response.keys.filter((key) => startsWith(key, prefix));
    return { ttlSeconds: response.ttl, grantedTtlSeconds: response.grantedTtl, keys: own.map((key) => this.#coding.keyOf(key)) };
  }

  /** Returns the IDs of all leases, as seen by one member. */
  async list(options?: CallOptions): Promise<readonly bigint[]> {
    CALL_OPTIONS.warn("list", options);
    const { leases } = await this.#caller.unary(api.LeaseService.leaseLeases, {}, options, "read");
    return stringifiable(leases.map(({ id }) => id));
  }
}

function startsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  return prefix.every((byte, i) => key[i] === byte);
}
