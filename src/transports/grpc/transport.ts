/**
 * The interface between the gRPC layer and its transport. A transport turns sockets into calls: it
 * does framing, header compression, flow control and abuse protection, and knows nothing of
 * messages or methods. The gRPC layer knows nothing of connections.
 * test/modules/transports/grpc/transport.contract.ts specifies what every transport must do.
 */
import type { Duplex } from "node:stream";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import type { GracePeriod } from "../calls/grace-period.ts";
import type { Caller } from "../calls/running-call.ts";
import type { CallOrigin, ServerAddress } from "../tracing/span.ts";

/**
 * The request headers that the server uses. Strings are raw, with one char per byte. An absent
 * header is undefined.
 */
export interface RequestHead extends CallOrigin, Caller {
  readonly method: string;
  readonly path: string;
  readonly contentType: string | undefined;
  /** `grpc-encoding` */
  readonly encoding: string | undefined;
  /** `grpc-timeout` */
  readonly timeout: string | undefined;
  readonly remote?: string | undefined;
  /** All headers, with lower-case names. Defined only if {@link PeerIdentity.others} is set. */
  readonly fields?: readonly RequestField[] | undefined;
  readonly others?: OpenCall | undefined;
}

export interface RequestField {
  readonly name: string;
  readonly value: string;
}

/** The content type of requests and responses. */
export const GRPC_CONTENT_TYPE = "application/grpc";

/** The operations of the gRPC layer on a call. They all do nothing once the call has ended. */
export interface GrpcCall {
  /**
   * Sets the response's content type and compression (default: `application/grpc`, uncompressed).
   * Call it before sending anything.
   */
  setResponseFormat(contentType: string, encoding: string | undefined): void;
  /**
   * Sends a complete unary response: headers, one message, and OK trailers. `frame` is the
   * five-byte prefix followed by the message. Unless `owned` is set, the caller reuses its memory
   * afterwards.
   */
  respond(frame: Uint8Array, owned: boolean): void;
  /**
   * Sends one stream message, preceded by the headers if it is the first. If it returns false, wait
   * for {@link CallHandler.drained} before sending more.
   */
  send(frame: Uint8Array, owned: boolean): boolean;
  /**
   * Like {@link send}, for a message in pieces, which it does not copy. Their memory may be reused
   * if it returns true, and otherwise after {@link CallHandler.drained} or {@link whenLeft}.
   */
  sendPieces(pieces: readonly Uint8Array[]): boolean;
  /**
   * Calls `fn` once, when the buffers are no longer needed: all data has been sent, or the call has
   * ended.
   */
  whenLeft(fn: () => void): void;
  /**
   * Ends the call with a status, after any queued data. `message` may be any text. If nothing was
   * sent, the response is "trailers-only".
   */
  finish(code: number, message: string): void;
  /** Like {@link finish}, with an HTTP status other than 200. Nothing must have been sent. */
  reject(httpStatus: number, code: number, message: string): void;
  /** Like {@link finish}, for an expired deadline. Also signals the client to stop sending. */
  expire(code: number, message: string): void;
  /**
   * Starts a non-gRPC response, after which {@link send} takes arbitrary bytes. A status below 200
   * is informational.
   */
  sendHttpHeaders(status: number, fields: readonly (readonly [name: string, value: string])[]): void;
  /** Ends a non-gRPC response. */
  end(): void;
  /** Aborts a non-gRPC response. */
  abort(): void;
  /**
   * Widens the receive window so that the client can send `bytes` more of a message without
   * pausing.
   */
  expect(bytes: number): void;
  /**
   * Stops delivering the request, including its end, and stops window updates until {@link resume}.
   * Received data is buffered, up to a limit.
   */
  pause(): void;
  resume(): void;
}

/** The gRPC layer's callbacks for a call. They must not throw. */
export interface CallHandler {
  /** True while a single-request call is still receiving its request. This state has a timeout. */
  readonly incomplete: boolean;
  /**
   * True for a call with one request and one response that never waits for other calls. Under
   * backpressure, such calls can safely be started one after another.
   */
  readonly respondsImmediately: boolean;
  /**
   * Delivers the next request bytes, `[from, to)`. They are valid only during the call.
   */
  data(bytes: Uint8Array, from: number, to: number): void;
  /** The client has half-closed the stream. */
  ended(): void;
  /**
   * The client cancelled the call or is gone; nothing can be sent any more. Not called after the
   * call has ended.
   */
  gone(): void;
  /** The paused request exceeds the receive budget. Unless the call ends, it is reset. */
  overflowed?(): void;
  /** More may be sent. */
  drained(): void;
  /** The client has taken about 64 KiB more of the queued data. */
  progressed?(): void;
  /**
   * The transport is closing. A call that ends by itself may finish, and any other must end now.
   */
  closing(): void;
  /** True if a graceful shutdown waits for the call, and then for its queued response. */
  readonly isLongRead?: boolean;
  /** Ends the call with a status. Without this method, a call that is out of time is reset. */
  fail?(error: unknown): void;
}

/** Information about a client connection. */
export interface PeerIdentity {
  /** CommonName of the verified certificate. */
  readonly commonName?: string | undefined;
  /** Its `address:port`; empty for a socket file. */
  readonly remote?: string | undefined;
  /** Disables gRPC's ping rate limit. */
  readonly pingsFreely?: boolean | undefined;
  /** The client can use only this member, so it stays while the member is out of service. */
  readonly isPinned?: boolean | undefined;
  /** Serves non-gRPC requests. If undefined, they are rejected. */
  readonly others?: OpenCall | undefined;
  /** The local address of the connection. Set only when calls are traced. */
  readonly server?: ServerAddress | undefined;
}

/**
 * Called for each request. It may end the call immediately. `head` is valid only until it returns.
 */
export type OpenCall = (call: GrpcCall, head: RequestHead) => CallHandler;

export interface GrpcTransport {
  /** Takes over a connection on which the client speaks HTTP/2 from the first byte on. */
  handle(socket: Duplex, peer?: PeerIdentity): void;
  /** Open connections. */
  readonly connections: number;
  /**
   * Rejects new calls, gives running ones time to finish, then closes everything. Idempotent.
   * Resolves when no connection is left.
   */
  close(grace: GracePeriod): Promise<void>;
}

export interface TransportOptions {
  readonly open: OpenCall;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits: TransportLimits;
  readonly budget: ReceiveBudget;
  /** The one of this event loop. Default: one of its own. */
  readonly scheduler?: Scheduler | undefined;
  /** While it returns true, clients are sent to other members. It is called for every read. */
  readonly isOutOfService?: (() => boolean) | undefined;
  /** Called on an unexpected error. */
  readonly onBug: (error: unknown) => void;
}

export interface TransportLimits {
  /**
   * Calls that one connection may have open. {@link UNLIMITED_STREAMS} is not announced to clients,
   * and {@link STREAMS_MAX} holds.
   */
  readonly maxConcurrentStreams: number;
  /** Shortest interval between the pings of a client, ms. */
  readonly keepaliveMinTimeMs: number;
  /** The idle time after which the server pings the client, in ms. 0 disables pings. */
  readonly keepaliveIntervalMs: number;
  /** How long to wait for the ping's acknowledgement, in ms. 0 means no limit. */
  readonly keepaliveTimeoutMs: number;
  /** Largest list of header fields, in bytes as HPACK counts them. */
  readonly headerListBytesMax: number;
  /** Time for the preface, and for a header block to become complete, ms. */
  readonly headersMs: number;
  /** Time for the request of a unary call to become complete, ms. */
  readonly requestMs: number;
}

/** The default of `--max-concurrent-streams`. */
export const UNLIMITED_STREAMS = 4_294_967_295;

/** Calls per connection when the configuration names no limit: enough for anything but abuse. */
export const STREAMS_MAX = 100_000;

export const DEFAULT_TRANSPORT_LIMITS: TransportLimits = {
  maxConcurrentStreams: UNLIMITED_STREAMS,
  keepaliveMinTimeMs: 5000,
  keepaliveIntervalMs: 7_200_000,
  keepaliveTimeoutMs: 20_000,
  headerListBytesMax: 16 * 1024 * 1024,
  headersMs: 10_000,
  requestMs: 300_000,
};

/**
 * Limits the buffered request bytes that cannot be processed yet, across all connections of a
 * server. These are incomplete messages and data for calls that read slowly. Over the limit,
 * further calls are rejected.
 */
export class ReceiveBudget {
  readonly bytesMax: number;
  used = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /** Reserves `bytes`. Returns false, and reserves nothing, if that would exceed the limit. */
  take(bytes: number): boolean {
    if (this.used + bytes > this.bytesMax) return false;
    this.used += bytes;
    return true;
  }

  give(bytes: number): void {
    this.used -= bytes;
  }
}

export const RECEIVE_BYTES_MAX = 512 * 1024 * 1024;
