/** The interface that every transport implements: in-process, HTTP/JSON and gRPC. */

import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse, MethodDescriptor, WatchRequest, WatchResponse } from "../../api/index.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { ClientTls } from "./tls.ts";

/** Per-call metadata that accompanies a request. */
export interface CallContext {
  readonly signal?: AbortSignal | undefined;
  readonly token?: string | undefined;
  /** Makes the member reject or end the call while it has no leader. */
  readonly requireLeader?: boolean | undefined;
  /** The time remaining until the caller's deadline. The member may abandon the call after that. */
  readonly timeoutMs?: number | undefined;
  /**
   * Asks a half-duplex watch to report its progress at this interval.
   * @internal
   */
  readonly heartbeatMs?: number | undefined;
}

/** One stream of watch requests and responses. */
export interface WatchSession {
  /**
   * True once the server has confirmed the heartbeat of a half-duplex session.
   * @internal
   */
  readonly hasHeartbeat?: boolean;
  /** Never blocks. */
  send(request: WatchRequest): void;
  /**
   * Returns all received responses, waiting for at least one. Resolves to undefined if the member
   * ended the stream cleanly, and rejects if it broke. Only one call may be pending.
   */
  next(): Promise<readonly WatchResponse[] | undefined>;
  /** Closes the stream. A pending `next` resolves to undefined. Idempotent. */
  close(): void;
}

/**
 * A channel to one member. Every rejection is an EtcdError, and transport failures are
 * `UnavailableError`s.
 */
export interface Channel {
  /** The endpoint as the user configured it. */
  readonly endpoint: string;
  /** The underlying connection, if calls must wait for one to be established. */
  readonly connection?: {
    readonly ready: boolean;
    /** The member is connected, but only reports why it cannot serve. */
    readonly isOutOfService?: boolean;
    connect(): Promise<void>;
    probe?(): void;
  };
  /** False for a half-duplex transport, where a watch session accepts only one create request. */
  readonly fullDuplex: boolean;
  unary<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    request: Request,
    context: CallContext,
  ): Promise<Response>;
  /** Makes a server-streaming call. */
  stream<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    request: Request,
    context: CallContext,
  ): AsyncIterable<Response>;
  watch(context: CallContext): WatchSession;
  keepAlive(request: LeaseKeepAliveRequest, context: CallContext): Promise<LeaseKeepAliveResponse>;
  /** Closes the channel and ends all calls in flight. Idempotent. */
  close(): void;
}

/** Marks the client that an embedded member provides as `server.client`. */
export interface Embedding {
  /** The member's ID in hexadecimal. It is requested only after a call has succeeded. */
  memberId(): string;
  /** Resolves when the member has failed permanently. */
  readonly failed: Promise<EtcdError>;
  /** Equal for all clients of the same member in this process. */
  readonly store?: unknown;
  /** Names this process. It contains no space or slash. */
  readonly process: string;
  /** False if `name` is this process or one that has certainly exited. */
  mayBeAnotherLiveProcess(name: string): boolean;
}

/** Creates channels. `connect` does no I/O and throws only for an invalid endpoint. */
export interface Transport {
  /** True for in-process members. They enforce their own deadlines, so the client adds none. */
  readonly local: boolean;
  /** @internal */
  readonly embedding?: Embedding | undefined;
  /**
   * Identifies the store, if its endpoints do not.
   * @internal
   */
  readonly store?: (() => unknown) | undefined;
  connect(endpoint: string, tls?: ClientTls): Channel;
}
