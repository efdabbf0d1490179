/**
 * Serves the HTTP/1.1 endpoints over HTTP/2 too. Each request is converted to HTTP/1.1 on its own
 * in-process connection. The JSON gateway and the other endpoints therefore have one code path and
 * one set of limits.
 */
import { type ClientRequest, type IncomingMessage, request } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { GracePeriod } from "../calls/grace-period.ts";
import { createHttp2Transport } from "../grpc/http2/http2-transport.ts";
import {
  type CallHandler,
  DEFAULT_TRANSPORT_LIMITS,
  type GrpcCall,
  type GrpcTransport,
  type OpenCall,
  RECEIVE_BYTES_MAX,
  ReceiveBudget,
  type RequestHead,
} from "../grpc/transport.ts";
import { Connection } from "./connections.ts";
import { endToEndHeaders, isHopByHop } from "./hop-by-hop.ts";
import { innerConnection } from "./inner-socket.ts";

/** The methods that are expected to have a body. */
const WITH_BODY: ReadonlySet<string> = new Set(["POST", "PUT", "PATCH"]);

/** The limit on concurrent requests per connection. Each uses as much memory as a connection. */
const REQUESTS_MAX = 1000;

export class HttpOverHttp2 {
  readonly #handle: (socket: Duplex) => void;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #transport: GrpcTransport | undefined;

  /** `handle` serves connections over HTTP/1.1. */
  constructor(handle: (socket: Duplex) => void, clock: Clock, logger: Logger) {
    this.#handle = handle;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Serves the requests of one connection. */
  requestsOf(connection: TLSSocket): OpenCall {
    let open = 0;
    return (call, head) => {
      const { client, server } = innerConnection(connection, this.#clock);
      if (open < REQUESTS_MAX) {
        open += 1;
        server.once("close", () => {
          open -= 1;
        });
        this.#handle(server);
      } else {
        call.sendHttpHeaders(429, []);
        call.end();
        client.destroy();
      }
      return new Http2Request(call, head, client, Connection.of(server as Socket));
    };
  }

  /** Takes a connection on which there is no gRPC. */
  serve(connection: TLSSocket): void {
    const requests = this.requestsOf(connection);
    this.#transport ??= createHttp2Transport({
      open: (call, head) => (head.others ?? requests)(call, head),
      clock: this.#clock,
      logger: this.#logger,
      limits: DEFAULT_TRANSPORT_LIMITS,
      budget: new ReceiveBudget(RECEIVE_BYTES_MAX),
      onBug: (error) => this.#logger.error({ error: String(error) }, "unexpected error in HTTP/2"),
    });
    this.#transport.handle(connection, { pingsFreely: true, others: requests });
  }

  async close(grace: GracePeriod): Promise<void> {
    await this.#transport?.close(grace);
  }
}

class Http2Request implements CallHandler {
  readonly incomplete = false;
  readonly respondsImmediately = false;
  readonly #call: GrpcCall;
  readonly #client: Duplex;
  readonly #connection: Connection | undefined;
  readonly #method: string;
  readonly #path: string;
  readonly #headers: string[];
  readonly #hasLength: boolean;
  #request: ClientRequest | undefined;
  #response: IncomingMessage | undefined;

  constructor(call: GrpcCall, { method, path, fields = [] }: RequestHead, client: Duplex, connection: Connection | undefined) {
    this.#connection = connection;
    this.#call = call;
    this.#client = client;
    this.#method = method;
    this.#path = path;
    const cookies = fields.filter(({ name }) => name === "cookie").map(({ value }) => value);
    const others = fields.filter(({ name }) => !name.startsWith(":") && name !== "cookie" && name !== "expect" && !isHopByHop(name));
    const authority = fields.find(({ name }) => name === ":authority");
    const host = authority === undefined || others.some(({ name }) => name === "host") ? [] : ["host", authority.value];
    this.#headers = [
      // One request per connection allows full duplex.
      ...["connection", "close"],
      ...host,
      ...others.flatMap(({ name, value }) => [name, value]),
      // HTTP/2 may split cookies across fields, but HTTP/1.1 may not.
      ...(cookies.length === 0 ? [] : ["cookie", cookies.join("; ")]),
    ];
    this.#hasLength = others.some(({ name }) => name === "content-length");
    if (fields.some(({ name, value }) => name === "expect" && value.toLowerCase() === "100-continue")) call.sendHttpHeaders(100, []);
    if (WITH_BODY.has(method)) this.#begin(true);
  }

  get isLongRead(): boolean {
    return this.#connection?.isLongRead === true;
  }

  data(bytes: Uint8Array, from: number, to: number): void {
    this.#begin(true);
    if (this.#request?.write(Buffer.from(bytes.subarray(from, to))) !== false) return;
    this.#call.pause();
    this.#request.once("drain", () => this.#call.resume());
  }

  ended(): void {
    this.#begin(false);
    this.#request?.end();
  }

  gone(): void {
    this.#client.destroy();
  }

  drained(): void {
    this.#response?.resume();
  }

  closing(): void {
    // The HTTP/1.1 server ends the request.
  }

  #begin(hasBody: boolean): void {
    if (this.#request !== undefined || this.#client.destroyed) return;
    const headers = hasBody && !this.#hasLength ? [...this.#headers, "transfer-encoding", "chunked"] : this.#headers;
    try {
      this.#request = request({ method: this.#method, path: this.#path, headers, createConnection: () => this.#client });
    } catch {
      // The request cannot be expressed in HTTP/1.1.
      this.#call.sendHttpHeaders(400, []);
      this.#call.end();
      this.#client.destroy();
      return;
    }
    this.#request.on("response", (response) => this.#respond(response));
    this.#request.on("error", () => this.#call.abort());
  }

  #respond(response: IncomingMessage): void {
    this.#response = response;
    const fields = endToEndHeaders(response.rawHeaders).map(([name, value]): [string, string] => [name.toLowerCase(), value]);
    this.#call.sendHttpHeaders(response.statusCode ?? 500, fields);
    response.on("data", (chunk: Buffer) => {
      if (!this.#call.send(chunk, true)) response.pause();
    });
    response.on("end", () => this.#call.end());
    response.on("error", () => this.#call.abort());
  }
}
