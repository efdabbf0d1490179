/**
 * What a thread that serves clients cannot answer itself goes to the member's thread: the console, health, metrics. Each request is one on a connection of its own, so that the
 * client's next one can be answered here again.
 */
import { type ClientRequest, type IncomingMessage, request, type ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import type { Clock } from "../../base/clock.ts";
import { answerBadRequest, quietKeepAlive } from "./answers.ts";
import type { Connection } from "./connections.ts";
import { endToEndHeaders } from "./hop-by-hop.ts";
import { innerConnection } from "./inner-socket.ts";
import { factsOf } from "./relayed-connection.ts";

/** Takes a connection to the other thread, with what is to be known of it there. */
export type RelayConnection = (connection: Duplex, facts: string) => void;

export class Relay {
  readonly #open: RelayConnection;
  readonly #clock: Clock;

  constructor(open: RelayConnection, clock: Clock) {
    this.#open = open;
    this.#clock = clock;
  }

  /** All of it, for good: it may become a WebSocket. */
  connection(socket: Duplex): void {
    this.#open(socket, factsOf(socket as TLSSocket));
  }

  request(connection: Connection, req: IncomingMessage, res: ServerResponse): void {
    const { client, server } = innerConnection(req.socket as TLSSocket, this.#clock);
    let asked: ClientRequest;
    try {
      asked = request({ method: req.method, path: req.url, headers: headersToAsk(req, res), createConnection: () => client });
    } catch {
      // Node reads some requests that it does not write.
      req.resume();
      answerBadRequest(req, res);
      return;
    }
    this.connection(server);
    asked.on("response", (answer) => passBack(answer, connection, req, res));
    asked.on("error", () => void (res.writableEnded || res.destroy()));
    // As if the client had closed its side over there: calls are cancelled, and what is answered anyway comes back.
    connection.running({ disconnected: () => void (connection.gone ? client.destroy() : endAfter(asked, client)) });
    res.once("close", () => client.destroy());
    // What the other side has not waited for is read all the same: the client's next request comes behind it.
    asked.once("close", () => req.unpipe(asked).resume());
    req.pipe(asked);
  }
}

function headersToAsk(req: IncomingMessage, res: ServerResponse): string[] {
  const { host, "transfer-encoding": encoding } = req.headers;
  return [
    // Whether both directions of a stream flow at once depends on it.
    ...["Connection", res.shouldKeepAlive ? "keep-alive" : "close"],
    // HTTP/1.0 needs none.
    ...(host === undefined ? ["Host", ""] : []),
    ...endToEndHeaders(req.rawHeaders).flatMap(([name, value]) => (/^expect$/i.test(name) ? [] : [name, value])),
    ...(encoding === undefined ? [] : ["Transfer-Encoding", "chunked"]),
  ];
}

function endAfter(asked: ClientRequest, client: Duplex): void {
  if (asked.writableFinished) client.end();
  else asked.once("finish", () => client.end());
}

function passBack(answer: IncomingMessage, connection: Connection, req: IncomingMessage, res: ServerResponse): void {
  if (answer.headers.connection === "close") res.shouldKeepAlive = false;
  quietKeepAlive(req, res);
  res.writeHead(answer.statusCode ?? 500, endToEndHeaders(answer.rawHeaders).flat());
  answer.on("error", () => res.destroy());
  answer.pipe(res);
  // A stream may be silent for ever; a whole answer has to be taken.
  if (answer.headers["content-length"] !== undefined) answer.on("data", () => connection.awaitTaken());
}
