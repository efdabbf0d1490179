/**
 * The tool's gRPC client for any etcd server, with failover, deadlines and retries of idempotent
 * calls. It keeps one connection per endpoint and round-robins over those that are up.
 */
import type { MethodDescriptor } from "../../api/index.ts";
import { Deadline } from "../../base/async/waiting.ts";
import { GrpcCode } from "../../base/errors.ts";
import { type Connection, frameOf, type GrpcCall } from "../../grpc/index.ts";
import { clock } from "./clock.ts";
import { type ConnectOptions, connectionTo } from "./endpoint.ts";
import { ContextError, GrpcError } from "./grpc-error.ts";

export interface GrpcClientOptions extends ConnectOptions {
  /** At least one. */
  readonly endpoints: readonly string[];
  readonly maxSendBytes: number;
}

export interface CallOptions {
  /** From now on; undefined: for ever. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** True for an idempotent call, which is retried on another server after a failure. */
  readonly repeatable?: boolean;
  /** Called for every attempt that failed. */
  readonly onFailure?: ((error: GrpcError, attempt: number) => void) | undefined;
}

/**
 * A stream in both directions. Reading ends, or rejects with a GrpcError, when the call ends;
 * leaving the loop ends the call.
 */
export interface DuplexCall<Request, Response> extends AsyncIterable<Response> {
  send(message: Request): void;
  cancel(): void;
}

const RECONNECT_MS = 100;
const RECONNECT_MAX_MS = 3000;
const RECONNECT_GROWTH = 1.6;
const ATTEMPTS_MAX = 100;
const RETRY_MS = 25;

export class GrpcClient {
  readonly #options: GrpcClientOptions;
  readonly #connections: readonly Connection[];
  #turn = 0;

  constructor(options: GrpcClientOptions) {
    this.#options = options;
    this.#connections = options.endpoints.map((endpoint) => connectionTo(endpoint, options));
  }

  close(): void {
    for (const connection of this.#connections) connection.close();
  }

  /** @throws GrpcError, ContextError */
  async unary<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    request: Request,
    options: CallOptions = {},
  ): Promise<Response> {
    const frame = this.#frame(method, request);
    const context = new Context(options);
    try {
      for (let count = 0; ; count += 1) {
        try {
          const call = await this.#begin(method, context);
          call.end(frame);
          return await call.only();
        } catch (error) {
          if (!(error instanceof GrpcError)) throw error;
          options.onFailure?.(error, count);
          const mayRepeat = error.code === GrpcCode.Unavailable && (error.unsent || options.repeatable === true);
          if (context.deadline.error !== undefined || !mayRepeat || count + 1 >= ATTEMPTS_MAX) throw error;
          // Try the other endpoints immediately, and pause after each full round.
          if ((count + 1) % this.#connections.length === 0) await context.deadline.pause(RETRY_MS);
        }
      }
    } finally {
      context.deadline.done();
    }
  }

  /** The responses to one request. Never repeated. @throws GrpcError, ContextError */
  async *serverStream<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    request: Request,
    options: CallOptions = {},
  ): AsyncGenerator<Response, void, undefined> {
    const frame = this.#frame(method, request);
    const context = new Context(options);
    try {
      const call = await this.#begin(method, context);
      call.end(frame);
      yield* call;
    } finally {
      context.deadline.done();
    }
  }

  /** Resolves when a server is reached. @throws GrpcError, ContextError */
  async duplex<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    options: CallOptions = {},
  ): Promise<DuplexCall<Request, Response>> {
    const context = new Context(options);
    try {
      const call = await this.#begin(method, context);
      return {
        send: (message) => call.write(this.#frame(method, message)),
        cancel: () => call.cancel(),
        async *[Symbol.asyncIterator]() {
          try {
            yield* call;
          } finally {
            context.deadline.done();
          }
        },
      };
    } catch (error) {
      context.deadline.done();
      throw error;
    }
  }

  #frame<Request extends object>({ request }: MethodDescriptor<Request, object>, message: Request): Uint8Array {
    const { maxSendBytes } = this.#options;
    const bytes = request.byteLength(message);
    if (bytes > maxSendBytes) {
      throw new GrpcError(GrpcCode.ResourceExhausted, `trying to send message larger than max (${bytes} vs. ${maxSendBytes})`);
    }
    return frameOf(request, message);
  }

  /** Starts the call on the next connection that is up, waiting for one if necessary. */
  async #begin<Response extends object>(
    method: Pick<MethodDescriptor<object, Response>, "path" | "response">,
    context: Context,
  ): Promise<GrpcCall<Response>> {
    const { deadline, headers } = context;
    let delayMs = RECONNECT_MS;
    for (;;) {
      deadline.throwIfOver();
      const standing = this.#connections.filter(({ ready }) => ready);
      const connection = standing[this.#turn % Math.max(1, standing.length)];
      if (connection !== undefined) {
        this.#turn += 1;
        return connection.call(method.path, method.response, { signal: deadline.signal, timeoutMs: deadline.leftMs, headers });
      }
      try {
        await deadline.race(Promise.any(this.#connections.map((one) => one.connect())));
      } catch (error) {
        deadline.throwIfOver();
        const [first] = (error as AggregateError).errors as GrpcError[];
        context.lastFailure = first?.details;
        await deadline.pause(delayMs);
        delayMs = Math.min(delayMs * RECONNECT_GROWTH, RECONNECT_MAX_MS);
      }
    }
  }
}

/** One call with all its attempts. */
class Context {
  /** Why no server could be reached. */
  lastFailure: string | undefined;
  readonly headers: Readonly<Record<string, string>> | undefined;
  readonly deadline: Deadline<ContextError>;

  constructor({ timeoutMs, signal, headers }: CallOptions) {
    const error = (kind: "deadline" | "canceled") => (): ContextError =>
      new ContextError(kind, this.lastFailure === undefined ? undefined : `latest balancer error: ${this.lastFailure}`);
    this.headers = headers;
    this.deadline = new Deadline(clock, timeoutMs, signal, { expired: error("deadline"), aborted: error("canceled") });
  }
}
