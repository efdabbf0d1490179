/**
 * Relays the requests that a worker thread cannot serve (console, health, metrics) to the member's
 * thread. Each request gets its own connection, so that the client's next request can be served
 * here again.
 */
import { type ClientRequest, type IncomingMessage, request, type ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import type { Clock } from "../../base/clock.ts";
import type { Connection } from "./connections.ts";
import { endToEndHeaders } from "./hop-by-hop.ts";
import { innerConnection } from "./inner-socket.ts";
import { factsOf } from "./relayed-connection.ts";
import { PLAIN_TEXT } from "./responses.ts";

const BAD_REQUEST = "400 Bad Request";

/** Passes a connection and its serialized socket details to the other thread. */
export type RelayConnection = (connection: Duplex, facts: string) => void;

export class Relay {
  readonly #open: RelayConnection;
  readonly #clock: Clock;

  constructor(open: RelayConnection, clock: Clock) {
    this.#open = open;
    this.#clock = clock;
  }

  /** With `isLongRead`, a graceful shutdown leaves it to the other thread to end the request. */
  request(connection: Connection, req: IncomingMessage, res: ServerResponse, isLongRead: boolean): void {
    const { client, server } = innerConnection(req.socket as TLSSocket, this.#clock);
    let forwarded: ClientRequest;
    try {
      forwarded = request({ method: req.method, path: req.url, headers: forwardedHeaders(req, res), createConnection: () => client });
    } catch {
      // Node parses some requests that it will not send.
      req.resume();
      res.shouldKeepAlive = false;
      res.writeHead(400, { "content-type": PLAIN_TEXT, "content-length": BAD_REQUEST.length }).end(BAD_REQUEST);
      return;
    }
    this.#open(server, factsOf(server as TLSSocket));
    forwarded.on("response", (response) => passBack(response, connection, res));
    forwarded.on("error", () => void (res.writableEnded || res.destroy()));
    // Propagate a half-close: calls are cancelled, and any response is still returned.
    connection.running({ isLongRead, disconnected: () => void (connection.gone ? client.destroy() : endAfter(forwarded, client)) });
    res.once("close", () => client.destroy());
    // Drain any body that the other thread did not read, because the client's next request follows
    // it.
    forwarded.once("close", () => req.unpipe(forwarded).resume());
    req.pipe(forwarded);
  }
}

function forwardedHeaders(req: IncomingMessage, res: ServerResponse): string[] {
  const { host, "transfer-encoding": encoding } = req.headers;
  return [
    // This header decides whether a stream is full duplex.
    ...["Connection", res.shouldKeepAlive ? "keep-alive" : "close"],
    // HTTP/1.0 requests may have no Host header.
    ...(host === undefined ? ["Host", ""] : []),
    ...endToEndHeaders(req.rawHeaders).flatMap(([name, value]) => (/^expect$/i.test(name) ? [] : [name, value])),
    ...(encoding === undefined ? [] : ["Transfer-Encoding", "chunked"]),
  ];
}

function endAfter(forwarded: ClientRequest, client: Duplex): void {
  if (forwarded.writableFinished) client.end();
  else forwarded.once("finish", () => client.end());
}

function passBack(response: IncomingMessage, connection: Connection, res: ServerResponse): void {
  if (response.headers.connection === "close") res.shouldKeepAlive = false;
  res.writeHead(response.statusCode ?? 500, endToEndHeaders(response.rawHeaders).flat());
  response.on("error", () => res.destroy());
  response.pipe(res);
  // A stream may be idle indefinitely, but the client must read a complete response in time.
  if (response.headers["content-length"] !== undefined) response.on("data", () => connection.startResponseTimeout());
}
