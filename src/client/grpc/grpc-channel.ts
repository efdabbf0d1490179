/** The gRPC channel to one member. */
import * as api from "../../api/index.ts";
import type { EtcdError } from "../../base/errors.ts";
import { type Address, Connection, type ConnectionOptions, type Failure, frameOf, type GrpcCall } from "../../net/grpc-client/index.ts";
import { unlessAborted } from "../deadline.ts";
import { BadAnswerError, isDeadlineExceeded } from "../errors.ts";
import type { CallContext, Channel, WatchSession } from "../transports/transport.ts";
import { errorOfFailure } from "./failures.ts";

export class GrpcChannel implements Channel {
  readonly endpoint: string;
  readonly fullDuplex = true;
  readonly connection: Connection;

  constructor(
    endpoint: string,
    address: Address,
    options: Omit<ConnectionOptions, "failed">,
    errorOf: typeof errorOfFailure = errorOfFailure,
  ) {
    this.endpoint = endpoint;
    this.connection = new Connection(address, { ...options, failed: (failure) => this.#failed(failure, errorOf(endpoint, failure)) });
  }

  async unary<Request extends object, Response extends object>(
    method: api.MethodDescriptor<Request, Response>,
    request: Request,
    context: CallContext,
  ): Promise<Response> {
    const frame = frameOf(method.request, request);
    if (!this.connection.ready) await this.#connected(context.signal);
    const call = this.#begin(method, context);
    call.end(frame);
    return call.only();
  }

  async *stream<Request extends object, Response extends object>(
    method: api.MethodDescriptor<Request, Response>,
    request: Request,
    context: CallContext,
  ): AsyncGenerator<Response, void, undefined> {
    await this.#connected(context.signal);
    const call = this.#begin(method, context);
    call.end(frameOf(method.request, request));
    yield* call;
  }

  watch(context: CallContext): WatchSession {
    return this.duplex(api.WatchService.watch, context);
  }

  /** Opens a bidirectional stream. */
  duplex<Request extends object, Response extends object>(
    method: api.MethodDescriptor<Request, Response>,
    context: CallContext,
  ): DuplexCall<Request, Response> {
    return new DuplexCall(method.request, async () => {
      await this.#connected(context.signal);
      return this.#begin(method, { ...context, timeoutMs: undefined });
    });
  }

  async keepAlive(request: api.LeaseKeepAliveRequest, context: CallContext): Promise<api.LeaseKeepAliveResponse> {
    await this.#connected(context.signal);
    const call = this.#begin(api.LeaseService.leaseKeepAlive, context);
    call.write(frameOf(api.LeaseService.leaseKeepAlive.request, request));
    const responses = await call.next();
    // Half-close only now: etcd's proxy does not respond once the client has closed its side.
    call.end();
    if (responses?.[0] === undefined) throw new BadAnswerError("the keep-alive stream ended without a response");
    return responses[0];
  }

  close(): void {
    this.connection.close();
  }

  #failed(failure: Failure, error: EtcdError): EtcdError {
    // The call timed out, so check whether the connection is dead.
    if (failure.kind === "canceled" && isDeadlineExceeded(error)) this.connection.probe();
    return error;
  }

  #connected(signal: AbortSignal | undefined): Promise<void> {
    return unlessAborted(this.connection.connect(), signal);
  }

  #begin<Response extends object>(
    method: Pick<api.MethodDescriptor<object, Response>, "path" | "response">,
    { token, requireLeader, signal, timeoutMs }: CallContext,
  ): GrpcCall<Response> {
    const headers: Record<string, string> = {};
    if (token !== undefined) headers.token = token;
    if (requireLeader === true) headers.hasleader = "true";
    return this.connection.call(method.path, method.response, { headers, signal, timeoutMs });
  }
}

/** A bidirectional stream. Requests sent before the connection is established are queued. */
export class DuplexCall<Request extends object, Response extends object> {
  readonly #request: api.MessageType<Request>;
  readonly #opening: Promise<GrpcCall<Response>>;
  #call: GrpcCall<Response> | undefined;
  #early: Uint8Array[] = [];
  #closed = false;
  /** Lets `close` end a `next` that is waiting for the connection. */
  #stopWaiting: (() => void) | undefined;

  constructor(request: api.MessageType<Request>, open: () => Promise<GrpcCall<Response>>) {
    this.#request = request;
    this.#opening = open().then((call) => {
      this.#call = call;
      if (this.#closed) call.cancel();
      for (const frame of this.#early) call.write(frame);
      this.#early = [];
      return call;
    });
    // `next` reports the error.
    this.#opening.catch(() => undefined);
  }

  send(request: Request): void {
    if (this.#closed) return;
    const frame = frameOf(this.#request, request);
    if (this.#call === undefined) this.#early.push(frame);
    else this.#call.write(frame);
  }

  async next(): Promise<readonly Response[] | undefined> {
    try {
      const call = this.#call ?? (await Promise.race([this.#opening, this.#closing()]));
      if (call === undefined) return undefined;
      const responses = await call.next();
      return this.#closed ? undefined : responses;
    } catch (error) {
      if (this.#closed) return undefined;
      throw error;
    }
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#call?.cancel();
    this.#stopWaiting?.();
  }

  #closing(): Promise<undefined> {
    return new Promise((resolve) => {
      this.#stopWaiting = () => resolve(undefined);
      if (this.#closed) resolve(undefined);
    });
  }
}
