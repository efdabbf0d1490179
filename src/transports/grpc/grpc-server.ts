/** gRPC over any transport: validates requests, routes them to methods, and rejects bad ones. */

import type { Duplex } from "node:stream";
import { invalidContentType, noDecompressor, requestFieldsMax, wrongHttpMethod } from "../../api/index.ts";
import type { BytePool } from "../../base/async/byte-pool.ts";
import type { Clock } from "../../base/clock.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { MESSAGE_OVERHEAD_BYTES } from "../../base/net/message-limits.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import type { ServerMetrics } from "../../observability/metrics/metrics.ts";
import type { CallServices } from "../../server/calls/services.contract.ts";
import { bufferedBytesMax } from "../calls/buffered-bytes.ts";
import type { GracePeriod } from "../calls/grace-period.ts";
import type { Method } from "../calls/methods.ts";
import type { RequestLog } from "../calls/request-log.ts";
import { serverAddressOf } from "../tracing/span.ts";
import type { Tracer } from "../tracing/tracer.ts";
import { GZIP } from "./compression.ts";
import { createGrpcHealth } from "./health.ts";
import { createHttp2Transport } from "./http2/http2-transport.ts";
import { MessageStream } from "./message-stream.ts";
import { MethodTable } from "./method-table.ts";
import { GrpcParts } from "./parts.ts";
import { timeoutMsOf } from "./timeout.ts";
import {
  type CallHandler,
  DEFAULT_TRANSPORT_LIMITS,
  GRPC_CONTENT_TYPE,
  type GrpcCall,
  type GrpcTransport,
  type PeerIdentity,
  ReceiveBudget,
  type RequestHead,
  type TransportLimits,
  type TransportOptions,
} from "./transport.ts";
import { UnaryCall } from "./unary-call.ts";

export interface GrpcServerOptions {
  readonly services: CallServices;
  readonly metrics: ServerMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Largest replicated request; messages may be 512 KiB larger. */
  readonly maxRequestBytes: number;
  /** The maximum number of operations in a transaction. */
  readonly maxTxnOps?: number | undefined;
  readonly limits?: Partial<TransportLimits> | undefined;
  /** The limit on buffered bytes of incomplete requests, across all connections. */
  readonly receiveBytesMax?: number | undefined;
  readonly pool?: BytePool | undefined;
  /** The one of this event loop. Default: one of its own. */
  readonly scheduler?: Scheduler | undefined;
  readonly isOutOfService?: TransportOptions["isOutOfService"];
  /** Traces calls. */
  readonly tracer?: Tracer | undefined;
  /** Undefined: calls are not logged. */
  readonly requestLog?: RequestLog | undefined;
  /** Called on an unexpected error. The instance can no longer be trusted. */
  readonly onBug: (error: unknown) => void;
  /** The default is our own HTTP/2. */
  readonly transport?: ((options: TransportOptions) => GrpcTransport) | undefined;
}

/** A running gRPC server. Connections are handed to it. */
export interface GrpcServer {
  handle(socket: Duplex, peer?: PeerIdentity): void;
  readonly connections: number;
  /**
   * Streams that would not end by themselves fail immediately with Unavailable "etcdserver: server
   * stopped". The other calls get time to finish.
   */
  close(grace: GracePeriod): Promise<void>;
}

export function createGrpcServer(options: GrpcServerOptions): GrpcServer {
  const { services, metrics, clock, logger, tracer, onBug } = options;
  const budget = new ReceiveBudget(options.receiveBytesMax ?? bufferedBytesMax(options.pool, options.maxRequestBytes));
  const messageBytesMax = options.maxRequestBytes + MESSAGE_OVERHEAD_BYTES;
  const parts = new GrpcParts({
    services,
    metrics,
    clock,
    logger,
    messageBytesMax,
    messageFieldsMax: requestFieldsMax(options.maxTxnOps),
    budget,
    pool: options.pool,
    scheduler: options.scheduler,
    tracer,
    requestLog: options.requestLog,
    onBug,
  });
  const methods = new MethodTable(services, createGrpcHealth(services.health, clock), metrics);
  const transport = (options.transport ?? createHttp2Transport)({
    open: (call, head) => openCall(parts, methods, call, head),
    clock,
    logger,
    limits: { ...DEFAULT_TRANSPORT_LIMITS, ...options.limits },
    budget,
    scheduler: parts.scheduler,
    isOutOfService: options.isOutOfService,
    onBug,
  });
  return {
    handle: (socket, peer) => transport.handle(socket, tracer === undefined ? peer : { ...peer, server: serverAddressOf(socket) }),
    get connections() {
      return transport.connections;
    },
    async close(how) {
      await transport.close(how);
      parts.close();
    },
  };
}

/** The handler for calls that were rejected before they started. */
const OVER: CallHandler = {
  incomplete: false,
  respondsImmediately: false,
  data: nothing,
  ended: nothing,
  gone: nothing,
  drained: nothing,
  closing: nothing,
};

function nothing(): void {
  // The call is over.
}

/** Checks in the order of gRPC's Go library. */
function openCall(parts: GrpcParts, methods: MethodTable, call: GrpcCall, head: RequestHead): CallHandler {
  if (head.others !== undefined && head.contentType?.includes(GRPC_CONTENT_TYPE) !== true) return head.others(call, head);
  let timeoutMs: number | undefined;
  let method: Method | undefined;
  let gzip = false;
  try {
    const contentType = responseTypeOf(head.contentType);
    if (contentType === undefined) return reject(call, 415, invalidContentType(head.contentType ?? ""));
    try {
      if (head.timeout !== undefined) timeoutMs = timeoutMsOf(head.timeout);
    } catch (error) {
      return reject(call, 400, parts.asEtcdError(error));
    }
    if (head.method !== "POST") return reject(call, 405, wrongHttpMethod(head.method));
    const { encoding } = head;
    gzip = encoding === GZIP;
    if (gzip || contentType !== GRPC_CONTENT_TYPE) call.setResponseFormat(contentType, undefined);
    method = methods.get(head.path);
    if (method === undefined) throw methods.errorFor(head.path);
    if (encoding !== undefined && !gzip && encoding !== "" && encoding !== "identity") throw noDecompressor(encoding);
    if (gzip) call.setResponseFormat(contentType, GZIP);
  } catch (error) {
    const reason = parts.asEtcdError(error);
    call.finish(reason.grpcCode, reason.message);
    return OVER;
  }
  if (method.kind === "unary") {
    const running = new UnaryCall(parts, method, call, head, gzip);
    if (timeoutMs !== undefined) running.startDeadline(timeoutMs);
    return running;
  }
  const stream = new MessageStream(parts, method, call, head, gzip);
  stream.start(timeoutMs);
  return stream;
}

function reject(call: GrpcCall, httpStatus: number, error: EtcdError): CallHandler {
  call.reject(httpStatus, error.grpcCode, error.message);
  return OVER;
}

/** The response's content type: the request's, normalized. Undefined if the request is not gRPC. */
function responseTypeOf(contentType: string | undefined): string | undefined {
  if (contentType === GRPC_CONTENT_TYPE) return GRPC_CONTENT_TYPE;
  if (contentType?.startsWith(GRPC_CONTENT_TYPE) !== true) return undefined;
  const next = contentType.charAt(GRPC_CONTENT_TYPE.length);
  if (next !== "+" && next !== ";") return undefined;
  const subtype = contentType.slice(GRPC_CONTENT_TYPE.length + 1);
  return subtype === "" ? GRPC_CONTENT_TYPE : `${GRPC_CONTENT_TYPE}+${subtype}`;
}
