/** The proxy's HTTP routes: health and metrics, for both the cluster and the proxy itself. */
import { request as plainRequest } from "node:http";
import { request as secureRequest } from "node:https";
import { buffer } from "node:stream/consumers";
import type { FastifyInstance, FastifyReply } from "fastify";
import * as api from "../api/index.ts";
import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/logger.ts";
import { secureSocket, type TlsOptions } from "../net/grpc-client/index.ts";
import type { ServerMetrics } from "../observability/metrics/index.ts";
import type { Services } from "../server/index.ts";
import { buildPlainApp, type HttpApp, sendError } from "../transports/index.ts";
import { PROBED_KEY } from "./services.ts";
import type { Upstream } from "./upstream.ts";

export interface ProxyHttpOptions {
  readonly services: Services;
  readonly upstream: Upstream;
  /** Used to fetch the members' metrics. */
  readonly tls: TlsOptions | undefined;
  readonly metrics: ServerMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
  /** False if the proxy advertises no URL, in which case `/proxy/health` fails. */
  readonly advertised: boolean;
  readonly enableProfiling: boolean;
}

const READ_MS = 1000;
const WATCH_MS = 3000;
const METRICS_MS = 10_000;

export function buildProxyHttp(options: ProxyHttpOptions): Promise<HttpApp> {
  const { clock, logger, metrics, enableProfiling, advertised } = options;
  const routes = async (app: FastifyInstance): Promise<void> => {
    app.get("/health", async (_request, reply) => sendHealth(reply, await probeCluster(options)));
    app.get("/proxy/health", async (_request, reply) => {
      if (!advertised) return sendHealth(reply, "no connection to proxy");
      const reason = await probeCluster(options);
      return sendHealth(reply, reason === "" ? await probeWatches(options) : reason);
    });
    app.all("/metrics", (_request, reply) => serveMembersMetrics(options, reply));
  };
  return buildPlainApp({ clock, logger, routes, metrics: { path: "/proxy/metrics", of: metrics }, enableProfiling });
}

/** `reason` is "" if the check passed. */
function sendHealth(reply: FastifyReply, reason: string): FastifyReply {
  const body = JSON.stringify({ health: String(reason === ""), reason });
  return reason === "" ? reply.type("text/plain; charset=utf-8").send(body) : sendError(reply, 503, body);
}

/** Probes the cluster with a read. Returns the failure, or "" if it is healthy. */
async function probeCluster({ services, clock }: ProxyHttpOptions): Promise<string> {
  return within(clock, READ_MS, async (signal) => {
    try {
      await services.health.probeRead({ serializable: false, signal });
      return "";
    } catch (error) {
      return `GET ERROR:${(error as Error).message}`;
    }
  });
}

/** Probes the cluster with a watch. Returns the failure, or "" if it is healthy. */
async function probeWatches({ services, clock }: ProxyHttpOptions): Promise<string> {
  return within(clock, WATCH_MS, async (signal) => {
    const session = services.watch.watch({ signal });
    try {
      session.send(api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ key: PROBED_KEY }) }));
      await session.next();
      return "";
    } catch {
      return "WATCH TIMEOUT";
    } finally {
      session.close();
    }
  });
}

async function within(clock: Clock, ms: number, work: (signal: AbortSignal) => Promise<string>): Promise<string> {
  const controller = new AbortController();
  const timer = clock.timer(ms, () => controller.abort(api.rpcError("deadline-exceeded")));
  try {
    return await work(controller.signal);
  } finally {
    timer.cancel();
  }
}

/** Serves the metrics of the first member that responds. */
async function serveMembersMetrics({ upstream, tls, clock, logger }: ProxyHttpOptions, reply: FastifyReply): Promise<FastifyReply> {
  for (const endpoint of upstream.endpoints) {
    try {
      const text = await fetchMetrics(endpoint, tls, clock);
      return reply.type("text/plain; version=0.0.4").send(text);
    } catch (error) {
      logger.warn({ endpoint, error: (error as Error).message }, "failed to fetch a member's metrics");
    }
  }
  return sendError(reply, 500, "Internal server error");
}

function fetchMetrics(endpoint: string, tls: TlsOptions = {}, clock: Clock): Promise<Buffer> {
  const secure = endpoint.startsWith("https://");
  return new Promise((resolve, reject) => {
    const url = `${endpoint.replace(/\/$/, "")}/metrics`;
    const call = secure
      ? secureRequest(url, { createConnection: ({ host, port }) => secureSocket({ host: host ?? "", port: Number(port) }, tls, clock) })
      : plainRequest(url, { agent: false });
    const timer = clock.timer(METRICS_MS, () => call.destroy(new Error("i/o timeout")));
    call.once("close", () => timer.cancel());
    call.once("error", reject);
    call.once("response", (response) => {
      if (response.statusCode === 200) buffer(response).then(resolve, reject);
      else call.destroy(new Error(`status ${response.statusCode}`));
    });
    call.end();
  });
}
