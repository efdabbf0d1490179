/** Unary calls of the JSON gateway over HTTP. */

import type { IncomingMessage, ServerResponse } from "node:http";
import { httpStatusOf, printError } from "../../api/index.ts";
import type { Carried } from "../../base/async/byte-pool.ts";
import { type EtcdError, GrpcCode } from "../../base/errors.ts";
import { remoteAddressOf } from "../../base/net/remote-address.ts";
import type { Method } from "../calls/methods.ts";
import type { CallSpan } from "../tracing/tracer.ts";
import { BodyReader } from "./body-reader.ts";
import type { Connection } from "./connections.ts";
import { callerOf, timeoutMsOf } from "./gateway-headers.ts";
import type { GatewayParts } from "./gateway-parts.ts";
import { JsonUnaryCall } from "./json-unary.ts";
import { type PrintedPieces, writePieces } from "./large-responses.ts";
import { type FlatHeaders, JSON_FROM_RPC, JSON_TYPE } from "./responses.ts";

const NOTHING = new Uint8Array(0);

/** Header values may not hold line breaks or wide characters. */
const NOT_IN_HEADERS = /[^\t\x20-\x7e\x80-\xff]/g;

/** The response headers of an error. */
export function errorHeaders(error: EtcdError): FlatHeaders {
  if (error.grpcCode !== GrpcCode.Unauthenticated) return JSON_TYPE;
  return [...JSON_TYPE, "Www-Authenticate", error.message.replace(NOT_IN_HEADERS, "")];
}

/** Sends a gateway error that does not belong to a call. */
export function writeGatewayError(req: IncomingMessage, res: ServerResponse, cors: FlatHeaders, error: EtcdError): void {
  writeWhole(req, res, httpStatusOf(error.grpcCode), [...cors, ...errorHeaders(error)], printError(error), false);
}

/** Unary responses are chunked for clients that accept trailers, so that trailers may follow. */
export function acceptsTrailers(req: IncomingMessage): boolean {
  const te = req.headers.te;
  return te !== undefined && String(te).toLowerCase().includes("trailers");
}

function writeWhole(req: IncomingMessage, res: ServerResponse, status: number, headers: string[], body: string, failedRpc: boolean): void {
  if (acceptsTrailers(req) && req.method !== "HEAD") {
    if (failedRpc) headers.push("Trailer", "Grpc-Trailer-Content-Type");
    res.writeHead(status, headers);
    res.write(body);
    if (failedRpc) res.addTrailers([["Grpc-Trailer-Content-Type", "application/grpc"]]);
    res.end();
    return;
  }
  headers.push("Content-Length", String(Buffer.byteLength(body)));
  res.writeHead(status, headers);
  res.end(body);
}

/** Extra options for the console's calls. */
export interface SpecialCall {
  /** The CommonName of the client's certificate. */
  readonly commonName: string;
  /**
   * Called for each unary call that reached a service. `response` is undefined if the call failed.
   */
  readonly ended?: ((request: object, response: object | undefined) => void) | undefined;
}

/** One unary call, from its headers to its response. */
export class HttpUnaryCall extends JsonUnaryCall {
  readonly #connection: Connection;
  readonly #req: IncomingMessage;
  readonly #res: ServerResponse;
  readonly #cors: FlatHeaders;
  readonly #special: SpecialCall | undefined;
  /** The pool's bytes for the response. */
  #outgoing: Carried | undefined;

  constructor(
    parts: GatewayParts,
    method: Method,
    connection: Connection,
    req: IncomingMessage,
    res: ServerResponse,
    cors: FlatHeaders,
    special?: SpecialCall,
  ) {
    super(parts, method, callerOf(req.headers, special?.commonName, connection.flow), undefined);
    this.#special = special;
    this.#connection = connection;
    this.#req = req;
    this.#res = res;
    this.#cors = cors;
  }

  /** With `ignoreBody`, the body is discarded and the request message is empty. */
  start(ignoreBody: boolean): void {
    const done = (body: Uint8Array | undefined, rejection: EtcdError | undefined): void => {
      const json = ignoreBody || body === undefined ? NOTHING : body;
      if (rejection !== undefined) this.fail(rejection);
      else if (this.parts.scheduler.hasTime()) this.#run(json);
      else this.parts.scheduler.later(this.flow, () => this.#run(json));
    };
    new BodyReader(this.#connection, this.#req, this.parts.limits, done, this.parts.pool);
  }

  #run(body: Uint8Array): void {
    if (this.#connection.gone) return;
    const { scheduler } = this.parts;
    try {
      const mark = scheduler.mark();
      this.serve(body, timeoutMsOf(this.#req.headers));
      scheduler.chargeSince(this.flow, mark);
    } catch (error) {
      this.fail(error);
    }
  }

  protected override trace(): CallSpan | undefined {
    return this.parts.trace(this.method, this.#req.socket, this.#req.headers);
  }

  protected override remote(): string {
    return remoteAddressOf(this.#req.socket);
  }

  protected override called(): void {
    this.#connection.running(this);
  }

  protected override responding(): void {
    this.#outgoing = this.takeCarried();
    this.#connection.carry(this.#outgoing);
  }

  protected override sendResponse(text: string): void {
    if (this.#connection.gone) return;
    writeWhole(this.#req, this.#res, 200, [...this.#cors, ...JSON_FROM_RPC], text, false);
    this.#connection.startResponseTimeout();
  }

  protected override async sendPieces({ pieces, bytes }: PrintedPieces): Promise<void> {
    if (this.#connection.gone) return;
    const length = acceptsTrailers(this.#req) ? [] : ["Content-Length", String(bytes)];
    this.#res.writeHead(200, [...this.#cors, ...JSON_FROM_RPC, ...length]);
    await writePieces(this.#res, pieces, () => {
      this.#outgoing?.progressed();
      this.#connection.startResponseTimeout();
    });
  }

  protected override sendError(reason: EtcdError): void {
    if (this.#connection.gone) return;
    const headers = [...this.#cors, ...errorHeaders(reason)];
    writeWhole(this.#req, this.#res, httpStatusOf(reason.grpcCode), headers, printError(reason), this.counted);
  }

  protected override release(): void {
    if (this.loggedRequest !== undefined) this.#special?.ended?.(this.loggedRequest, this.loggedResponse);
    this.#connection.finished();
  }
}
