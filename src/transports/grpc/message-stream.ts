/**
 * A streaming call over gRPC. Requests are read message by message, and a slow client gets
 * responses only as fast as it reads.
 */

import { bytesAfter, encodedRangeIn, rpcError, undecodableStreamMessage, WatchResponse } from "../../api/index.ts";
import { copyBytes } from "../../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { Method } from "../calls/methods.ts";
import { type StreamCarrier, type StreamingCall, streamingCall } from "../calls/streaming-call.ts";
import { compress, decompress } from "./compression.ts";
import { framed, MessageReader, PREFIX_BYTES } from "./message-reader.ts";
import { type GrpcParts, needsPieces } from "./parts.ts";
import type { CallHandler, GrpcCall, RequestHead } from "./transport.ts";

/** The number of requests between two clock checks. */
const REQUESTS_PER_CLOCK_CHECK = 16;

export class MessageStream implements CallHandler, StreamCarrier {
  readonly #parts: GrpcParts;
  readonly #method: Method;
  readonly #transport: GrpcCall;
  /** Compresses its responses. */
  readonly #gzip: boolean;
  readonly #call: StreamingCall;
  readonly #reader: MessageReader;
  /** Received bytes that have not been processed. Defined while the input is paused. */
  #held: Uint8Array | undefined;
  #inputOver = false;
  /** A message is being decompressed; what follows it has to wait. */
  #inflating = false;
  #whenWritable: (() => void) | undefined;
  /** The request of a server-streaming call. Work starts when the client half-closes the stream. */
  #only: object | undefined;
  /** Some parts of a message have been sent, and more follow. */
  #isInMessage = false;
  readonly respondsImmediately = false;
  readonly takesPieces: boolean;

  constructor(parts: GrpcParts, method: Method, transport: GrpcCall, head: RequestHead, gzip: boolean) {
    this.#parts = parts;
    this.#method = method;
    this.#transport = transport;
    this.#gzip = gzip;
    this.takesPieces = !gzip;
    this.#reader = new MessageReader(parts.messageBytesMax, parts.budget);
    this.#call = streamingCall(parts, method, head, parts.tracer?.begin(head.path, head), this);
  }

  start(timeoutMs: number | undefined): void {
    if (timeoutMs !== undefined) this.#call.startDeadline(timeoutMs);
    this.#call.start();
  }

  get incomplete(): boolean {
    return this.#method.kind === "server-stream" && !this.#inputOver && !this.#call.over;
  }

  get isLongRead(): boolean {
    return this.#call.isLongRead;
  }

  data(bytes: Uint8Array, from: number, to: number): void {
    if (this.#inputOver || this.#call.over) return;
    this.#consume(bytes, from, to);
    // The rest outlives this call. Later rests are views of this copy.
    if (this.#held !== undefined) this.#held = copyBytes(this.#held);
  }

  ended(): void {
    if (this.#inputOver || this.#call.over) return;
    this.#inputOver = true;
    if (this.#reader.position === "in-message") this.#broken(rpcError("stream-message-cut-off"));
    else if (this.#method.kind === "server-stream") this.#beginOnly();
    else this.#call.inputEnded();
  }

  gone(): void {
    this.#call.gone();
  }

  progressed(): void {
    this.#call.outgoing?.progressed();
  }

  drained(): void {
    const resolve = this.#whenWritable;
    this.#whenWritable = undefined;
    resolve?.();
  }

  closing(): void {
    this.#call.closing();
  }

  async send(responses: readonly object[]): Promise<boolean> {
    const { response: type } = this.#method.descriptor;
    let writable = true;
    const range = encodedRangeIn(responses[0] as object);
    if (range !== undefined) {
      const bytes = await this.#parts.sendRange(this.#transport, range, true, () => this.#untilWritable(), this.#call);
      if (this.#call.over) return false;
      range.release();
      this.#call.sent(1, bytes);
    } else if (this.#isInMessage || bytesAfter(responses[0] as object) > 0) {
      writable = this.#sendPart(responses[0] as WatchResponse);
    } else if (this.#gzip) {
      for (const response of responses) {
        const message = type.encode(response);
        const frame = message.byteLength === 0 ? framed(message, 0) : framed(await compress(message), 1);
        if (this.#call.over) return false;
        this.#call.sent(1, message.byteLength);
        writable = this.#transport.send(frame, true);
      }
    } else if (responses.some(needsPieces)) {
      for (const response of responses) {
        const bytes = await this.#parts.sendPieces(this.#transport, type, response, () => this.#untilWritable(), this.#call);
        if (this.#call.over) return false;
        this.#call.sent(1, bytes);
      }
    } else {
      writable = this.#parts.send(this.#transport, type, responses, (bytes) => this.#call.sent(responses.length, bytes));
    }
    if (!writable && !this.#call.over) await this.#untilWritable();
    return true;
  }

  readOn(): void {
    if (this.#held === undefined || this.#inflating || this.#call.over) return;
    const held = this.#held;
    this.#held = undefined;
    this.#consume(held, 0, held.length);
    if (this.#held === undefined && !this.#call.over) this.#transport.resume();
  }

  finish(reason: EtcdError | undefined): void {
    this.#transport.finish(reason?.grpcCode ?? GrpcCode.OK, reason?.message ?? "");
  }

  expire(reason: EtcdError): void {
    this.#transport.expire(reason.grpcCode, reason.message);
  }

  abort(): void {
    this.#transport.abort();
  }

  release(): void {
    this.#reader.close();
    this.#held = undefined;
    this.drained();
  }

  /** Uncompressed, because the length comes first. gRPC allows that for each message. */
  #sendPart(part: WatchResponse): boolean {
    const isFirst = !this.#isInMessage;
    const bytes = WatchResponse.encode(isFirst ? part : WatchResponse.create({ events: part.events }));
    this.#isInMessage = bytesAfter(part) > 0;
    if (!isFirst) return this.#transport.send(bytes, true);
    const length = bytes.length + bytesAfter(part);
    const prefix = new Uint8Array(PREFIX_BYTES);
    new DataView(prefix.buffer).setUint32(1, length);
    this.#call.sent(1, length);
    return this.#transport.sendPieces([prefix, bytes]);
  }

  #untilWritable(): Promise<void> {
    return new Promise((resolve) => {
      this.#whenWritable = resolve;
    });
  }

  #beginOnly(): void {
    try {
      if (this.#only === undefined) throw rpcError("no-request");
      this.#call.request(this.#only);
      this.#only = undefined;
      this.#call.inputEnded();
    } catch (error) {
      this.#call.fail(error);
    }
  }

  /** Fails the call because the client sent unreadable data. */
  #broken(error: unknown): void {
    const { kind } = this.#method;
    const api = kind === "watch" ? "watch" : kind === "keepalive" ? "lease-keepalive" : undefined;
    if (api !== undefined) this.#parts.metrics.streamFailures.series(api, "receive").inc();
    this.#inputOver = true;
    this.#call.fail(error);
  }

  #consume(bytes: Uint8Array, from: number, to: number): void {
    const reader = this.#reader;
    let at = from;
    let requests = 0;
    const { clock, scheduler } = this.#parts;
    let untilMs = Number.POSITIVE_INFINITY;
    try {
      while (at < to) {
        const before = reader.missing;
        at = reader.read(bytes, at, to);
        if (!reader.complete) {
          if (before === 0 && reader.missing > 0) this.#transport.expect(reader.missing);
          return;
        }
        const message = reader.takeMessage();
        if (reader.flag === 0) {
          this.#decoded(message);
          if (this.#call.over) return;
        } else if (this.#gzip) {
          this.#hold(bytes, at, to);
          void this.#inflate(message);
          return;
        } else {
          throw rpcError("compressed-without-encoding");
        }
        requests += 1;
        // Nearly always there is one.
        if (requests === 2) untilMs = scheduler.untilMs(clock.monotonicMs());
        const late = requests % REQUESTS_PER_CLOCK_CHECK === 0 && clock.monotonicMs() >= untilMs;
        if (this.#call.full || late) {
          this.#hold(bytes, at, to);
          if (late) scheduler.later(this.#call.flow, () => this.#call.full || this.readOn());
          return;
        }
      }
    } catch (error) {
      this.#broken(error);
    }
  }

  #hold(bytes: Uint8Array, at: number, to: number): void {
    this.#held = bytes.subarray(at, to);
    this.#transport.pause();
  }

  #decoded(message: Uint8Array): void {
    let request: object;
    try {
      request = this.#method.descriptor.request.decode(message, this.#parts.messageFieldsMax);
    } catch (error) {
      throw EtcdError.is(error) ? undecodableStreamMessage(error) : error;
    }
    this.#call.received(message.byteLength);
    if (this.#method.kind !== "server-stream") this.#call.request(request);
    else if (this.#only === undefined) this.#only = request;
    else throw rpcError("several-requests");
  }

  async #inflate(message: Uint8Array): Promise<void> {
    this.#inflating = true;
    try {
      const inflated = await decompress(message, this.#parts.messageBytesMax);
      this.#inflating = false;
      if (this.#call.over) return;
      this.#decoded(inflated);
      if (!this.#call.full) this.readOn();
    } catch (error) {
      this.#broken(error);
    }
  }
}
