/** The JSON gateway: paths below `/v3/` to calls of the services. */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import { rpcError } from "../../api/index.ts";
import type { BytePool } from "../../base/async/byte-pool.ts";
import type { Clock } from "../../base/clock.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { Scheduler } from "../../base/scheduler/scheduler.ts";
import type { ServerMetrics } from "../../observability/metrics/metrics.ts";
import type { CallServices } from "../../server/calls/services.contract.ts";
import { type Method, methodsOf } from "../calls/methods.ts";
import type { RequestLog } from "../calls/request-log.ts";
import type { Tracer } from "../tracing/tracer.ts";
import type { Connection, Disconnectable } from "./connections.ts";
import { gatewayLimits } from "./gateway-limits.ts";
import { GatewayParts } from "./gateway-parts.ts";
import { serveStream } from "./http-stream.ts";
import { HttpUnaryCall, type SpecialCall, writeGatewayError } from "./http-unary.ts";
import { BETA_PREFIX, GATEWAY_PREFIX } from "./request-path.ts";
import type { FlatHeaders } from "./responses.ts";
import { WebSocketGateway } from "./websocket.ts";

export interface GatewayOptions {
  readonly services: CallServices;
  readonly metrics: ServerMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly maxRequestBytes: number;
  /** The maximum number of operations in a transaction. */
  readonly maxTxnOps?: number | undefined;
  /**
   * Called when a call fails with anything but an EtcdError, which is a bug. The owner stops the
   * instance.
   */
  readonly onBug?: (error: unknown) => void;
  readonly pool?: BytePool | undefined;
  /** The one of this event loop. Default: one of its own. */
  readonly scheduler?: Scheduler | undefined;
  /** Traces calls through the gateway. */
  readonly tracer?: Tracer | undefined;
  /** Undefined: calls are not logged. */
  readonly requestLog?: RequestLog | undefined;
}

export function createGateway(options: GatewayOptions): Gateway {
  const { services, metrics, clock, logger, tracer, requestLog, pool, scheduler, onBug = () => undefined } = options;
  const limits = gatewayLimits(options.maxRequestBytes, options.maxTxnOps);
  return new Gateway(new GatewayParts({ services, metrics, clock, logger, limits, tracer, requestLog, pool, scheduler, onBug }));
}

export class Gateway {
  /** By path, aliases included. */
  readonly methods: ReadonlyMap<string, Method>;
  readonly #parts: GatewayParts;
  readonly #webSockets: WebSocketGateway;

  constructor(parts: GatewayParts) {
    this.#parts = parts;
    this.methods = new Map(
      methodsOf(parts.services, parts.metrics).flatMap((method) => method.descriptor.httpPaths.map((path) => [path, method] as const)),
    );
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

  /** The selected methods by their exact request targets, under both `/v3/` and `/v3beta/`. */
  targets(select: (method: Method) => boolean): ReadonlyMap<string, Method> {
    const targets = new Map<string, Method>();
    for (const [path, method] of this.methods)
      if (select(method)) targets.set(path, method).set(path.replace(GATEWAY_PREFIX, BETA_PREFIX), method);
    return targets;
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
          writeGatewayError(req, res, cors, rpcError("http-method-not-allowed"));
          return;
        }
        ignoreBody = true;
      }
    }
    if (route.kind === "unary") new HttpUnaryCall(this.#parts, route, connection, req, res, cors, special).start(ignoreBody);
    else serveStream(this.#parts, route, connection, req, res, cors, special?.commonName);
  }

  /** A WebSocket to a decoded path below the prefix. */
  upgrade(path: string, req: IncomingMessage, socket: Duplex, head: Buffer, attach: (call: Disconnectable) => void): void {
    this.#webSockets.upgrade(req, socket, head, this.methods.get(path), attach);
  }
}
