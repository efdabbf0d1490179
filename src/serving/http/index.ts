/**
 * The HTTP server. It is loaded lazily, because a member without a client port does not need it.
 */
import type { GatewayAppOptions, HttpApp, HttpAppOptions, PlainAppOptions } from "./http-app.ts";
import type { MetricsAppOptions } from "./metrics-app.ts";
import type { RelayConnection } from "./relay.ts";

export { answer, answerError, onlyGet } from "./answers.ts";
export type { HttpApp, HttpAppOptions, PlainAppOptions } from "./http-app.ts";
export type { MetricsAppOptions } from "./metrics-app.ts";

/** See `http-app.ts`. */
export async function buildHttpApp(options: HttpAppOptions): Promise<HttpApp> {
  return (await import("./http-app.ts")).buildHttpApp(options);
}

/** See `metrics-app.ts`. */
export async function buildMetricsApp(options: MetricsAppOptions): Promise<HttpApp> {
  return (await import("./metrics-app.ts")).buildMetricsApp(options);
}

/** See `http-app.ts`. */
export async function buildPlainApp(options: PlainAppOptions): Promise<HttpApp> {
  return (await import("./http-app.ts")).buildPlainApp(options);
}

/** See `http-app.ts`. */
export async function buildThreadApp(options: GatewayAppOptions, relay: RelayConnection): Promise<HttpApp> {
  return (await import("./http-app.ts")).buildThreadApp(options, relay);
}
