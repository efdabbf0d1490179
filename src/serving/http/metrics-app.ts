/**
 * The app for `--listen-metrics-urls`: metrics and health, without the host check, CORS or the
 * gateway. fastify does the routing, because these requests are not latency-critical. Only members
 * with such a URL load it.
 */
import { fastify } from "fastify";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { ServerMetrics } from "../../metrics/metrics.ts";
import type { HealthService } from "../../server/services/services.contract.ts";
import { answerNotFound } from "./answers.ts";
import type { ConnectionLimits } from "./connections.ts";
import { answerMetrics } from "./endpoints.ts";
import { addHealth, buildBareApp, type Handler, type HttpApp } from "./http-app.ts";

export interface MetricsAppOptions {
  readonly health: HealthService;
  readonly metrics: ServerMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly requestTimeoutMs: number;
  readonly limits?: Partial<ConnectionLimits>;
}

export async function buildMetricsApp(options: MetricsAppOptions): Promise<HttpApp> {
  const { metrics, clock, logger } = options;
  const framework = fastify({ logger: false, exposeHeadRoutes: false });
  // No endpoint reads a body, and fastify would reject a body that it cannot parse.
  framework.removeAllContentTypeParsers();
  framework.addContentTypeParser("*", (_request, _payload, done) => done(null));
  const route = (path: string, handler: Handler): void => {
    framework.all(path, (request, reply) => {
      reply.hijack();
      return handler(request.raw, reply.raw);
    });
  };
  addHealth({ route }, options);
  route("/metrics", (req, res) => answerMetrics(metrics, logger, req, res));
  framework.setNotFoundHandler((request, reply) => {
    reply.hijack();
    answerNotFound(request.raw, reply.raw);
  });
  await framework.ready();
  return buildBareApp({ clock, logger, limits: options.limits ?? {} }, (req, res) => framework.routing(req, res));
}
