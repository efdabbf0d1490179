/** A unary gRPC call. This is the hot path, so it avoids all unnecessary work. */

import { abortError, EncodedRange, encodePieces, isSlowToEncode, rpcError, undecodableRequest } from "../../api/index.ts";
import { type Carried, requestKind, SMALL_BYTES, tooManyBytes } from "../../base/async/byte-pool.ts";
import { type LentBuffer, transitBuffers } from "../../base/bytes/buffer-pool.ts";
import { concatBytes, copyBytes } from "../../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { ResponseForm } from "../../server/calls/services.contract.ts";
import type { Method } from "../calls/methods.ts";
import { RunningCall } from "../calls/running-call.ts";
import { compress, decompress } from "./compression.ts";
import { framed, keptCopy, lengthIn, MessageReader, PREFIX_BYTES } from "./message-reader.ts";
import type { GrpcParts } from "./parts.ts";
import type { CallHandler, GrpcCall, RequestHead } from "./transport.ts";

/** A request is in memory in chunks, joined, as a log entry, as a WAL record and as a row. */
const REQUEST_COPIES = 5;

/**
 * Serves as both the services' call context and the transport's handler, so that a call needs only
 * one object.
 */
export class UnaryCall extends RunningCall<GrpcParts> implements CallHandler {
  private readonly call: GrpcCall;
  /** Compresses its responses. */
  private readonly gzip: boolean;
  /** Only for a message that comes in pieces. */
  private reader: MessageReader | undefined;
  /** The message is complete, and further data is ignored. */
  private complete = false;
  /** Called when more of a large response can be sent, or when the call ends. */
  private whenWritable: (() => void) | undefined;
  /** The pool's bytes for a large request, and for a large response that is being sent. */
  private incoming: Carried | undefined;
  private outgoing: Carried | undefined;
  /** The memory of a request that the service only borrows. See {@link Method.borrowsRequest}. */
  private lent: LentBuffer | undefined;

  constructor(parts: GrpcParts, method: Method, call: GrpcCall, head: RequestHead, gzip: boolean) {
    super(parts, method, head, parts.tracer?.begin(head.path, head));
    this.call = call;
    this.gzip = gzip;
  }

  get incomplete(): boolean {
    return !this.complete && !this.over;
  }

  get respondsImmediately(): boolean {
    return !this.method.waits;
  }

  /** A compressed response must be encoded as a whole. */
  override get form(): ResponseForm {
    return this.gzip ? "lazy" : "pieces";
  }

  data(bytes: Uint8Array, from: number, to: number): void {
    if (this.complete || this.over) return;
    if (this.reader === undefined && to - from >= PREFIX_BYTES && bytes[from] === 0) {
      const length = lengthIn(bytes, from);
      const begin = from + PREFIX_BYTES;
      if (length <= to - begin && length <= this.parts.messageBytesMax) {
        this.complete = true;
        const message = bytes.subarray(begin, begin + length);
        if (this.method.borrowsRequest) this.runLent(transitBuffers.copy(message));
        else this.run(keptCopy(message));
        return;
      }
    }
    this.readOn(bytes, from, to);
  }

  ended(): void {
    if (this.complete || this.over) return;
    this.fail(rpcError(this.reader?.position === "in-message" ? "message-cut-off" : "no-message"));
  }

  overflowed(): void {
    this.fail(tooManyBytes());
  }

  progressed(): void {
    this.outgoing?.progressed();
  }

  drained(): void {
    this.whenWritable?.();
  }

  closing(): void {
    // A unary call finishes by itself.
  }

  protected override sendError(reason: EtcdError): void {
    this.call.finish(reason.grpcCode, reason.message);
  }

  protected override sendExpired(reason: EtcdError): void {
    this.call.expire(reason.grpcCode, reason.message);
  }

  protected override release(): void {
    this.reader?.close();
    this.reader = undefined;
    this.incoming?.release();
    this.whenWritable?.();
  }

  private readOn(bytes: Uint8Array, from: number, to: number): void {
    try {
      this.reader ??= new MessageReader(this.parts.messageBytesMax, this.parts.budget);
      const { reader } = this;
      let at = from;
      if (reader.missing === 0) {
        // The prefix alone, so that nothing is allocated before the pool has space.
        while (at < to && reader.missing === 0 && !reader.complete) at = reader.read(bytes, at, at + 1);
        if (reader.missing > SMALL_BYTES && !this.takeSpace(reader.missing, bytes.subarray(at, to))) return;
        if (reader.missing > to - at) this.call.expect(reader.missing);
      }
      if (reader.missing > 0) reader.read(bytes, at, to);
      this.incoming?.progressed();
      if (!reader.complete) return;
      this.incoming?.awaitClient(undefined);
      this.complete = true;
      if (reader.flag === 0 && this.method.borrowsRequest) this.runLent(reader.lendMessage());
      else if (reader.flag === 0) this.run(reader.takeMessage());
      else if (this.gzip) void this.inflateAndRun(reader.takeMessage());
      else this.fail(rpcError("compressed-without-encoding"));
    } catch (error) {
      this.fail(error);
    }
  }

  /** Returns false if the request must wait. It then continues with `received`. */
  private takeSpace(length: number, received: Uint8Array): boolean {
    const { pool } = this.parts;
    const receive = (hold: Carried): void => {
      this.incoming = hold;
      hold.awaitClient(() => this.fail(tooManyBytes()));
    };
    const bytes = REQUEST_COPIES * length;
    const hold = pool.tryTake(requestKind(bytes), bytes, this.flow);
    if (hold !== undefined) {
      receive(hold);
      return true;
    }
    // Flow control stops the client after one window.
    this.call.pause();
    const start = copyBytes(received);
    pool.take(requestKind(bytes), bytes, this, abortError, this.flow).then((granted) => {
      if (this.over) return granted.release();
      receive(granted);
      this.readOn(start, 0, start.length);
      this.call.resume();
      this.call.expect(this.reader?.missing ?? 0);
    }, this.reject);
    return false;
  }

  private async inflateAndRun(message: Uint8Array): Promise<void> {
    try {
      const inflated = await decompress(message, this.parts.messageBytesMax);
      if (!this.over) this.run(inflated);
    } catch (error) {
      this.fail(error);
    }
  }

  private runLent(message: LentBuffer): void {
    this.lent = message;
    this.run(message.bytes);
  }

  private run(message: Uint8Array): void {
    const { method } = this;
    if (this.wheelSlot >= 0 && this.deadlineMs <= this.parts.clock.monotonicMs()) {
      this.deadlinePassed();
      return;
    }
    let request: object;
    try {
      request = method.descriptor.request.decode(message, this.parts.messageFieldsMax);
    } catch (error) {
      this.fail(EtcdError.is(error) ? undecodableRequest(error) : error);
      return;
    }
    try {
      this.begin(false);
      this.received(message.length);
      this.loggedRequest = request;
      this.span?.called(request);
      method.unary(request, this).then(this.succeed, this.reject);
    } catch (error) {
      this.fail(error);
    }
  }

  private readonly succeed = (response: object): void => {
    if (this.over) {
      if (response instanceof EncodedRange) response.release();
      return;
    }
    this.loggedResponse = response;
    this.outgoing = this.takeCarried();
    if (this.outgoing !== undefined || response instanceof EncodedRange) this.releaseWhenSent(response);
    try {
      if (this.gzip) {
        void this.respondCompressed(response);
        return;
      }
      if (response instanceof EncodedRange) {
        const bytes = this.parts.respondEncoded(this.call, response);
        if (bytes === undefined) void this.respondInPieces(response);
        else {
          this.sent(1, bytes);
          this.end(GrpcCode.OK, undefined);
        }
        return;
      }
      if (isSlowToEncode(this.method.descriptor.response, response)) {
        void this.respondInPieces(response);
        return;
      }
      const bytes = this.parts.respond(this.call, this.method.descriptor.response, response);
      this.sent(1, bytes);
    } catch (error) {
      this.fail(error);
      return;
    }
    this.end(GrpcCode.OK, undefined);
    // Only here: after an error the write may still be applied, and a response that is encoded
    // later may have views of the request's keys.
    this.lent?.release();
  };

  private readonly reject = (error: unknown): void => {
    this.fail(error);
  };

  private releaseWhenSent(response: object): void {
    const { outgoing } = this;
    outgoing?.awaitClient(() => {
      this.call.abort();
      this.gone();
    });
    this.call.whenLeft(() => {
      outgoing?.release();
      if (response instanceof EncodedRange) response.release();
    });
  }

  private async respondInPieces(response: object): Promise<void> {
    try {
      const writable = (): Promise<void> =>
        new Promise((resolve) => {
          this.whenWritable = resolve;
        });
      const { response: type } = this.method.descriptor;
      const bytes =
        response instanceof EncodedRange
          ? await this.parts.sendRange(this.call, response, false, writable, this)
          : await this.parts.sendPieces(this.call, type, response, writable, this);
      if (this.over) return;
      this.sent(1, bytes);
      this.end(GrpcCode.OK, undefined);
      this.call.finish(GrpcCode.OK, "");
    } catch (error) {
      this.fail(error);
    } finally {
      // A call that has expired must not keep its read open until the client takes the status.
      if (response instanceof EncodedRange && response.rest !== undefined) this.outgoing?.release();
    }
  }

  private async respondCompressed(response: object): Promise<void> {
    try {
      const { response: type } = this.method.descriptor;
      const message = isSlowToEncode(type, response)
        ? concatBytes((await encodePieces(type, response, () => this.parts.scheduler.pause(this))).pieces)
        : type.encode(response);
      const frame = message.length === 0 ? framed(message, 0) : framed(await compress(message), 1);
      if (this.over) return;
      this.sent(1, message.length);
      this.call.respond(frame, true);
      this.end(GrpcCode.OK, undefined);
    } catch (error) {
      this.fail(error);
    }
  }
}
