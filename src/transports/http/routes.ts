/** The routes of each kind of listener. Importing this module loads fastify. */
import type { RequestListener } from "node:http";
import { profilingRoutes } from "../profiling/routes.ts";
import type { AccessControl } from "./access.ts";
import { debugVarsRoute, metricsRoute, versionRoute } from "./endpoints.ts";
import type { Gateway } from "./gateway.ts";
import { gatewayRoutes } from "./gateway-routes.ts";
import { type HealthOptions, healthRoutes } from "./health.ts";
import type { HttpAppOptions, PlainAppOptions } from "./http-app.ts";
import type { HttpPlugin } from "./plugin.ts";
import { createRouter } from "./router.ts";

interface ClientPortParts {
  readonly access: AccessControl;
  readonly gateway: Gateway | undefined;
  readonly plugin: HttpPlugin | undefined;
}

export function clientPortRouter(options: HttpAppOptions, { access, gateway, plugin }: ClientPortParts): Promise<RequestListener> {
  const { metrics, clock, logger, requestTimeoutMs, fatalError, raftStatus = () => null } = options;
  const { health } = options.services;
  return createRouter({ logger, access }, (app) => {
    // First, because adding its route constraints rebuilds all routes that exist by then.
    if (plugin !== undefined) app.register(plugin.routes);
    app.register(healthRoutes, { health, fatalError, metrics, clock, logger, requestTimeoutMs });
    app.register(versionRoute, { health });
    app.register(metricsRoute, { path: "/metrics", metrics, logger });
    app.register(debugVarsRoute, { raftStatus, metrics });
    if (options.enableProfiling === true) app.register(profilingRoutes, { clock });
    if (gateway !== undefined) app.register(gatewayRoutes, { gateway });
  });
}

export function metricsRouter(options: HealthOptions): Promise<RequestListener> {
  const { metrics, logger } = options;
  return createRouter({ logger }, (app) => {
    app.register(healthRoutes, options);
    app.register(metricsRoute, { path: "/metrics", metrics, logger });
  });
}

export function plainRouter({ clock, logger, routes, metrics, enableProfiling }: PlainAppOptions): Promise<RequestListener> {
  return createRouter({ logger }, (app) => {
    app.register(routes);
    app.register(metricsRoute, { path: metrics.path, metrics: metrics.of, logger });
    if (enableProfiling) app.register(profilingRoutes, { clock });
  });
}
