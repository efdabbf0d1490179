/**
 * An HTTP/1.1 server that does not listen itself: a port passes it accepted sockets. It tracks the
 * connections and passes each request on, one at a time per connection. It also dispatches
 * WebSocket upgrades, which Node delivers as a bare socket without a response to route.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { GracePeriod } from "../calls/grace-period.ts";
import type { Method } from "../calls/methods.ts";
import type { OpenCall } from "../grpc/index.ts";
import type { AccessControl } from "./access.ts";
import { Connection, type ConnectionLimits, ConnectionTable, DEFAULT_LIMITS, type Serve } from "./connections.ts";
import type { Gateway } from "./gateway.ts";
import { HttpOverHttp2 } from "./over-http2.ts";
import type { HttpPlugin } from "./plugin.ts";
import { GATEWAY_PREFIX, isClean, parseTarget } from "./request-path.ts";
import { type FlatHeaders, GoStyleResponse } from "./responses.ts";

/** The size limit of a request's headers, in bytes. Only tokens can be long. */
const HEADER_BYTES_MAX = 64 * 1024;

/** An HTTP/1.1 server without a port of its own. */
export interface HttpApp {
  /** Connections that are open. */
  readonly connections: number;
  /**
   * Takes an accepted socket (after its handshake, if it is TLS). Bytes that were read of it must
   * have been put back with `unshift`.
   */
  handle(socket: Socket): void;
  /** Like `handle`, for an HTTP/2 connection without gRPC. */
  handleHttp2(socket: Socket): void;
  /** Returns a handler for the non-gRPC requests on a connection that the gRPC server owns. */
  requestsOf(socket: Socket): OpenCall;
  /**
   * Closes idle connections immediately, and the others after their current response or their
   * grace period. Idempotent.
   */
  close(grace: GracePeriod): Promise<void>;
}

export interface HttpServerOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits?: Partial<ConnectionLimits> | undefined;
  /** Serves every request that is not one of the `directCalls`. */
  readonly serve: Serve;
  /** A POST to exactly one of these targets goes straight to the gateway, if `access` allows it. */
  readonly directCalls?: ReadonlyMap<string, Method> | undefined;
  readonly access?: AccessControl;
  readonly gateway?: Gateway | undefined;
  readonly plugin?: HttpPlugin | undefined;
}

export class HttpServer implements HttpApp {
  readonly #server: Server;
  readonly #serveOther: Serve;
  readonly #directCalls: ReadonlyMap<string, Method> | undefined;
  readonly #access: AccessControl | undefined;
  readonly #gateway: Gateway | undefined;
  readonly #plugin: HttpPlugin | undefined;
  readonly #table: ConnectionTable;
  readonly #http2: HttpOverHttp2;
  #closed: Promise<void> | undefined;

  constructor(options: HttpServerOptions) {
    this.#serveOther = options.serve;
    this.#directCalls = options.directCalls;
    this.#access = options.access;
    this.#gateway = options.gateway;
    this.#plugin = options.plugin;
    this.#table = new ConnectionTable(options.clock, { ...DEFAULT_LIMITS, ...options.limits }, (connection, req, res) =>
      this.#serve(connection, req, res),
    );
    this.#server = this.#makeServer();
    this.#http2 = new HttpOverHttp2((socket) => this.handle(socket as Socket), options.clock, options.logger);
  }

  get connections(): number {
    return this.#table.size;
  }

  handle(socket: Socket): void {
    this.#server.emit("connection", socket);
    // The socket was accepted paused, or was paused for protocol detection.
    socket.resume();
  }

  handleHttp2(socket: Socket): void {
    this.#http2.serve(socket as TLSSocket);
  }

  requestsOf(socket: Socket): OpenCall {
    return this.#http2.requestsOf(socket as TLSSocket);
  }

  close(grace: GracePeriod): Promise<void> {
    this.#closed ??= Promise.all([this.#table.close(grace), this.#http2.close(grace)]).then(() => {
      this.#gateway?.close();
      this.#plugin?.close();
    });
    return this.#closed;
  }

  #makeServer(): Server {
    const server = createServer({
      ServerResponse: GoStyleResponse as typeof ServerResponse,
      maxHeaderSize: HEADER_BYTES_MAX,
      // Streams and idle connections may stay open indefinitely. The connection table enforces the
      // header and body timeouts.
      requestTimeout: 0,
      keepAliveTimeout: 0,
      // Node consumes the body of an upgrade request, so `#withoutUpgrade` could not put it back.
      shouldUpgradeCallback: (req) => isWebSocket(req) && !hasBody(req),
    });
    // A client that half-closes the connection still gets its response.
    (server as Server & { httpAllowHalfOpen: boolean }).httpAllowHalfOpen = true;
    server.on("connection", (socket: Socket) => this.#table.add(socket));
    const request = (req: IncomingMessage, res: ServerResponse): void => {
      const connection = Connection.of(req.socket);
      if (connection === undefined) req.socket.destroy();
      else connection.request(req, res);
    };
    server.on("request", request);
    server.on("checkContinue", (req: IncomingMessage, res: ServerResponse) => {
      res.writeContinue();
      request(req, res);
    });
    server.on("upgrade", (req: IncomingMessage, socket: Duplex, head: Buffer) => this.#upgrade(req, socket as Socket, head));
    server.on("clientError", rejectUnreadable);
    return server;
  }

  #serve(connection: Connection, req: IncomingMessage, res: ServerResponse): void {
    const method = req.method === "POST" ? this.#directCalls?.get(req.url ?? "") : undefined;
    if (
      method === undefined ||
      this.#gateway === undefined ||
      this.#access === undefined ||
      this.#access.rejection(req, "gateway") !== undefined
    )
      this.#serveOther(connection, req, res);
    else this.#gateway.call(method, connection, req, res, this.#access.corsHeaders(req));
  }

  #upgrade(req: IncomingMessage, socket: Socket, head: Buffer): void {
    const connection = Connection.of(socket);
    const target = parseTarget(req.url ?? "");
    if (connection === undefined || target === undefined || !connection.idle) {
      socket.destroy();
      return;
    }
    const { path } = target;
    const forGateway = path.startsWith(GATEWAY_PREFIX) && isClean(target);
    if (forGateway && this.#gateway !== undefined && this.#access?.rejection(req, "gateway", target.host) === undefined)
      this.#gateway.upgrade(path, req, socket, head, (call) => connection.detach(call));
    else this.#withoutUpgrade(req, socket, head);
  }

  /** Serves a request with an unsupported upgrade offer as if it had none. */
  #withoutUpgrade(req: IncomingMessage, socket: Socket, head: Buffer): void {
    const headers: string[] = [];
    for (let i = 0; i + 1 < req.rawHeaders.length; i += 2) {
      const name = req.rawHeaders[i] ?? "";
      const value = req.rawHeaders[i + 1] ?? "";
      if (!/^(upgrade|http2-settings)$/i.test(name)) headers.push(name, /^connection$/i.test(name) ? withoutOffers(value) : value);
    }
    putBack(req, headers, socket, head);
    this.#server.emit("connection", socket);
  }
}

/**
 * Pushes the request back onto the socket with these headers, for the next reader. `head` holds the
 * bytes that were read after it.
 */
function putBack(req: IncomingMessage, headers: FlatHeaders, socket: Socket, head: Buffer): void {
  let text = `${req.method ?? "GET"} ${req.url ?? "/"} HTTP/${req.httpVersion}\r\n`;
  for (let i = 0; i + 1 < headers.length; i += 2) text += `${headers[i]}: ${headers[i + 1]}\r\n`;
  socket.unshift(Buffer.concat([Buffer.from(`${text}\r\n`, "latin1"), head]));
}

function isWebSocket(req: IncomingMessage): boolean {
  return req.headers.upgrade?.toLowerCase() === "websocket";
}

function hasBody({ headers }: IncomingMessage): boolean {
  return headers["transfer-encoding"] !== undefined || Number(headers["content-length"] ?? 0) > 0;
}

/** The Connection header without the offer to change the protocol. */
function withoutOffers(connection: string): string {
  return connection
    .split(",")
    .map((option) => option.trim())
    .filter((option) => !/^(upgrade|http2-settings)$/i.test(option))
    .join(", ");
}

/** Rejects a request that is not HTTP or is too long, and closes the connection. */
function rejectUnreadable(error: Error & { readonly code?: string }, socket: Duplex): void {
  const status = error.code === "HPE_HEADER_OVERFLOW" ? "431 Request Header Fields Too Large" : "400 Bad Request";
  // An error response cannot be written in the middle of another response.
  if (error.code === "ECONNRESET" || !socket.writable || Connection.of(socket as Socket)?.idle !== true) {
    socket.destroy();
    return;
  }
  socket.write(`HTTP/1.1 ${status}\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n${status}`);
  (socket as Socket).destroySoon();
}
