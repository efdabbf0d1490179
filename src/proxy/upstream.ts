/**
 * The proxy's connection to the cluster. Each call goes to a healthy member with the client's own
 * token. Reads are retried on another member, and so are requests that were certainly not sent.
 */

import type { MethodDescriptor } from "../api/index.ts";
import { isRpcError, rpcError } from "../api/rpc-errors.ts";
import { pause } from "../base/async/waiting.ts";
import type { Clock } from "../base/clock.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import { canceledError, type UnavailableError } from "../client/errors.ts";
import { type DuplexCall, GrpcChannel } from "../client/grpc/grpc-channel.ts";
import { Endpoints } from "../client/transports/endpoints.ts";
import { Caller } from "../client/transports/retrying-caller.ts";
import { isCertificateRefused } from "../client/transports/tls.ts";
import { WatchHub } from "../client/watches/watch-hub.ts";
import { type Address, addressOf, CLIENT_PORT, type ConnectionOptions } from "../net/grpc-client/index.ts";
import type { CallContext } from "../server/index.ts";

export interface UpstreamOptions extends Pick<ConnectionOptions, "clock" | "tls" | "connectTimeoutMs" | "messageBytesMax" | "keepalive"> {
  /** Member URLs. */
  readonly endpoints: readonly string[];
  /** The maximum size of a forwarded request. */
  readonly requestBytesMax: number;
  /** The index of the first endpoint to use. */
  readonly first: number;
}

/** Determines the retry policy: only a read may be executed twice. */
export type Effect = "read" | "write";

const HEADERS = { "user-agent": "holdfast-grpc-proxy" };
/** The maximum number of attempts to start a streaming call. */
const STREAM_ATTEMPTS = 10;
/** How long a watch stream may be unresponsive before it fails over to another member. */
const WATCH_SILENCE_MS = 5000;

export class Upstream {
  readonly clock: Clock;
  readonly #options: UpstreamOptions;
  readonly #endpoints: Endpoints<GrpcChannel>;

  /** @throws EtcdError if an endpoint is invalid */
  constructor(options: UpstreamOptions) {
    this.clock = options.clock;
    this.#options = options;
    this.#endpoints = new Endpoints({
      clock: options.clock,
      endpoints: options.endpoints,
      first: options.first,
      transport: { connect: (endpoint) => this.#connect(endpoint) },
    });
  }

  get endpoints(): readonly string[] {
    return this.#endpoints.names;
  }

  /** Replaces the endpoints. */
  useEndpoints(endpoints: readonly string[]): void {
    this.#endpoints.replace(endpoints);
  }

  async call<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    request: Request,
    context: CallContext,
    effect: Effect,
    timeoutMs = 0,
  ): Promise<Response> {
    this.#checkSize(method, request);
    const { signal, requireLeader } = context;
    try {
      return await this.#caller(context.token).unary(method, request, { signal, requireLeader, timeoutMs }, effect);
    } catch (error) {
      // "received" would read as a rejected request, although the member has applied the write.
      if (effect === "write" && EtcdError.is(error) && "isResponse" in error)
        throw new EtcdError(error.reason, error.grpcCode, error.message.replace("received", "trying to send"));
      throw asSeenByClients(error);
    }
  }

  /** Forwards a server-streaming call. */
  async *stream<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    request: Request,
    context: CallContext,
  ): AsyncGenerator<Response, void, undefined> {
    this.#checkSize(method, request);
    for (let attempt = 1; ; attempt += 1) {
      const { channel, waitMs } = this.#endpoints.pick();
      if (waitMs > 0) await pause(this.clock, waitMs, context.signal, canceledError);
      try {
        yield* channel.stream(method, request, contextOf(context));
        return;
      } catch (error) {
        if (!isUnsent(error) || attempt === STREAM_ATTEMPTS) throw asSeenByClients(error);
        this.#endpoints.failed(channel);
      }
    }
  }

  /** Opens a bidirectional stream to one member. Call `failed` if the member caused it to end. */
  duplex<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    context: CallContext,
  ): { readonly call: DuplexCall<Request, Response>; readonly waitMs: number; failed(): void } {
    const { channel, waitMs } = this.#endpoints.pick();
    return { call: channel.duplex(method, contextOf(context)), waitMs, failed: () => this.#endpoints.failed(channel) };
  }

  /** Returns a hub for opening watches with this token. Its watches share one stream. */
  watches(token: string | undefined): WatchHub {
    return new WatchHub(this.#caller(token), WATCH_SILENCE_MS);
  }

  /** Ends all calls in flight. */
  close(): void {
    this.#endpoints.close();
  }

  #caller(token: string | undefined): Caller {
    // No attempt timeout: a slow response may be a large read. Connection pings detect dead
    // members.
    const alike = { clock: this.clock, endpoints: this.#endpoints, timeoutMs: 0, attemptMs: 0, local: false, credentials: undefined };
    return new Caller({ ...alike, token });
  }

  #connect(endpoint: string): GrpcChannel {
    const { clock, tls, connectTimeoutMs, messageBytesMax, keepalive } = this.#options;
    const address: Address | undefined = addressOf(endpoint, CLIENT_PORT);
    if (address === undefined)
      throw new EtcdError(
        "invalid-use",
        GrpcCode.InvalidArgument,
        `invalid endpoint ${endpoint}; expected a URL such as http://127.0.0.1:2379`,
      );
    return new GrpcChannel(endpoint, address, { clock, tls, connectTimeoutMs, messageBytesMax, keepalive, headers: HEADERS });
  }

  /** @throws EtcdError */
  #checkSize<Request extends object>({ request: type }: MethodDescriptor<Request, object>, request: Request): void {
    const bytes = type.byteLength(request);
    const { requestBytesMax } = this.#options;
    if (bytes <= requestBytesMax) return;
    const text = `trying to send message larger than max (${bytes} vs. ${requestBytesMax})`;
    throw new EtcdError("message-too-large", GrpcCode.ResourceExhausted, text);
  }
}

function contextOf({ signal, token, requireLeader }: CallContext): { signal?: AbortSignal; token?: string; requireLeader?: boolean } {
  return {
    ...(signal === undefined ? {} : { signal }),
    ...(token === undefined ? {} : { token }),
    ...(requireLeader === undefined ? {} : { requireLeader }),
  };
}

function isUnsent(error: unknown): boolean {
  return EtcdError.is(error) && error.reason === "unavailable" && !(error as UnavailableError).requestSent;
}

/**
 * A certificate problem between proxy and member is not the client's fault, so it is reported as
 * unavailability.
 */
function asSeenByClients(error: unknown): unknown {
  // etcd's clients recognize this error by its exact text, which our client has extended.
  if (isRpcError(error, "no-space") && error.grpcCode === GrpcCode.ResourceExhausted) return rpcError("no-space");
  if (!isCertificateRefused(error)) return error;
  return new EtcdError("unavailable", GrpcCode.Unavailable, (error as EtcdError).message, { cause: error });
}
