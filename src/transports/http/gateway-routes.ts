/** The routes of the JSON gateway. */
import { Readable } from "node:stream";
import type { FastifyInstance, FastifyReply } from "fastify";
import { httpStatusOf, printError, rpcError } from "../../api/index.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { Method } from "../calls/methods.ts";
import { Connection } from "./connections.ts";
import type { Gateway } from "./gateway.ts";
import { acceptsTrailers, type SpecialCall } from "./http-unary.ts";
import { sendJson, sendRedirect, wildcardOf } from "./replies.ts";
import { GATEWAY_PREFIX } from "./request-path.ts";
import { canonicalHeaders } from "./responses.ts";

export async function gatewayRoutes(app: FastifyInstance, { gateway }: { readonly gateway: Gateway }): Promise<void> {
  app.all(GATEWAY_PREFIX.slice(0, -1), (_request, reply) => sendRedirect(reply, GATEWAY_PREFIX));
  // One route serves the whole API. A route per call would slow the loading of the router.
  app.all(`${GATEWAY_PREFIX}*`, (request, reply) => {
    const method = gateway.methods.get(GATEWAY_PREFIX + wildcardOf(request));
    if (method === undefined) sendGatewayError(reply, rpcError("http-not-found"));
    else if (request.method !== "POST") sendGatewayError(reply, rpcError("http-method-not-allowed"));
    else startCall(gateway, method, reply);
  });
}

/**
 * Hands the response to a gateway call, with the headers that hooks have set. The call writes to it
 * directly, because it may stream in both directions and chooses its status with the first message.
 */
export function startCall(gateway: Gateway, method: Method, reply: FastifyReply, special?: SpecialCall): void {
  const { raw: req } = reply.request;
  gateway.call(method, Connection.ofRequest(req), req, reply.raw, canonicalHeaders(reply.getHeaders()), special);
  reply.hijack();
}

function sendGatewayError(reply: FastifyReply, error: EtcdError): FastifyReply {
  reply.code(httpStatusOf(error.grpcCode));
  const json = printError(error);
  if (!acceptsTrailers(reply.request.raw) || reply.request.method === "HEAD") return sendJson(reply, json);
  // Like a call's response, this one is chunked for a client that accepts trailers.
  return reply.type("application/json").send(Readable.from([json]));
}
