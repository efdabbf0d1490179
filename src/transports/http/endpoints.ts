/** The plain HTTP endpoints: version, metrics and debug variables. */

import { promisify } from "node:util";
import { gzip } from "node:zlib";
import type { FastifyInstance } from "fastify";
import type { Logger } from "../../base/logger.ts";
import { shownWords } from "../../base/text/redaction.ts";
import { METRICS_CONTENT_TYPE, type ServerMetrics } from "../../observability/metrics/metrics.ts";
import type { HealthService } from "../../server/calls/services.contract.ts";
import { sendError, sendJson } from "./replies.ts";

const compress = promisify(gzip);

export async function versionRoute(app: FastifyInstance, { health }: { readonly health: HealthService }): Promise<void> {
  app.get("/version", (_request, reply) => {
    const { server, cluster, storage } = health.versions();
    return sendJson(reply, JSON.stringify({ etcdserver: server, etcdcluster: cluster, storage }));
  });
}

interface MetricsOptions {
  readonly path: string;
  readonly metrics: ServerMetrics;
  readonly logger: Logger;
}

/** Serves the metrics for any method. They are compressed if the client accepts gzip. */
export async function metricsRoute(app: FastifyInstance, { path, metrics, logger }: MetricsOptions): Promise<void> {
  app.all(path, async (request, reply) => {
    metrics.scrapesInFlight.inc();
    try {
      const text = await metrics.text();
      const acceptsGzip = /\bgzip\b(?!\s*;\s*q=0(\.0*)?(\s|,|$))/.test(String(request.headers["accept-encoding"] ?? ""));
      const body = acceptsGzip ? await compress(text, { level: 1 }) : text;
      metrics.scrapes.series("200").inc();
      reply.type(METRICS_CONTENT_TYPE);
      if (acceptsGzip) reply.header("content-encoding", "gzip");
      return reply.send(body);
    } catch (error) {
      metrics.scrapes.series("500").inc();
      logger.error({ error: String(error) }, "failed to collect metrics");
      return sendError(reply, 500, "An error has occurred while serving metrics");
    } finally {
      metrics.scrapesInFlight.dec();
    }
  });
}

interface DebugVarsOptions {
  readonly raftStatus: () => unknown;
  readonly metrics: ServerMetrics;
}

export async function debugVarsRoute(app: FastifyInstance, options: DebugVarsOptions): Promise<void> {
  app.get("/debug/vars", async (_request, reply) => {
    const json = await debugVars(options);
    return reply.type("application/json; charset=utf-8").send(json);
  });
}

/** The command line, memory and Raft status, under the keys that etcd uses. */
async function debugVars({ raftStatus, metrics }: DebugVarsOptions): Promise<string> {
  const { maxFds } = await metrics.processFacts();
  const memory = process.memoryUsage();
  const vars = {
    cmdline: shownWords(process.argv),
    file_descriptor_limit: maxFds,
    memstats: {
      Alloc: memory.heapUsed + memory.external,
      Sys: memory.rss,
      HeapAlloc: memory.heapUsed,
      HeapSys: memory.heapTotal,
      HeapInuse: memory.heapUsed,
      OtherSys: memory.external,
    },
    "raft.status": raftStatus(),
  };
  const members = Object.entries(vars).map(([name, value]) => `${JSON.stringify(name)}: ${JSON.stringify(value, bigintAsHex) ?? "null"}`);
  return `{\n${members.join(",\n")}\n}\n`;
}

/** Prints bigint ids as hexadecimal strings. */
function bigintAsHex(_name: string, value: unknown): unknown {
  return typeof value === "bigint" ? BigInt.asUintN(64, value).toString(16) : value;
}
