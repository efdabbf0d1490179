/**
 * Sends requests with retries and failover. It picks the endpoint, applies the deadline,
 * attaches the auth token and handles failures.
 *
 * Retry policy:
 * - Reads are retried until the deadline.
 * - A write is retried only if it certainly had no effect, or if the caller passes `retry:
 *   "always"`.
 * - `retry: "never"` disables both.
 *
 * `endpoints.ts` provides the backoff between attempts.
 */

import { type MethodDescriptor, rpcError } from "../../api/index.ts";
import { backoffMs } from "../../base/async/backoff.ts";
import type { Clock } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { rethrowWithCallerStack } from "../caller-stack.ts";
import { type CallOptions, Deadline, unlessAborted } from "../deadline.ts";
import { EndSignal } from "../end-signal.ts";
import { ClosedError, canceledError, mayHaveHappened, UnavailableError } from "../errors.ts";
import { warn } from "../warning.ts";
import { type Hold, StartingWatches } from "../watches/starting-watches.ts";
import type { Endpoints } from "./endpoints.ts";
import { isCertificateRefused } from "./tls.ts";
import { type Credentials, Tokens, wantsNewToken } from "./tokens.ts";
import type { CallContext, Channel } from "./transport.ts";

export interface CallerOptions {
  readonly clock: Clock;
  readonly endpoints: Endpoints;
  /** The default timeout of calls; 0 for none. */
  readonly timeoutMs: number;
  /** The members run in this process and enforce their own deadlines. */
  readonly local: boolean;
  /** The client belongs to an embedded member, so it has no address that could be wrong. */
  readonly embedded?: boolean | undefined;
  readonly credentials: Credentials | undefined;
  /**
   * A token sent with every call instead of credentials. A proxy uses it to call on a client's
   * behalf.
   */
  readonly token?: string | undefined;
  /**
   * How long each attempt of a retryable call waits before another member is tried. Default 5000.
   * With 0, only the call's deadline applies.
   */
  readonly attemptMs?: number | undefined;
  /** How long a call without a deadline is retried. Default 15,000. */
  readonly retryWindowMs?: number | undefined;
  /** Receives warnings about the cluster's state. Default: they become process warnings. */
  readonly warn?: typeof warn | undefined;
}

const ATTEMPT_MS = 5000;
const RETRY_WINDOW_MS = 15_000;
/**
 * The retries after `auth-old-revision`, whose pauses add up to 7 s. They outlast a script that
 * adds users, and still end if the cause is an outdated token in the transport's `headers`.
 */
const OLD_REVISION = { retries: 20, firstMs: 5, maxMs: 500 };
const PLAIN: CallContext = {};

export type Kind = "read" | "write";

/** Makes one attempt of a call. */
type Send<Response> = (channel: Channel, context: CallContext) => Promise<Response>;

/** Runs around a unary call, and must return the result of `send`. */
export type Interceptor = <Response extends object>(
  caller: Caller,
  method: { readonly name: string },
  request: object,
  send: () => Promise<Response>,
) => Promise<Response>;

export class Caller {
  /** Set by the first `stm` on this client. */
  interceptor: Interceptor | undefined;
  readonly warn: typeof warn;
  readonly clock: Clock;
  readonly endpoints: Endpoints;
  readonly #timeoutMs: number;
  readonly #local: boolean;
  readonly #tokens: Tokens | undefined;
  readonly #token: string | undefined;
  readonly #attemptMs: number;
  readonly #retryWindowMs: number;
  /** Ends when the client is closed. */
  readonly closing = new EndSignal();
  /** A fast path that skips the retry loop, for a single in-process member without credentials. */
  readonly #direct: Channel | undefined;
  /**
   * Endpoints that could not be reached. Undefined once one has responded or the warning was
   * emitted, and for an embedded member.
   */
  #refused: Map<string, string> | undefined;
  /** The error of the last attempt, cleared by the next success. */
  #lastFailure: unknown;
  /** Undefined in process, where a watch starts before any later write can commit. */
  readonly startingWatches: StartingWatches | undefined;

  constructor(options: CallerOptions) {
    this.clock = options.clock;
    this.endpoints = options.endpoints;
    this.#timeoutMs = options.timeoutMs;
    this.#local = options.local;
    this.startingWatches = options.local ? undefined : new StartingWatches(this);
    this.#refused = options.embedded === true ? undefined : new Map();
    this.#token = options.token;
    this.#attemptMs = options.attemptMs ?? ATTEMPT_MS;
    this.#retryWindowMs = options.retryWindowMs ?? RETRY_WINDOW_MS;
    this.warn = options.warn ?? warn;
    const { credentials } = options;
    this.#tokens =
      credentials === undefined
        ? undefined
        : new Tokens(credentials, (method, request) => this.#sendWithRetries(unaryOf(method, request), undefined, true, false, undefined));
    this.#direct = options.local && credentials === undefined ? options.endpoints.single : undefined;
  }

  get closed(): boolean {
    return this.closing.over;
  }

  close(): void {
    if (this.closed) return;
    this.closing.end(new ClosedError());
    this.endpoints.close();
  }

  unary<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    request: Request,
    options: CallOptions | undefined,
    kind: Kind,
  ): Promise<Response> {
    if (this.interceptor === undefined) return this.#unary(method, request, options, kind);
    return this.interceptor(this, method, request, () => this.#unary(method, request, options, kind));
  }

  #unary<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    request: Request,
    options: CallOptions | undefined,
    kind: Kind,
  ): Promise<Response> {
    const signal = options?.signal;
    if (signal?.aborted === true) return Promise.reject(canceledError(signal));
    const idempotent = kind === "read" ? options?.retry !== "never" : options?.retry === "always";
    const direct = this.#direct;
    if (direct === undefined || this.closed || (options?.timeoutMs ?? 0) > 0) {
      const hold = kind === "write" ? this.startingWatches?.before(method, request) : undefined;
      return this.#sendWithRetries(unaryOf(method, request), options, idempotent, true, signal, hold);
    }
    const context = options === undefined ? PLAIN : { signal, requireLeader: options.requireLeader };
    const answer = direct.unary(method, request, context);
    // The client's `put` handles its errors without a further promise.
    if (!idempotent) return method.name === "Put" ? answer : answer.catch(rethrowWithCallerStack);
    return answer.catch((error: unknown) => {
      if (signal?.aborted === true || !shouldRetry(error, true)) rethrowWithCallerStack(error);
      return this.#sendWithRetries(unaryOf(method, request), options, true, true, signal);
    });
  }

  /** Retries `send` like a read. It is for idempotent calls that are not unary. */
  idempotent<Response>(send: Send<Response>, options: CallOptions | undefined): Promise<Response> {
    return this.#sendWithRetries(send, options, options?.retry !== "never", true, options?.signal);
  }

  /**
   * Makes a server-streaming read, which is retried until its first response arrives. The timeout
   * covers the whole stream, and there is none by default.
   */
  async *stream<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    request: Request,
    options: CallOptions | undefined,
  ): AsyncGenerator<Response, void, undefined> {
    const deadline = new Deadline(this.clock, options?.timeoutMs ?? 0, options?.signal, this.closing);
    const { signal } = deadline;
    let responses: AsyncIterator<Response> | undefined;
    try {
      let next = await this.idempotent(
        (channel, context) => {
          // The stream outlives the attempt, so it cannot use the attempt's signal.
          responses = channel.stream(method, request, { ...context, signal, timeoutMs: deadline.leftMs })[Symbol.asyncIterator]();
          return responses.next();
        },
        { ...options, signal, timeoutMs: 0 },
      );
      for (; next.done !== true && responses !== undefined; next = await responses.next()) yield next.value;
    } finally {
      deadline.done();
      await responses?.return?.();
    }
  }

  /** Sends the request to one specific endpoint, without retries. */
  async unaryAt<Request extends object, Response extends object>(
    endpoint: string,
    method: MethodDescriptor<Request, Response>,
    request: Request,
    options: CallOptions | undefined,
  ): Promise<Response> {
    const channel = this.endpoints.named(endpoint);
    const deadline = this.#deadline(options, options?.signal);
    try {
      return await channel.unary(method, request, await this.context(deadline, options));
    } catch (error) {
      throw deadline.error ?? error;
    } finally {
      deadline.done();
    }
  }

  /** Builds the context for one attempt. Fetches a token if there is none yet. */
  async context(deadline: Deadline, options: CallOptions | undefined): Promise<CallContext> {
    const token = await (this.#tokens === undefined ? this.#token : deadline.race(this.#tokens.get()));
    deadline.throwIfOver();
    return {
      signal: deadline.signal,
      timeoutMs: deadline.leftMs,
      // Our own empty token means that authentication is disabled. A forwarded token is sent even
      // if empty, for the cluster to validate.
      ...(token === undefined || (token === "" && this.#token === undefined) ? {} : { token }),
      ...(options?.requireLeader === true ? { requireLeader: true } : {}),
    };
  }

  /**
   * Emits a warning if no endpoint has ever been reached. A wrong address is indistinguishable from
   * a member that is still starting, so the client keeps retrying.
   */
  onUnreachable(failure: unknown): void {
    if (this.#refused === undefined || !(failure instanceof UnavailableError) || failure.requestSent) return;
    this.#refused.set(failure.endpoint, failure.message);
    if (this.#refused.size < this.endpoints.count) return;
    this.warn("HOLDFAST_UNREACHABLE", `the client has not been able to reach any endpoint: ${[...this.#refused.values()].join("; ")}`);
    this.#refused = undefined;
  }

  /** Undefined without credentials, and empty while authentication is disabled. */
  token(): Promise<string | undefined> {
    return this.#tokens === undefined ? Promise.resolve(this.#token) : this.#tokens.get();
  }

  /**
   * If `error` rejected the token, invalidates it and returns true: a retry with a new one may
   * work.
   */
  tokenRefused(error: unknown, token: string | undefined): boolean {
    if (this.#tokens === undefined || !wantsNewToken(error)) return false;
    this.#tokens.refused(token ?? "");
    return true;
  }

  /**
   * Whether a user or role changed after the member had identified the caller. Members check that
   * before they apply a write, so it had no effect. A forwarded token may stay outdated, and only
   * its owner can replace it.
   */
  #lostToAuthChange(error: unknown): boolean {
    return this.#token === undefined && EtcdError.is(error) && error.reason === "auth-old-revision";
  }

  #deadline(options: CallOptions | undefined, signal: AbortSignal | undefined): Deadline {
    const standard = this.#local ? 0 : this.#timeoutMs;
    return new Deadline(this.clock, options?.timeoutMs ?? standard, signal, this.closing);
  }

  async #sendWithRetries<Response>(
    send: Send<Response>,
    options: CallOptions | undefined,
    idempotent: boolean,
    withToken: boolean,
    signal: AbortSignal | undefined,
    hold?: Hold,
  ): Promise<Response> {
    if (this.closed) throw new ClosedError();
    const { clock } = this;
    const deadline = this.#deadline(options, signal);
    // If there is a deadline, only it ends the retries, so a timeout always gives the same error.
    const retryUntilMs = deadline.leftMs === undefined ? clock.monotonicMs() + this.#retryWindowMs : Number.POSITIVE_INFINITY;
    let tokensRefused = 0;
    let oldRevisions = 0;
    let tried = false;
    let lastFailure: unknown;
    try {
      if (hold !== undefined) await hold(deadline, options);
      for (;;) {
        deadline.throwIfOver();
        const { channel: picked, waitMs } = this.endpoints.pick();
        let channel = picked;
        // The call may time out before its first attempt. Keep the previous call's error as the
        // cause.
        if (waitMs > 0) lastFailure ??= this.#lastFailure;
        // All endpoints are in backoff. A call that would time out while waiting still gets one
        // attempt.
        if (waitMs > 0 && (tried || waitMs < (deadline.leftMs ?? Number.POSITIVE_INFINITY))) await deadline.pause(waitMs);
        tried = true;
        const context: CallContext = withToken
          ? await this.context(deadline, options)
          : { signal: deadline.signal, timeoutMs: deadline.leftMs };
        let failure: unknown;
        try {
          const reached = this.endpoints.reached(channel);
          if (reached !== channel) channel = await unlessAborted(Promise.resolve(reached), context.signal);
          // Only the new connection has shown it, and a write that fails there cannot be retried.
          if (this.endpoints.avoids(channel)) continue;
          const attempt = this.#attempt(channel, send, context, idempotent);
          clock.trackRequest?.(attempt);
          const response = await attempt;
          this.endpoints.worked(channel);
          this.#refused = undefined;
          this.#lastFailure = undefined;
          return response;
        } catch (error) {
          failure = error;
        }
        const { error } = deadline;
        if (error === undefined) {
          lastFailure = failure;
          this.#lastFailure = failure;
        }
        if (this.tokenRefused(failure, context.token)) {
          tokensRefused += 1;
          if (tokensRefused <= 2) continue;
        }
        if (options?.retry !== "never" && this.#lostToAuthChange(failure) && oldRevisions < OLD_REVISION.retries) {
          await deadline.pause(backoffMs(oldRevisions, OLD_REVISION.firstMs, OLD_REVISION.maxMs));
          oldRevisions += 1;
          continue;
        }
        if (error === undefined && isCertificateRefused(failure)) {
          if (this.endpoints.distrust(channel) && options?.retry !== "never") continue;
          throw failure;
        }
        // A timeout counts against the endpoint. Cancellation by the caller does not.
        if (isEndpointUnhealthy(error ?? failure)) this.endpoints.failed(channel, isSlow(error ?? failure));
        if (error !== undefined) throw error;
        if (options?.retry === "never" || !shouldRetry(failure, idempotent) || clock.monotonicMs() >= retryUntilMs) throw failure;
        // There is no other endpoint to try.
        if (isLearnerRejection(failure) && this.endpoints.count === 1) throw failure;
        this.onUnreachable(failure);
      }
    } catch (error) {
      // On a timeout, attach the last failure as the cause.
      if (lastFailure !== undefined && error === deadline.error && isOwnDeadline(error))
        rethrowWithCallerStack(rpcError("deadline-exceeded", { cause: lastFailure }));
      rethrowWithCallerStack(error);
    } finally {
      deadline.done();
    }
  }

  async #attempt<Response>(channel: Channel, send: Send<Response>, context: CallContext, idempotent: boolean): Promise<Response> {
    // Limit each attempt, so that an unresponsive member cannot use up the whole deadline.
    if (!idempotent || this.endpoints.count === 1 || this.#attemptMs === 0) return send(channel, context);
    const attempt = new Deadline(this.clock, this.#attemptMs, context.signal);
    try {
      return await send(channel, { ...context, signal: attempt.signal });
    } finally {
      attempt.done();
    }
  }
}

function unaryOf<Request extends object, Response extends object>(
  method: MethodDescriptor<Request, Response>,
  request: Request,
): Send<Response> {
  return (channel, context) => channel.unary(method, request, context);
}

function isLearnerRejection(error: unknown): boolean {
  return EtcdError.is(error) && error.reason === "not-supported-for-learner";
}

function isOwnDeadline(error: unknown): boolean {
  return EtcdError.is(error) && error.reason === "deadline-exceeded" && error.cause === undefined;
}

/**
 * Whether the member or its connection is unhealthy, so that other endpoints should be preferred.
 */
function isEndpointUnhealthy(error: unknown): boolean {
  if (!EtcdError.is(error)) return false;
  if (error.reason === "not-supported-for-learner" || error.reason === "too-many-requests") return true;
  return error.grpcCode === GrpcCode.Unavailable || error.grpcCode === GrpcCode.DeadlineExceeded;
}

/** Whether the failure was a timeout. It gets a longer backoff, to spare later calls the wait. */
function isSlow(error: unknown): boolean {
  return EtcdError.is(error) && (error.grpcCode === GrpcCode.DeadlineExceeded || error.reason.startsWith("timeout"));
}

/**
 * Whether another attempt is both useful and safe.
 * @param idempotent the request may be executed twice
 */
function shouldRetry(error: unknown, idempotent: boolean): boolean {
  if (!EtcdError.is(error)) return false;
  if (error.reason === "unavailable") return idempotent || !(error as UnavailableError).requestSent;
  // The member rejected the request before processing it.
  if (error.reason === "not-supported-for-learner" || error.reason === "no-leader") return true;
  // An overloaded member uses this error as backpressure, so writers must see it.
  if (error.reason === "too-many-requests") return idempotent;
  if (error.grpcCode !== GrpcCode.Unavailable && error.grpcCode !== GrpcCode.DeadlineExceeded) return false;
  return idempotent || !mayHaveHappened(error);
}
