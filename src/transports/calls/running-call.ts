/**
 * The state common to all calls on any transport: the caller, the deadline, and ending exactly
 * once.
 */

import { isLongRead, rpcError } from "../../api/index.ts";
import type { LightSignal } from "../../base/async/abort-listeners.ts";
import type { Carried } from "../../base/async/byte-pool.ts";
import { latin1Bytes, utf8TextStrict } from "../../base/bytes/bytes.ts";
import { type EtcdError, GrpcCode } from "../../base/errors.ts";
import { type Flow, flowFrom } from "../../base/scheduler/flow.ts";
import type { CallContext, ResponseForm } from "../../server/calls/services.contract.ts";
import type { CallSpan } from "../tracing/tracer.ts";
import type { CallParts } from "./call-parts.ts";
import type { Timed } from "./deadline-wheel.ts";
import { LARGE_RESPONSE_BYTES } from "./grace-period.ts";
import type { Method } from "./methods.ts";

const WIDE = /[\x80-\xff]/;
const BEARER = "Bearer ";

/** The caller's metadata from the request headers. Strings have one char per byte. */
export interface Caller {
  /** Takes precedence over `authorization`. */
  readonly token: string | undefined;
  readonly authorization: string | undefined;
  readonly hasLeader: string | undefined;
  readonly clientApiVersion: string | undefined;
  /** CommonName of the verified certificate of the client. */
  readonly commonName: string | undefined;
  /** `address:port` of the client, if it is already known. */
  readonly remote?: string | undefined;
  /** Default: the call has its connection to itself. */
  readonly flow?: Flow | undefined;
}

/**
 * The call context that the services see. A transport with one object per call extends this class.
 * Others hold an instance.
 */
export abstract class RunningCall<Parts extends CallParts = CallParts> implements CallContext, LightSignal, Timed {
  readonly token: string | undefined;
  readonly commonName: string | undefined;
  readonly requireLeader: boolean;
  readonly flow: Flow;
  readonly clientApiVersion: string | undefined;

  protected readonly parts: Parts;
  protected readonly method: Method;
  /** Undefined unless the call is traced. */
  protected span: CallSpan | undefined;
  /**
   * When the service was called, in monotonic ms. Set only with extensive metrics or request
   * logging.
   */
  private startedMs = 0;
  /** How much of the time since then was intentional waiting. */
  private waitedMs = 0;
  /** The request and response of a unary call, for the request log. */
  protected loggedRequest: object | undefined;
  protected loggedResponse: object | undefined;
  private requestBytes = 0;
  private responseBytes = 0;
  private readonly knownRemote: string | undefined;
  /** The service was called, so the end of the call is counted in the metrics. */
  protected counted = false;
  /** The call has completed, failed, been cancelled or expired. Nothing more is sent. */
  over = false;
  /** The pool's bytes for the response, until the transport takes them. */
  private carried: Carried | undefined;
  private controller: AbortController | undefined;
  private abortReason: EtcdError | undefined;
  /** The first abort listener. There is rarely more than one. */
  private listener: (() => void) | undefined;
  private moreListeners: Set<() => void> | undefined;

  get form(): ResponseForm {
    return "lazy";
  }

  /**
   * True if a graceful shutdown waits for this call. It stays true after the end of the call,
   * because the transport may still hold the response.
   */
  get isLongRead(): boolean {
    // Only a large response is not counted immediately, because it is encoded in pieces.
    if (this.loggedResponse !== undefined && (!this.over || this.responseBytes >= LARGE_RESPONSE_BYTES)) return true;
    return this.loggedRequest !== undefined && isLongRead(this.method.descriptor, this.loggedRequest);
  }

  deadlineMs = 0;
  wheelSlot = -1;
  wheelIndex = -1;

  constructor(parts: Parts, method: Method, caller: Caller, span: CallSpan | undefined) {
    this.parts = parts;
    this.method = method;
    const token = caller.token ?? caller.authorization;
    this.token = token?.startsWith(BEARER) === true ? token.slice(BEARER.length) : token;
    this.commonName = caller.commonName;
    this.knownRemote = caller.remote;
    this.flow = caller.flow ?? flowFrom(caller.remote, caller.commonName);
    this.requireLeader = caller.hasLeader === "true";
    this.clientApiVersion = caller.clientApiVersion;
    this.span = span;
  }

  /**
   * Aborted when the call ends other than by its response. Created lazily, because most calls never
   * need it.
   */
  get signal(): AbortSignal {
    if (this.controller === undefined) {
      this.controller = new AbortController();
      if (this.abortReason !== undefined) this.controller.abort(this.abortReason);
    }
    return this.controller.signal;
  }

  /** `address:port` of the client; "" when it is not known. */
  protected remote(): string {
    return this.knownRemote ?? "";
  }

  /** A cheap alternative to `signal`. Returns the call itself, so nothing is allocated. */
  get lightSignal(): LightSignal {
    return this;
  }

  get aborted(): boolean {
    return this.abortReason !== undefined;
  }

  get reason(): EtcdError | undefined {
    return this.abortReason;
  }

  listen(fn: () => void): void {
    if (this.listener === undefined) this.listener = fn;
    else {
      this.moreListeners ??= new Set();
      this.moreListeners.add(fn);
    }
  }

  unlisten(fn: () => void): void {
    if (this.listener === fn) this.listener = undefined;
    else this.moreListeners?.delete(fn);
  }

  onWaited(milliseconds: number): void {
    this.waitedMs += milliseconds;
  }

  carry(bytes: Carried): void {
    this.carried?.release();
    this.carried = bytes;
    if (this.over) bytes.release();
  }

  /** The caller must release the bytes. Otherwise they are released when the call ends. */
  protected takeCarried(): Carried | undefined {
    const { carried } = this;
    this.carried = undefined;
    return carried;
  }

  /** Releases the call's resources. Called once, when the call is over. */
  protected abstract release(): void;
  /** Sends the error to the client. */
  protected abstract sendError(reason: EtcdError): void;

  /** Like {@link sendError}, for an expired deadline. */
  protected sendExpired(reason: EtcdError): void {
    this.sendError(reason);
  }

  /** Fails the call after `timeoutMs`. */
  startDeadline(timeoutMs: number): void {
    this.deadlineMs = this.parts.clock.monotonicMs() + timeoutMs;
    if (timeoutMs <= 0) this.deadlinePassed();
    else this.parts.deadlines.add(this);
  }

  deadlinePassed(): void {
    const reason = rpcError("deadline-exceeded");
    if (this.end(reason.grpcCode, reason)) this.sendExpired(reason);
  }

  /** The client cancelled the call or disconnected. Nothing is sent to it. */
  gone(): void {
    this.end(GrpcCode.Canceled, rpcError("canceled"));
  }

  /**
   * Counts the start of the call. As in etcd, calls rejected earlier (framing, decoding) are not
   * counted. @throws RpcError for a bad client version
   */
  protected begin(stream: boolean): void {
    const { rpc } = this.method;
    const version = this.clientApiVersion;
    if (version !== undefined && WIDE.test(version) && utf8TextStrict(latin1Bytes(version)) === undefined) {
      // On a learner, this error takes precedence over all others.
      if (this.parts.services.health.isLearner()) throw rpcError("not-supported-for-learner");
      throw rpcError("invalid-client-api-version");
    }
    this.parts.metrics.clientRequest(stream, version);
    this.counted = true;
    rpc.started++;
    if (rpc.seconds !== undefined || this.parts.requestLog !== undefined) this.startedMs = this.parts.clock.monotonicMs();
  }

  /** Counts a received request in the metrics. */
  received(bytes: number): void {
    this.method.rpc.received++;
    this.requestBytes = bytes;
    this.parts.metrics.clientReceivedBytes.value += bytes;
    const load = this.parts.metrics.traffic.clients.of(this.flow.client);
    load.requests += 1;
    load.bytes += bytes;
  }

  /** Counts sent responses in the metrics. `bytes` is their total size. */
  sent(messages: number, bytes: number): void {
    this.method.rpc.sent += messages;
    this.responseBytes = bytes;
    this.parts.metrics.clientSentBytes.value += bytes;
    this.parts.metrics.traffic.clients.of(this.flow.client).bytes += bytes;
  }

  /** Ends the call with an error. Does nothing if it is already over. */
  fail(error: unknown): void {
    if (this.over) return;
    const reason = this.parts.asEtcdError(error);
    this.end(reason.grpcCode, reason);
    this.sendError(reason);
  }

  /** Ends the call, or returns false if it was already over. A reason aborts the service's work. */
  protected end(code: number, reason: EtcdError | undefined): boolean {
    if (this.over) return false;
    this.over = true;
    this.parts.deadlines.remove(this);
    if (this.counted) {
      const { rpc } = this.method;
      rpc.finish(code);
      if (rpc.seconds !== undefined) rpc.seconds.observe((this.parts.clock.monotonicMs() - this.startedMs) / 1000);
    }
    if (this.loggedRequest !== undefined && this.parts.requestLog?.wants(this.startedMs + this.waitedMs) === true)
      this.logRequest(this.loggedRequest);
    this.span?.end(code, reason?.message ?? "");
    if (reason !== undefined) {
      this.abortReason = reason;
      this.controller?.abort(reason);
      this.listener?.();
      if (this.moreListeners !== undefined) for (const fn of this.moreListeners) fn();
    }
    this.carried?.release();
    this.release();
    return true;
  }

  private logRequest(request: object): void {
    const { loggedResponse: response, requestBytes, responseBytes } = this;
    const { path } = this.method.descriptor;
    this.parts.requestLog?.ended({ path, remote: this.remote(), request, response, requestBytes, responseBytes }, this.startedMs);
  }
}
