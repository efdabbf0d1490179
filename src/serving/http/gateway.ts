/** The JSON gateway: paths below `/v3/` to calls of the services. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import { rpcError } from "../../api/index.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { Method } from "../calls/methods.ts";
import type { FlatHeaders } from "./answers.ts";
import type { Connection, Disconnectable } from "./connections.ts";
import type { GatewayParts } from "./gateway-parts.ts";
import { gatewayRoutes } from "./gateway-routes.ts";
import { serveStream } from "./http-stream.ts";
import { answerGatewayError, HttpUnaryCall, type SpecialCall } from "./http-unary.ts";
import { WebSocketGateway } from "./websocket.ts";

export const GATEWAY_PREFIX = "/v3/";
/** Rewritten to {@link GATEWAY_PREFIX}, for clients of old releases. */
export const BETA_PREFIX = "/v3beta/";

export class Gateway {
  readonly #parts: GatewayParts;
  readonly #routes: ReadonlyMap<string, Method>;
  /** The routes including the `/v3beta/` paths, for looking up whole request targets. */
  readonly #targets: ReadonlyMap<string, Method>;
  readonly #webSockets: WebSocketGateway;

  constructor(parts: GatewayParts) {
    this.#parts = parts;
    this.#routes = gatewayRoutes(parts.services, parts.metrics);
    const targets = new Map(this.#routes);
    for (const [path, route] of this.#routes) targets.set(path.replace(GATEWAY_PREFIX, BETA_PREFIX), route);
    this.#targets = targets;
    this.#webSockets = new WebSocketGateway(parts);
  }

  /** Converts `error` to what the client may see, and reports a bug. */
  asEtcdError(error: unknown): EtcdError {
    return this.#parts.asEtcdError(error);
  }

  /** Call this after the last connection has closed. */
  close(): void {
    this.#parts.close();
  }

  /**
   * The fast path: finds the route if the target is exactly a gateway path, without a query or
   * escapes.
   */
  routeOfTarget(target: string): Method | undefined {
    return this.#targets.get(target);
  }

  /** Serves a POST to a known path. `special` is for the console. */
  call(route: Method, connection: Connection, req: IncomingMessage, res: ServerResponse, cors: FlatHeaders, special?: SpecialCall): void {
    let ignoreBody = false;
    if (req.headers["x-http-method-override"] !== undefined) {
      // A quirk of grpc-gateway: a form may override the method. Any method but POST is rejected,
      // and with POST the form's body is ignored.
      const override = req.headers["x-http-method-override"];
      if (override !== "" && req.headers["content-type"] === "application/x-www-form-urlencoded") {
        if (String(override).toUpperCase() !== "POST") {
          req.resume();
          answerGatewayError(req, res, cors, rpcError("http-method-not-allowed"));
          return;
        }
        ignoreBody = true;
      }
    }
    if (route.kind === "unary") new HttpUnaryCall(this.#parts, route, connection, req, res, cors, special).start(ignoreBody);
    else serveStream(this.#parts, route, connection, req, res, cors, special?.commonName);
  }

  /** Serves any request for a decoded path below the prefix. */
  serve(path: string, connection: Connection, req: IncomingMessage, res: ServerResponse, cors: FlatHeaders): void {
    const route = this.#routes.get(path);
    if (route !== undefined && req.method === "POST") {
      this.call(route, connection, req, res, cors);
      return;
    }
    req.resume();
    answerGatewayError(req, res, cors, rpcError(route === undefined ? "http-not-found" : "http-method-not-allowed"));
  }

  /** A WebSocket to a decoded path below the prefix. */
  upgrade(path: string, req: IncomingMessage, socket: Duplex, head: Buffer, attach: (call: Disconnectable) => void): void {
    this.#webSockets.upgrade(req, socket, head, this.#routes.get(path), attach);
  }
}
