/**
 * The console's routes. In `auto` mode they match only requests from browsers, so other clients get
 * the same responses under `/console/` as they would without a console.
 */
import type { IncomingMessage } from "node:http";
import type { FastifyInstance, FastifyReply, FastifyRequest, RouteShorthandOptions } from "fastify";
import { sendEmpty, sendError, sendMethodNotAllowed, sendNotFound, wildcardOf } from "../../../transports/http/replies.ts";
import { type ConsoleGate, consoleHeaders, ROOT } from "./gate.ts";

const HEADERS = consoleHeaders({ scripts: "", styles: "" });

export async function consoleRoutes(app: FastifyInstance, gate: ConsoleGate): Promise<void> {
  const anyClient: RouteShorthandOptions = { config: { sameOrigin: true } };
  const pageLoads = { ...anyClient, constraints: constraint(app, "wantsPage", wantsPage) };
  const consoleClients = gate.mode === "auto" ? { ...anyClient, constraints: constraint(app, "isBrowser", isBrowser) } : anyClient;

  app.addHook("onRequest", (_request, reply, done) => {
    reply.headers(HEADERS);
    done();
  });

  // The redirect is relative because a proxy may have stripped a path prefix. It is temporary
  // because the console may be disabled later.
  const redirect = (_request: FastifyRequest, reply: FastifyReply): FastifyReply =>
    sendEmpty(reply.headers({ location: "console/", "cache-control": "no-store" }), 302);
  app.route({ ...pageLoads, method: ["GET", "HEAD"], url: "/", handler: redirect });
  app.all(ROOT.slice(0, -1), { ...consoleClients, preHandler: onlyGetOrHead }, redirect);

  const checkAddress = (request: FastifyRequest, reply: FastifyReply, done: () => void): void => {
    const reason = gate.whyNotServed(request.socket);
    if (reason === undefined) done();
    else sendError(reply.header("cache-control", "no-store"), 403, reason);
  };
  const files = { preHandler: [onlyGetOrHead, checkAddress] };
  app.all(`${ROOT}*`, { ...consoleClients, ...files }, async (request, reply) =>
    wildcardOf(request) === "" ? (await gate.load()).files.page(reply) : sendNotFound(reply),
  );
  // Only the page knows the asset names, and script requests may lack the headers that identify a
  // browser.
  app.all(`${ROOT}assets/*`, { ...anyClient, ...files }, async (request, reply) =>
    (await gate.load()).files.asset(wildcardOf(request), reply),
  );

  app.all(`${ROOT}api/*`, consoleClients, async (request, reply) =>
    (await gate.load()).calls.serve(wildcardOf(request), reply, gate.whyNotServed(request.socket)),
  );
}

function onlyGetOrHead({ method }: FastifyRequest, reply: FastifyReply, done: () => void): void {
  if (method === "GET" || method === "HEAD") done();
  else sendMethodNotAllowed(reply, "GET, HEAD");
}

/**
 * Registers a route constraint. A route with the returned constraints matches only if `test`
 * passes.
 */
function constraint(app: FastifyInstance, name: string, test: (req: IncomingMessage) => boolean): Record<string, string> {
  app.addConstraintStrategy({
    name,
    storage: () => {
      const stored = new Map();
      return { get: (value) => stored.get(value) ?? null, set: (value, handlers) => void stored.set(value, handlers) };
    },
    deriveConstraint: (req) => String(test(req)),
  });
  return { [name]: "true" };
}

function wantsPage({ headers }: IncomingMessage): boolean {
  return headers.accept?.includes("text/html") === true;
}

/** Browsers send one of these headers. Other clients have no reason to. */
function isBrowser(req: IncomingMessage): boolean {
  const { headers } = req;
  return (
    wantsPage(req) ||
    headers["sec-fetch-site"] !== undefined ||
    headers.origin !== undefined ||
    headers["access-control-request-method"] !== undefined ||
    headers["x-holdfast-console"] !== undefined
  );
}
