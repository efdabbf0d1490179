import type { TLSSocket } from "node:tls";
import type { SocketHandler } from "./client-port.ts";
import type { GrpcServer } from "./grpc/index.ts";
import type { HttpApp } from "./http/index.ts";

/** The servers of a port. Connections are rejected while a server does not exist yet. */
export interface PortServers {
  readonly http: (() => HttpApp | undefined) | undefined;
  readonly grpc: (() => GrpcServer | undefined) | undefined;
}

/**
 * Routes HTTP/2 connections as etcd does. With TLS, all endpoints are served unless the port is
 * gRPC-only. Without TLS, only gRPC is.
 */
export function http2Handler({ http, grpc }: PortServers): SocketHandler {
  return (socket, peer) => {
    const app = (socket as Partial<TLSSocket>).encrypted === true ? http?.() : undefined;
    const server = grpc?.();
    if (server !== undefined) server.handle(socket, app === undefined ? peer : { ...peer, others: app.requestsOf(socket) });
    else if (grpc === undefined && app !== undefined) app.handleHttp2(socket);
    else socket.destroy();
  };
}
