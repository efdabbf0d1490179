import type { Duplex } from "node:stream";
import { writeUint32 } from "../../../base/bytes/big-endian.ts";
import type { Clock } from "../../../base/clock.ts";
import { realTimers } from "../../../base/system/timers.ts";
import type { TransportLimits } from "../transport.ts";
import { UNLIMITED_STREAMS } from "../transport.ts";
import { ConnectionError, H2Code } from "./errors.ts";
import { FRAME_BYTES_MAX, FrameFlag, FrameType, Setting, WINDOW_BYTES_DEFAULT, WINDOW_BYTES_MAX } from "./frame.ts";
import { Output } from "./output.ts";
import { PingAcks } from "./ping-acks.ts";
import { ResponseHeaders } from "./response-headers.ts";
import type { Stream } from "./stream.ts";

/**
 * With this much unsent response data, the connection is congested until half of it has been sent.
 */
const CONGESTED_BYTES = 16 * 1024 * 1024;
/**
 * Control frames do not wait for buffer space. With this much pending, we stop reading from the
 * client until it reads.
 */
const UNREAD_BYTES_MAX = 1024 * 1024;
const DEBUG_BYTES_MAX = 256;

export interface SenderOwner {
  /**
   * Called after data was sent. {@link Sender.congested} or {@link Sender.unread} may now be false.
   */
  relieved(): void;
}

/**
 * The sending side of a connection. It builds frames, and shares the flow-control window and the
 * socket among the streams round-robin.
 */
export class Sender {
  readonly #owner: SenderOwner;
  readonly #output: Output;
  readonly #pings: PingAcks;
  readonly #responseHeaders = new ResponseHeaders();
  /** The connection's send window. */
  window = WINDOW_BYTES_DEFAULT;
  /** The initial send window of a new stream. */
  initialWindow = WINDOW_BYTES_DEFAULT;
  /** Unsent data on all streams. */
  queuedBytes = 0;
  /** True while so much response data is queued that no more requests should start. */
  congested = false;
  /** Headers or data were sent since this was last reset. */
  responded = false;
  /** The number of DATA frames sent since this was last reset. */
  dataFrames = 0;
  /** The head of the circular list of streams that have data to send. */
  #firstWaiting: Stream | undefined;
  #pumping = false;
  #pumpScheduled = false;
  #closed = false;

  constructor(socket: Duplex, clock: Clock, owner: SenderOwner) {
    this.#owner = owner;
    this.#output = new Output(socket, () => this.#afterFlush());
    this.#pings = new PingAcks(this.#output, clock);
    // After a synchronous write, Node emits this in the same iteration. A client that reads fast
    // would then get a whole large response while all others wait.
    socket.on("drain", () => this.#pumpLater());
  }

  /** True while too many frames are pending because the client is not reading. */
  get unread(): boolean {
    return this.#output.pending > UNREAD_BYTES_MAX;
  }

  /** The bytes that the output buffer accepts now. */
  get freeBytes(): number {
    return this.#output.freeBytes;
  }

  /** True when data can be sent immediately and no stream is waiting. */
  get free(): boolean {
    return !this.#closed && this.#firstWaiting === undefined && this.window > 0 && this.#output.freeBytes > 0;
  }

  flush(): void {
    this.#output.flush();
  }

  /** Releases the idle buffers. */
  release(): void {
    this.#output.release();
  }

  /** Stops sending data. Connection-level frames are still sent. */
  close(): void {
    this.#closed = true;
    this.#pings.close();
    this.#firstWaiting = undefined;
  }

  // -- responses --

  /** Sends headers, one message and trailers together. */
  unary(stream: Stream, frame: Uint8Array): void {
    this.headers(stream);
    this.data(stream.id, frame);
    this.#block(stream.id, this.#responseHeaders.okTrailers(), FrameFlag.END_STREAM);
  }

  headers(stream: Stream): void {
    this.#block(stream.id, this.#responseHeaders.headers(stream.contentType, stream.encoding), 0);
  }

  /** Sends a DATA frame. */
  data(streamId: number, bytes: Uint8Array): void {
    const at = this.beginData(streamId, bytes.length);
    this.slab.set(bytes, at);
  }

  /** Starts a DATA frame. Returns the payload's offset in {@link slab}. */
  beginData(streamId: number, length: number): number {
    this.responded = true;
    this.dataFrames += 1;
    this.#pings.beforeData(length);
    return this.#output.header(length, FrameType.DATA, 0, streamId);
  }

  get slab(): Uint8Array {
    return this.#output.slab;
  }

  trailers(stream: Stream, code: number, message: string): void {
    this.#block(stream.id, this.#responseHeaders.trailers(code, message), FrameFlag.END_STREAM);
  }

  trailersOnly(stream: Stream, httpStatus: number, code: number, message: string): void {
    this.#block(stream.id, this.#responseHeaders.trailersOnly(httpStatus, stream.contentType, code, message), FrameFlag.END_STREAM);
  }

  /** Sends the headers of a non-gRPC response. */
  othersHeaders(streamId: number, status: number, fields: readonly (readonly [name: string, value: string])[]): void {
    this.#block(streamId, this.#responseHeaders.others(status, fields), 0);
  }

  /** Ends a stream without trailers. */
  endData(streamId: number): void {
    this.responded = true;
    this.#output.header(0, FrameType.DATA, FrameFlag.END_STREAM, streamId);
  }

  #block(streamId: number, block: Uint8Array, flags: number): void {
    this.responded = true;
    if (block.length <= FRAME_BYTES_MAX) {
      this.#output.frame(FrameType.HEADERS, flags | FrameFlag.END_HEADERS, streamId, block);
      return;
    }
    this.#output.frame(FrameType.HEADERS, flags, streamId, block.subarray(0, FRAME_BYTES_MAX));
    for (let at = FRAME_BYTES_MAX; at < block.length; at += FRAME_BYTES_MAX) {
      const last = at + FRAME_BYTES_MAX >= block.length;
      this.#output.frame(FrameType.CONTINUATION, last ? FrameFlag.END_HEADERS : 0, streamId, block.subarray(at, at + FRAME_BYTES_MAX));
    }
  }

  // -- control frames --

  frame(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    this.#output.frame(type, flags, streamId, payload);
  }

  ackPing(payload: Uint8Array): void {
    this.#pings.ack(payload);
  }

  reset(streamId: number, code: H2Code): void {
    const at = this.#output.header(4, FrameType.RST_STREAM, 0, streamId);
    writeUint32(this.#output.slab, at, code);
  }

  windowUpdate(streamId: number, bytes: number): void {
    const at = this.#output.header(4, FrameType.WINDOW_UPDATE, 0, streamId);
    writeUint32(this.#output.slab, at, bytes);
  }

  goAway(lastStreamId: number, code: H2Code, debug: string): void {
    const text = Buffer.from(debug.slice(0, DEBUG_BYTES_MAX), "latin1");
    const at = this.#output.header(8 + text.length, FrameType.GOAWAY, 0, 0);
    const { slab } = this.#output;
    writeUint32(slab, at, lastStreamId);
    writeUint32(slab, at + 4, code);
    slab.set(text, at + 8);
  }

  settings(limits: TransportLimits): void {
    const settings: [number, number][] = [
      [Setting.MAX_FRAME_SIZE, FRAME_BYTES_MAX],
      [Setting.MAX_HEADER_LIST_SIZE, limits.headerListBytesMax],
    ];
    if (limits.maxConcurrentStreams < UNLIMITED_STREAMS) settings.push([Setting.MAX_CONCURRENT_STREAMS, limits.maxConcurrentStreams]);
    const at = this.#output.header(settings.length * 6, FrameType.SETTINGS, 0, 0);
    settings.forEach(([setting, value], i) => {
      this.#output.slab.set([setting >>> 8, setting], at + i * 6);
      writeUint32(this.#output.slab, at + i * 6 + 2, value);
    });
  }

  // -- flow control and settings --

  /** Increases the connection's send window. */
  widen(bytes: number): void {
    this.window += bytes;
    if (this.window > WINDOW_BYTES_MAX) throw new ConnectionError(H2Code.FLOW_CONTROL_ERROR, "window too large");
    this.pump();
  }

  /** Applies the client's new initial stream window, which also affects open streams. */
  setInitialWindow(bytes: number, streams: Iterable<Stream>): void {
    const change = bytes - this.initialWindow;
    if (change === 0) return;
    this.initialWindow = bytes;
    for (const stream of streams) {
      stream.sendWindow += change;
      if (stream.sendWindow > WINDOW_BYTES_MAX) throw new ConnectionError(H2Code.FLOW_CONTROL_ERROR, "window too large");
      if (stream.sendable) this.#putWaiting(stream);
    }
    this.pump();
  }

  /** Applies the client's HPACK table size. */
  setTableSize(bytes: number): void {
    this.#responseHeaders.setTableSize(bytes);
  }

  // -- round-robin scheduling --

  /** Schedules a stream that has data to send. */
  enqueue(stream: Stream): void {
    if (this.queuedBytes > CONGESTED_BYTES) this.congested = true;
    if (stream.sendable) this.#putWaiting(stream);
    this.pump();
  }

  /** Removes the stream from the schedule. */
  forget(stream: Stream): void {
    const { nextWaiting: next, previousWaiting: previous } = stream;
    if (next === undefined || previous === undefined) return;
    if (next === stream) this.#firstWaiting = undefined;
    else {
      next.previousWaiting = previous;
      previous.nextWaiting = next;
      if (this.#firstWaiting === stream) this.#firstWaiting = next;
    }
    stream.nextWaiting = undefined;
    stream.previousWaiting = undefined;
  }

  /** Sends one frame per waiting stream, round-robin, while the windows and the socket allow it. */
  pump(): void {
    if (this.#pumping || this.#closed) return;
    this.#pumping = true;
    while (this.#firstWaiting !== undefined && this.window > 0 && this.#output.freeBytes > 0) {
      const stream = this.#firstWaiting;
      this.forget(stream);
      if (!stream.sendable) continue;
      stream.sendSome();
      if (stream.sendable) this.#putWaiting(stream);
    }
    this.#pumping = false;
    if (this.congested && this.queuedBytes < CONGESTED_BYTES / 2) this.congested = false;
    this.#owner.relieved();
  }

  /** Appends the stream to the circular list. */
  #putWaiting(stream: Stream): void {
    if (stream.nextWaiting !== undefined) return;
    const first = this.#firstWaiting;
    if (first === undefined) {
      this.#firstWaiting = stream;
      stream.nextWaiting = stream;
      stream.previousWaiting = stream;
      return;
    }
    const last = first.previousWaiting as Stream;
    stream.previousWaiting = last;
    stream.nextWaiting = first;
    last.nextWaiting = stream;
    first.previousWaiting = stream;
  }

  /**
   * A synchronous write frees buffer space without an event, so continue in the next event-loop
   * iteration.
   */
  #afterFlush(): void {
    if (this.#firstWaiting !== undefined && this.window > 0) this.#pumpLater();
  }

  #pumpLater(): void {
    if (this.#pumpScheduled) return;
    this.#pumpScheduled = true;
    realTimers.setImmediate(() => {
      this.#pumpScheduled = false;
      this.pump();
    });
  }
}
