/** Streaming calls over chunked HTTP/1.1. */

import type { IncomingMessage, ServerResponse } from "node:http";
import { httpStatusOf, parseJson, printStreamError } from "../../api/index.ts";
import { tooManyBytes } from "../../base/async/byte-pool.ts";
import type { EtcdError } from "../../base/errors.ts";
import { remoteAddressOf } from "../../base/net/remote-address.ts";
import type { Method } from "../calls/methods.ts";
import { BodyReader } from "./body-reader.ts";
import type { Connection } from "./connections.ts";
import { callerOf, timeoutMsOf } from "./gateway-headers.ts";
import type { GatewayParts } from "./gateway-parts.ts";
import { writeGatewayError } from "./http-unary.ts";
import { JsonStream, type StreamInput, type StreamSink } from "./json-stream.ts";
import { type FlatHeaders, JSON_FROM_RPC, JSON_TYPE } from "./responses.ts";
import { heartbeatMsOf } from "./watch-heartbeat.ts";

/** Responses are no longer buffered once the request body or the responses reach this size. */
const HOLD_BYTES_MAX = 256 * 1024;

/** Lines as chunks of one response, each flushed by itself. */
class HttpSink implements StreamSink {
  readonly #connection: Connection;
  readonly #res: ServerResponse;
  readonly #cors: FlatHeaders;
  #held: string[] | undefined;
  #heldBytes = 0;
  #waiting: (() => void) | undefined;
  #ended = false;

  /** With `hold`, nothing is sent until {@link HttpSink.flush}. */
  constructor(connection: Connection, res: ServerResponse, cors: FlatHeaders, hold: boolean) {
    this.#connection = connection;
    this.#res = res;
    this.#cors = cors;
    this.#held = hold ? [] : undefined;
    const wake = (): void => this.#wake();
    res.on("drain", wake);
    res.on("close", wake);
    // A write may hit a socket that was just destroyed. The connection reports that.
    res.on("error", wake);
  }

  get closed(): boolean {
    return this.#connection.gone || this.#res.destroyed;
  }

  send(line: string, continues = false): boolean {
    if (this.closed || this.#ended) return true;
    if (continues) this.flush();
    if (this.#held !== undefined) {
      this.#held.push(line);
      this.#heldBytes += line.length;
      if (this.#heldBytes < HOLD_BYTES_MAX) return true;
      return this.flush();
    }
    this.#begin(200, JSON_FROM_RPC);
    this.#corkSocket();
    return this.#res.write(continues ? line : `${line}\n`);
  }

  destroy(): void {
    this.#res.destroy();
  }

  drained(): Promise<void> {
    if (this.closed || !this.#res.writableNeedDrain) return Promise.resolve();
    return new Promise((resolve) => {
      this.#waiting = resolve;
    });
  }

  /** Sends the buffered lines. Returns false if the caller should wait for the socket to drain. */
  flush(): boolean {
    const held = this.#held;
    this.#held = undefined;
    let taken = true;
    if (held !== undefined) for (const line of held) taken = this.send(line);
    return taken;
  }

  fail(error: EtcdError): void {
    this.flush();
    if (this.closed || this.#ended) return;
    this.#begin(httpStatusOf(error.grpcCode), JSON_TYPE);
    this.#ended = true;
    this.#res.end(`${printStreamError(error)}\n`);
  }

  end(): void {
    this.flush();
    if (this.closed || this.#ended) return;
    this.#begin(200, []);
    this.#ended = true;
    this.#res.end();
  }

  /**
   * etcd sends one message per chunk, and clients may rely on that. Unless the socket is corked,
   * Node corks the response instead, which merges the lines of one tick into one chunk.
   */
  #corkSocket(): void {
    const { socket } = this.#res;
    if (socket?.writableCorked !== 0) return;
    socket.cork();
    process.nextTick(() => socket.uncork());
  }

  #begin(status: number, headers: FlatHeaders): void {
    if (this.#res.headersSent) return;
    this.#res.writeHead(status, [...this.#cors, ...headers]);
  }

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    waiting?.();
  }
}

/** Serves one streaming request. */
export function serveStream(
  parts: GatewayParts,
  method: Method,
  connection: Connection,
  req: IncomingMessage,
  res: ServerResponse,
  cors: FlatHeaders,
  commonName?: string,
): void {
  let timeoutMs: number | undefined;
  try {
    timeoutMs = timeoutMsOf(req.headers);
  } catch (error) {
    req.resume();
    writeGatewayError(req, res, cors, parts.asEtcdError(error));
    return;
  }
  const begin = (sink: HttpSink, input: StreamInput): JsonStream => {
    const caller = { ...callerOf(req.headers, commonName), remote: remoteAddressOf(req.socket) };
    const stream = new JsonStream(parts, method, sink, input, caller, parts.trace(method, req.socket, req.headers));
    connection.running(stream);
    return stream;
  };
  if (method.kind !== "server-stream") {
    // As in Go's HTTP/1.1 server, a keep-alive connection reads the whole body before the response
    // starts. The requests in the body still run as they arrive. With `Connection: close`, the
    // stream is full duplex.
    const sink = new HttpSink(connection, res, cors, res.shouldKeepAlive);
    const stream = begin(sink, req);
    const heartbeatMs = heartbeatMsOf(req.headers);
    if (heartbeatMs !== undefined) stream.beatEvery(heartbeatMs);
    new StreamBody(connection, req, stream, sink);
    stream.start(timeoutMs);
    return;
  }
  new BodyReader(connection, req, parts.limits, (body, rejection) => {
    const sink = new HttpSink(connection, res, cors, false);
    if (rejection !== undefined) sink.fail(rejection);
    if (body === undefined) return;
    try {
      // An unreadable request never becomes a stream, so its error has the unary format.
      parseJson(method.descriptor.request, body, parts.limits.jsonValues);
    } catch (error) {
      writeGatewayError(req, res, cors, parts.asEtcdError(error));
      return;
    }
    const stream = begin(sink, NO_INPUT);
    stream.start(timeoutMs);
    stream.request(body);
  });
}

const NO_INPUT: StreamInput = { pause: () => undefined, resume: () => undefined };

/** The request body of a bidirectional stream. */
class StreamBody {
  readonly #connection: Connection;
  readonly #stream: JsonStream;
  readonly #sink: HttpSink;
  #bytes = 0;

  constructor(connection: Connection, req: IncomingMessage, stream: JsonStream, sink: HttpSink) {
    this.#connection = connection;
    this.#stream = stream;
    this.#sink = sink;
    req.on("data", (chunk: Buffer) => this.#push(chunk));
    req.on("end", () => this.#end());
  }

  #push(chunk: Buffer): void {
    this.#bytes += chunk.byteLength;
    this.#stream.push(chunk);
    if (!this.#connection.hold(this.#stream.pendingBytes)) this.#stream.fail(tooManyBytes());
    if (this.#bytes >= HOLD_BYTES_MAX) this.#sink.flush();
  }

  #end(): void {
    this.#stream.end();
    this.#sink.flush();
  }
}
