/**
 * Assembles the HTTP apps: an `HttpServer` for the connections, and a fastify router for the
 * requests. The router is loaded on its first request, so a member that serves only gRPC never
 * loads fastify.
 */

import type { RequestListener } from "node:http";
import type { FastifyPluginAsync } from "fastify";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { withGlobalRequire } from "../../base/system/global-require.ts";
import type { ServerMetrics } from "../../observability/metrics/metrics.ts";
import type { Services } from "../../server/calls/services.contract.ts";
import { bufferedBytesMax } from "../calls/buffered-bytes.ts";
import type { Method } from "../calls/methods.ts";
import { AccessControl, type AccessOptions } from "./access.ts";
import type { ConnectionLimits, Serve } from "./connections.ts";
import { createGateway, type GatewayOptions } from "./gateway.ts";
import type { HealthOptions } from "./health.ts";
import { type HttpApp, HttpServer } from "./http-server.ts";
import type { HttpPluginFactory } from "./plugin.ts";

export interface GatewayAppOptions extends AccessOptions, GatewayOptions {
  readonly enableGateway: boolean;
  readonly limits?: Partial<ConnectionLimits>;
}

export interface HttpAppOptions extends GatewayAppOptions, Pick<HealthOptions, "fatalError"> {
  readonly services: Services;
  /** Profiles below `/debug/pprof/`. */
  readonly enableProfiling?: boolean;
  /**
   * The timeout of the read that `/health` performs, in ms: five seconds plus two election
   * timeouts.
   */
  readonly requestTimeoutMs: number;
  /** What `/debug/vars` shows as `raft.status`; ids may be bigints. */
  readonly raftStatus?: () => unknown;
  readonly plugin?: HttpPluginFactory | undefined;
}

export interface PlainAppOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly routes: FastifyPluginAsync;
  /** The app's own metrics and their path. */
  readonly metrics: { readonly path: string; readonly of: ServerMetrics };
  /** Profiles below `/debug/pprof/`. */
  readonly enableProfiling: boolean;
}

/** The app of the client port. */
export function buildHttpApp(options: HttpAppOptions): HttpApp {
  const access = new AccessControl(options);
  const calls = options.enableGateway || options.plugin !== undefined ? createGateway(options) : undefined;
  const gateway = options.enableGateway ? calls : undefined;
  const anyOrigin = options.enableGateway && access.anyOrigin;
  const plugin = calls === undefined ? undefined : options.plugin?.({ ...options, anyOrigin, gateway: calls });
  const parts = { access, gateway, plugin };
  const limits = { heldBytes: bufferedBytesMax(options.pool, options.maxRequestBytes), ...options.limits };
  const serve = lazyRouter(options.logger, (routes) => routes.clientPortRouter(options, parts));
  return new HttpServer({ ...options, ...parts, limits, directCalls: gateway?.targets(isHot), serve });
}

/**
 * The key-value calls bypass the router. Measured over stub services, a small put or range takes
 * 1.3 times as much CPU time in the server when it passes through fastify.
 */
function isHot({ descriptor }: Method): boolean {
  return descriptor.path.startsWith("/etcdserverpb.KV/");
}

/** The app for `--listen-metrics-urls`: metrics and health, without the host check or CORS. */
export function buildMetricsApp(options: HealthOptions): HttpApp {
  const { clock, logger } = options;
  return new HttpServer({ clock, logger, serve: lazyRouter(logger, (routes) => routes.metricsRouter(options)) });
}

/** An app with the caller's routes, which a proxy serves alongside gRPC. */
export function buildPlainApp(options: PlainAppOptions): HttpApp {
  const { clock, logger } = options;
  return new HttpServer({ clock, logger, serve: lazyRouter(logger, (routes) => routes.plainRouter(options)) });
}

async function loadRoutes(): Promise<typeof import("./routes.ts")> {
  return withGlobalRequire(() => import("./routes.ts"));
}

/** Requests wait while the router loads. There is at most one per connection. */
function lazyRouter(logger: Logger, create: (routes: typeof import("./routes.ts")) => Promise<RequestListener>): Serve {
  let loading: Promise<RequestListener> | undefined;
  let router: RequestListener | undefined;
  return (connection, req, res) => {
    if (router !== undefined) {
      router(req, res);
      return;
    }
    loading ??= loadRoutes().then(create);
    loading.then(
      (loaded) => {
        router = loaded;
        if (!connection.gone) loaded(req, res);
      },
      (error: unknown) => {
        // The cause may be temporary, such as a lack of file descriptors.
        loading = undefined;
        logger.error({ error: String(error) }, "failed to load the HTTP router");
        connection.socket.destroy();
      },
    );
  };
}
