/** The routes of the mounted console. */
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import type { Guard } from "../mount/access.ts";
import { rootsBelow, whereItIs } from "../mount/paths.ts";
import type { ConsoleProxy, ConsoleResponse } from "../mount/proxy.ts";

export function mountConsole(scope: FastifyInstance, guard: Guard, proxy: ConsoleProxy): void {
  scope.addHook("preClose", async () => proxy.close());
  scope.addHook("onRequest", async (request, reply) => {
    const rejection = await guard(request, reply);
    // `authorize` may have responded itself, for example with a redirect to a login page.
    if (reply.sent) return reply;
    return rejection && send(reply, rejection);
  });
  scope.removeAllContentTypeParsers();
  scope.addContentTypeParser("*", (_request, _body, done) => done(null));

  const forward = async (request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> => {
    const { "*": path = "" } = request.params as { readonly "*"?: string };
    const response = await proxy.forward(path, request.url, request.raw, reply.raw);
    if (response.error !== undefined) request.log.warn({ err: response.error }, "failed to reach the holdfast console");
    return send(reply, response);
  };
  const roots = rootsBelow(scope.prefix);
  for (const root of roots) {
    scope.route({ method: "GET", url: root, handler: forward });
    scope.route({ method: ["GET", "POST"], url: `${root}/*`, handler: forward });
  }
  if (roots.length === 1 && scope.prefix.endsWith("/console")) scope.log.warn(whereItIs(scope.prefix));
}

function send(reply: FastifyReply, { status, headers, body }: ConsoleResponse): FastifyReply {
  return reply.code(status).headers(headers).send(body);
}
