/**
 * The gRPC server. It is loaded lazily, because a member without a client port does not need it.
 */
import type { GrpcServer, GrpcServerOptions } from "./grpc-server.ts";

export type { GrpcServer, GrpcServerOptions } from "./grpc-server.ts";
export type { GrpcTransport, OpenCall, PeerIdentity, TransportLimits, TransportOptions } from "./transport.ts";

/** See `grpc-server.ts`. */
export async function createGrpcServer(options: GrpcServerOptions): Promise<GrpcServer> {
  return (await import("./grpc-server.ts")).createGrpcServer(options);
}
