/** The gRPC proxy and the TCP gateway. */
export { Gateway, type GatewayOptions } from "./gateway/gateway.ts";
export type { Target as GatewayTarget } from "./gateway/targets.ts";
export { GrpcProxy, type GrpcProxyOptions } from "./grpc-proxy.ts";
