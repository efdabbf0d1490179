import { type LentBuffer, transitBuffers } from "../../../base/bytes/buffer-pool.ts";
import type { CallHandler, GrpcCall } from "../transport.ts";
import { H2Code } from "./errors.ts";
import { FRAME_BYTES_MAX, WINDOW_BYTES_DEFAULT } from "./frame.ts";
import { Inbox } from "./inbox.ts";
import type { Sender } from "./sender.ts";

/** The unsent bytes of one stream at which its call gets backpressure. */
const QUEUE_BYTES_MAX = 65_536;
/** The call learns of its client's progress in steps of this size. */
const PROGRESS_BYTES = 65_536;
/** The receive window is replenished when it falls below this. */
const WINDOW_LOW_BYTES = 32_768;

/** What a stream needs of its connection. */
export interface StreamHost {
  /** When the last bytes were received, in monotonic ms. */
  readonly nowMs: number;
  takeInbox(bytes: number): boolean;
  giveInbox(bytes: number): void;
  /**
   * Removes a stream that we have closed. `resetByUs` means that the client had not closed it yet.
   */
  remove(stream: Stream, resetByUs: boolean): void;
}

interface StreamEnd {
  readonly code: number;
  readonly message: string;
  readonly resetCode: H2Code;
}

/** The ending of a non-gRPC response, which has no trailers. */
const WITHOUT_TRAILERS: StreamEnd = { code: 0, message: "", resetCode: H2Code.NO_ERROR };

/**
 * One HTTP/2 stream, which carries one call. It holds the stream's state and rules. The connection
 * reads and writes the frames.
 */
export class Stream implements GrpcCall {
  readonly id: number;
  readonly openedMs: number;
  private readonly host: StreamHost;
  private readonly sender: Sender;
  handler: CallHandler | undefined;
  contentType = "application/grpc";
  encoding: string | undefined;
  /** The request bytes still expected by `content-length`, or -1 without that header. */
  contentLeft: number;

  /** Bytes that the client may still send. */
  recvWindow = WINDOW_BYTES_DEFAULT;
  /** Bytes that we may still send; negative after the client has made its windows smaller. */
  sendWindow: number;
  /** The client has ended its side. */
  remoteClosed = false;
  /** We have sent the end, or a reset. */
  localClosed = false;
  private headersSent = false;

  /** Unsent data. The first buffer starts at `queueAt`. */
  private queue: Uint8Array[] | undefined;
  private queueAt = 0;
  /** Those pieces of the queue that this stream has copied, in the same order. */
  private copies: LentBuffer[] | undefined;
  queuedBytes = 0;
  /** All data so far, sent or queued. A unary response that fits one frame is not counted. */
  responseBytes = 0;
  /** The status to send after the data. */
  private ending: StreamEnd | undefined;
  /** While the handler waits for `drained`: the unsent bytes at which it gets that. Otherwise -1. */
  private drainedAt = -1;
  private left: (() => void) | undefined;
  /**
   * Links in the sender's circular list of streams with data to send. Undefined while the stream is
   * not in it.
   */
  nextWaiting: Stream | undefined;
  previousWaiting: Stream | undefined;

  paused = false;
  /** Request data that has not been delivered to the call yet. */
  private inbox: Inbox | undefined;
  private endHeld = false;
  /** The request was deferred until the client resumed reading. */
  wasDeferred = false;

  constructor(host: StreamHost, sender: Sender, id: number, contentLength: number) {
    this.host = host;
    this.sender = sender;
    this.id = id;
    this.sendWindow = sender.initialWindow;
    this.contentLeft = contentLength;
    this.openedMs = host.nowMs;
  }

  // -- called by the call --

  setResponseFormat(contentType: string, encoding: string | undefined): void {
    this.contentType = contentType;
    this.encoding = encoding;
  }

  respond(frame: Uint8Array, owned: boolean): void {
    if (this.localClosed || this.ending !== undefined) return;
    if (!this.headersSent && this.fits(frame.length)) {
      this.headersSent = true;
      this.sender.unary(this, frame);
      this.closeLocal(H2Code.NO_ERROR);
      return;
    }
    this.send(frame, owned);
    this.finish(0, "");
  }

  send(frame: Uint8Array, owned: boolean): boolean {
    if (this.localClosed || this.ending !== undefined) return true;
    const { sender } = this;
    this.responseBytes += frame.length;
    if (!this.headersSent) {
      this.headersSent = true;
      sender.headers(this);
    }
    if (this.fits(frame.length)) {
      sender.data(this.id, frame);
      return true;
    }
    const sent = this.sendNow(frame);
    if (sent === frame.length) return true;
    const rest = frame.subarray(sent);
    this.queue ??= [];
    this.queue.push(owned ? rest : this.copied(rest));
    return this.queued(rest.length, QUEUE_BYTES_MAX);
  }

  private copied(bytes: Uint8Array): Uint8Array {
    const copy = transitBuffers.copy(bytes);
    this.copies ??= [];
    this.copies.push(copy);
    return copy.bytes;
  }

  /**
   * Sends directly from `frame` as much as the windows and the socket allow, unless other streams
   * are waiting. Returns the bytes sent.
   */
  private sendNow(frame: Uint8Array): number {
    const { sender } = this;
    let at = 0;
    while (at < frame.length && this.queuedBytes === 0 && this.sendWindow > 0 && sender.free) {
      const some = Math.min(frame.length - at, this.sendWindow, sender.window, FRAME_BYTES_MAX);
      this.sendWindow -= some;
      sender.window -= some;
      sender.data(this.id, frame.subarray(at, at + some));
      at += some;
    }
    return at;
  }

  sendPieces(pieces: readonly Uint8Array[]): boolean {
    if (this.localClosed || this.ending !== undefined) return true;
    if (!this.headersSent) {
      this.headersSent = true;
      this.sender.headers(this);
    }
    this.queue ??= [];
    let bytes = 0;
    for (const piece of pieces) {
      if (piece.length === 0) continue;
      this.queue.push(piece);
      bytes += piece.length;
    }
    this.responseBytes += bytes;
    return this.queued(bytes, 0);
  }

  whenLeft(fn: () => void): void {
    if (this.localClosed) fn();
    else this.left = fn;
  }

  /** Accounts for newly queued bytes. Returns false if more than `queuedMax` remain unsent. */
  private queued(bytes: number, queuedMax: number): boolean {
    const { sender } = this;
    this.queuedBytes += bytes;
    sender.queuedBytes += bytes;
    sender.enqueue(this);
    this.drainedAt = this.queuedBytes > queuedMax ? queuedMax / 2 : -1;
    return this.drainedAt < 0;
  }

  /** Whether `bytes` can be sent immediately in one frame. If so, deducts them from the windows. */
  private fits(bytes: number): boolean {
    const { sender } = this;
    if (this.queuedBytes > 0 || bytes > FRAME_BYTES_MAX || bytes > this.sendWindow || bytes > sender.window || sender.freeBytes <= 0)
      return false;
    this.sendWindow -= bytes;
    sender.window -= bytes;
    return true;
  }

  finish(code: number, message: string): void {
    this.endWith(200, code, message, H2Code.NO_ERROR);
  }

  reject(httpStatus: number, code: number, message: string): void {
    this.endWith(httpStatus, code, message, H2Code.NO_ERROR);
  }

  expire(code: number, message: string): void {
    this.endWith(200, code, message, H2Code.CANCEL);
  }

  sendHttpHeaders(status: number, fields: readonly (readonly [name: string, value: string])[]): void {
    if (this.localClosed || this.headersSent) return;
    this.headersSent = status >= 200;
    this.sender.othersHeaders(this.id, status, fields);
  }

  end(): void {
    if (this.localClosed || this.ending !== undefined) return;
    if (this.queuedBytes > 0) this.ending = WITHOUT_TRAILERS;
    else this.close(WITHOUT_TRAILERS);
  }

  abort(): void {
    if (this.localClosed) return;
    this.localClosed = true;
    this.sender.reset(this.id, H2Code.INTERNAL_ERROR);
    this.sender.forget(this);
    this.forget();
    this.host.remove(this, true);
  }

  expect(bytes: number): void {
    if (this.remoteClosed || this.localClosed || this.paused) return;
    const more = bytes - this.recvWindow;
    if (more <= 0) return;
    this.recvWindow += more;
    this.sender.windowUpdate(this.id, more);
  }

  pause(): void {
    this.paused = true;
  }

  resume(): void {
    if (!this.paused) return;
    this.paused = false;
    this.deliverInbox();
    // If the stream was paused with an exhausted window, the call would otherwise wait forever.
    this.widen();
  }

  // -- called by the connection: receiving --

  /** Delivers or buffers request data. Returns false if the receive budget is exhausted. */
  receive(bytes: Uint8Array, from: number, to: number, end: boolean, hold: boolean): boolean {
    if (this.paused || hold || this.inbox !== undefined) {
      this.inbox ??= new Inbox();
      const before = this.inbox.bytes;
      this.inbox.push(bytes, from, to);
      this.endHeld = end;
      if (this.host.takeInbox(this.inbox.bytes - before)) return true;
      this.host.giveInbox(before);
      this.inbox = undefined;
      if (this.paused) this.handler?.overflowed?.();
      return false;
    }
    this.deliver(bytes, from, to);
    if (!end || this.localClosed) return true;
    if (this.paused) {
      // The data just delivered made the call pause.
      this.inbox = new Inbox();
      this.endHeld = true;
    } else this.handler?.ended();
    return true;
  }

  /** True while received data has not been delivered. */
  get holds(): boolean {
    return this.inbox !== undefined;
  }

  /** Delivers buffered data until the call pauses. */
  deliverInbox(): void {
    const { inbox } = this;
    if (inbox === undefined) return;
    while (!this.paused && !this.localClosed && !inbox.empty) {
      const before = inbox.bytes;
      const piece = inbox.shift() as Uint8Array;
      this.host.giveInbox(before - inbox.bytes);
      this.deliver(piece, 0, piece.length);
    }
    if (this.localClosed || this.paused) return;
    this.inbox = undefined;
    if (this.endHeld) {
      this.endHeld = false;
      this.handler?.ended();
    }
  }

  /** The client has reset the stream, or the connection is gone. */
  drop(): void {
    const notified = this.localClosed || this.ending !== undefined;
    this.localClosed = true;
    this.remoteClosed = true;
    this.forget();
    if (!notified) this.handler?.gone();
  }

  // -- called by the connection: sending --

  /** True while data is queued and the stream's window is open. */
  get sendable(): boolean {
    return this.queuedBytes > 0 && this.sendWindow > 0;
  }

  /**
   * Sends one frame's worth; the stream is {@link sendable}, and the connection's window is open.
   */
  sendSome(): void {
    const { sender } = this;
    let left = Math.min(this.queuedBytes, this.sendWindow, sender.window, FRAME_BYTES_MAX);
    this.sendWindow -= left;
    sender.window -= left;
    if (this.queuedBytes % PROGRESS_BYTES < left) this.handler?.progressed?.();
    this.queuedBytes -= left;
    sender.queuedBytes -= left;
    const queue = this.queue as Uint8Array[];
    let at = sender.beginData(this.id, left);
    while (left > 0) {
      const first = queue[0] as Uint8Array;
      const take = Math.min(left, first.length - this.queueAt);
      sender.slab.set(first.subarray(this.queueAt, this.queueAt + take), at);
      at += take;
      left -= take;
      this.queueAt += take;
      if (this.queueAt === first.length) {
        queue.shift();
        if (this.copies?.[0]?.bytes === first) this.copies.shift()?.release();
        this.queueAt = 0;
      }
    }
    if (this.queuedBytes === 0 && this.ending !== undefined) {
      this.close(this.ending);
    } else if (this.queuedBytes <= this.drainedAt) {
      this.drainedAt = -1;
      this.handler?.drained();
    }
  }

  // -- internals --

  private deliver(bytes: Uint8Array, from: number, to: number): void {
    if (to > from) this.handler?.data(bytes, from, to);
    this.widen();
  }

  /** Replenishes the receive window when it is low. */
  private widen(): void {
    if (!this.remoteClosed && !this.localClosed && !this.paused && this.recvWindow < WINDOW_LOW_BYTES) {
      const more = WINDOW_BYTES_DEFAULT - this.recvWindow;
      this.recvWindow += more;
      this.sender.windowUpdate(this.id, more);
    }
  }

  private endWith(httpStatus: number, code: number, message: string, resetCode: H2Code): void {
    if (this.localClosed || this.ending !== undefined) return;
    if (!this.headersSent) {
      this.headersSent = true;
      this.sender.trailersOnly(this, httpStatus, code, message);
      this.closeLocal(resetCode);
    } else if (this.queuedBytes > 0) {
      this.ending = { code, message, resetCode };
    } else this.close({ code, message, resetCode });
  }

  /** Ends the stream after all data has been sent. */
  private close(ending: StreamEnd): void {
    if (ending === WITHOUT_TRAILERS) this.sender.endData(this.id);
    else this.sender.trailers(this, ending.code, ending.message);
    this.closeLocal(ending.resetCode);
  }

  private closeLocal(resetCode: H2Code): void {
    this.localClosed = true;
    const cut = !this.remoteClosed;
    // The response is complete, so the rest of the request is not needed.
    if (cut) this.sender.reset(this.id, resetCode);
    this.forget();
    this.host.remove(this, cut);
  }

  private forget(): void {
    this.sender.queuedBytes -= this.queuedBytes;
    this.queuedBytes = 0;
    this.queue = undefined;
    this.copies = undefined;
    this.dropInbox();
    const { left } = this;
    this.left = undefined;
    left?.();
  }

  private dropInbox(): void {
    if (this.inbox !== undefined) this.host.giveInbox(this.inbox.bytes);
    this.inbox = undefined;
    this.endHeld = false;
  }
}
