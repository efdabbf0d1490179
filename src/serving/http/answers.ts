/**
 * Writes small, complete responses directly to Node's response object. Header names keep their
 * case.
 */
import type { IncomingMessage, ServerResponse } from "node:http";

/** Alternating names and values. */
export type FlatHeaders = readonly string[];

const NONE: FlatHeaders = [];
export const JSON_TYPE: FlatHeaders = ["Content-Type", "application/json"];
/** The headers of a response from a gateway call. */
export const JSON_FROM_RPC: FlatHeaders = [...JSON_TYPE, "Grpc-Metadata-Content-Type", "application/grpc"];
const PLAIN: FlatHeaders = ["Content-Type", "text/plain; charset=utf-8"];
const PLAIN_ERROR: FlatHeaders = [...PLAIN, "X-Content-Type-Options", "nosniff"];

/** Headers that an earlier stage has chosen for the response. */
const DECIDED = Symbol("decided headers");

interface DecidedResponse extends ServerResponse {
  [DECIDED]?: FlatHeaders;
}

/** Sets headers for any response to this request. Call it before passing the request on. */
export function decideHeaders(res: ServerResponse, headers: FlatHeaders): void {
  (res as DecidedResponse)[DECIDED] = headers;
}

export function decidedHeaders(res: ServerResponse): FlatHeaders {
  return (res as DecidedResponse)[DECIDED] ?? NONE;
}

/**
 * Suppresses the `Connection: keep-alive` and `Keep-Alive` headers, which Node adds in HTTP/1.1 and
 * Go does not. Call it before the headers are written.
 */
export function quietKeepAlive(req: IncomingMessage, res: ServerResponse): void {
  if (res.shouldKeepAlive && req.httpVersionMinor === 1 && req.httpVersionMajor === 1) res.removeHeader("connection");
}

/** Sends a complete response. For HEAD, it sends the body's length without the body. */
export function answer(req: IncomingMessage, res: ServerResponse, status: number, headers: FlatHeaders, body: string | Uint8Array): void {
  quietKeepAlive(req, res);
  const length = typeof body === "string" ? Buffer.byteLength(body) : body.byteLength;
  res.writeHead(status, [...decidedHeaders(res), ...headers, "Content-Length", String(length)]);
  res.end(body);
}

/** Like Go's `http.Error`: plain text with a trailing newline and `nosniff`. */
export function answerError(req: IncomingMessage, res: ServerResponse, status: number, text: string, headers: FlatHeaders = NONE): void {
  answer(req, res, status, [...headers, ...PLAIN_ERROR], `${text}\n`);
}

export function answerNotFound(req: IncomingMessage, res: ServerResponse): void {
  answerError(req, res, 404, "404 page not found");
}

const ALLOW_GET: FlatHeaders = ["Allow", "GET"];

/** Returns true for a GET request, and otherwise responds with 405. */
export function onlyGet(req: IncomingMessage, res: ServerResponse): boolean {
  if (req.method === "GET") return true;
  answerError(req, res, 405, "Method Not Allowed", ALLOW_GET);
  return false;
}

/** Sends a 307 as Go's router does, with a short HTML body. */
export function answerRedirect(req: IncomingMessage, res: ServerResponse, location: string): void {
  if (req.method !== "GET" && req.method !== "HEAD") {
    answer(req, res, 307, ["Location", location], "");
    return;
  }
  const page = `<a href="${location.replaceAll("&", "&amp;").replaceAll('"', "&#34;")}">Temporary Redirect</a>.\n\n`;
  answer(req, res, 307, ["Content-Type", "text/html; charset=utf-8", "Location", location], page);
}

/** Responds to a malformed request and closes the connection. */
export function answerBadRequest(req: IncomingMessage, res: ServerResponse, why?: string): void {
  res.shouldKeepAlive = false;
  answer(req, res, 400, PLAIN, why === undefined ? "400 Bad Request" : `400 Bad Request: ${why}`);
}
