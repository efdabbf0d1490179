/** Both sides of `POST /members/standby`. The server gives the JSON its meaning. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { addAbortListener, removeAbortListener } from "../base/async/abort-listeners.ts";
import { utf8Bytes, utf8Text } from "../base/bytes/bytes.ts";
import { HttpRefusal, readBody, requireMethod } from "./etcd/bodies.ts";
import type { FetchOptions } from "./fetch-members.ts";
import { readAnswer, requestPeer } from "./http-request.ts";
import type { PeerHandlers } from "./transport.ts";
import type { TransportContext } from "./transport-context.ts";

export const STANDBY_PATH = "/members/standby";

const JSON_TYPE = "application/json";
const BODY_BYTES_MAX = 64 * 1024;

/** @throws HttpRefusal */
export async function serveStandby(
  context: TransportContext,
  handlers: PeerHandlers,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  if (handlers.onStandbyRequest === undefined) throw new HttpRefusal(404, "this member does not run with --autopilot");
  requireMethod(request, response, "POST");
  // A web page cannot send this content type to another origin without permission.
  if (request.headers["content-type"] !== JSON_TYPE) throw new HttpRefusal(415, `the content type must be ${JSON_TYPE}`);
  const json = handlers.onStandbyRequest(utf8Text(await readBody(context, request, BODY_BYTES_MAX)));
  response.setHeader("Content-Type", JSON_TYPE);
  response.end(json);
}

/**
 * Resolves to the response's JSON, to "unsupported" if the member does not run autopilot, and to
 * undefined without a usable response. Rejects with the signal's reason.
 */
export async function postStandby(url: string, json: string, options: FetchOptions): Promise<string | undefined> {
  const deadline = new AbortController();
  const timer = options.clock.timer(options.timeoutMs, () => deadline.abort());
  const abort = (): void => deadline.abort();
  options.signal.throwIfAborted();
  addAbortListener(options.signal, abort);
  try {
    const request = { url, path: STANDBY_PATH, headers: { "Content-Type": JSON_TYPE }, body: utf8Bytes(json), signal: deadline.signal };
    const response = await requestPeer({ ...options, ...request, method: "POST" });
    const text = utf8Text(await readAnswer(response, BODY_BYTES_MAX));
    if (response.statusCode === 404) return "unsupported";
    return response.statusCode === 200 ? text : undefined;
  } catch {
    options.signal.throwIfAborted();
    return undefined;
  } finally {
    timer.cancel();
    removeAbortListener(options.signal, abort);
  }
}
