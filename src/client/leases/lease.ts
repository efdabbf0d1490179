/**
 * Leases: granting, background keep-alives, and reporting a loss before the cluster can expire
 * them.
 */

import * as api from "../../api/index.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { type CallOptions, Deadline } from "../deadline.ts";
import { EndSignal } from "../end-signal.ts";
import { ClientError, ClosedError, InvalidUseError } from "../errors.ts";
import { describeNumber, type LeaseInput, leaseId, stringifiable } from "../ids.ts";
import { CALL_NAMES, CALL_OPTIONS, FLAG, OptionNames } from "../option-names.ts";
import type { Caller } from "../transports/retrying-caller.ts";
import type { Channel } from "../transports/transport.ts";
import type { Coding } from "../values/coding.ts";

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
const LEASE_OPTIONS = new OptionNames<LeaseOptions>({ ...GRANT_NAMES, keepAlive: FLAG });
const TIME_TO_LIVE_OPTIONS = new OptionNames<CallOptions & { keys: boolean }>({ keys: FLAG, ...CALL_NAMES });

/** The number of keep-alives per TTL. */
const RENEWALS_PER_TTL = 3;
const RETRY_MS = 250;
const CLOSE_MS_MIN = 1000;
/** The maximum time that a keep-alive is unanswered before another member is also tried. */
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
  /**
   * Receives the response to each successful keep-alive.
   * @internal
   */
  onKeepAlive: ((response: api.LeaseKeepAliveResponse) => void) | undefined;
  readonly #caller: Caller;
  readonly #clock: Clock;
  readonly #lost = new AbortController();
  readonly #closing = new EndSignal();
  readonly #releaseClient: () => void;
  /** The time on this client's clock until which the lease certainly has not expired. */
  #safeUntilMs: number;
  /** When the newest confirmed request was sent. */
  #confirmedMs: number;
  #ending: Timer | undefined;
  #renewal: Timer | undefined;
  #closed: Promise<void> | undefined;

  /** @internal @param facts.sentMs when the request that last confirmed the lease was sent */
  constructor(caller: Caller, facts: { id: bigint; ttlSeconds: number; sentMs: number; keepAlive: boolean }) {
    this.#caller = caller;
    this.id = facts.id;
    this.ttlSeconds = facts.ttlSeconds;
    this.#clock = (facts.keepAlive && this.#testKitClock()) || caller.clock;
    this.#safeUntilMs = 0;
    this.#confirmedMs = facts.sentMs;
    stringifiable(this);
    this.#confirmed(facts.sentMs, facts.ttlSeconds);
    if (facts.keepAlive) this.#scheduleRenewal(this.#dueInMs);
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
    CALL_OPTIONS.check("renew", options);
    await this.#renew(options);
  }

  async #renew(options: CallOptions | undefined, onChannel?: (channel: Channel) => void): Promise<void> {
    if (this.lost.aborted) throw this.lost.reason;
    const sentMs = this.#caller.clock.monotonicMs();
    const response = await attemptKeepAlive(this.#caller, this.id, options, this.#closing, onChannel);
    if (response.ttl <= 0) {
      this.#lose("expired");
      throw this.lost.reason;
    }
    this.#confirmed(sentMs, response.ttl);
    this.onKeepAlive?.(response);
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
  async close(options?: CallOptions): Promise<void> {
    CALL_OPTIONS.check("close", options);
    this.#closed ??= this.#close(options);
    await this.#closed;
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

  #testKitClock(): Clock | undefined {
    return this.#caller.clock.forLease?.({
      id: this.id,
      isHealthySince: (ms) => this.#confirmedMs > ms && this.#dueInMs > 0,
      fastForward: () => {
        this.#confirmed(this.#clock.monotonicMs(), this.ttlSeconds);
        this.#scheduleRenewal(this.#dueInMs);
      },
    });
  }

  #confirmed(sentMs: number, ttlSeconds: number): void {
    if (this.lost.aborted) return;
    this.#confirmedMs = Math.max(this.#confirmedMs, sentMs);
    // A lease with a fixed deadline reports what is left of it, but at least one second.
    if (this.#ending !== undefined && ttlSeconds <= 1 && api.deadlineOf(this.id) !== undefined) return;
    const ttlMs = Math.min(ttlSeconds, this.ttlSeconds) * 1000;
    this.#safeUntilMs = Math.max(this.#safeUntilMs, sentMs + ttlMs - Math.max(MARGIN_MIN_MS, ttlMs / MARGIN_PARTS));
    if (this.#ending === undefined) this.#scheduleEnd();
  }

  /**
   * Uses a single timer, which re-arms itself if the lease was renewed meanwhile or the clock
   * capped a long delay.
   */
  #scheduleEnd(): void {
    const clock = this.#clock;
    this.#ending = clock.timer(Math.max(0, this.#safeUntilMs - clock.monotonicMs()), () => {
      if (clock.monotonicMs() >= this.#safeUntilMs) this.#lose("unconfirmed");
      else this.#scheduleEnd();
    });
  }

  get #periodMs(): number {
    return (this.ttlSeconds * 1000) / RENEWALS_PER_TTL;
  }

  get #dueInMs(): number {
    return Math.max(0, this.#confirmedMs + this.#periodMs - this.#caller.clock.monotonicMs());
  }

  #scheduleRenewal(afterMs: number, before?: () => void): void {
    this.#renewal?.cancel();
    if (this.lost.aborted) return;
    this.#renewal = this.#clock.timer(afterMs, () => {
      before?.();
      this.#renewInBackground();
    });
  }

  /**
   * A late keep-alive stays in flight while the next one is sent, preferably to another member.
   * Canceling it would lose the lease whenever every response takes a third of the TTL.
   */
  #renewInBackground(): void {
    const lateMs = Math.max(Math.min(this.#periodMs, ATTEMPT_MS_MAX), RETRY_MS);
    let used: Channel | undefined;
    this.#scheduleRenewal(lateMs, () => {
      if (used === undefined) return;
      this.#caller.endpoints.failed(used, true);
      used.connection?.probe?.();
    });
    this.#renew({ timeoutMs: lateMs * RENEWALS_PER_TTL, signal: this.lost }, (channel) => {
      used = channel;
    }).then(
      () => this.#scheduleRenewal(this.#dueInMs),
      (error: unknown) => {
        if (EtcdError.is(error) && NON_RETRYABLE_CODES.has(error.grpcCode)) this.#lose("unconfirmed", error);
        else this.#scheduleRenewal(Math.max(RETRY_MS, this.#dueInMs));
      },
    );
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

/**
 * Sends one keep-alive, with retries and failover. The response has a TTL of 0 if the lease does
 * not exist. `sentMs` is when the successful attempt began.
 */
export function sendKeepAlive(
  caller: Caller,
  id: bigint,
  options: CallOptions | undefined,
): Promise<{ readonly response: api.LeaseKeepAliveResponse; readonly sentMs: number }> {
  return caller.idempotent(async (channel, context) => {
    const sentMs = caller.clock.monotonicMs();
    return { response: await channel.keepAlive({ id }, context), sentMs };
  }, options);
}

/** Tries one member. A {@link Lease} schedules its own retries, to fit them into its TTL. */
async function attemptKeepAlive(
  caller: Caller,
  id: bigint,
  options: CallOptions | undefined,
  closing: EndSignal,
  onChannel: ((channel: Channel) => void) | undefined,
): Promise<api.LeaseKeepAliveResponse> {
  const deadline = new Deadline(caller.clock, options?.timeoutMs ?? 0, options?.signal, closing, caller.closing);
  try {
    for (let refused = 0; ; refused += 1) {
      let { channel, waitMs } = caller.endpoints.pick();
      // Cap the backoff, because the lease is running out.
      if (waitMs > 0) await deadline.pause(Math.min(waitMs, RETRY_MS));
      const context = await caller.context(deadline, options);
      try {
        const reached = caller.endpoints.reached(channel);
        if (reached !== channel) channel = await deadline.race(Promise.resolve(reached));
        onChannel?.(channel);
        const attempt = channel.keepAlive({ id }, context);
        caller.clock.trackRequest?.(attempt);
        const response = await attempt;
        caller.endpoints.worked(channel);
        return response;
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

  /** @internal */
  constructor(caller: Caller, coding: Coding<unknown, K>) {
    this.#caller = caller;
    this.#coding = coding;
  }

  /** Grants a lease, and by default keeps it alive. */
  async open(options: LeaseOptions): Promise<Lease> {
    LEASE_OPTIONS.check("lease", options);
    const sentMs = this.#caller.clock.monotonicMs();
    const { id, ttlSeconds } = await this.#grant(options);
    const keepAlive = options.keepAlive ?? true;
    // A grant that waited out an outage proves too little of the TTL to reach the first keep-alive.
    const isStale = this.#caller.clock.monotonicMs() - sentMs > (ttlSeconds * 1000) / RENEWALS_PER_TTL;
    return keepAlive && isStale ? this.#adopt(id, options) : new Lease(this.#caller, { id, ttlSeconds, sentMs, keepAlive });
  }

  /** Keeps an existing lease alive, whichever client granted it. */
  async adopt(lease: LeaseInput, options?: CallOptions): Promise<Lease> {
    CALL_OPTIONS.check("adopt", options);
    return this.#adopt(leaseId(lease), options);
  }

  async #adopt(id: bigint, options: CallOptions | undefined): Promise<Lease> {
    const { response, sentMs } = await sendKeepAlive(this.#caller, id, options);
    const ttlSeconds = response.ttl;
    if (ttlSeconds <= 0) throw new LeaseLostError({ lease: id, end: "expired" });
    return new Lease(this.#caller, { id, ttlSeconds, sentMs, keepAlive: true });
  }

  /** Grants a lease without keeping it alive. */
  async grant(options: GrantOptions): Promise<{ readonly id: bigint; readonly ttlSeconds: number }> {
    GRANT_OPTIONS.check("grant", options);
    return await this.#grant(options);
  }

  async #grant(options: GrantOptions): Promise<{ readonly id: bigint; readonly ttlSeconds: number }> {
    if (!Number.isSafeInteger(options.ttlSeconds))
      throw new InvalidUseError(`ttlSeconds must be a whole number, not ${describeNumber(options.ttlSeconds)}`);
    const request = { id: options.id ?? 0n, ttl: options.ttlSeconds };
    const { id, ttl } = await this.#caller.unary(api.LeaseService.leaseGrant, request, options, "write");
    return stringifiable({ id, ttlSeconds: ttl });
  }

  /**
   * Revokes a lease and deletes its keys.
   * @throws RpcError `lease-not-found`
   * @throws InvalidUseError if a put with `ttlSeconds` of 100 or more has granted it
   */
  async revoke(lease: LeaseInput, options?: CallOptions): Promise<void> {
    CALL_OPTIONS.check("revoke", options);
    const id = leaseId(lease);
    // A check of its keys would not do: a concurrent put can join them.
    if (api.deadlineOf(id) !== undefined) {
      const problem = `lease ${id.toString(16)} was not revoked, because unrelated puts with ttlSeconds can share it`;
      throw new InvalidUseError(`${problem}; delete the key or record instead, or attach it to a lease from leases.grant`);
    }
    await this.#caller.unary(api.LeaseService.leaseRevoke, { id }, options, "write");
  }

  /** Sends one keep-alive. Returns the new TTL in seconds, or 0 if the lease does not exist. */
  async keepAliveOnce(lease: LeaseInput, options?: CallOptions): Promise<number> {
    CALL_OPTIONS.check("keepAliveOnce", options);
    return (await sendKeepAlive(this.#caller, leaseId(lease), options)).response.ttl;
  }

  /** Returns undefined if the lease does not exist. */
  async timeToLive(lease: LeaseInput, options?: CallOptions & { readonly keys?: boolean }): Promise<TimeToLive<K> | undefined> {
    TIME_TO_LIVE_OPTIONS.check("timeToLive", options);
    const request = { id: leaseId(lease), keys: options?.keys === true };
    const response = await this.#caller.unary(api.LeaseService.leaseTimeToLive, request, options, "read");
    if (response.ttl < 0) return undefined;
    const { prefix } = this.#coding;
    const own = response.keys.filter((key) => startsWith(key, prefix));
    return { ttlSeconds: response.ttl, grantedTtlSeconds: response.grantedTtl, keys: own.map((key) => this.#coding.keyOf(key)) };
  }

  /** Returns the IDs of the leases whose keys the user may read, as seen by one member. */
  async list(options?: CallOptions): Promise<readonly bigint[]> {
    CALL_OPTIONS.check("list", options);
    const { leases } = await this.#caller.unary(api.LeaseService.leaseLeases, {}, options, "read");
    return stringifiable(leases.map(({ id }) => id));
  }
}

function startsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  return prefix.every((byte, i) => key[i] === byte);
}
