/**
 * The HTTP server. It is loaded lazily, because a member without a client port does not need it.
 */
import { withGlobalRequire } from "../../base/system/global-require.ts";
import { requireCodeGeneration } from "../../base/system/runtime.ts";
import type { HealthOptions } from "./health.ts";
import type { GatewayAppOptions, HttpAppOptions, PlainAppOptions } from "./http-app.ts";
import type { HttpApp } from "./http-server.ts";
import type { RelayConnection } from "./relay.ts";

export type { HttpAppOptions } from "./http-app.ts";
export type { HttpApp } from "./http-server.ts";
export { sendError } from "./replies.ts";

/** See `http-app.ts`. */
export async function buildHttpApp(options: HttpAppOptions): Promise<HttpApp> {
  return (await withGlobalRequire(() => import("./http-app.ts"))).buildHttpApp(options);
}

/** See `http-app.ts`. */
export async function buildMetricsApp(options: HealthOptions): Promise<HttpApp> {
  return (await withGlobalRequire(() => import("./http-app.ts"))).buildMetricsApp(options);
}

/** See `http-app.ts`. */
export async function buildPlainApp(options: PlainAppOptions): Promise<HttpApp> {
  requireCodeGeneration();
  return (await withGlobalRequire(() => import("./http-app.ts"))).buildPlainApp(options);
}

/** See `thread-app.ts`. */
export async function buildThreadApp(options: GatewayAppOptions, relay: RelayConnection): Promise<HttpApp> {
  return (await withGlobalRequire(() => import("./thread-app.ts"))).buildThreadApp(options, relay);
}
