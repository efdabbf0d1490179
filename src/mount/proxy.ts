/**
 * Forwards `PREFIX/console/` to a member over a socket. That works wherever the member runs: in
 * this thread, in another one, or in another worker process. Nothing outside `/console/` is
 * reachable through it.
 */
import { type ClientRequest, request as httpRequest, type IncomingHttpHeaders, type IncomingMessage, type ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { type EtcdClient, InvalidUseError } from "../client/index.ts";
import { FOREIGN_PAGE, ORIGIN_PATH } from "../console/ui/contract.ts";
import type { Replica } from "../embed/start.ts";
import type { EtcdServer } from "../embed/start-etcd.ts";
import { OwnOrigins } from "./own-origins.ts";

/** The app's framework sends it, so that the framework's hooks still apply. */
export interface ConsoleResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string | IncomingMessage;
  /** Why the member did not respond. */
  readonly error?: unknown;
}

/** Segments that start with a letter, a digit or `_`, which rules out `..` and escapes. */
const CONSOLE_PATH = /^(\w[\w.-]*(\/\w[\w.-]*)*)?$/;
/** The app's cookies and other headers are not for the member. */
const REQUEST_HEADER = /^(accept|accept-encoding|content-type|content-length|grpc-metadata-token|sec-fetch-site|x-holdfast-.*)$/;
const HOP_HEADER = /^(connection|keep-alive|transfer-encoding|trailer|access-control-.*)$/;

const WOULD_LOCK_OUT =
  "Authentication would lock out the app that serves this console. First deploy the app with credentials for its client.";

const NOT_OWN_PAGE = {
  code: 7,
  reason: FOREIGN_PAGE,
  message: "cross-origin console requests are not allowed; reload the console, and check that no proxy adds or changes the Origin header",
};

export function textResponse(status: number, text: string, headers: IncomingHttpHeaders = {}): ConsoleResponse {
  return { status, headers: { "content-type": "text/plain; charset=utf-8", ...headers }, body: `${text}\n` };
}

function jsonResponse(status: number, value: object): ConsoleResponse {
  return {
    status,
    headers: { "content-type": "application/json; charset=utf-8", "cache-control": "no-store" },
    body: JSON.stringify(value),
  };
}

/** @throws InvalidUseError unless there is a member to forward to */
export function checkTarget(url: string | undefined, hasMember: boolean): void {
  if (url === undefined && !hasMember) throw new InvalidUseError("with a client, the console's url must name the member that serves it");
  if (url !== undefined && !(URL.canParse(url) && url.startsWith("http://"))) {
    throw new InvalidUseError(`the console's url must be an http:// URL, not ${url}`);
  }
}

export class ConsoleProxy {
  readonly #client: EtcdClient;
  readonly #target: EtcdServer | Replica | string | undefined;
  readonly #running = new Set<ClientRequest>();
  readonly #origins = new OwnOrigins();

  /** `client` is the app's client. `target` is the member that serves the console, or its URL. */
  constructor(client: EtcdClient, target: EtcdServer | string | undefined) {
    this.#client = client;
    this.#target = target;
  }

  /** `path` follows `/console/` in `url`. The forwarded request ends when `response` closes. */
  async forward(path: string, url: string, request: IncomingMessage, response: ServerResponse): Promise<ConsoleResponse> {
    if (path === ORIGIN_PATH) return this.#origins.announce(request.headers) ? jsonResponse(200, {}) : jsonResponse(403, NOT_OWN_PAGE);
    // Assets are public, and a browser sends `Origin` for a script before the page can announce it.
    if (!path.startsWith("assets/") && !this.#origins.includes(request.headers)) return jsonResponse(403, NOT_OWN_PAGE);
    // The page uses relative URLs, so its address must end with a slash.
    if (path === "" && !url.split("?", 1)[0]?.endsWith("/")) return textResponse(302, "Found", { location: "console/" });
    if (!CONSOLE_PATH.test(path)) return textResponse(404, "Not Found");
    if (path.endsWith("/auth/enable") && (await this.#client.caller.token()) === undefined)
      return jsonResponse(409, { code: 9, message: WOULD_LOCK_OUT });
    const member = this.#reach();
    if (member === undefined) return textResponse(503, "The member is not ready, or has no http:// client URL.");
    const options = { method: request.method, path: `/console/${path}`, headers: headersOf(request) };
    const forwarded =
      typeof member === "string"
        ? httpRequest(member, { ...options, agent: false })
        : httpRequest({ ...options, createConnection: () => member });
    this.#running.add(forwarded);
    const end = (): void => {
      this.#running.delete(forwarded);
      forwarded.destroy();
    };
    // The browser may have left during the access check.
    if (response.destroyed) end();
    else response.once("close", end);
    try {
      const body = await new Promise<IncomingMessage>((resolve, reject) =>
        sendBody(request, forwarded.on("response", resolve).on("error", reject)),
      );
      const headers = Object.entries(body.headers).filter(([name]) => !HOP_HEADER.test(name));
      return { status: body.statusCode ?? 502, headers: Object.fromEntries(headers), body };
    } catch (error) {
      return { ...textResponse(502, "The member does not respond."), error };
    }
  }

  /** Ends the running requests. A stream would otherwise keep the app from closing. */
  close(): void {
    for (const forwarded of this.#running) forwarded.destroy();
  }

  /** Prefers loopback, where a member serves the console without authentication of its own. */
  #reach(): string | Socket | undefined {
    const target = this.#target;
    if (typeof target !== "object") return target;
    if ("dial" in target) return target.dial();
    const urls = target.clientUrls.filter((url) => url.startsWith("http://")).map((url) => url.replace("//0.0.0.0:", "//127.0.0.1:"));
    return urls.find((url) => url.startsWith("http://127.")) ?? urls[0];
  }
}

function headersOf({ headers }: IncomingMessage): IncomingHttpHeaders {
  const kept = Object.entries(headers).filter(([name]) => REQUEST_HEADER.test(name));
  const { authorization } = headers;
  // Basic credentials are for the guard. Anything else may be the page's token for the store.
  return { ...Object.fromEntries(kept), ...(authorization === undefined || /^Basic /i.test(authorization) ? {} : { authorization }) };
}

function sendBody(request: IncomingMessage & { readonly body?: unknown }, forwarded: ClientRequest): void {
  if (!request.readableEnded) return void request.pipe(forwarded);
  // A body parser such as `express.json()` has consumed the stream, and left the result in `body`.
  const { body = "" } = request;
  const bytes = body instanceof Uint8Array ? body : Buffer.from(typeof body === "string" ? body : JSON.stringify(body));
  forwarded.setHeader("content-length", bytes.length).end(bytes);
}
