/**
 * The client side of gRPC: connections, calls and framing. The client library, the command-line
 * tool and the trace exporter share it. Each does its own load balancing, retries and error
 * messages.
 */

export type { TlsOptions } from "../../base/net/tls-options.ts";
export { type Address, addressOf, authorityOf, CLIENT_PORT } from "./address.ts";
export type { GrpcCall } from "./call.ts";
export { type CallOptions, Connection, type ConnectionOptions, KEEPALIVE_MIN_MS } from "./connection.ts";
export type { Failure } from "./failure.ts";
export { frameOf } from "./framing.ts";
export { secureSocket } from "./secure-socket.ts";
