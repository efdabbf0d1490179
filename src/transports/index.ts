/** The client-facing transports: listeners, gRPC and HTTP. */
export type { GracePeriod } from "./calls/grace-period.ts";
export { RequestLog } from "./calls/request-log.ts";
export { ClientDescriptors } from "./client-descriptors.ts";
export { ClientPort, type ClientPortOptions, type SocketHandler } from "./client-port.ts";
export { ConnectionLimit } from "./connection-limit.ts";
export { EvictingConnectionLimit } from "./evicting-limit.ts";
export { createGrpcServer, type GrpcServer, type GrpcServerOptions } from "./grpc/index.ts";
export {
  buildHttpApp,
  buildMetricsApp,
  buildPlainApp,
  buildThreadApp,
  type HttpApp,
  type HttpAppOptions,
  sendError,
} from "./http/index.ts";
export { relayedConnection } from "./http/relayed-connection.ts";
export { http2Handler } from "./http2-handler.ts";
export { type ListenAddress, Listener } from "./listener.ts";
export { createTracer, type Tracer } from "./tracing/index.ts";
