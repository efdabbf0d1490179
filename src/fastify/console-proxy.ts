/**
 * Forwards `PREFIX/console/` to a member over a socket. That works wherever the member runs: in
 * this thread, in another one, or in another worker process. Nothing outside `/console/` is
 * reachable through it.
 *
 * WebSocket upgrades are not forwarded, because they bypass the app's hooks. The page gets no
 * ticket for one, and polls.
 */
import { type ClientRequest, request as httpRequest, type IncomingHttpHeaders, type IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import type { Guard } from "./console-access.ts";

export interface ConsoleProxyOptions {
  readonly guard: Guard;
  /** Whether the app's client would log in if authentication were enabled. */
  hasCredentials(): Promise<boolean>;
  /** The member's client URL or a new connection to it, if it can be reached now. */
  target(): string | Socket | undefined;
}

/** Segments that start with a letter, a digit or `_`, which rules out `..` and escapes. */
const CONSOLE_PATH = /^(\w[\w.-]*(\/\w[\w.-]*)*)?$/;
/** The app's cookies and other headers are not for the member. */
const REQUEST_HEADER = /^(accept|accept-encoding|content-type|content-length|grpc-metadata-token|origin|sec-fetch-site|x-holdfast-.*)$/;
const HOP_HEADER = /^(connection|keep-alive|transfer-encoding|trailer|access-control-.*)$/;

const WOULD_LOCK_OUT =
  "Authentication would lock out the app that serves this console. First deploy the app with credentials for its client.";

export function mountConsole(scope: FastifyInstance, { guard, target, hasCredentials }: ConsoleProxyOptions): void {
  const running = new Set<ClientRequest>();
  // A stream would otherwise keep the app from closing.
  scope.addHook("preClose", async () => {
    for (const forwarded of running) forwarded.destroy();
  });
  scope.addHook("onRequest", guard);
  scope.removeAllContentTypeParsers();
  scope.addContentTypeParser("*", (_request, _body, done) => done(null));

  const forward = async (request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> => {
    const { "*": path = "" } = request.params as { readonly "*"?: string };
    // The page uses relative URLs, so its address must end with a slash.
    if (path === "" && !request.url.split("?", 1)[0]?.endsWith("/")) return reply.redirect("console/");
    if (!CONSOLE_PATH.test(path)) return reply.code(404).send("Not Found\n");
    if (path === "api/ticket") return reply.send({});
    if (path.endsWith("/auth/enable") && !(await hasCredentials())) return reply.code(409).send({ message: WOULD_LOCK_OUT });
    const member = target();
    if (member === undefined) return reply.code(503).send("The member is not ready, or has no http:// client URL.\n");
    const options = { method: request.method, path: `/console/${path}`, headers: headersOf(request) };
    const forwarded =
      typeof member === "string"
        ? httpRequest(member, { ...options, agent: false })
        : httpRequest({ ...options, createConnection: () => member });
    running.add(forwarded);
    reply.raw.once("close", () => {
      running.delete(forwarded);
      forwarded.destroy();
    });
    try {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        request.raw.pipe(forwarded.on("response", resolve).on("error", reject));
      });
      const headers = Object.entries(response.headers).filter(([name]) => !HOP_HEADER.test(name));
      return reply
        .code(response.statusCode ?? 502)
        .headers(Object.fromEntries(headers))
        .send(response);
    } catch (error) {
      request.log.warn({ err: error }, "failed to reach the holdfast console");
      return reply.code(502).send("The member does not respond.\n");
    }
  };
  scope.route({ method: "GET", url: "/console", handler: forward });
  scope.route({ method: ["GET", "POST"], url: "/console/*", handler: forward });
}

function headersOf({ headers }: FastifyRequest): IncomingHttpHeaders {
  const kept = Object.entries(headers).filter(([name]) => REQUEST_HEADER.test(name));
  const { authorization } = headers;
  // Basic credentials are for the guard. Anything else may be the page's token for the store.
  return { ...Object.fromEntries(kept), ...(authorization === undefined || /^Basic /i.test(authorization) ? {} : { authorization }) };
}
