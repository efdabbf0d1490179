/** Carries the join protocol over the peer port. The server gives the JSON its meaning. */
import type { Agent, IncomingMessage, ServerResponse } from "node:http";
import { Deadline } from "../../base/async/waiting.ts";
import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { ConnectionPool } from "./connection-pool.ts";
import { HttpRefusal, readBody, requireMethod } from "./etcd/bodies.ts";
import type { FetchOptions } from "./fetch-members.ts";
import { remoteTlsError } from "./handshake.ts";
import { readAnswer, requestPeer } from "./http-request.ts";
import type { JoinHandlers } from "./transport.ts";
import type { TransportContext } from "./transport-context.ts";

export const JOIN_PATH = "/members/join";

const JSON_TYPE = "application/json";
const BODY_BYTES_MAX = 64 * 1024;

/** False for a request that these handlers do not serve. */
export function serveJoinRequest(
  context: Pick<TransportContext, "clock" | "limits">,
  handlers: JoinHandlers | undefined,
  request: IncomingMessage,
  response: ServerResponse,
): boolean {
  const respond = request.url === JOIN_PATH ? handlers?.onJoinRequest : undefined;
  if (respond === undefined) return false;
  const serve = async (): Promise<void> => {
    requireMethod(request, response, "POST");
    // A web page cannot send this content type to another origin without permission.
    if (request.headers["content-type"] !== JSON_TYPE) throw new HttpRefusal(415, `the content type must be ${JSON_TYPE}`);
    const json = respond(utf8Text(await readBody(context, request, BODY_BYTES_MAX)));
    response.writeHead(200, { "Content-Type": JSON_TYPE }).end(json);
  };
  serve().catch((error: unknown) => {
    response.once("finish", () => request.socket.destroySoon());
    response.writeHead(error instanceof HttpRefusal ? error.status : 500, { Connection: "close" }).end(`${error}\n`);
  });
  return true;
}

interface PostOptions extends FetchOptions {
  readonly pool?: ConnectionPool | undefined;
  /** See `ConnectionPool`. Default: no second connection. */
  readonly hedgeMs?: number | undefined;
}

/** Resolves to the response's JSON, or to undefined if the peer has no such path. @throws why it failed */
export async function postJson(url: string, path: string, json: string, options: PostOptions): Promise<string | undefined> {
  const deadline = new Deadline<Error>(options.clock, options.timeoutMs, options.signal, {
    expired: () => new Error("no response"),
    aborted: () => options.signal.reason,
  });
  const { pool, hedgeMs } = options;
  const request = { url, path, headers: { "Content-Type": JSON_TYPE }, body: utf8Bytes(json) };
  const send = async (agent: Agent | undefined, signal: AbortSignal) => {
    const response = await requestPeer({ ...options, ...request, agent, signal, timeoutMs: undefined, method: "POST", isRepeatable: true });
    return { status: response.statusCode, text: utf8Text(await readAnswer(response, BODY_BYTES_MAX)) };
  };
  try {
    const { status, text } = await (pool?.request({ url, hedgeMs, signal: deadline.signal, send }) ?? send(undefined, deadline.signal));
    if (status === 404) return undefined;
    if (status === 200) return text;
    // A proxy sends 503 for a dead peer too. A member sends this text while it starts.
    const isStarting = status === 503 && text.trim() === "starting";
    throw remoteTlsError(status, text) ?? new Error(isStarting ? "it is starting" : `status ${status}`);
  } finally {
    deadline.done();
  }
}
