/**
 * Forwards keep-alives over one stream for each token, with at most one request per lease in flight.
 * If a member fails or is silent, the open requests go to another one: renewing twice does no harm.
 *
 * Invariant: a client only gets the response to a request that was sent after its own arrived. An
 * earlier response could report a lease alive whose revocation has been acknowledged since.
 */
import * as api from "../api/index.ts";
import type { Clock, Timer } from "../base/clock.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import { pause } from "../base/waiting.ts";
import type { DuplexCall } from "../client/grpc/grpc-channel.ts";
import type { Upstream } from "./upstream.ts";

type Call = DuplexCall<api.LeaseKeepAliveRequest, api.LeaseKeepAliveResponse>;

interface Waiter {
  resolve(response: api.LeaseKeepAliveResponse): void;
  reject(error: unknown): void;
}

/** How long a member may be silent about a renewal until another one is asked. */
const SILENCE_MS = 5000;
/** Members that are asked for a renewal before its clients are told that it failed. */
const ATTEMPTS = 5;
/** A stream over which nothing was asked for so long is ended. */
const IDLE_MS = 60_000;

export class Renewals {
  readonly #upstream: Upstream;
  readonly #streams = new Map<string | undefined, RenewalStream>();

  constructor(upstream: Upstream) {
    this.#upstream = upstream;
  }

  renew(lease: bigint, token: string | undefined): Promise<api.LeaseKeepAliveResponse> {
    let stream = this.#streams.get(token);
    if (stream === undefined) {
      stream = new RenewalStream(this.#upstream, token, () => this.#streams.delete(token));
      this.#streams.set(token, stream);
    }
    return stream.renew(lease);
  }

  close(): void {
    for (const stream of this.#streams.values()) stream.close();
  }
}

class RenewalStream {
  readonly #upstream: Upstream;
  readonly #clock: Clock;
  readonly #token: string | undefined;
  readonly #onIdle: () => void;
  /** Who waits for which lease. */
  readonly #asked = new Map<bigint, Waiter[]>();
  /** Clients that arrived while a request for their lease was in flight. They share the next one. */
  readonly #queued = new Map<bigint, Waiter[]>();
  #call: Call | undefined;
  #running = false;
  #closed = false;
  /** Attempts in a row that brought nothing. */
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
      if (this.#asked.has(lease)) {
        const queued = this.#queued.get(lease) ?? [];
        queued.push({ resolve, reject });
        this.#queued.set(lease, queued);
        return;
      }
      this.#asked.set(lease, [{ resolve, reject }]);
      this.#call?.send({ id: lease });
      this.#watch();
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
    while (!this.#closed && this.#asked.size > 0) {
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
      if (this.#asked.size > 0 && (!isPassing(error) || this.#failures >= ATTEMPTS)) {
        this.#fail(error ?? api.rpcError("canceled"));
        this.#failures = 0;
      }
    }
    this.#running = false;
  }

  /** Until the stream ends. */
  async #serve(call: Call): Promise<void> {
    this.#call = call;
    for (const lease of this.#asked.keys()) call.send({ id: lease });
    this.#watch();
    for (let responses = await call.next(); responses !== undefined; responses = await call.next()) {
      this.#failures = 0;
      for (const response of responses) {
        const waiters = this.#asked.get(response.id) ?? [];
        this.#asked.delete(response.id);
        for (const { resolve } of waiters) resolve(response);
        const queued = this.#queued.get(response.id);
        if (queued === undefined) continue;
        this.#queued.delete(response.id);
        this.#asked.set(response.id, queued);
        call.send({ id: response.id });
      }
      this.#watchdog?.cancel();
      this.#watchdog = undefined;
      if (this.#asked.size > 0) this.#watch();
      else this.#rest();
    }
  }

  /** Leaves a member that does not answer. */
  #watch(): void {
    this.#idle?.cancel();
    this.#idle = undefined;
    this.#watchdog ??= this.#clock.timer(SILENCE_MS, () => {
      this.#watchdog = undefined;
      this.#call?.close();
    });
  }

  #rest(): void {
    this.#idle ??= this.#clock.timer(IDLE_MS, () => {
      this.#onIdle();
      this.close();
    });
  }

  #fail(error: unknown): void {
    const all = [...this.#asked.values(), ...this.#queued.values()];
    this.#asked.clear();
    this.#queued.clear();
    for (const { reject } of all.flat()) reject(error);
  }
}

/** It may go better at another member. */
function isPassing(error: unknown): boolean {
  if (error === undefined) return true;
  if (!EtcdError.is(error)) return false;
  return error.grpcCode === GrpcCode.Unavailable || error.grpcCode === GrpcCode.DeadlineExceeded || error.grpcCode === GrpcCode.Internal;
}
