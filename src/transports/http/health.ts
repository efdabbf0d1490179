/** The `/health`, `/livez` and `/readyz` probes. */
import type { FastifyInstance, FastifyReply } from "fastify";
import { rpcError } from "../../api/index.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { ServerMetrics } from "../../observability/metrics/metrics.ts";
import type { HealthService } from "../../server/calls/services.contract.ts";
import { NO_SNIFF, queryOf, sendError } from "./replies.ts";
import { PLAIN_TEXT } from "./responses.ts";

export interface HealthOptions {
  readonly health: HealthService;
  /** Why the member has stopped for good. Undefined in every state that it can leave by itself. */
  readonly fatalError: () => Error | undefined;
  readonly metrics: ServerMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
  /** How long the read of `/health` may take, in ms. */
  readonly requestTimeoutMs: number;
}

type Check = (options: HealthOptions, signal: AbortSignal) => Promise<void>;
/** By name. */
type Checks = Readonly<Record<string, Check>>;

/**
 * A failed liveness probe restarts the member, which only delays a recovery and repairs no disk. So
 * this check has etcd's name but reads nothing. A response proves that the event loop runs.
 */
const LIVENESS_CHECKS: Checks = {
  serializable_read: async ({ fatalError }) => {
    const error = fatalError();
    if (error !== undefined) throw error;
  },
};

const READINESS_CHECKS: Checks = {
  data_corruption: async ({ health }) => {
    if (health.alarms().some(({ alarm }) => alarm === "CORRUPT")) throw new Error("alarm activated: CORRUPT");
  },
  serializable_read: ({ health }, signal) => health.probeRead({ serializable: true, signal }),
  linearizable_read: ({ health }, signal) => health.probeRead({ serializable: false, signal }),
  non_learner: async ({ health }) => {
    if (health.isLearner()) throw new Error("not supported for learner");
  },
};

const PROBES: Readonly<Record<"livez" | "readyz", Checks>> = { livez: LIVENESS_CHECKS, readyz: READINESS_CHECKS };

export async function healthRoutes(app: FastifyInstance, options: HealthOptions): Promise<void> {
  app.get("/health", (request, reply) => serveHealth(options, queryOf(request), reply));
  for (const probe of ["livez", "readyz"] as const) {
    app.get(`/${probe}`, (request, reply) => serveProbe(options, probe, PROBES[probe], queryOf(request), reply));
    for (const [name, check] of Object.entries(PROBES[probe]))
      app.get(`/${probe}/${name}`, (request, reply) => serveProbe(options, probe, { [name]: check }, queryOf(request), reply));
  }
}

async function serveHealth(options: HealthOptions, query: URLSearchParams, reply: FastifyReply): Promise<FastifyReply> {
  const reason = await whyUnhealthy(options, query);
  const body = JSON.stringify({ health: String(reason === ""), reason });
  if (reason === "") {
    options.metrics.healthSuccess.inc();
    return reply.type(PLAIN_TEXT).send(body);
  }
  options.metrics.healthFailures.inc();
  options.logger.warn({ reason }, "serving /health false");
  return sendError(reply, 503, body);
}

async function whyUnhealthy({ health, clock, requestTimeoutMs }: HealthOptions, query: URLSearchParams): Promise<string> {
  const excluded = new Set(query.getAll("exclude"));
  const serializable = query.get("serializable") === "true";
  const alarm = health.alarms().find((one) => !excluded.has(one.alarm));
  if (alarm !== undefined) return `ALARM ${alarm.alarm}`;
  const outage = health.outage();
  if (outage !== undefined) return outage;
  if (!serializable && health.leader() === 0n) return "RAFT NO LEADER";
  const controller = new AbortController();
  const timer = clock.timer(requestTimeoutMs, () => controller.abort(rpcError("deadline-exceeded")));
  try {
    await health.probeRead({ serializable, signal: controller.signal });
    return "";
  } catch (error) {
    return `RANGE ERROR:${messageOf(error)}`;
  } finally {
    timer.cancel();
  }
}

function messageOf(error: unknown): string {
  return Error.isError(error) ? error.message : String(error);
}

async function serveProbe(
  options: HealthOptions,
  probe: keyof typeof PROBES,
  checks: Checks,
  query: URLSearchParams,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const controller = new AbortController();
  const onClose = (): void => controller.abort(rpcError("canceled"));
  reply.raw.on("close", onClose);
  const excluded = new Set(query.getAll("exclude"));
  const unknown = [...excluded].filter((name) => !Object.hasOwn(checks, name));
  if (unknown.length > 0) options.logger.warn({ probe, unknown: unknown.slice(0, 10) }, "some health checks cannot be excluded");
  const results = await Promise.all(
    Object.entries(checks)
      .filter(([name]) => !excluded.has(name))
      .map(async ([name, check]) => ({ name, failure: await failureOf(options, check, controller.signal) })),
  );
  for (const { name, failure } of results) options.metrics.healthcheck(probe, name, failure === undefined);
  const lines = results
    .map(({ name, failure }) => (failure === undefined ? `[+]${name} ok\n` : `[-]${name} failed: ${failure}\n`))
    .join("");
  if (results.some(({ failure }) => failure !== undefined)) {
    options.logger.warn({ probe, checks: lines }, "health check failed");
    return sendError(reply, 503, lines);
  }
  return reply
    .type(PLAIN_TEXT)
    .headers(NO_SNIFF)
    .send(query.has("verbose") ? `${lines}ok\n` : "ok\n");
}

async function failureOf(options: HealthOptions, check: Check, signal: AbortSignal): Promise<string | undefined> {
  try {
    await check(options, signal);
    return undefined;
  } catch (error) {
    return messageOf(error);
  }
}
