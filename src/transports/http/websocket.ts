/**
 * The gateway over WebSockets, which are full duplex. Each client message is a JSON request or part
 * of one, and each response line is one text message. Every gateway path supports this. A unary
 * call responds with one message.
 */
import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { type RawData, type WebSocket, WebSocketServer } from "ws";
import { JsonSplitter, printError, printStreamError, rpcError } from "../../api/index.ts";
import type { EtcdError } from "../../base/errors.ts";
import { remoteAddressOf } from "../../base/net/remote-address.ts";
import type { Method } from "../calls/methods.ts";
import type { Caller } from "../calls/running-call.ts";
import type { CallSpan } from "../tracing/tracer.ts";
import type { Disconnectable } from "./connections.ts";
import type { GatewayParts } from "./gateway-parts.ts";
import { JsonStream, type StreamSink } from "./json-stream.ts";
import { JsonUnaryCall } from "./json-unary.ts";
import type { PrintedPieces } from "./large-responses.ts";

/** The unsent bytes at which the sender must wait. */
const BUFFERED_BYTES_MAX = 256 * 1024;
const BEARER = "Bearer";

export class WebSocketGateway {
  readonly #parts: GatewayParts;
  readonly #server: WebSocketServer;

  constructor(parts: GatewayParts) {
    this.#parts = parts;
    this.#server = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      // The library would close a connection that gets about sixty pings in a burst, which happens
      // after either side was paused.
      autoPong: false,
      maxPayload: parts.limits.jsonBytes,
      handleProtocols: (_offered, request) => (offersBearer(request) ? BEARER : false),
    });
  }

  /**
   * Completes the handshake and serves the call. `attach` receives the object to notify when the
   * client disconnects. `method` is undefined for an unknown path.
   */
  upgrade(req: IncomingMessage, socket: Duplex, head: Buffer, method: Method | undefined, attach: (call: Disconnectable) => void): void {
    this.#server.handleUpgrade(req, socket, head, (ws) => {
      const wire = new Wire(ws);
      const call = method === undefined ? new NoCall(wire) : this.#serve(wire, method, req);
      attach(call);
      const gone = (): void => call.disconnected();
      ws.on("close", gone);
      // On an invalid frame or oversized message, the socket reports the error and closes itself.
      // The call need not wait for that.
      ws.on("error", gone);
    });
  }

  #serve(wire: Wire, method: Method, req: IncomingMessage): Disconnectable {
    const caller = callerOf(req);
    const span = this.#parts.trace(method, req.socket, {});
    if (method.kind === "unary") return new UnaryOverWebSocket(this.#parts, method, wire, caller, span);
    const stream = new JsonStream(this.#parts, method, new WebSocketSink(wire), wire, caller, span);
    wire.onMessage((piece) => stream.push(piece));
    stream.start(undefined);
    return stream;
  }
}

function offersBearer(req: IncomingMessage): boolean {
  return req.headers["sec-websocket-protocol"]?.startsWith(BEARER) ?? false;
}

/** Only two credentials are read: the cookie `token`, or else the subprotocol `Bearer, <token>`. */
function callerOf(req: IncomingMessage): Caller {
  const protocol = req.headers["sec-websocket-protocol"];
  const at = protocol?.indexOf(`${BEARER},`) ?? -1;
  const fromProtocol = protocol === undefined || at < 0 ? undefined : protocol.slice(at + BEARER.length + 1).trim();
  const token = tokenCookie(req.headers.cookie) ?? fromProtocol;
  const authorization = token === undefined ? undefined : `${BEARER} ${token}`;
  return {
    token: undefined,
    authorization,
    hasLeader: undefined,
    clientApiVersion: undefined,
    commonName: undefined,
    remote: remoteAddressOf(req.socket),
  };
}

function tokenCookie(cookies: string | undefined): string | undefined {
  for (const cookie of cookies?.split(";") ?? []) {
    const [name, value] = cookie.trim().split("=", 2);
    if (name === "token" && value !== undefined) return value.startsWith('"') && value.endsWith('"') ? value.slice(1, -1) : value;
  }
  return undefined;
}

const LINE_END = Buffer.from("\n");

/** A WebSocket with backpressure in both directions. */
class Wire {
  readonly #ws: WebSocket;
  #waiting: (() => void) | undefined;
  #buffered = false;
  /**
   * The last ping left without a pong because the client is not reading. Earlier pings need none
   * (RFC 6455 section 5.5.3).
   */
  #ping: Buffer | undefined;

  constructor(ws: WebSocket) {
    this.#ws = ws;
    ws.on("close", () => this.#wake());
    ws.on("ping", (data) => this.#pong(data));
  }

  onMessage(each: (piece: Uint8Array) => void): void {
    this.#ws.on("message", (data: RawData) => {
      each(data as Buffer);
      // Messages are separate values, even numbers.
      each(LINE_END);
    });
  }

  get closed(): boolean {
    return this.#ws.readyState !== this.#ws.OPEN;
  }

  destroy(): void {
    this.#ws.terminate();
  }

  send(text: string, continues = false): boolean {
    if (this.closed) return true;
    this.#ws.send(text, { binary: false, fin: !continues }, () => {
      this.#pongLate();
      if (this.#buffered && this.#ws.bufferedAmount < BUFFERED_BYTES_MAX) {
        this.#buffered = false;
        this.#wake();
      }
    });
    this.#buffered = this.#ws.bufferedAmount >= BUFFERED_BYTES_MAX;
    return !this.#buffered;
  }

  drained(): Promise<void> {
    if (this.closed || !this.#buffered) return Promise.resolve();
    return new Promise((resolve) => {
      this.#waiting = resolve;
    });
  }

  end(): void {
    this.#ws.close(1000);
  }

  pause(): void {
    this.#ws.pause();
  }

  resume(): void {
    this.#ws.resume();
  }

  #pong(data: Buffer): void {
    if (this.closed) return;
    if (this.#ws.bufferedAmount >= BUFFERED_BYTES_MAX) this.#ping = data;
    else this.#ws.pong(data, undefined, () => this.#pongLate());
  }

  #pongLate(): void {
    const ping = this.#ping;
    this.#ping = undefined;
    if (ping !== undefined) this.#pong(ping);
  }

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    waiting?.();
  }
}

class WebSocketSink implements StreamSink {
  readonly #wire: Wire;

  constructor(wire: Wire) {
    this.#wire = wire;
  }

  get closed(): boolean {
    return this.#wire.closed;
  }

  destroy(): void {
    this.#wire.destroy();
  }

  send(line: string, continues?: boolean): boolean {
    return this.#wire.send(line, continues);
  }

  drained(): Promise<void> {
    return this.#wire.drained();
  }

  fail(error: EtcdError): void {
    this.#wire.send(printStreamError(error));
    this.#wire.end();
  }

  end(): void {
    this.#wire.end();
  }
}

/** An unknown path. */
class NoCall implements Disconnectable {
  constructor(wire: Wire) {
    wire.send(printError(rpcError("http-not-found")));
    wire.end();
  }

  disconnected(): void {
    return;
  }
}

/**
 * A unary call whose request is the first complete JSON value. etcd would wait for the connection
 * to close, and could then no longer respond.
 */
class UnaryOverWebSocket extends JsonUnaryCall {
  readonly #wire: Wire;
  #begun = false;

  constructor(parts: GatewayParts, method: Method, wire: Wire, caller: Caller, span: CallSpan | undefined) {
    super(parts, method, caller, span);
    this.#wire = wire;
    const splitter = new JsonSplitter(parts.limits.jsonBytes, parts.limits.jsonValues);
    wire.onMessage((piece) => {
      if (this.#begun || this.over) return;
      try {
        splitter.push(piece, (json) => this.#begin(json));
      } catch (error) {
        this.fail(error);
      }
    });
  }

  #begin(json: Uint8Array): void {
    if (this.#begun) return;
    this.#begun = true;
    this.serve(json, undefined);
  }

  protected override trace(): CallSpan | undefined {
    return this.span;
  }

  protected override called(): void {
    // The WebSocket reports when the client disconnects.
  }

  protected override sendResponse(text: string): void {
    this.#wire.send(text);
    this.#wire.end();
  }

  protected override async sendPieces({ pieces }: PrintedPieces): Promise<void> {
    this.sendResponse(Buffer.concat(pieces).toString());
  }

  protected override sendError(reason: EtcdError): void {
    this.sendResponse(printError(reason));
  }

  protected override release(): void {
    // Nothing is held.
  }
}
