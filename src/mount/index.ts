/** `holdfast/console`: serves the web console from a `node:http` server or an Express app. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { pipeline } from "node:stream";
import { type EtcdClient, InvalidUseError } from "../client/index.ts";
import type { EtcdServer } from "../embed/start-etcd.ts";
import { type ConsoleAccess, guardOf } from "./access.ts";
import { rootsBelow, whereItIs } from "./paths.ts";
import { ConsoleProxy, type ConsoleResponse, checkTarget, textResponse } from "./proxy.ts";

export { type ConsoleAccess, developmentPassword } from "./access.ts";

export type ConsoleOptions<Request = IncomingMessage, Response = ServerResponse> = ConsoleAccess<Request, Response> & {
  /** The full path before `/console/`. Default: the mount path in Express, or else "/holdfast". */
  readonly prefix?: string | undefined;
  /** The `http://` client URL of the member that serves the console. Required with a client. */
  readonly url?: string | undefined;
};

/** Express removes its mount path from `url`, and adds these. */
interface ExpressPaths {
  readonly baseUrl?: string;
  readonly originalUrl?: string;
}

const METHODS = ["GET", "HEAD", "POST"];

/**
 * Returns a request listener for `node:http` that is also an Express middleware. It serves
 * `PREFIX/console/` to the requests that pass the access check, and opens no port.
 *
 * Pages of other origins get 403, whatever CORS middleware the app has. Other paths go to `next`,
 * and so does an error that `authorize` throws. Without `next`, the responses are 404, and 500 with
 * the process warning `HOLDFAST_CONSOLE_FAILED`. curl gets 404 unless it sends `Accept: text/html`.
 * @throws InvalidUseError without exactly one of `password` and `authorize`
 */
export function consoleHandler<Request extends IncomingMessage = IncomingMessage, Response extends ServerResponse = ServerResponse>(
  source: EtcdServer | EtcdClient,
  options: ConsoleOptions<Request, Response>,
): (request: Request, response: Response, next?: (error?: unknown) => void) => void {
  const { prefix, url, ...access } = { ...options };
  const guard = guardOf(access);
  if (prefix !== undefined && !/^(\/|$)/.test(prefix)) throw new InvalidUseError(`the console's prefix must start with "/", not ${prefix}`);
  const member = typeof source === "object" && source !== null && "client" in source ? source : undefined;
  const client = member?.client ?? (source as EtcdClient);
  if (client?.caller === undefined) throw new InvalidUseError("consoleHandler needs a member or a client; await joinCluster or startEtcd");
  checkTarget(url, member !== undefined);
  const proxy = new ConsoleProxy(client, url ?? member);

  const serve = async (path: string, target: string, request: Request, response: Response): Promise<void> => {
    const rejection = await guard(request, response);
    // `authorize` may have responded itself.
    if (response.headersSent) return;
    if (rejection !== undefined) send(response, rejection);
    else if (METHODS.includes(request.method ?? "")) send(response, await proxy.forward(path, target, request, response));
    else send(response, textResponse(405, "Method Not Allowed", { allow: METHODS.join(", ") }));
  };
  let hasWarned = false;
  /** Only the app knows whether it has a route of its own there, so this waits for its 404. */
  const warnOfNotFound = (base: string, response: Response): void => {
    if (hasWarned || response.statusCode !== 404) return;
    hasWarned = true;
    process.emitWarning(whereItIs(base), { type: "HoldfastWarning", code: "HOLDFAST_CONSOLE_PATH" });
  };
  return (request, response, next) => {
    const { baseUrl, originalUrl: target = request.url ?? "" } = request as ExpressPaths;
    const base = (prefix ?? (baseUrl || "/holdfast")).replace(/\/$/, "");
    const rest = pathBelow(base, target);
    const path = rootsBelow(base)
      .map((root) => pathBelow(base + root, target))
      .find((one) => one !== undefined);
    if (path === undefined) {
      if (next === undefined) return send(response, textResponse(404, rest === undefined ? "Not Found" : `Not Found. ${whereItIs(base)}`));
      if (rest === "" && base.endsWith("/console")) response.once("finish", () => warnOfNotFound(base, response));
      return next();
    }
    serve(path, target, request, response).catch((error: unknown) => {
      // Express takes a falsy value for success.
      if (next !== undefined) return next(error || new Error("the console's access check failed"));
      process.emitWarning(`a console request failed: ${error}`, { type: "HoldfastWarning", code: "HOLDFAST_CONSOLE_FAILED" });
      send(response, textResponse(500, "Internal Server Error"));
    });
  };
}

/** The part of the URL's path after `root` and a slash, or undefined if it is not below `root`. */
function pathBelow(root: string, url: string): string | undefined {
  const [path = ""] = url.split("?", 1);
  return `${path}/`.startsWith(`${root}/`) ? path.slice(root.length + 1) : undefined;
}

function send(response: ServerResponse, { status, headers, body }: ConsoleResponse): void {
  // The app may have responded meanwhile, for example after a timeout of its own.
  if (response.headersSent) return;
  // An open page polls, so its connection might never be idle, and `server.close()` would wait.
  response.writeHead(status, response.req.httpVersionMajor === 1 ? { ...headers, connection: "close" } : headers);
  if (typeof body === "string") response.end(body);
  // On an error, both streams are destroyed, which the browser sees.
  else pipeline(body, response, () => undefined);
}
