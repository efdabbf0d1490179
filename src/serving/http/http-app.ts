/**
 * The HTTP/1.1 server of the client port: the JSON gateway, health, version and metrics. It does
 * not listen itself. The port passes it accepted sockets whose first bytes are HTTP/1.
 *
 * Each connection serves one request at a time. A request passes the host check, CORS and path
 * cleaning (all by the rules of etcd's Go router), and then reaches the gateway or an endpoint.
 * Both use Node's request directly, because a framework's route and reply would add about a third
 * to the cost of a call.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { ServerMetrics } from "../../metrics/metrics.ts";
import type { Services } from "../../server/services/services.contract.ts";
import type { RequestLog } from "../calls/request-log.ts";
import type { OpenCall } from "../grpc/index.ts";
import type { ProfilePages } from "../profiling/pages.ts";
import type { Tracer } from "../tracing/tracer.ts";
import { AccessControl, type AccessOptions } from "./access.ts";
import { answer, answerBadRequest, answerError, answerNotFound, answerRedirect, decideHeaders, type FlatHeaders } from "./answers.ts";
import { Connection, type ConnectionLimits, ConnectionTable, DEFAULT_LIMITS } from "./connections.ts";
import { type ConsoleOptions, ConsoleRouter, consolePath } from "./console/router.ts";
import { answerDebugVars, answerMetrics, answerVersion } from "./endpoints.ts";
import { BETA_PREFIX, GATEWAY_PREFIX, Gateway } from "./gateway.ts";
import { gatewayLimits } from "./gateway-limits.ts";
import { GatewayParts } from "./gateway-parts.ts";
import { answerHealth, answerProbe, type HealthOptions, PROBES } from "./health.ts";
import { HttpOverHttp2 } from "./over-http2.ts";
import { Relay, type RelayConnection } from "./relay.ts";
import { cleanPath, encodePath, parseTarget, type Target } from "./request-path.ts";

const PROFILES = "/debug/pprof/";

/** The size limit of a request's headers, in bytes. Only tokens can be long. */
const HEADER_BYTES_MAX = 64 * 1024;

export interface GatewayAppOptions extends AccessOptions {
  readonly services: Services;
  readonly metrics: ServerMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly enableGateway: boolean;
  readonly maxRequestBytes: number;
  /** The maximum number of operations in a transaction. */
  readonly maxTxnOps?: number | undefined;
  /**
   * Called when a call fails with anything but an EtcdError, which is a bug. The owner stops the
   * instance.
   */
  readonly onBug?: (error: unknown) => void;
  readonly limits?: Partial<ConnectionLimits>;
  /** Traces calls through the gateway. */
  readonly tracer?: Tracer | undefined;
  /** Undefined: calls are not logged. */
  readonly requestLog?: RequestLog | undefined;
}

export interface HttpAppOptions extends GatewayAppOptions {
  /** Profiles below `/debug/pprof/`. */
  readonly enableProfiling?: boolean;
  /**
   * The timeout of the read that `/health` performs, in ms: five seconds plus two election
   * timeouts.
   */
  readonly requestTimeoutMs: number;
  /** What `/debug/vars` shows as `raft.status`; ids may be bigints. */
  readonly raftStatus?: () => unknown;
  /** Undefined disables the console. */
  readonly console?: ConsoleOptions | undefined;
}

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
   * Closes idle connections immediately, and the others after their current response or after
   * `graceMs`. Idempotent.
   */
  close(options: { readonly graceMs: number }): Promise<void>;
}

/** The app of the client port. */
export function buildHttpApp(options: HttpAppOptions): HttpApp {
  const { services, metrics, clock, logger } = options;
  const all = options.enableGateway || options.console !== undefined ? gatewayOf(options) : undefined;
  const gateway = options.enableGateway ? all : undefined;
  const access = new AccessControl(options);
  const consoleRouter =
    options.console === undefined || all === undefined
      ? undefined
      : new ConsoleRouter({ ...options, ...options.console, anyOrigin: options.enableGateway && access.anyOrigin, gateway: all });
  const app = new App({ access, gateway, console: consoleRouter, clock, logger, limits: options.limits });
  const health = { health: services.health, metrics, clock, logger, requestTimeoutMs: options.requestTimeoutMs };
  addHealth(app, health);
  app.route("/version", (req, res) => answerVersion(services.health, req, res));
  app.route("/metrics", (req, res) => answerMetrics(metrics, logger, req, res));
  app.route("/debug/vars", (req, res) => answerDebugVars(options.raftStatus ?? (() => null), metrics, req, res));
  if (options.enableProfiling === true) addProfiles(app, clock);
  return app;
}

/**
 * The client port's app in a worker thread. It serves gateway calls and relays everything else to
 * the member's thread.
 */
export function buildThreadApp(options: GatewayAppOptions, relay: RelayConnection): HttpApp {
  const { clock, logger, limits } = options;
  const gateway = options.enableGateway ? gatewayOf(options) : undefined;
  return new App({ access: new AccessControl(options), gateway, relay: new Relay(relay, clock), clock, logger, limits });
}

function gatewayOf(options: GatewayAppOptions): Gateway {
  const { services, metrics, clock, logger, tracer, requestLog, onBug = () => undefined } = options;
  const limits = gatewayLimits(options.maxRequestBytes, options.maxTxnOps);
  return new Gateway(new GatewayParts({ services, metrics, clock, logger, limits, tracer, requestLog, onBug }));
}

/** The profiler is loaded on first use. */
function addProfiles(app: App, clock: Clock): void {
  let pages: Promise<ProfilePages> | undefined;
  app.route(PROFILES, async (req, res) => {
    pages ??= import("../profiling/pages.ts").then(({ ProfilePages: Pages }) => new Pages(clock));
    const page = parseTarget(req.url ?? "")?.path.slice(PROFILES.length) ?? "";
    await (await pages).serve(page, queryOf(req), req, res);
  });
}

export interface PlainAppOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** By exact path. */
  readonly routes: Readonly<Record<string, Handler>>;
  /** The app's own metrics and their path. */
  readonly metrics: { readonly path: string; readonly of: ServerMetrics };
  /** Profiles below `/debug/pprof/`. */
  readonly enableProfiling: boolean;
}

/** An app that answers every request with `handler`, without host check, CORS and gateway. */
export function buildBareApp(options: Pick<HttpAppOptions, "clock" | "logger" | "limits">, handler: Handler): HttpApp {
  const app = new App({ access: undefined, gateway: undefined, limits: undefined, ...options });
  app.route("/", handler);
  return app;
}

/** An app with only the caller's endpoints, which a proxy serves alongside gRPC. */
export function buildPlainApp({ clock, logger, routes, metrics, enableProfiling }: PlainAppOptions): HttpApp {
  const app = new App({ access: undefined, gateway: undefined, clock, logger, limits: undefined });
  for (const [path, handler] of Object.entries(routes)) app.route(path, handler);
  app.route(metrics.path, (req, res) => answerMetrics(metrics.of, logger, req, res));
  if (enableProfiling) addProfiles(app, clock);
  return app;
}

/** Adds the health routes to `app`. */
export function addHealth(app: { route(path: string, handler: Handler): void }, options: HealthOptions): void {
  app.route("/health", (req, res) => answerHealth(options, req, res, queryOf(req)));
  for (const probe of ["livez", "readyz"] as const) {
    app.route(`/${probe}`, (req, res) => answerProbe(options, probe, undefined, req, res, queryOf(req)));
    for (const check of PROBES[probe])
      app.route(`/${probe}/${check}`, (req, res) => answerProbe(options, probe, check, req, res, queryOf(req)));
  }
}

function queryOf(req: IncomingMessage): URLSearchParams {
  const url = req.url ?? "";
  const mark = url.indexOf("?");
  return new URLSearchParams(mark < 0 ? "" : url.slice(mark + 1));
}

export type Handler = (req: IncomingMessage, res: ServerResponse) => void | Promise<void>;

class App implements HttpApp {
  readonly #server: Server;
  readonly #access: AccessControl | undefined;
  readonly #gateway: Gateway | undefined;
  readonly #console: ConsoleRouter | undefined;
  /** Forwards everything but plain gateway calls. If undefined, those requests are served here. */
  readonly #relay: Relay | undefined;
  readonly #logger: Logger;
  readonly #table: ConnectionTable;
  /** By exact path. */
  readonly #routes = new Map<string, Handler>();
  readonly #trees: string[] = [];
  readonly #http2: HttpOverHttp2;
  #closed: Promise<void> | undefined;

  constructor(options: {
    access: AccessControl | undefined;
    gateway: Gateway | undefined;
    console?: ConsoleRouter | undefined;
    relay?: Relay;
    clock: Clock;
    logger: Logger;
    limits: Partial<ConnectionLimits> | undefined;
  }) {
    this.#access = options.access;
    this.#gateway = options.gateway;
    this.#console = options.console;
    this.#relay = options.relay;
    this.#logger = options.logger;
    this.#table = new ConnectionTable(options.clock, { ...DEFAULT_LIMITS, ...options.limits }, (connection, req, res) =>
      this.#serve(connection, req, res),
    );
    this.#server = this.#makeServer();
    this.#http2 = new HttpOverHttp2((socket) => this.handle(socket as Socket), options.clock, options.logger);
  }

  get connections(): number {
    return this.#table.size;
  }

  /**
   * Adds an endpoint for all methods. A path that ends with a slash also matches everything below
   * it.
   */
  route(path: string, handler: Handler): void {
    this.#routes.set(path, handler);
    if (path.endsWith("/")) this.#trees.push(path);
  }

  #handlerOf(path: string): Handler {
    return this.#routes.get(path) ?? this.#routes.get(this.#trees.find((tree) => path.startsWith(tree)) ?? "") ?? answerNotFound;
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

  close({ graceMs }: { readonly graceMs: number }): Promise<void> {
    this.#console?.closeSockets();
    this.#closed ??= Promise.all([this.#table.close(graceMs), this.#http2.close(graceMs)]).then(() => {
      this.#gateway?.close();
      this.#console?.close();
    });
    return this.#closed;
  }

  #makeServer(): Server {
    const server = createServer({
      maxHeaderSize: HEADER_BYTES_MAX,
      // Streams and idle connections may stay open indefinitely. The connection table enforces the
      // header and body timeouts.
      requestTimeout: 0,
      keepAliveTimeout: 0,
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
    server.on("clientError", refuseUnreadable);
    return server;
  }

  #serve(connection: Connection, req: IncomingMessage, res: ServerResponse): void {
    if (req.method === "POST" && this.#gateway !== undefined && this.#access !== undefined) {
      const route = this.#gateway.routeOfTarget(req.url ?? "");
      if (route !== undefined && this.#access.refusal(req, true) === undefined) {
        this.#gateway.call(route, connection, req, res, this.#access.corsHeaders(req));
        return;
      }
    }
    if (this.#relay === undefined) this.#serveAny(connection, req, res);
    else this.#relay.request(connection, req, res);
  }

  /** The slow path, for any method and target. */
  #serveAny(connection: Connection, req: IncomingMessage, res: ServerResponse): void {
    if (this.#console !== undefined && this.#serveConsole(this.#console, connection, req, res)) return;
    const admitted = this.#admit(req, res);
    if (admitted === undefined) {
      req.resume();
      return;
    }
    const { path, cors } = admitted;
    if (this.#gateway !== undefined && path.startsWith(GATEWAY_PREFIX)) {
      this.#gateway.serve(path, connection, req, res, cors);
      return;
    }
    req.resume();
    this.#run(this.#handlerOf(path), req, res);
  }

  /** Returns false if the request is not for the console. It is then served as usual. */
  #serveConsole(consoleRouter: ConsoleRouter, connection: Connection, req: IncomingMessage, res: ServerResponse): boolean {
    const target = parseTarget(req.url ?? "");
    if (target === undefined || cleanPath(target.escapedPath) !== target.escapedPath) return false;
    const path = consolePath(target.path);
    if (path === undefined || !consoleRouter.takes(path, req)) return false;
    if (this.#access?.admit(req, res, false, target.host) === false) req.resume();
    else this.#run(() => consoleRouter.serve(path, connection, req, res), req, res);
    return true;
  }

  /**
   * Runs the checks that precede routing. Returns undefined if a response has already been sent.
   */
  #admit(req: IncomingMessage, res: ServerResponse): { path: string; cors: readonly string[] } | undefined {
    const url = req.url ?? "";
    if (url === "*" && req.method === "OPTIONS") {
      answer(req, res, 200, [], "");
      return undefined;
    }
    const target = parseTarget(url);
    if (target === undefined) {
      answerBadRequest(req, res);
      return undefined;
    }
    const { path, escapedPath } = asCurrent(target);
    let cors: readonly string[] = [];
    if (this.#access !== undefined) {
      if (!this.#access.admit(req, res, path.startsWith(GATEWAY_PREFIX), target.host)) return undefined;
      cors = this.#access.corsHeaders(req);
      decideHeaders(res, cors);
      if (req.method === "OPTIONS") {
        answer(req, res, 200, [], "");
        return undefined;
      }
    }
    const query = target.query === undefined ? "" : `?${target.query}`;
    const clean = cleanPath(escapedPath);
    if (clean !== escapedPath && req.method !== "CONNECT") {
      answerRedirect(req, res, `${encodePath(clean)}${query}`);
      return undefined;
    }
    if (this.#gateway !== undefined && path === GATEWAY_PREFIX.slice(0, -1)) {
      answerRedirect(req, res, `${GATEWAY_PREFIX}${query}`);
      return undefined;
    }
    if (this.#trees.includes(`${path}/`)) {
      answerRedirect(req, res, `${path}/${query}`);
      return undefined;
    }
    return { path, cors };
  }

  #run(handler: Handler, req: IncomingMessage, res: ServerResponse): void {
    void (async () => {
      try {
        await handler(req, res);
      } catch (error) {
        this.#logger.error({ path: req.url, error: String(error) }, "unexpected error in an HTTP endpoint");
        if (!res.headersSent && !res.destroyed) answerError(req, res, 500, "Internal Server Error");
        else req.socket.destroy();
      }
    })();
  }

  #upgrade(req: IncomingMessage, socket: Socket, head: Buffer): void {
    const connection = Connection.of(socket);
    const target = parseTarget(req.url ?? "");
    if (connection === undefined || target === undefined || !connection.idle) {
      socket.destroy();
      return;
    }
    const { path, escapedPath } = asCurrent(target);
    if (this.#console !== undefined && isWebSocket(req) && this.#access?.refusal(req, false, target.host) === undefined) {
      const request = { path: escapedPath, query: target.query, req, socket, head };
      if (this.#console.upgrade(request, (call) => connection.detach(call))) return;
    }
    const forGateway = path.startsWith(GATEWAY_PREFIX) && cleanPath(escapedPath) === escapedPath;
    if (!isWebSocket(req)) this.#withoutUpgrade(req, socket, head);
    else if (forGateway && this.#gateway !== undefined && this.#access?.refusal(req, true, target.host) === undefined)
      this.#gateway.upgrade(path, req, socket, head, (call) => connection.detach(call));
    else if (this.#relay === undefined) this.#withoutUpgrade(req, socket, head);
    else {
      connection.detach(undefined);
      putBack(req, req.rawHeaders, socket, head);
      this.#relay.connection(socket);
    }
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

/** Rewrites a `/v3beta/` target to `/v3/`. */
function asCurrent(target: Target): { path: string; escapedPath: string } {
  if (!target.path.startsWith(BETA_PREFIX)) return target;
  const path = `${GATEWAY_PREFIX}${target.path.slice(BETA_PREFIX.length)}`;
  return { path, escapedPath: encodePath(path) };
}

function isWebSocket(req: IncomingMessage): boolean {
  return req.headers.upgrade?.toLowerCase() === "websocket";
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
function refuseUnreadable(error: Error & { readonly code?: string }, socket: Duplex): void {
  const status = error.code === "HPE_HEADER_OVERFLOW" ? "431 Request Header Fields Too Large" : "400 Bad Request";
  // An error response cannot be written in the middle of another response.
  if (error.code === "ECONNRESET" || !socket.writable || Connection.of(socket as Socket)?.idle !== true) {
    socket.destroy();
    return;
  }
  socket.write(`HTTP/1.1 ${status}\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n${status}`);
  (socket as Socket).destroySoon();
}
