import type { Duplex } from "node:stream";
import { writeUint32 } from "../../../base/big-endian.ts";
import type { Clock } from "../../../base/clock.ts";
import type { TransportLimits } from "../transport.ts";
import { UNLIMITED_STREAMS } from "../transport.ts";
import { AnswerHeaders } from "./answer-headers.ts";
import { ConnectionError, H2Code } from "./errors.ts";
import { FRAME_BYTES_MAX, FrameFlag, FrameType, Setting, WINDOW_BYTES_DEFAULT, WINDOW_BYTES_MAX } from "./frame.ts";
import { Output } from "./output.ts";
import { PingAnswers } from "./ping-answers.ts";
import type { SlabPool } from "./slab-pool.ts";
import type { Stream } from "./stream.ts";

/** Unsent answers from which on the client does not read, until half of them are gone. */
const CONGESTED_BYTES = 16 * 1024 * 1024;
/** Frames that are no data do not wait for room. With this much of them on its way the client is not read any more until it reads. */
const UNREAD_BYTES_MAX = 1024 * 1024;
const DEBUG_BYTES_MAX = 256;

export interface SenderOwner {
  /** Something was sent: {@link Sender.congested} or {@link Sender.unread} may be over. */
  relieved(): void;
}

/** What one connection sends: lays frames out, and shares windows and socket among the streams in turn. */
export class Sender {
  readonly #owner: SenderOwner;
  readonly #output: Output;
  readonly #pings: PingAnswers;
  readonly #answers = new AnswerHeaders();
  /** Bytes of data that the client lets us send on all streams together. */
  window = WINDOW_BYTES_DEFAULT;
  /** And on a new one. */
  initialWindow = WINDOW_BYTES_DEFAULT;
  /** Unsent data on all streams. */
  queuedBytes = 0;
  /** So many answers wait that no more requests should be begun. */
  congested = false;
  /** Headers or data went out since this was last made false. */
  answered = false;
  /** How many frames of data went out since this was last made 0. */
  dataFrames = 0;
  /** Streams that have something to send, in turn: the first of a ring of them. */
  #firstWaiting: Stream | undefined;
  #pumping = false;
  #pumpScheduled = false;
  #closed = false;

  constructor(socket: Duplex, slabs: SlabPool, clock: Clock, owner: SenderOwner) {
    this.#owner = owner;
    this.#output = new Output(socket, slabs, () => this.#afterFlush());
    this.#pings = new PingAnswers(this.#output, clock);
    socket.on("drain", () => this.pump());
  }

  /** Frames for the client lie about because it does not read. */
  get unread(): boolean {
    return this.#output.pending > UNREAD_BYTES_MAX;
  }

  /** Bytes that may be handed over at once. */
  get room(): number {
    return this.#output.room;
  }

  /** Data can leave at once, and no stream waits for its turn. */
  get free(): boolean {
    return !this.#closed && this.#firstWaiting === undefined && this.window > 0 && this.#output.room > 0;
  }

  flush(): void {
    this.#output.flush();
  }

  /** Gives the memory back that waits for further frames. */
  release(): void {
    this.#output.release();
  }

  /** No more data; frames about the connection itself still go. */
  close(): void {
    this.#closed = true;
    this.#pings.close();
    this.#firstWaiting = undefined;
  }

  // -- answers -----------------------------------------------------------------------------------------------------------------------------

  /** Headers, one message and trailers at once. */
  unary(stream: Stream, frame: Uint8Array): void {
    this.headers(stream);
    this.data(stream.id, frame);
    this.#block(stream.id, this.#answers.okTrailers(), FrameFlag.END_STREAM);
  }

  headers(stream: Stream): void {
    this.#block(stream.id, this.#answers.headers(stream.contentType, stream.encoding), 0);
  }

  /** A frame of data. */
  data(streamId: number, bytes: Uint8Array): void {
    const at = this.beginData(streamId, bytes.length);
    this.slab.set(bytes, at);
  }

  /** The same in pieces: returns where in {@link slab} its bytes have to be put. */
  beginData(streamId: number, length: number): number {
    this.answered = true;
    this.dataFrames += 1;
    this.#pings.beforeData(length);
    return this.#output.header(length, FrameType.DATA, 0, streamId);
  }

  get slab(): Uint8Array {
    return this.#output.slab;
  }

  trailers(stream: Stream, code: number, message: string): void {
    this.#block(stream.id, this.#answers.trailers(code, message), FrameFlag.END_STREAM);
  }

  trailersOnly(stream: Stream, httpStatus: number, code: number, message: string): void {
    this.#block(stream.id, this.#answers.trailersOnly(httpStatus, stream.contentType, code, message), FrameFlag.END_STREAM);
  }

  /** The beginning of an answer that is no gRPC's. */
  othersHeaders(streamId: number, status: number, fields: readonly (readonly [name: string, value: string])[]): void {
    this.#block(streamId, this.#answers.others(status, fields), 0);
  }

  /** The end of data without trailers. */
  endData(streamId: number): void {
    this.answered = true;
    this.#output.header(0, FrameType.DATA, FrameFlag.END_STREAM, streamId);
  }

  #block(streamId: number, block: Uint8Array, flags: number): void {
    this.answered = true;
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

  // -- about streams and the connection ----------------------------------------------------------------------------------------------------

  frame(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    this.#output.frame(type, flags, streamId, payload);
  }

  answerPing(payload: Uint8Array): void {
    this.#pings.answer(payload);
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

  // -- what the client allows --------------------------------------------------------------------------------------------------------------

  /** The client takes that many further bytes on all streams together. */
  widen(bytes: number): void {
    this.window += bytes;
    if (this.window > WINDOW_BYTES_MAX) throw new ConnectionError(H2Code.FLOW_CONTROL_ERROR, "window too large");
    this.pump();
  }

  /** The client has changed what it takes on each stream at first; that holds for the streams that are open, too. */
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

  /** The client has set the size of its table of headers. */
  setTableSize(bytes: number): void {
    this.#answers.setTableSize(bytes);
  }

  // -- streams in turn ---------------------------------------------------------------------------------------------------------------------

  /** The stream has something to send: it gets its turn. */
  enqueue(stream: Stream): void {
    if (this.queuedBytes > CONGESTED_BYTES) this.congested = true;
    if (stream.sendable) this.#putWaiting(stream);
    this.pump();
  }

  /** The stream has ended, or was taken back. */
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

  /** Gives each stream that has something to send a frame in turn, as long as the windows and the socket take it. */
  pump(): void {
    if (this.#pumping || this.#closed) return;
    this.#pumping = true;
    while (this.#firstWaiting !== undefined && this.window > 0 && this.#output.room > 0) {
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

  /** At the end of the ring. */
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

  /** What the socket took at once makes room without any event to tell so. Others get their turn in between. */
  #afterFlush(): void {
    if (this.#firstWaiting === undefined || this.#pumpScheduled || this.window <= 0) return;
    this.#pumpScheduled = true;
    setImmediate(() => {
      this.#pumpScheduled = false;
      this.pump();
    });
  }
}
