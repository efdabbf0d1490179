/** Maps gateway paths to methods. */
import type { ServerMetrics } from "../../metrics/metrics.ts";
import type { Services } from "../../server/services/services.contract.ts";
import { type Method, methodsOf } from "../calls/methods.ts";

/** By path, aliases included. */
export function gatewayRoutes(services: Services, metrics: ServerMetrics): ReadonlyMap<string, Method> {
  const routes = methodsOf(services, metrics).flatMap((method) => method.descriptor.httpPaths.map((path) => [path, method] as const));
  return new Map(routes);
}
