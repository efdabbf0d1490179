/**
 * The server side of one HTTP/2 connection (RFC 9113), as far as gRPC needs it: no push, no
 * priorities, no upgrade. It tracks the streams and their flow-control windows. Only a protocol
 * violation ends the connection. A client that floods it with useless frames is rate limited.
 */

import type { Duplex } from "node:stream";
import { rpcError } from "../../../api/index.ts";
import { readUint32 } from "../../../base/bytes/big-endian.ts";
import { type LentBuffer, transitBuffers } from "../../../base/bytes/buffer-pool.ts";
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import { PassingMap } from "../../../base/collections/passing-map.ts";
import type { Scheduler } from "../../../base/scheduler/scheduler.ts";
import { readChunks } from "../../../base/system/socket.ts";
import { LARGE_RESPONSE_BYTES } from "../../calls/grace-period.ts";
import type { OpenCall, PeerIdentity, ReceiveBudget, TransportLimits } from "../transport.ts";
import { STREAMS_MAX, UNLIMITED_STREAMS } from "../transport.ts";
import { DeferredRequests } from "./deferred-requests.ts";
import { ConnectionError, H2Code } from "./errors.ts";
import { FRAME_BYTES_MAX, FrameFlag, FrameType, Setting, WINDOW_BYTES_DEFAULT, WINDOW_BYTES_MAX } from "./frame.ts";
import { Cost, FrameRateLimiter, REST_MS } from "./frame-rate-limiter.ts";
import { FrameReader, type FrameSink, uint31 } from "./frame-reader.ts";
import { HeaderPieces } from "./header-pieces.ts";
import { HpackDecoder } from "./hpack.ts";
import { PingRule } from "./ping-rule.ts";
import { RequestFields } from "./request-fields.ts";
import { Sender, type SenderOwner } from "./sender.ts";
import { Stream, type StreamHost } from "./stream.ts";

/** The connection's receive window, shared by all streams. */
const RECEIVE_WINDOW_BYTES = 8 * 1024 * 1024;
/**
 * How many streams to remember that we closed before the client did. Late frames on them are not
 * errors.
 */
const REMEMBERED_RESETS_MAX = 1024;
/** How long a client gets to read the GOAWAY before its socket is destroyed. */
const LINGER_MS = 1000;
/**
 * How long a large response may stay in the socket's buffers. If the socket is closed before, the
 * client's next WINDOW_UPDATE resets the connection, and the rest of the response is lost.
 */
const DELIVERY_MS = 10_000;
const PING_BYTES = 8;
/** A non-final DATA frame smaller than this counts against the rate limit. */
const SMALL_DATA_BYTES = 64;
/** The number of frames between two clock checks. */
const FRAMES_PER_CLOCK_CHECK = 8;
/** Visiting this many streams costs as much as the smallest frame. */
const STREAMS_PER_COST = 16;

export interface ConnectionOptions {
  readonly open: OpenCall;
  readonly clock: Clock;
  readonly limits: TransportLimits;
  readonly budget: ReceiveBudget;
  readonly scheduler: Scheduler;
  /** Called before received bytes are parsed. It may drain the connection. */
  readonly beforeRead: () => void;
  readonly onBug: (error: unknown) => void;
  /** Called when the socket is closed and every call has been notified. */
  readonly onClosed: (connection: Connection) => void;
}

export class Connection implements StreamHost, SenderOwner, FrameSink {
  /** See {@link PeerIdentity.isPinned}. */
  readonly isPinned: boolean;
  readonly #options: ConnectionOptions;
  readonly #socket: Duplex;
  readonly #sender: Sender;
  readonly #streams = new PassingMap<number, Stream>();
  readonly #streamsMax: number;
  #lastStreamId = 0;
  readonly #endedByUs = new Set<number>();
  /** The socket is closing, and nothing more is read. */
  #dead = false;
  #closed = false;
  /** Set once new calls are no longer accepted. Streams with higher ids are ignored. */
  #drainFrom: number | undefined;
  #linger: Timer | undefined;
  /** Until then, the client may still be receiving a long read whose stream has ended. */
  #deliveringUntilMs = Number.NEGATIVE_INFINITY;

  // Reading.
  readonly #frames: FrameReader;
  readonly #rateLimiter: FrameRateLimiter;
  /** Undefined if pings are not limited. */
  readonly #pings: PingRule | undefined;
  /**
   * Received bytes that wait for a time slice, for the rate limit, or for the client to read. The
   * socket is paused meanwhile.
   */
  #unread: LentBuffer | undefined;
  /** Where the unread bytes begin. */
  #unreadFrom = 0;
  #rest: Timer | undefined;
  /** Reading is paused until the client reads its responses. */
  #stalled = false;
  /** The end of the current time slice, in monotonic ms. */
  #untilMs = 0;
  #framesSeen = 0;
  nowMs: number;
  #settingsSeen = false;
  readonly #fields: RequestFields;
  readonly #decoder: HpackDecoder;
  readonly #pieces: HeaderPieces;
  /** The stream with an incomplete header block, or 0. */
  #blockStream = 0;
  #blockFlags = 0;
  #blockTaken = 0;
  #recvWindow = WINDOW_BYTES_DEFAULT;
  /** Since when the preface or the rest of a header block is awaited. */
  #awaitingSince: number | undefined;
  readonly #deferred: DeferredRequests;

  // Keepalive.
  #lastReadMs: number;
  #pingSentMs: number | undefined;

  constructor(options: ConnectionOptions, socket: Duplex, peer: PeerIdentity) {
    const { limits, clock } = options;
    this.#options = options;
    this.#socket = socket;
    this.isPinned = peer.isPinned === true;
    this.nowMs = clock.monotonicMs();
    this.#lastReadMs = this.nowMs;
    this.#awaitingSince = this.nowMs;
    this.#sender = new Sender(socket, clock, this);
    this.#frames = new FrameReader(this);
    this.#rateLimiter = new FrameRateLimiter(this.nowMs);
    this.#pings = peer.pingsFreely === true ? undefined : new PingRule(limits.keepaliveMinTimeMs);
    this.#fields = new RequestFields(limits.headerListBytesMax, peer);
    this.#deferred = new DeferredRequests({
      clock,
      scheduler: options.scheduler,
      flow: this.#fields.flow,
      mayBegin: () => !this.#sender.congested && !this.#dead,
    });
    this.#decoder = new HpackDecoder(this.#fields);
    this.#pieces = new HeaderPieces(this.#decoder, limits.headerListBytesMax);
    this.#streamsMax = limits.maxConcurrentStreams < UNLIMITED_STREAMS ? limits.maxConcurrentStreams : STREAMS_MAX;
    this.#sender.settings(limits);
    this.#sender.windowUpdate(0, RECEIVE_WINDOW_BYTES - WINDOW_BYTES_DEFAULT);
    this.#recvWindow = RECEIVE_WINDOW_BYTES;
    readChunks(socket, (chunk) => this.#read(chunk));
    socket.on("end", () => this.#ended());
    socket.on("error", ignoreError);
    socket.on("close", () => this.#onClose());
    socket.resume();
  }

  get streams(): number {
    return this.#streams.size;
  }

  // -- closing --

  /**
   * Stops accepting calls, ends those that would not end by themselves, and closes the connection
   * after the last one.
   */
  drain(): void {
    if (this.#dead || this.#drainFrom !== undefined) return;
    this.#drainFrom = this.#lastStreamId;
    this.#sender.goAway(this.#lastStreamId, H2Code.NO_ERROR, "");
    for (const stream of this.#streams.values()) stream.handler?.closing();
    this.#sender.flush();
    this.#endWhenDrained();
  }

  /** Call it after {@link drain}. */
  keepOnlyLongReads(): void {
    const streams = [...this.#streams.values()];
    const others = streams.filter(({ handler }) => handler?.isLongRead !== true);
    if (others.length === streams.length && this.#deliveryMs <= 0) {
      this.destroy();
      return;
    }
    for (const stream of others) {
      stream.handler?.fail?.(rpcError("server-stopped"));
      // The status may be queued after data that the client does not read.
      this.#resetStream(stream, H2Code.CANCEL);
    }
    this.#sender.flush();
  }

  get #deliveryMs(): number {
    return this.#deliveringUntilMs - this.#options.clock.monotonicMs();
  }

  /** Closes the connection immediately. */
  destroy(): void {
    this.#dead = true;
    this.#socket.destroy();
  }

  /**
   * Checks the timeouts. Called about once a second, but not right after this process was paused.
   */
  sweep(nowMs: number): void {
    const { limits } = this.#options;
    if (this.#dead) return;
    if (this.#unread !== undefined) {
      // We have paused reading, so the silence is not the client's fault.
      this.#lastReadMs = nowMs;
      if (this.#awaitingSince !== undefined) this.#awaitingSince = nowMs;
    }
    if (this.#awaitingSince !== undefined && nowMs - this.#awaitingSince > limits.headersMs) {
      this.destroy();
      return;
    }
    this.#keepAlive(nowMs);
    for (const stream of this.#streams.values()) {
      if (stream.handler?.incomplete === true && !stream.holds && nowMs - stream.openedMs > limits.requestMs) {
        this.#resetStream(stream, H2Code.CANCEL);
      }
    }
    if (this.#streams.size === 0) this.#sender.release();
  }

  #keepAlive(nowMs: number): void {
    const { keepaliveIntervalMs, keepaliveTimeoutMs } = this.#options.limits;
    if (keepaliveIntervalMs <= 0) return;
    if (this.#pingSentMs !== undefined) {
      if (this.#lastReadMs >= this.#pingSentMs) this.#pingSentMs = undefined;
      else if (keepaliveTimeoutMs > 0 && nowMs - this.#pingSentMs >= keepaliveTimeoutMs) this.destroy();
      return;
    }
    if (nowMs - this.#lastReadMs < keepaliveIntervalMs) return;
    this.#pingSentMs = nowMs;
    this.#sender.frame(FrameType.PING, 0, 0, new Uint8Array(PING_BYTES));
  }

  /** Ends the connection with a reason. */
  #goAway(code: H2Code, debug: string): void {
    if (this.#dead) return;
    this.#dead = true;
    this.#sender.goAway(this.#drainFrom ?? this.#lastStreamId, code, debug);
    this.#sender.flush();
    this.#dropStreams();
    this.#end(LINGER_MS);
  }

  /** Gives the client time to read what was sent. */
  #end(lingerMs: number): void {
    this.#dead = true;
    this.#socket.end();
    // Discard further input.
    this.#unread = undefined;
    this.#socket.resume();
    this.#linger ??= this.#options.clock.timer(lingerMs, () => this.#socket.destroy());
  }

  #endWhenDrained(): void {
    if (this.#drainFrom === undefined || this.#streams.size > 0 || this.#dead) return;
    this.#sender.flush();
    this.#end(Math.max(LINGER_MS, this.#deliveryMs));
  }

  /**
   * The client has half-closed the socket. HTTP/2 cannot continue without its WINDOW_UPDATE and
   * RST_STREAM frames.
   */
  #ended(): void {
    this.#socket.destroy();
  }

  #onClose(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#dead = true;
    this.#linger?.cancel();
    this.#rest?.cancel();
    this.#deferred.close();
    this.#unread = undefined;
    this.#accountBlock(0);
    this.#dropStreams();
    this.#options.onClosed(this);
  }

  #dropStreams(): void {
    const streams = [...this.#streams.values()];
    this.#streams.clear();
    this.#sender.close();
    for (const stream of streams) stream.drop();
  }

  // -- reading --

  #read(chunk: LentBuffer): void {
    this.#options.beforeRead();
    if (this.#dead) return;
    this.#lastReadMs = this.#options.clock.monotonicMs();
    if (this.#unread === undefined) this.#readFrames(chunk, 0, this.#lastReadMs);
    else this.#addUnread(this.#unread, chunk);
  }

  #addUnread(unread: LentBuffer, chunk: LentBuffer): void {
    const rest = unread.bytes.subarray(this.#unreadFrom);
    this.#unread = transitBuffers.take(rest.length + chunk.bytes.length);
    this.#unread.bytes.set(rest);
    this.#unread.bytes.set(chunk.bytes, rest.length);
    this.#unreadFrom = 0;
    unread.release();
    chunk.release();
  }

  #readLater(): void {
    this.#options.scheduler.later(this.#fields.flow, () => this.#readSlice());
  }

  #readSlice(): void {
    const chunk = this.#unread;
    if (this.#dead || chunk === undefined) return;
    this.#unread = undefined;
    this.#readFrames(chunk, this.#unreadFrom, this.#options.clock.monotonicMs());
    if (this.#unread === undefined && !this.#dead) this.#socket.resume();
  }

  #readFrames(chunk: LentBuffer, from: number, nowMs: number): void {
    const { scheduler } = this.#options;
    this.nowMs = nowMs;
    this.#untilMs = scheduler.untilMs(nowMs);
    this.#rateLimiter.elapsed(nowMs, this.#sender.dataFrames);
    this.#sender.dataFrames = 0;
    let at = from;
    if (nowMs < this.#untilMs) {
      const mark = scheduler.mark(nowMs);
      try {
        at += this.#frames.read(from === 0 ? chunk.bytes : chunk.bytes.subarray(from));
        scheduler.chargeSince(this.#fields.flow, mark);
      } catch (error) {
        if (error instanceof ConnectionError) {
          this.#goAway(error.code, error.message);
          return;
        }
        this.#goAway(H2Code.INTERNAL_ERROR, "");
        this.#options.onBug(error);
        return;
      }
    }
    if (this.#dead) return;
    if (this.#rateLimiter.tooFast) {
      this.#stop(chunk, at);
      this.#rest = this.#options.clock.timer(REST_MS, () => this.#readLater());
    } else if (this.#sender.unread) {
      this.#stalled = true;
      this.#stop(chunk, at);
    } else if (at < chunk.bytes.length) {
      this.#stop(chunk, at);
      this.#readLater();
    } else chunk.release();
  }

  #stop(chunk: LentBuffer, at: number): void {
    this.#unread = chunk;
    this.#unreadFrom = at;
    this.#socket.pause();
  }

  relieved(): void {
    if (this.#stalled && !this.#sender.unread) {
      this.#stalled = false;
      this.#readLater();
    }
    this.#deferred.wake();
  }

  frame(bytes: Uint8Array, at: number, length: number, type: number, flags: number, streamId: number): boolean {
    if (!this.#settingsSeen) {
      if (type !== FrameType.SETTINGS || (flags & FrameFlag.ACK) !== 0) throw protocolError("the first frame has to be SETTINGS");
      this.#settingsSeen = true;
      this.#awaitingSince = undefined;
    }
    if (this.#blockStream !== 0 && (type !== FrameType.CONTINUATION || streamId !== this.#blockStream)) {
      throw protocolError("a header block has to be completed first");
    }
    this.#take(bytes, at, length, type, flags, streamId);
    if (this.#dead || this.#rateLimiter.tooFast) return false;
    this.#framesSeen += 1;
    return this.#framesSeen % FRAMES_PER_CLOCK_CHECK !== 0 || (!this.#sender.unread && this.#options.clock.monotonicMs() < this.#untilMs);
  }

  #take(bytes: Uint8Array, at: number, length: number, type: number, flags: number, streamId: number): void {
    switch (type) {
      case FrameType.DATA:
        this.#onData(bytes, at, length, flags, streamId);
        return;
      case FrameType.HEADERS:
        this.#onHeaders(bytes, at, length, flags, streamId);
        return;
      case FrameType.CONTINUATION:
        if (this.#blockStream === 0) throw protocolError("CONTINUATION without HEADERS");
        this.#onContinuation(bytes, at, length, flags);
        return;
      case FrameType.RST_STREAM:
        this.#onReset(length, streamId);
        return;
      case FrameType.WINDOW_UPDATE:
        this.#onWindowUpdate(bytes, at, length, streamId);
        return;
      case FrameType.SETTINGS:
        this.#onSettings(bytes, at, length, flags, streamId);
        return;
      case FrameType.PING:
        this.#onPing(bytes, at, length, flags, streamId);
        return;
      case FrameType.PRIORITY:
        if (streamId === 0) throw protocolError("PRIORITY on the connection");
        this.#rateLimiter.spend(Cost.frame);
        if (length !== 5) this.#streamError(streamId, H2Code.FRAME_SIZE_ERROR);
        else if (uint31(bytes, at) === streamId) this.#streamError(streamId, H2Code.PROTOCOL_ERROR);
        return;
      case FrameType.GOAWAY:
        if (streamId !== 0) throw protocolError("GOAWAY on a stream");
        this.#rateLimiter.spend(Cost.frame);
        return;
      case FrameType.PUSH_PROMISE:
        throw protocolError("a client must not send PUSH_PROMISE");
      default:
        this.#rateLimiter.spend(Cost.frame);
    }
  }

  #onData(bytes: Uint8Array, from: number, length: number, flags: number, streamId: number): void {
    if (streamId === 0) throw protocolError("DATA on the connection");
    // Padding counts against the windows, but is not delivered.
    this.#recvWindow -= length;
    if (this.#recvWindow < 0) throw new ConnectionError(H2Code.FLOW_CONTROL_ERROR, "more data than the connection's window");
    if (this.#recvWindow < RECEIVE_WINDOW_BYTES / 2) {
      this.#sender.windowUpdate(0, RECEIVE_WINDOW_BYTES - this.#recvWindow);
      this.#recvWindow = RECEIVE_WINDOW_BYTES;
    }
    let at = from;
    let to = from + length;
    if ((flags & FrameFlag.PADDED) !== 0) {
      const padding = length > 0 ? (bytes[at] as number) : 0;
      at += 1;
      to -= padding;
      if (at > to) throw protocolError("padding is longer than the frame");
    }
    const stream = this.#streams.get(streamId);
    if (stream === undefined) {
      this.#onDataForNobody(streamId);
      return;
    }
    const end = (flags & FrameFlag.END_STREAM) !== 0;
    if (to - at < SMALL_DATA_BYTES && !end) this.#rateLimiter.spend(Cost.frame);
    stream.recvWindow -= length;
    if (stream.remoteClosed) this.#resetStream(stream, H2Code.STREAM_CLOSED);
    else if (stream.recvWindow < 0) this.#resetStream(stream, H2Code.FLOW_CONTROL_ERROR);
    else {
      if (stream.contentLeft >= 0) {
        stream.contentLeft -= to - at;
        if (stream.contentLeft < 0 || (end && stream.contentLeft > 0)) {
          this.#resetStream(stream, H2Code.PROTOCOL_ERROR);
          return;
        }
      }
      if (end) stream.remoteClosed = true;
      this.#deliver(stream, bytes, at, to, end);
    }
  }

  #onDataForNobody(streamId: number): void {
    if (this.#isIdle(streamId)) throw protocolError("DATA on a stream that was not opened");
    this.#rateLimiter.spend(Cost.frame);
    if (!this.#endedByUs.has(streamId)) this.#sender.reset(streamId, H2Code.STREAM_CLOSED);
  }

  #onHeaders(bytes: Uint8Array, from: number, length: number, flags: number, streamId: number): void {
    if (streamId === 0 || streamId % 2 === 0) throw protocolError("HEADERS on a stream that clients do not open");
    let at = from;
    let to = from + length;
    if ((flags & FrameFlag.PADDED) !== 0) {
      to -= length > 0 ? (bytes[at] as number) : 0;
      at += 1;
    }
    if ((flags & FrameFlag.PRIORITY) !== 0) {
      if (to - at >= 5 && uint31(bytes, at) === streamId) throw protocolError("a stream that depends on itself");
      at += 5;
    }
    if (at > to) throw protocolError("padding is longer than the frame");
    this.#fields.reset();
    if ((flags & FrameFlag.END_HEADERS) !== 0) {
      // Always decode the block, to keep the HPACK tables of both sides in sync.
      this.#decoder.decode(bytes, at, to);
      this.#onBlock((flags & FrameFlag.END_STREAM) !== 0, streamId);
      return;
    }
    this.#blockStream = streamId;
    this.#blockFlags = flags;
    this.#awaitingSince = this.nowMs;
    this.#takePiece(bytes, at, to);
  }

  #onContinuation(bytes: Uint8Array, at: number, length: number, flags: number): void {
    if (length < SMALL_DATA_BYTES) this.#rateLimiter.spend(Cost.frame);
    // As in etcd, a header list that is too long is rejected, and the connection ends if it
    // continues.
    if (this.#fields.tooLarge) throw new ConnectionError(H2Code.ENHANCE_YOUR_CALM, "header list too large");
    this.#takePiece(bytes, at, at + length);
    if ((flags & FrameFlag.END_HEADERS) === 0) return;
    this.#pieces.end();
    const streamId = this.#blockStream;
    this.#blockStream = 0;
    this.#awaitingSince = undefined;
    this.#onBlock((this.#blockFlags & FrameFlag.END_STREAM) !== 0, streamId);
  }

  #takePiece(bytes: Uint8Array, at: number, to: number): void {
    this.#pieces.push(bytes, at, to);
    if (!this.#accountBlock(this.#pieces.heldBytes)) throw new ConnectionError(H2Code.ENHANCE_YOUR_CALM, "out of memory for requests");
  }

  /**
   * Charges an incomplete header block to the receive budget. Returns false, without any change, if
   * it does not fit.
   */
  #accountBlock(bytes: number): boolean {
    if (!this.#options.budget.take(bytes - this.#blockTaken)) return false;
    this.#blockTaken = bytes;
    return true;
  }

  /** The fields of a whole header block have been read. */
  #onBlock(end: boolean, streamId: number): void {
    if (streamId <= this.#lastStreamId) {
      this.#onTrailers(streamId, end);
      return;
    }
    // This implicitly closes any skipped stream ids.
    this.#lastStreamId = streamId;
    if (this.#drainFrom !== undefined) {
      this.#recordEndedByUs(streamId);
      return;
    }
    const fields = this.#fields;
    if (fields.tooLarge) {
      this.#streamError(streamId, H2Code.ENHANCE_YOUR_CALM);
      return;
    }
    if (!fields.wellFormedRequest || (end && fields.contentLength > 0)) {
      this.#streamError(streamId, H2Code.PROTOCOL_ERROR);
      return;
    }
    if (this.#streams.size >= this.#streamsMax) {
      this.#streamError(streamId, H2Code.REFUSED_STREAM);
      return;
    }
    const stream = new Stream(this, this.#sender, streamId, fields.contentLength);
    stream.remoteClosed = end;
    this.#streams.set(streamId, stream);
    const handler = this.#options.open(stream, fields);
    if (stream.localClosed) return;
    stream.handler = handler;
    if (end) this.#deliver(stream, EMPTY_BYTES, 0, 0, true);
  }

  /**
   * Handles a second header block on a stream. These are request trailers, which gRPC does not use.
   */
  #onTrailers(streamId: number, end: boolean): void {
    const stream = this.#streams.get(streamId);
    if (stream === undefined) {
      if (this.#endedByUs.has(streamId)) this.#rateLimiter.spend(Cost.frame);
      else throw new ConnectionError(H2Code.STREAM_CLOSED, "HEADERS on a closed stream");
      return;
    }
    if (stream.remoteClosed) this.#resetStream(stream, H2Code.STREAM_CLOSED);
    else if (!end || !this.#fields.wellFormedTrailers || stream.contentLeft > 0) this.#resetStream(stream, H2Code.PROTOCOL_ERROR);
    else {
      stream.remoteClosed = true;
      this.#deliver(stream, EMPTY_BYTES, 0, 0, true);
    }
  }

  /**
   * Passes request data to its call, or defers it while the client is not reading its responses.
   */
  #deliver(stream: Stream, bytes: Uint8Array, at: number, to: number, end: boolean): void {
    const hold = this.#sender.congested || (this.#deferred.calls > 0 && stream.handler?.respondsImmediately === true);
    const first = hold && !stream.holds;
    if (!stream.receive(bytes, at, to, end, hold)) this.#resetStream(stream, H2Code.ENHANCE_YOUR_CALM);
    else if (first) this.#deferred.add(stream);
  }

  #onReset(length: number, streamId: number): void {
    if (length !== 4) throw new ConnectionError(H2Code.FRAME_SIZE_ERROR, "RST_STREAM length must be 4");
    if (this.#isIdle(streamId)) throw protocolError("RST_STREAM on a stream that was not opened");
    const stream = this.#streams.get(streamId);
    if (stream === undefined) {
      this.#rateLimiter.spend(Cost.frame);
      return;
    }
    this.#rateLimiter.spend(Cost.reset);
    this.#drop(stream);
  }

  #onWindowUpdate(bytes: Uint8Array, at: number, length: number, streamId: number): void {
    if (length !== 4) throw new ConnectionError(H2Code.FRAME_SIZE_ERROR, "WINDOW_UPDATE length must be 4");
    const more = uint31(bytes, at);
    this.#rateLimiter.spend(Cost.frame);
    if (streamId === 0) {
      if (more === 0) throw protocolError("WINDOW_UPDATE of 0");
      this.#sender.widen(more);
      return;
    }
    const stream = this.#streams.get(streamId);
    if (stream === undefined) {
      if (this.#isIdle(streamId)) throw protocolError("WINDOW_UPDATE on a stream that was not opened");
      return;
    }
    if (more === 0) {
      this.#resetStream(stream, H2Code.PROTOCOL_ERROR);
      return;
    }
    stream.sendWindow += more;
    if (stream.sendWindow > WINDOW_BYTES_MAX) this.#resetStream(stream, H2Code.FLOW_CONTROL_ERROR);
    else this.#sender.enqueue(stream);
  }

  #onSettings(bytes: Uint8Array, from: number, length: number, flags: number, streamId: number): void {
    if (streamId !== 0) throw protocolError("SETTINGS on a stream");
    if ((flags & FrameFlag.ACK) !== 0) {
      if (length !== 0) throw new ConnectionError(H2Code.FRAME_SIZE_ERROR, "SETTINGS acknowledged with settings");
      this.#rateLimiter.spend(Cost.frame);
      return;
    }
    if (length % 6 !== 0) throw new ConnectionError(H2Code.FRAME_SIZE_ERROR, "SETTINGS length must be a multiple of 6");
    this.#rateLimiter.spend(Cost.settings + this.#streams.size / STREAMS_PER_COST);
    // Of several values for one thing only the last has an effect, which may concern every stream.
    let initialWindow = this.#sender.initialWindow;
    for (let at = from; at < from + length; at += 6) {
      const setting = readUint32(bytes, at) >>> 16;
      const value = readUint32(bytes, at + 2);
      if (setting === Setting.INITIAL_WINDOW_SIZE) {
        if (value > WINDOW_BYTES_MAX) throw new ConnectionError(H2Code.FLOW_CONTROL_ERROR, "window too large");
        initialWindow = value;
      } else this.#onSetting(setting, value);
    }
    this.#sender.setInitialWindow(initialWindow, this.#streams.values());
    this.#sender.frame(FrameType.SETTINGS, FrameFlag.ACK, 0, EMPTY_BYTES);
  }

  #onSetting(setting: number, value: number): void {
    if (setting === Setting.HEADER_TABLE_SIZE) this.#sender.setTableSize(value);
    else if (setting === Setting.ENABLE_PUSH && value > 1) throw protocolError("ENABLE_PUSH must be 0 or 1");
    else if (setting === Setting.MAX_FRAME_SIZE && (value < FRAME_BYTES_MAX || value > 0xffffff)) {
      // The value is only validated. Our frames never exceed the minimum that all peers accept.
      throw protocolError("MAX_FRAME_SIZE out of range");
    }
  }

  #onPing(bytes: Uint8Array, at: number, length: number, flags: number, streamId: number): void {
    if (streamId !== 0) throw protocolError("PING on a stream");
    if (length !== PING_BYTES) throw new ConnectionError(H2Code.FRAME_SIZE_ERROR, "PING length must be 8");
    this.#rateLimiter.spend(Cost.ping);
    if ((flags & FrameFlag.ACK) !== 0) return;
    this.#sender.ackPing(bytes.subarray(at, at + PING_BYTES));
    const sentSince = this.#sender.responded;
    this.#sender.responded = false;
    if (this.#pings?.allows(this.nowMs, this.#streams.size > 0, sentSince) === false) {
      throw new ConnectionError(H2Code.ENHANCE_YOUR_CALM, "too_many_pings");
    }
  }

  // -- streams --

  /** True for streams that were never opened. */
  #isIdle(streamId: number): boolean {
    return streamId > this.#lastStreamId || streamId % 2 === 0;
  }

  /** Handles an error that affects only one stream. */
  #streamError(streamId: number, code: H2Code): void {
    const stream = this.#streams.get(streamId);
    if (stream !== undefined) {
      this.#resetStream(stream, code);
      return;
    }
    this.#sender.reset(streamId, code);
    this.#recordEndedByUs(streamId);
    this.#rateLimiter.spend(Cost.reset);
  }

  #resetStream(stream: Stream, code: H2Code): void {
    if (!this.#streams.has(stream.id)) return;
    this.#sender.reset(stream.id, code);
    this.#recordEndedByUs(stream.id);
    this.#rateLimiter.spend(Cost.reset);
    this.#drop(stream);
  }

  /** Drops a stream that ended before its response. */
  #drop(stream: Stream): void {
    this.#streams.delete(stream.id);
    this.#sender.forget(stream);
    stream.drop();
    this.#over(stream);
  }

  remove(stream: Stream, endedByUs: boolean): void {
    this.#streams.delete(stream.id);
    if (endedByUs) this.#recordEndedByUs(stream.id);
    else if (stream.responseBytes >= LARGE_RESPONSE_BYTES && stream.handler?.isLongRead === true)
      this.#deliveringUntilMs = this.#options.clock.monotonicMs() + DELIVERY_MS;
    this.#over(stream);
  }

  #over(stream: Stream): void {
    if (stream.wasDeferred) this.#deferred.ended(this.#sender.queuedBytes);
    if (this.#drainFrom !== undefined) this.#endWhenDrained();
  }

  #recordEndedByUs(streamId: number): void {
    const known = this.#endedByUs;
    known.add(streamId);
    if (known.size <= REMEMBERED_RESETS_MAX) return;
    for (const oldest of known) {
      known.delete(oldest);
      return;
    }
  }

  takeInbox(bytes: number): boolean {
    return this.#options.budget.take(bytes);
  }

  giveInbox(bytes: number): void {
    this.#options.budget.give(bytes);
  }
}

function protocolError(message: string): ConnectionError {
  return new ConnectionError(H2Code.PROTOCOL_ERROR, message);
}

/** A client disconnect is not worth logging. "close" follows. */
function ignoreError(): void {
  return;
}
