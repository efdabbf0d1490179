/**
 * Adapts the library's client to the commands, which print raw responses and etcdctl's error texts.
 * Retries, failover and auth tokens are the library's.
 */

import * as api from "../../api/index.ts";
import { GrpcCode } from "../../base/errors.ts";
import { clientOver, type EtcdClient } from "../../client/client.ts";
import { type CallOptions, Deadline } from "../../client/deadline.ts";
import { RawWatch, type RawWatchOptions } from "../../client/watches/raw-watch.ts";
import type { Credentials } from "./credentials.ts";
import { type ConnectOptions, channelTo } from "./endpoint.ts";
import { ContextError, GrpcError, inEtcdctlWords } from "./grpc-error.ts";
import type { KeyRange } from "./key-ranges.ts";

export type Warn = (message: string, fields: Readonly<Record<string, unknown>>) => void;

export interface ClientOptions extends ConnectOptions {
  /** At least one. */
  readonly endpoints: readonly string[];
  readonly maxSendBytes: number;
}

/** As in etcdctl, a call without `timeoutMs` waits indefinitely, and one with 0 fails. */
type Limits = Pick<CallOptions, "timeoutMs" | "signal">;

export class Client {
  readonly endpoints: readonly string[];
  /** For the recipes. It throws `EtcdError`, which `withCtl` rewords. */
  readonly library: EtcdClient<Uint8Array, Uint8Array>;
  readonly #maxSendBytes: number;
  readonly #warn: Warn;

  constructor(options: ClientOptions, credentials: Credentials | undefined, warn: Warn) {
    this.endpoints = options.endpoints;
    this.#maxSendBytes = options.maxSendBytes;
    this.#warn = warn;
    const hasUser = credentials !== undefined && "user" in credentials;
    this.library = clientOver(
      {
        endpoints: options.endpoints,
        transport: { local: false, connect: (endpoint) => channelTo(endpoint, options) },
        credentials: hasUser ? { username: credentials.user, password: credentials.password } : undefined,
        timeoutMs: 0,
      },
      {
        token: hasUser ? undefined : credentials?.token || undefined,
        // A large read may need all of --command-timeout. Keep-alive pings detect a dead member.
        attemptMs: 0,
        retryWindowMs: Number.POSITIVE_INFINITY,
        // etcdctl waits silently for a member or a lock.
        warn: () => undefined,
      },
    ).raw();
  }

  close(): void {
    this.library.close();
  }

  /** Gets a token, if there is a user. That authentication is off is no error. @throws GrpcError */
  async authenticate(timeoutMs: number): Promise<void> {
    const { caller, clock } = this.library;
    const deadline = new Deadline(clock, timeoutMs, undefined);
    try {
      if ((await deadline.race(caller.token())) === "") this.#warn("authentication is not enabled; continuing without it", {});
    } catch (error) {
      throw inEtcdctlWords(error);
    } finally {
      deadline.done();
    }
  }

  /** @throws GrpcError */
  async call<Request extends object, Response extends object>(
    method: api.MethodDescriptor<Request, Response>,
    request: Request,
    limits: Limits = {},
  ): Promise<Response> {
    try {
      this.#checkLimits(method.request.byteLength(request), limits);
      return await this.library.caller.unary(method, request, limits, api.REPEATABLE.has(method.path) ? "read" : "write");
    } catch (failure) {
      const error = inEtcdctlWords(failure);
      // A server's rejection is reported only once, as the command's error.
      if (error instanceof GrpcError && (error.code === GrpcCode.Unavailable || error.code === GrpcCode.DeadlineExceeded)) {
        this.#warn("retrying of unary invoker failed", { target: this.endpoints.join(","), method: method.path, error: error.rpcText });
      }
      throw error;
    }
  }

  /** @throws GrpcError */
  async *stream<Request extends object, Response extends object>(
    method: api.MethodDescriptor<Request, Response>,
    request: Request,
    limits: Limits = {},
  ): AsyncGenerator<Response, void, undefined> {
    this.#checkLimits(method.request.byteLength(request), limits);
    try {
      yield* this.library.caller.stream(method, request, limits);
    } catch (error) {
      throw inEtcdctlWords(error);
    }
  }

  watch(range: KeyRange, options: Partial<RawWatchOptions>): RawWatch {
    const defaults = { startRevision: 0, previous: false, filters: [], progressNotify: false, requireLeader: true };
    return new RawWatch(this.library.watchHub, { ...defaults, ...range, ...options });
  }

  #checkLimits(bytes: number, { timeoutMs }: Limits): void {
    if (timeoutMs !== undefined && timeoutMs <= 0) throw new ContextError("deadline");
    if (bytes > this.#maxSendBytes) {
      throw new GrpcError(GrpcCode.ResourceExhausted, `trying to send message larger than max (${bytes} vs. ${this.#maxSendBytes})`);
    }
  }
}
