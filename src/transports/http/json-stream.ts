/**
 * Streaming JSON calls over chunked HTTP or a WebSocket. Requests arrive as JSON values, and
 * responses are sent as lines. While a client is not reading, backpressure stops both taking
 * responses from the service and reading requests.
 */

import {
  bytesAfter,
  isRpcError,
  JsonSplitter,
  messageTooLarge,
  printStreamResult,
  rpcError,
  WatchRequest,
  WatchResponse,
} from "../../api/index.ts";
import { EtcdError } from "../../base/errors.ts";
import type { Method } from "../calls/methods.ts";
import type { Caller } from "../calls/running-call.ts";
import { type StreamCarrier, type StreamingCall, streamingCall } from "../calls/streaming-call.ts";
import type { CallSpan } from "../tracing/tracer.ts";
import type { Disconnectable } from "./connections.ts";
import type { GatewayParts } from "./gateway-parts.ts";
import { EMPTY_RESPONSE, WatchHeartbeat } from "./watch-heartbeat.ts";

/** The bytes parsed between two clock checks, a few hundred of the smallest requests. */
const PIECE_BYTES = 1024;

/** The text around the events of a response that has no other field. */
const BEFORE_EVENTS = '{"result":{"events":[';
const AFTER_EVENTS = "]}}";

/** The destination of the response lines. */
export interface StreamSink {
  /** The client is gone; nothing arrives any more. */
  readonly closed: boolean;
  /**
   * Sends one line, given without its newline. If it returns false, wait for
   * {@link StreamSink.drained} before sending more. With `continues`, the next call adds to it.
   */
  send(line: string, continues?: boolean): boolean;
  /** Resolves when more may be sent, or when the client is gone. */
  drained(): Promise<void>;
  /** Closes the connection, and drops what has not been sent. */
  destroy(): void;
  /** Sends the error as the last line. */
  fail(error: EtcdError): void;
  /** The call is over. */
  end(): void;
}

/** Pauses and resumes the transport's reading of requests. */
export interface StreamInput {
  pause(): void;
  resume(): void;
}

export class JsonStream implements StreamCarrier, Disconnectable {
  readonly #parts: GatewayParts;
  readonly #method: Method;
  readonly #sink: StreamSink;
  readonly #input: StreamInput;
  readonly #call: StreamingCall;
  readonly #splitter: JsonSplitter;
  /** Received data that has not been parsed. The input is paused meanwhile. */
  #unread: Uint8Array[] = [];
  #unreadBytes = 0;
  #paused = false;
  /** Reading continues in a later event-loop iteration. */
  #scheduled = false;
  #clientIsSlow = false;
  /** The client has half-closed the stream. Some of its data may still be unparsed. */
  #ended = false;
  /** No more requests are taken. */
  #inputOver = false;
  /** Some parts of a line have been sent, and more follow. */
  #isInLine = false;
  #heartbeat: WatchHeartbeat | undefined;

  constructor(parts: GatewayParts, method: Method, sink: StreamSink, input: StreamInput, caller: Caller, span: CallSpan | undefined) {
    this.#parts = parts;
    this.#method = method;
    this.#sink = sink;
    this.#input = input;
    this.#splitter = new JsonSplitter(parts.limits.jsonBytes, parts.limits.jsonValues);
    this.#call = streamingCall(parts, method, caller, span, this);
  }

  get over(): boolean {
    return this.#call.over;
  }

  get isLongRead(): boolean {
    return this.#call.isLongRead;
  }

  /** The buffered request bytes. */
  get pendingBytes(): number {
    return this.#inputOver || this.#call.over ? 0 : this.#splitter.pendingBytes + this.#unreadBytes;
  }

  start(timeoutMs: number | undefined): void {
    if (timeoutMs !== undefined) this.#call.startDeadline(timeoutMs);
    this.#call.start();
  }

  /** For a watch whose client has asked for a heartbeat. A slow client has data to read anyway. */
  beatEvery(periodMs: number): void {
    if (this.#method.descriptor.response !== WatchResponse) return;
    this.#heartbeat = new WatchHeartbeat(this.#parts.clock, periodMs, {
      requestProgress: () => {
        if (!this.#backpressured) this.#call.request(WatchRequest.create({ progressRequest: {} }));
      },
      sendEmptyResponse: () => {
        if (!this.#isInLine && !this.#clientIsSlow) this.#sink.send(EMPTY_RESPONSE);
      },
    });
  }

  /** Adds a chunk of request data. */
  push(piece: Uint8Array): void {
    if (this.#inputOver || this.#call.over) return;
    this.#unread.push(piece);
    this.#unreadBytes += piece.byteLength;
    if (this.#unread.length > 1) this.#pause();
    else this.#read();
  }

  /** The client has half-closed the stream. */
  end(): void {
    this.#ended = true;
    if (this.#unread.length === 0) this.#inputEnded();
  }

  /**
   * Handles one complete request. A server-streaming call uses only the first. Empty input is an
   * empty request.
   */
  request(json: Uint8Array): void {
    if (this.#inputOver || this.#call.over) return;
    const only = this.#method.kind === "server-stream";
    if (only) this.#inputOver = true;
    try {
      this.#call.request(this.#parts.requestOf(this.#call, this.#method, json));
    } catch (error) {
      this.#broken(error);
    }
  }

  fail(error: EtcdError): void {
    this.#call.fail(error);
  }

  /** A client that has only half-closed the connection still receives the error. */
  disconnected(): void {
    this.#call.fail(rpcError("canceled"));
  }

  async send(responses: readonly object[]): Promise<boolean> {
    const { response: type } = this.#method.descriptor;
    this.#heartbeat?.onSending();
    for (const response of responses) {
      const continues = bytesAfter(response) > 0;
      const line = this.#isInLine ? printLaterPart(response as WatchResponse) : printStreamResult(type, response);
      if (this.#call.over || this.#sink.closed) return false;
      if (!this.#isInLine) this.#call.sent(1, type.byteLength(response) + bytesAfter(response));
      this.#isInLine = continues;
      if (this.#sink.send(continues ? line.slice(0, -AFTER_EVENTS.length) : line, continues)) continue;
      this.#clientIsSlow = true;
      this.#pause();
      await this.#sink.drained();
      this.#clientIsSlow = false;
      this.readOn();
    }
    return !this.#sink.closed;
  }

  readOn(): void {
    if (this.#paused && !this.#scheduled && !this.#backpressured) this.#read();
  }

  finish(reason: EtcdError | undefined): void {
    this.#endLine();
    if (reason === undefined) this.#sink.end();
    else this.#sink.fail(reason);
  }

  expire(reason: EtcdError): void {
    this.#endLine();
    this.#sink.fail(reason);
  }

  /** Lets the rest of the request flow. */
  abort(): void {
    this.#sink.destroy();
  }

  release(): void {
    this.#heartbeat?.stop();
    this.#forget();
    this.#resume();
  }

  /** An incomplete line stays invalid JSON, so that no client takes it for the whole revision. */
  #endLine(): void {
    if (this.#isInLine) this.#sink.send("");
    this.#isInLine = false;
  }

  get #backpressured(): boolean {
    return this.#clientIsSlow || this.#call.full;
  }

  #pause(): void {
    if (this.#paused || this.#call.over) return;
    this.#paused = true;
    this.#input.pause();
  }

  #resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    this.#input.resume();
  }

  #forget(): void {
    this.#unread = [];
    this.#unreadBytes = 0;
  }

  /** Parses requests, yielding periodically because one chunk may hold thousands. */
  #read(): void {
    const { clock, scheduler } = this.#parts;
    const untilMs = scheduler.untilMs(clock.monotonicMs());
    for (let piece = this.#unread[0]; piece !== undefined; piece = this.#unread[0]) {
      if (this.#backpressured) {
        this.#pause();
        return;
      }
      const now = piece.subarray(0, PIECE_BYTES);
      if (now.byteLength === piece.byteLength) this.#unread.shift();
      else this.#unread[0] = piece.subarray(PIECE_BYTES);
      this.#unreadBytes -= now.byteLength;
      this.#take(now);
      if (this.#inputOver || this.#call.over) this.#forget();
      else if (this.#unread.length > 0 && clock.monotonicMs() >= untilMs) {
        this.#pause();
        this.#scheduled = true;
        scheduler.later(this.#call.flow, this.#readLater);
        return;
      }
    }
    if (this.#ended) this.#inputEnded();
    if (this.#backpressured && !this.#inputOver) this.#pause();
    else this.#resume();
  }

  readonly #readLater = (): void => {
    this.#scheduled = false;
    this.#read();
  };

  #take(piece: Uint8Array): void {
    try {
      this.#splitter.push(piece, (json) => this.request(json));
    } catch (error) {
      this.#broken(this.#splitError(error));
    }
  }

  #inputEnded(): void {
    if (this.#inputOver || this.#call.over) return;
    try {
      const last = this.#splitter.end();
      if (last !== undefined) this.request(last);
    } catch (error) {
      this.#broken(this.#splitError(error));
    }
    if (this.#inputOver) return;
    this.#inputOver = true;
    this.#call.inputEnded();
  }

  /**
   * As in etcd, invalid JSON silently ends the input of a bidirectional stream, and fails a
   * server-streaming call. A message that is too large always fails the call.
   */
  #broken(error: unknown): void {
    this.#inputOver = true;
    if (this.#method.kind !== "server-stream" && EtcdError.is(error) && error.reason === "invalid-json") this.#call.inputEnded();
    else this.#call.fail(error);
  }

  /**
   * The splitter knows only the JSON size limit, so convert its error to the message size error.
   */
  #splitError(error: unknown): unknown {
    const { jsonBytes, messageBytes } = this.#parts.limits;
    if (!EtcdError.is(error) || error.reason === "invalid-json" || isRpcError(error, "request-too-large")) return error;
    return messageTooLarge(jsonBytes + 1, messageBytes);
  }
}

/** Continues the list of events, which is the last field of a watch response. */
function printLaterPart({ events }: WatchResponse): string {
  return `,${printStreamResult(WatchResponse, WatchResponse.create({ events })).slice(BEFORE_EVENTS.length)}`;
}
