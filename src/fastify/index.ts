/**
 * `holdfast/fastify`: a plugin that opens a member or a client with the app and closes it with the
 * app. It can serve a health check and the console under a prefix.
 */
import type { FastifyInstance, FastifyPluginAsync, FastifyReply, FastifyRequest } from "fastify";
import fastifyPlugin from "fastify-plugin";
import { settlesWithin } from "../base/async/waiting.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import { systemClock } from "../base/system/clock.ts";
import { type EtcdClient, InvalidUseError } from "../client/index.ts";
import { type JoinConfig, type Replica, startReplica } from "../embed/start.ts";
import type { EtcdServer } from "../embed/start-etcd.ts";
import { type ConsoleAccess as Access, guardOf } from "../mount/access.ts";
import { ConsoleProxy, checkTarget } from "../mount/proxy.ts";
import { mountConsole } from "./console-routes.ts";

/** `authorize` runs after the app's `onRequest` hooks. */
export type ConsoleAccess = Access<FastifyRequest, FastifyReply>;

declare module "fastify" {
  interface FastifyInstance {
    /** The client. The plugin closes it with the app. */
    readonly holdfast: EtcdClient;
    /** The member, unless the plugin was given only a client. */
    readonly holdfastMember: EtcdServer | undefined;
  }
}

/** Set exactly one of `join`, `member` and `client`. */
export interface HoldfastOptions {
  /** The configuration for `joinCluster`. The member logs to the app's logger by default. */
  readonly join?: JoinConfig | undefined;
  /** A member from `startEtcd` or `joinCluster`. */
  readonly member?: EtcdServer | undefined;
  readonly client?: EtcdClient | undefined;
  /** The prefix of the routes. Default "/holdfast". */
  readonly prefix?: string;
  /** Serves `PREFIX/health`. Default false. */
  readonly health?: boolean | undefined;
  /** Serves `PREFIX/console/` to the requests that pass this check. Default: not served. */
  readonly console?: (ConsoleAccess & ConsoleTarget) | false | undefined;
}

interface ConsoleTarget {
  /** The `http://` client URL of the member that serves the console. Default: the own member's. */
  readonly url?: string | undefined;
}

/** The last two are fastify's options for every plugin. */
const OPTIONS = ["join", "member", "client", "prefix", "health", "console", "logLevel", "logSerializers"];
const START_WAIT_MS = 3000;
const HEALTH_MS = 2000;

async function plugin(app: FastifyInstance, options: HoldfastOptions): Promise<void> {
  checkOptions(options);
  const clock = systemClock();
  // Loading the member's code counts against fastify's plugin timeout too.
  const waitUntilMs = clock.monotonicMs() + Math.min(START_WAIT_MS, (app.initialConfig.pluginTimeout || Number.POSITIVE_INFINITY) / 3);
  const { join, prefix = "/holdfast", health = false, console = false } = options;
  const { url, ...access }: ConsoleTarget = { ...console };
  const guard = console === false ? undefined : guardOf(access);
  if (console !== false) checkTarget(url, options.client === undefined);
  const logger = join?.logger ?? app.log.child({ module: "holdfast" });
  // The app closes its replica, so another app must not reuse it. They share the member as workers.
  const member = join === undefined ? options.member : await startReplica({ ...join, logger }, { reuse: false });
  const client = member?.client ?? (options.client as EtcdClient);
  const close = async (): Promise<void> => (member ?? client).close();
  app.addHook("onClose", close);
  try {
    app.decorate("holdfast", client);
    app.decorate("holdfastMember", member);
    if (member !== undefined) await untilStarted(app, member, Math.max(0, waitUntilMs - clock.monotonicMs()));
  } catch (error) {
    await close();
    throw error;
  }
  const routes: FastifyPluginAsync = async (scope) => {
    if (health) mountHealth(scope, client, member);
    // The guard applies to every route of its scope, also to earlier ones.
    if (guard !== undefined) await scope.register(async (guarded) => mountConsole(guarded, guard, new ConsoleProxy(client, url ?? member)));
  };
  await app.register(routes, { prefix });
}

/** Register it with `app.register(holdfast, options)`. It decorates the caller's scope. */
export const holdfast: FastifyPluginAsync<HoldfastOptions> = fastifyPlugin(plugin, { name: "holdfast" });

function checkOptions(options: HoldfastOptions): void {
  const unknown = Object.keys(options).find((name) => !OPTIONS.includes(name));
  if (unknown !== undefined) {
    throw new InvalidUseError(`holdfast/fastify has no option "${unknown}"; the options of joinCluster belong in join: { ... }`);
  }
  if ([options.join, options.member, options.client].filter((given) => given !== undefined).length !== 1) {
    throw new InvalidUseError("holdfast/fastify needs exactly one of the options join, member and client");
  }
}

/**
 * Waits only briefly, because the other replicas may start later than fastify's plugin timeout
 * allows. Calls then wait for the member, and the health check fails meanwhile.
 */
async function untilStarted(app: FastifyInstance, member: EtcdServer, waitMs: number): Promise<void> {
  if (await settlesWithin(systemClock(), waitMs, member.ready)) await member.ready;
  void member.failed.then((error) => {
    app.log.error({ err: error }, "the holdfast member has failed; restart this process");
    process.emitWarning(`the member has failed: ${error.message}`, { type: "HoldfastWarning", code: "HOLDFAST_MEMBER_FAILED" });
  });
}

/** Healthy means that a linearizable read reaches a quorum. */
function mountHealth(scope: FastifyInstance, client: EtcdClient, member: EtcdServer | Replica | undefined): void {
  scope.get("/health", async (_request, reply) => {
    reply.header("cache-control", "no-store");
    try {
      await client.get("health", { timeoutMs: HEALTH_MS });
    } catch (error) {
      // The key is arbitrary, so the user need not be allowed to read it.
      if (!EtcdError.is(error)) throw error;
      // The route may be public, and the full text has the addresses of the members.
      const hasNoQuorum = member !== undefined && "waitingFor" in member && member.waitingFor?.includes("there is no quorum") === true;
      const reason = hasNoQuorum ? "no-quorum" : error.reason;
      if (error.grpcCode !== GrpcCode.PermissionDenied) return reply.code(503).send({ health: "false", reason });
    }
    return { health: "true", reason: "" };
  });
}
