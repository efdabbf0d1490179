/** Replies in the formats of Go's net/http, which etcd uses. */
import type { FastifyReply, FastifyRequest } from "fastify";
import { type FlatHeaders, PLAIN_TEXT } from "./responses.ts";

export const NO_SNIFF = { "x-content-type-options": "nosniff" } as const;

/** Like Go's `http.Error`: plain text with a trailing newline and `nosniff`. */
export function sendError(reply: FastifyReply, status: number, text: string): FastifyReply {
  return reply.code(status).type(PLAIN_TEXT).headers(NO_SNIFF).send(`${text}\n`);
}

export function sendNotFound(reply: FastifyReply): FastifyReply {
  return sendError(reply, 404, "404 page not found");
}

export function sendMethodNotAllowed(reply: FastifyReply, allowed: string): FastifyReply {
  return sendError(reply.header("allow", allowed), 405, "Method Not Allowed");
}

/** Sends serialized JSON as bytes. For a string, fastify would add a charset to the type. */
export function sendJson(reply: FastifyReply, json: string): FastifyReply {
  return reply.type("application/json").send(Buffer.from(json));
}

/** Sends no body. Unlike fastify's default, the reply to HEAD also has a `Content-Length`. */
export function sendEmpty(reply: FastifyReply, status: number): FastifyReply {
  return reply.code(status).header("content-length", "0").send();
}

/** Sends a 307 to `path` with the request's query, and a short HTML body for GET and HEAD. */
export function sendRedirect(reply: FastifyReply, path: string): FastifyReply {
  const location = `${path}${searchOf(reply.request)}`;
  const { method } = reply.request;
  if (method !== "GET" && method !== "HEAD") return sendEmpty(reply.header("location", location), 307);
  const page = `<a href="${location.replaceAll("&", "&amp;").replaceAll('"', "&#34;")}">Temporary Redirect</a>.\n\n`;
  return reply.code(307).type("text/html; charset=utf-8").header("location", location).send(page);
}

export function setHeaders(reply: FastifyReply, headers: FlatHeaders): FastifyReply {
  for (let i = 0; i + 1 < headers.length; i += 2) reply.header(headers[i] ?? "", headers[i + 1]);
  return reply;
}

export function queryOf(request: FastifyRequest): URLSearchParams {
  return new URLSearchParams(searchOf(request).slice(1));
}

/** The query with its question mark, or "" without one. */
function searchOf({ originalUrl }: FastifyRequest): string {
  const mark = originalUrl.indexOf("?");
  return mark < 0 ? "" : originalUrl.slice(mark);
}

/** The decoded part of the path that matched the route's `*`. */
export function wildcardOf(request: FastifyRequest): string {
  return (request.params as { readonly "*": string })["*"];
}
