/**
 * Creates the fastify instance that routes HTTP requests. Its hooks apply the rules of etcd's Go
 * router in the same order: target syntax, host and certificate checks, CORS, path cleaning.
 */
import type { IncomingMessage, RequestListener } from "node:http";
import { type FastifyInstance, type FastifyReply, type FastifyRequest, fastify } from "fastify";
import type { Logger } from "../../base/logger.ts";
import type { AccessControl } from "./access.ts";
import { sendEmpty, sendError, sendMethodNotAllowed, sendNotFound, sendRedirect, setHeaders } from "./replies.ts";
import { cleanPath, encodePath, GATEWAY_PREFIX, isClean, parseTarget, type Target } from "./request-path.ts";
import { PLAIN_TEXT } from "./responses.ts";

declare module "fastify" {
  interface FastifyContextConfig {
    /** Replies have no CORS headers, and the route itself handles OPTIONS. */
    readonly sameOrigin?: boolean;
  }
}

export interface RouterOptions {
  readonly logger: Logger;
  /** If undefined, there is no host check and no CORS. */
  readonly access?: AccessControl | undefined;
}

/** No route matches this path. */
const NO_ROUTE = "//";

/** `addRoutes` registers the plugins. Returns the handler for Node's requests. */
export async function createRouter({ logger, access }: RouterOptions, addRoutes: (app: FastifyInstance) => void): Promise<RequestListener> {
  const app = fastify({
    exposeHeadRoutes: false,
    // No plugin waits for I/O, so only a paused process could time out.
    pluginTimeout: 0,
    rewriteUrl: routedPath,
    // Without these, fastify loads Ajv and its serializer compiler, which are slow to load.
    schemaController: { compilersFactory: { buildValidator: noSchemas, buildSerializer: noSchemas } },
  });
  const methods = app.supportedMethods;
  // fastify parses no bodies. The routes that take one read it themselves, whatever its content
  // type, within the connection table's memory limit and timeouts.
  for (const method of methods) app.addHttpMethod(method, { hasBody: false, overrideExisting: true });
  app.addHook("onRequest", (request, reply, done) => {
    if (replyBeforeRoute(request, reply, access) === undefined) done();
  });
  app.addHook("onSend", (request, _reply, _payload, done) => {
    // Discard an unread body. Some clients read the response only after they have sent it all.
    request.raw.resume();
    done();
  });
  app.setNotFoundHandler((request, reply) => {
    if (app.findRoute({ method: "GET", url: request.url }) === null) sendNotFound(reply);
    else sendMethodNotAllowed(reply, "GET");
  });
  app.setErrorHandler((error, request, reply) => {
    logger.error({ path: request.originalUrl, error: String(error) }, "unexpected error in an HTTP endpoint");
    if (reply.raw.headersSent) reply.raw.destroy();
    else sendError(reply, 500, "Internal Server Error");
  });
  addRoutes(app);
  await app.ready();
  return (req, res) => {
    // Go routes every method, but no route treats a rare one such as PROPFIND differently from
    // TRACE. Registering them all would quadruple the routing table and slow the start.
    if (!methods.includes(req.method ?? "")) req.method = "TRACE";
    app.routing(req, res);
  };
}

function noSchemas(): never {
  throw new Error("an HTTP route has a schema, but the schema compilers are disabled");
}

/**
 * The path that fastify matches. Go decodes all escapes before routing, including `%2F`, and
 * accepts bytes that are not UTF-8. The decoded path is escaped again so that fastify decodes the
 * same text.
 */
function routedPath(req: IncomingMessage): string {
  const target = parseTarget(req.url ?? "");
  return target === undefined || !isClean(target) ? NO_ROUTE : target.path.replace(/[^\w./-]/g, encodeURIComponent);
}

/** Runs the checks that precede every route. Returns the reply if one of them has sent it. */
function replyBeforeRoute(request: FastifyRequest, reply: FastifyReply, access: AccessControl | undefined): FastifyReply | undefined {
  if (request.originalUrl === "*" && request.method === "OPTIONS") return sendEmpty(reply, 200);
  const target = parseTarget(request.originalUrl);
  if (target === undefined) {
    reply.raw.shouldKeepAlive = false;
    return reply.code(400).type(PLAIN_TEXT).send("400 Bad Request");
  }
  const sent = access === undefined ? undefined : checkAccess(request, reply, access, target);
  return sent ?? (isClean(target) ? undefined : sendRedirect(reply, encodePath(cleanPath(target.escapedPath))));
}

/** Sets the CORS headers. Returns the reply if the request was rejected or was a preflight. */
function checkAccess(request: FastifyRequest, reply: FastifyReply, access: AccessControl, target: Target): FastifyReply | undefined {
  const isConsole = request.routeOptions.config.sameOrigin === true;
  const route = isConsole ? "console" : target.path.startsWith(GATEWAY_PREFIX) ? "gateway" : "other";
  const rejection = access.rejection(request.raw, route, target.host);
  if (rejection !== undefined) return sendError(reply, rejection.status, rejection.text);
  if (isConsole) return undefined;
  setHeaders(reply, access.corsHeaders(request.raw));
  return request.method === "OPTIONS" ? sendEmpty(reply, 200) : undefined;
}
