/**
 * The cluster behind the proxy: every call goes to some member that works, with the token of whoever made it. What only reads is repeated at another member when one
 * fails, and so is what certainly did not reach any.
 */
import type { MethodDescriptor } from "../api/index.ts";
import type { Clock } from "../base/clock.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import { pause } from "../base/waiting.ts";
import { Endpoints } from "../client/endpoints.ts";
import { canceledError, type UnavailableError } from "../client/errors.ts";
import { type DuplexCall, GrpcChannel } from "../client/grpc/grpc-channel.ts";
import { Caller } from "../client/retrying-caller.ts";
import { isCertificateRefused } from "../client/tls.ts";
import { WatchHub } from "../client/watch-hub.ts";
import { type Address, addressOf, CLIENT_PORT, type ConnectionOptions } from "../grpc/index.ts";
import type { CallContext } from "../server/index.ts";

export interface UpstreamOptions extends Pick<ConnectionOptions, "clock" | "tls" | "connectTimeoutMs" | "messageBytesMax" | "keepalive"> {
  /** URLs of members. */
  readonly endpoints: readonly string[];
  /** Longest request that is sent on. */
  readonly requestBytesMax: number;
  /** Index of the endpoint to begin with. */
  readonly first: number;
}

/** Whether a call may be executed twice. */
export type Effect = "read" | "write";

const HEADERS = { "user-agent": "holdfast-grpc-proxy" };
/** How often a stream of answers is begun at another member. */
const STREAM_ATTEMPTS = 10;
/** How long a watch may stay silent, although asked, before another member is tried. */
const WATCH_SILENCE_MS = 5000;

export class Upstream {
  readonly clock: Clock;
  readonly #options: UpstreamOptions;
  readonly #endpoints: Endpoints<GrpcChannel>;

  /** @throws EtcdError for endpoints that make no sense */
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

  /** From now on these members. */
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
      throw asSeenByClients(error);
    }
  }

  /** The answers to one request. */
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

  /** To some member, for as long as it lasts; `failed` is to be called when the member was to blame for its end. */
  duplex<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    context: CallContext,
  ): { readonly call: DuplexCall<Request, Response>; readonly waitMs: number; failed(): void } {
    const { channel, waitMs } = this.#endpoints.pick();
    return { call: channel.duplex(method, contextOf(context)), waitMs, failed: () => this.#endpoints.failed(channel) };
  }

  /** Something to open watches at, in the name of that token: those of one share a stream. */
  watches(token: string | undefined): WatchHub {
    return new WatchHub(this.#caller(token), WATCH_SILENCE_MS);
  }

  /** Ends everything that is under way. */
  close(): void {
    this.#endpoints.close();
  }

  #caller(token: string | undefined): Caller {
    // A member that is long about an answer may have much to read: whether it is alive is asked on its connection.
    const alike = { clock: this.clock, endpoints: this.#endpoints, timeoutMs: 0, attemptMs: 0, local: false, credentials: undefined };
    return new Caller({ ...alike, token });
  }

  #connect(endpoint: string): GrpcChannel {
    const { clock, tls, connectTimeoutMs, messageBytesMax, keepalive } = this.#options;
    const address: Address | undefined = addressOf(endpoint, CLIENT_PORT);
    if (address === undefined) throw new EtcdError("invalid-use", GrpcCode.InvalidArgument, `${endpoint} is no URL of a member`);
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

/** That the proxy and a member do not trust each other is no mistake of its clients: to them the cluster cannot be reached. */
function asSeenByClients(error: unknown): unknown {
  if (!isCertificateRefused(error)) return error;
  return new EtcdError("unavailable", GrpcCode.Unavailable, (error as EtcdError).message, { cause: error });
}
