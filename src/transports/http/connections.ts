/**
 * Tracks the HTTP/1 connections of one app. It serves each connection's requests in sequence,
 * cancels calls when their client disconnects, times out silent clients, and cleans up on close.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Carried } from "../../base/async/byte-pool.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { remoteAddressOf } from "../../base/net/remote-address.ts";
import { type Flow, flowFrom } from "../../base/scheduler/flow.ts";
import { closeConnections, type GracePeriod } from "../calls/grace-period.ts";

/** The work running for a connection's current request. */
export interface Disconnectable {
  /**
   * The client has disconnected or half-closed the connection. Must be idempotent and must not
   * throw.
   */
  disconnected(): void;
  /** True if a graceful shutdown waits for the call, and then for its buffered response. */
  readonly isLongRead?: boolean;
}

export interface ConnectionLimits {
  /** From the first byte of a request (or the accept) to the end of its headers, in ms. */
  readonly headersMs: number;
  /** Longest pause while the body of a call is read, in ms. */
  readonly bodyPauseMs: number;
  /** Longest time for the whole body of a call, in ms. */
  readonly bodyMs: number;
  /** The longest pause while a client reads a non-streaming response, in ms. */
  readonly responsePauseMs: number;
  /**
   * The limit on buffered request body bytes across all connections. Calls that would exceed it are
   * rejected.
   */
  readonly heldBytes: number;
}

export const DEFAULT_LIMITS: ConnectionLimits = {
  headersMs: 10_000,
  bodyPauseMs: 30_000,
  bodyMs: 300_000,
  responsePauseMs: 60_000,
  heldBytes: 512 * 1024 * 1024,
};

/** The interval of timeout checks, which run only while there are connections. */
const SWEEP_MS = 1000;
/** Requests that wait on one connection (pipelining) before its socket is not read any more. */
const PIPELINE_MAX = 16;
/** TCP keep-alive detects peers that vanished without closing the connection. */
const TCP_KEEP_ALIVE_MS = 30_000;

const CONNECTION = Symbol("connection");

interface TrackedSocket extends Socket {
  [CONNECTION]?: Connection;
}

/** Serves one request; the connection has no other at that time. */
export type Serve = (connection: Connection, req: IncomingMessage, res: ServerResponse) => void;

export class Connection {
  readonly socket: Socket;
  readonly flow: Flow;
  readonly #table: ConnectionTable;
  readonly #waiting: (readonly [IncomingMessage, ServerResponse])[] = [];
  #response: ServerResponse | undefined;
  #call: Disconnectable | undefined;
  /** Of the current request, after its call has ended. */
  #wasLongRead = false;
  /** Upgraded to another protocol (WebSocket). It has no more requests and is never idle. */
  #detached = false;
  #gone = false;
  #readEnded = false;
  /**
   * Monotonic ms since when a request's headers are awaited; undefined while nothing of them was
   * seen.
   */
  #headersSince: number | undefined;
  /** Monotonic ms since when the body of a call is awaited; undefined while it is not. */
  #bodySince: number | undefined;
  #progressAt = 0;
  #bytesRead = 0;
  #responseTimed = false;
  #heldBytes = 0;
  #carried: Carried | undefined;

  constructor(table: ConnectionTable, socket: Socket) {
    this.#table = table;
    this.socket = socket;
    this.flow = flowFrom(remoteAddressOf(socket));
    this.#headersSince = table.clock.monotonicMs();
  }

  static of(socket: Socket): Connection | undefined {
    return (socket as TrackedSocket)[CONNECTION];
  }

  /** The connection of a request that the table has passed to `serve`. */
  static ofRequest(req: IncomingMessage): Connection {
    const connection = Connection.of(req.socket);
    if (connection === undefined) throw new Error("an HTTP request arrived on an untracked socket");
    return connection;
  }

  get gone(): boolean {
    return this.#gone;
  }

  get idle(): boolean {
    return this.#response === undefined && !this.#detached;
  }

  get isLongRead(): boolean {
    return this.#wasLongRead || this.#call?.isLongRead === true;
  }

  keepOnlyLongReads(): void {
    if (!this.isLongRead) this.destroy();
  }

  destroy(): void {
    this.socket.destroy();
  }

  /** Serves a request once the earlier ones have their responses. */
  request(req: IncomingMessage, res: ServerResponse): void {
    if (this.#response !== undefined) {
      this.#waiting.push([req, res]);
      if (this.#waiting.length >= PIPELINE_MAX) this.socket.pause();
      return;
    }
    this.#begin(req, res);
  }

  #begin(req: IncomingMessage, res: ServerResponse): void {
    this.#response = res;
    this.#wasLongRead = false;
    this.#headersSince = undefined;
    res.on("close", onResponseClose);
    if (this.#table.closing) res.shouldKeepAlive = false;
    this.#table.serve(this, req, res);
  }

  /**
   * Records that `bytes` of the current request's body are buffered until its response. Returns
   * false if the total across connections exceeds the limit.
   */
  hold(bytes: number): boolean {
    const held = this.#gone ? 0 : bytes;
    const total = this.#table.hold(held - this.#heldBytes);
    this.#heldBytes = held;
    return total <= this.#table.limits.heldBytes;
  }

  /**
   * Keeps the pool's bytes for the current request, or in their place those for its response, until
   * that response is complete. A client that stalls meanwhile may lose the connection.
   */
  carry(bytes: Carried | undefined): void {
    this.#carried?.release();
    this.#carried = bytes;
    if (this.#gone || this.#response === undefined) bytes?.release();
    else bytes?.awaitClient(() => this.socket.destroy());
  }

  /** The current response is complete (or will never be). */
  responseClosed(res: ServerResponse): void {
    if (this.#response !== res) return;
    this.hold(0);
    this.carry(undefined);
    this.#response = undefined;
    this.finished();
    this.#bodySince = undefined;
    this.#bytesRead = this.socket.bytesRead;
    if (this.#responseTimed) {
      this.#responseTimed = false;
      this.socket.setTimeout(0, onResponseStalled);
    }
    if (this.#gone) return;
    const next = this.#waiting.shift();
    if (next !== undefined) {
      if (this.#waiting.length < PIPELINE_MAX) this.socket.resume();
      this.#begin(next[0], next[1]);
      return;
    }
    if (this.#table.closing || this.#readEnded) this.socket.destroySoon();
  }

  /**
   * Node resumes the socket for each body that is read, so pause it again. If requests are queued,
   * the bodies of the earlier ones have already arrived.
   */
  resumed(): void {
    if (this.#waiting.length >= PIPELINE_MAX) this.socket.pause();
    // After a handover, "resume" also comes for a socket that its first body has paused again. Node's
    // parser would then read that body without backpressure.
    if (this.socket.isPaused()) this.socket.emit("pause");
  }

  /**
   * Registers the call to notify when the client disconnects. If it already has, the call is
   * notified on the next tick.
   */
  running(call: Disconnectable): void {
    this.#call = call;
    if (this.#gone || this.#readEnded) process.nextTick(() => this.#endCall());
  }

  /** Unregisters the finished call. */
  finished(): void {
    this.#wasLongRead = this.isLongRead;
    this.#call = undefined;
  }

  /** Starts or stops the timeouts for reading a request body. */
  readingBody(reading: boolean): void {
    if (!reading) {
      this.#bodySince = undefined;
      return;
    }
    this.#bodySince = this.#table.clock.monotonicMs();
    this.#progressAt = this.#bodySince;
    this.#bytesRead = this.socket.bytesRead;
  }

  /**
   * Starts the timeout for the client to read a complete response. On expiry the connection is
   * closed.
   */
  startResponseTimeout(): void {
    if (this.#responseTimed || this.socket.writableLength === 0) return;
    this.#responseTimed = true;
    this.socket.setTimeout(this.#table.limits.responsePauseMs, onResponseStalled);
  }

  /** Hands the connection to another protocol. `call` is notified when the client disconnects. */
  detach(call: Disconnectable | undefined): void {
    this.#detached = true;
    this.#wasLongRead = false;
    this.#headersSince = undefined;
    this.#call = call;
  }

  /** Makes the current response the last one on this connection. */
  closeAfterResponse(): void {
    if (this.#response !== undefined && !this.#response.headersSent) this.#response.shouldKeepAlive = false;
  }

  /**
   * The client has half-closed the connection. As in Go, calls are cancelled, but any response is
   * still delivered.
   */
  readEnded(): void {
    this.#readEnded = true;
    this.closeAfterResponse();
    this.#endCall();
  }

  closed(): void {
    this.hold(0);
    this.carry(undefined);
    this.#gone = true;
    this.#waiting.length = 0;
    this.#endCall();
  }

  sweep(nowMs: number, limits: ConnectionLimits): void {
    if (this.#bodySince !== undefined) {
      const bytesRead = this.socket.bytesRead;
      if (bytesRead !== this.#bytesRead) {
        this.#bytesRead = bytesRead;
        this.#progressAt = nowMs;
      }
      if (nowMs - this.#progressAt > limits.bodyPauseMs || nowMs - this.#bodySince > limits.bodyMs) this.socket.destroy();
      return;
    }
    if (!this.idle) return;
    // Bytes have arrived without a request, so the headers are incomplete.
    if (this.#headersSince === undefined && this.socket.bytesRead !== this.#bytesRead) this.#headersSince = nowMs;
    if (this.#headersSince !== undefined && nowMs - this.#headersSince > limits.headersMs) this.socket.destroy();
  }

  #endCall(): void {
    const call = this.#call;
    this.finished();
    call?.disconnected();
  }
}

function onResponseClose(this: ServerResponse): void {
  Connection.of(this.req.socket)?.responseClosed(this);
}

function onResponseStalled(this: Socket): void {
  this.destroy();
}

export class ConnectionTable {
  readonly clock: Clock;
  readonly limits: ConnectionLimits;
  readonly serve: Serve;
  readonly #connections = new Set<Connection>();
  #heldBytes = 0;
  #closing = false;
  #sweep: Timer | undefined;
  /** When the next sweep is due, in monotonic ms. */
  #sweepDueMs = 0;
  #whenEmpty: (() => void) | undefined;

  constructor(clock: Clock, limits: ConnectionLimits, serve: Serve) {
    this.clock = clock;
    this.limits = limits;
    this.serve = serve;
  }

  get closing(): boolean {
    return this.#closing;
  }

  get size(): number {
    return this.#connections.size;
  }

  /** Adds `change` to the total of buffered body bytes and returns the new total. */
  hold(change: number): number {
    this.#heldBytes += change;
    return this.#heldBytes;
  }

  /**
   * Tracks a connected socket, unless it is already tracked. Destroys it if this table is closing.
   */
  add(socket: Socket): void {
    if (Connection.of(socket) !== undefined) return;
    if (this.#closing) {
      socket.destroy();
      return;
    }
    socket.setNoDelay(true);
    socket.setKeepAlive(true, TCP_KEEP_ALIVE_MS);
    // A client may close its side and still wait for the response.
    socket.allowHalfOpen = true;
    const connection = new Connection(this, socket);
    (socket as TrackedSocket)[CONNECTION] = connection;
    this.#connections.add(connection);
    socket.on("resume", () => connection.resumed());
    socket.on("end", () => connection.readEnded());
    socket.on("close", () => {
      this.#connections.delete(connection);
      connection.closed();
      if (this.#connections.size === 0) this.#whenEmpty?.();
    });
    this.#sweep ??= this.#sweepLater();
  }

  /**
   * Closes idle connections immediately, and the others after their current response or their
   * grace period. Resolves when none is left.
   */
  async close(grace: GracePeriod): Promise<void> {
    this.#closing = true;
    for (const connection of this.#connections) {
      if (connection.idle) connection.socket.destroy();
      else connection.closeAfterResponse();
    }
    if (this.#connections.size > 0) {
      const empty = new Promise<void>((resolve) => {
        this.#whenEmpty = resolve;
      });
      await closeConnections(this.clock, grace, this.#connections, empty);
    }
    this.#sweep?.cancel();
    this.#sweep = undefined;
  }

  #sweepLater(): Timer {
    this.#sweepDueMs = this.clock.monotonicMs() + SWEEP_MS;
    return this.clock.timer(SWEEP_MS, () => this.#sweepAll());
  }

  #sweepAll(): void {
    const nowMs = this.clock.monotonicMs();
    // After a pause of the process, skip the timeout checks until pending input has been read.
    if (nowMs - this.#sweepDueMs < SWEEP_MS) for (const connection of this.#connections) connection.sweep(nowMs, this.limits);
    this.#sweep = this.#connections.size > 0 ? this.#sweepLater() : undefined;
  }
}
