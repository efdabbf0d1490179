/**
 * Coalesces the clients' lease keep-alives. There is one upstream stream per auth token, with at
 * most one request per lease in flight. If a member fails or stops responding, pending keep-alives
 * are resent to another member, which is safe because they are idempotent.
 *
 * Invariant: a client only gets the response to a request that was sent after its own arrived. An
 * earlier response could report a lease alive whose revocation has been acknowledged since.
 */
import * as api from "../api/index.ts";
import { pause } from "../base/async/waiting.ts";
import type { Clock, Timer } from "../base/clock.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import type { DuplexCall } from "../client/grpc/grpc-channel.ts";
import type { Upstream } from "./upstream.ts";

type Call = DuplexCall<api.LeaseKeepAliveRequest, api.LeaseKeepAliveResponse>;

interface Waiter {
  resolve(response: api.LeaseKeepAliveResponse): void;
  reject(error: unknown): void;
}

/** How long to wait for a response before trying another member. */
const SILENCE_MS = 5000;
/** The number of attempts before a keep-alive fails for its clients. */
const ATTEMPTS = 5;
/** A stream that is idle for this long is closed. */
const IDLE_MS = 60_000;

export class KeepAliveCoalescer {
  readonly #upstream: Upstream;
  readonly #streams = new Map<string | undefined, KeepAliveStream>();

  constructor(upstream: Upstream) {
    this.#upstream = upstream;
  }

  renew(lease: bigint, token: string | undefined): Promise<api.LeaseKeepAliveResponse> {
    let stream = this.#streams.get(token);
    if (stream === undefined) {
      stream = new KeepAliveStream(this.#upstream, token, () => this.#streams.delete(token));
      this.#streams.set(token, stream);
    }
    return stream.renew(lease);
  }

  close(): void {
    for (const stream of this.#streams.values()) stream.close();
  }
}

class KeepAliveStream {
  readonly #upstream: Upstream;
  readonly #clock: Clock;
  readonly #token: string | undefined;
  readonly #onIdle: () => void;
  /** The clients waiting for a response, by lease. */
  readonly #pending = new Map<bigint, Waiter[]>();
  /**
   * Clients that arrived while a request for their lease was in flight. They share the next one.
   */
  readonly #queued = new Map<bigint, Waiter[]>();
  #call: Call | undefined;
  #running = false;
  #closed = false;
  /** The number of consecutive failed attempts. */
  #failures = 0;
  #watchdog: Timer | undefined;
  #idle: Timer | undefined;

  constructor(upstream: Upstream, token: string | undefined, onIdle: () => void) {
    this.#upstream = upstream;
    this.#clock = upstream.clock;
    this.#token = token;
    this.#onIdle = onIdle;
  }

  renew(lease: bigint): Promise<api.LeaseKeepAliveResponse> {
    return new Promise((resolve, reject) => {
      if (this.#pending.has(lease)) {
        this.#queued.getOrInsert(lease, []).push({ resolve, reject });
        return;
      }
      this.#pending.set(lease, [{ resolve, reject }]);
      this.#call?.send({ id: lease });
      this.#armWatchdog();
      if (!this.#running) void this.#run();
    });
  }

  close(): void {
    this.#closed = true;
    this.#idle?.cancel();
    this.#watchdog?.cancel();
    this.#call?.close();
    this.#fail(api.rpcError("canceled"));
  }

  async #run(): Promise<void> {
    this.#running = true;
    while (!this.#closed && this.#pending.size > 0) {
      let failed: (() => void) | undefined;
      let error: unknown;
      try {
        const attempt = this.#upstream.duplex(api.LeaseService.leaseKeepAlive, { token: this.#token });
        failed = attempt.failed;
        if (attempt.waitMs > 0) await pause(this.#clock, attempt.waitMs, undefined);
        await this.#serve(attempt.call);
      } catch (reason) {
        error = reason;
      }
      this.#call = undefined;
      if (this.#closed) break;
      this.#failures += 1;
      failed?.();
      if (this.#pending.size > 0 && (!isTransient(error) || this.#failures >= ATTEMPTS)) {
        this.#fail(error ?? api.rpcError("canceled"));
        this.#failures = 0;
      }
    }
    this.#running = false;
  }

  /** Sends keep-alives and dispatches the responses until the stream ends. */
  async #serve(call: Call): Promise<void> {
    this.#call = call;
    for (const lease of this.#pending.keys()) call.send({ id: lease });
    this.#armWatchdog();
    for (let responses = await call.next(); responses !== undefined; responses = await call.next()) {
      this.#failures = 0;
      for (const response of responses) {
        const waiters = this.#pending.get(response.id) ?? [];
        this.#pending.delete(response.id);
        for (const { resolve } of waiters) resolve(response);
        const queued = this.#queued.get(response.id);
        if (queued === undefined) continue;
        this.#queued.delete(response.id);
        this.#pending.set(response.id, queued);
        call.send({ id: response.id });
      }
      this.#watchdog?.cancel();
      this.#watchdog = undefined;
      if (this.#pending.size > 0) this.#armWatchdog();
      else this.#scheduleIdleClose();
    }
  }

  /** Arms the watchdog that closes the stream to an unresponsive member. */
  #armWatchdog(): void {
    this.#idle?.cancel();
    this.#idle = undefined;
    this.#watchdog ??= this.#clock.timer(SILENCE_MS, () => {
      this.#watchdog = undefined;
      this.#call?.close();
    });
  }

  #scheduleIdleClose(): void {
    this.#idle ??= this.#clock.timer(IDLE_MS, () => {
      this.#onIdle();
      this.close();
    });
  }

  #fail(error: unknown): void {
    const all = [...this.#pending.values(), ...this.#queued.values()];
    this.#pending.clear();
    this.#queued.clear();
    for (const { reject } of all.flat()) reject(error);
  }
}

/** Whether retrying on another member may succeed. */
function isTransient(error: unknown): boolean {
  if (error === undefined) return true;
  if (!EtcdError.is(error)) return false;
  return error.grpcCode === GrpcCode.Unavailable || error.grpcCode === GrpcCode.DeadlineExceeded || error.grpcCode === GrpcCode.Internal;
}
