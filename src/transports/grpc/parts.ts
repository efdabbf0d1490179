/** The dependencies and response encoding shared by all calls of one gRPC server. */
import {
  answerTooLarge,
  type EncodedRange,
  encodePieces,
  hasLargeEvents,
  type MessageType,
  type WatchResponse,
  Writer,
  watchPieces,
} from "../../api/index.ts";
import { GrpcCode } from "../../base/errors.ts";
import { MESSAGE_BYTES_MAX } from "../../base/net/message-limits.ts";
import { CallParts, type CallPartsOptions } from "../calls/call-parts.ts";
import type { RunningCall } from "../calls/running-call.ts";
import { PREFIX_BYTES } from "./message-reader.ts";
import type { GrpcCall, ReceiveBudget } from "./transport.ts";

/**
 * Larger messages are sent in the buffer they were encoded into. Smaller ones are copied, and the
 * buffer is reused.
 */
const DETACH_BYTES = 1024 * 1024;

/** Pre-encoded responses up to this size are sent in one step. */
const UNCUT_BYTES_MAX = 1024 * 1024;
/** Larger ones are sent in batches of about this size. */
const BATCH_BYTES = 128 * 1024;
/** Field 1, a message. */
const TAG_RANGE_RESPONSE = 0x0a;

export class GrpcParts extends CallParts {
  /** The size limit of a received message. */
  readonly messageBytesMax: number;
  /** The limit on the number of fields in a received message. */
  readonly messageFieldsMax: number;
  readonly budget: ReceiveBudget;
  /** Every response is encoded here first, then copied to its connection's output buffer. */
  readonly #writer = new Writer(65_536);

  constructor(options: CallPartsOptions & { messageBytesMax: number; messageFieldsMax: number; budget: ReceiveBudget }) {
    super(options);
    this.messageBytesMax = options.messageBytesMax;
    this.messageFieldsMax = options.messageFieldsMax;
    this.budget = options.budget;
  }

  /**
   * Sends the complete response of a unary call, and returns the message length.
   * @throws TransportError when the message is too large.
   */
  respond(call: GrpcCall, type: MessageType<object>, message: object): number {
    const writer = this.#writer;
    writer.reset();
    const length = this.#write(type, message);
    if (length > DETACH_BYTES) call.respond(writer.detach(), true);
    else call.respond(writer.view(), false);
    return length;
  }

  /**
   * Sends stream messages in order, in one buffer, and returns the result of {@link GrpcCall.send}.
   * Calls `sent` with their total length.
   */
  send(call: GrpcCall, type: MessageType<object>, messages: readonly object[], sent: (bytes: number) => void): boolean {
    const writer = this.#writer;
    writer.reset();
    let bytes = 0;
    // The writer fills its memory from the back.
    for (let i = messages.length - 1; i >= 0; i--) bytes += this.#write(type, messages[i] as object);
    sent(bytes);
    return writer.length > DETACH_BYTES ? call.send(writer.detach(), true) : call.send(writer.view(), false);
  }

  /**
   * Sends a large message in pieces, so that other work runs in between and the data is not held
   * twice. Returns its length. `writable` resolves when the client has read the data or is gone.
   * The end of `running` stops it early.
   * @throws TransportError when the message is too large.
   */
  async sendPieces(
    call: GrpcCall,
    type: MessageType<object>,
    message: object,
    writable: () => Promise<void>,
    running: RunningCall,
  ): Promise<number> {
    const pieces = isLargeWatchResponse(message)
      ? watchPieces(message)
      : (await encodePieces(type, message, () => this.scheduler.pause(running))).pieces;
    const bytes = prefixed(pieces);
    await sendAll(call, pieces, writable, running);
    return bytes;
  }

  /**
   * Like `sendPieces`, for an encoded range, which must not be released before this resolves. With
   * `isChunk`, the message is a RangeStreamResponse.
   *
   * The message's length goes first, so a failure midway leaves it incomplete. No client can take
   * that for a shorter list.
   */
  async sendRange(
    call: GrpcCall,
    range: EncodedRange,
    isChunk: boolean,
    writable: () => Promise<void>,
    running: RunningCall,
  ): Promise<number> {
    const { rest, lentPieces: pieces } = range;
    const end = pieces.at(-1) as Uint8Array;
    const restBytes = rest?.bytes ?? 0;
    if (isChunk) pieces.unshift(chunkHead(lengthOf(pieces) + restBytes));
    const bytes = prefixed(pieces, restBytes);
    if (rest !== undefined) {
      pieces.pop();
      for (let piece = await rest.next(); piece !== undefined; piece = await rest.next()) {
        await sendAll(call, [...pieces.splice(0), piece], writable, running);
        // The piece may still be queued, so its memory must not be reused.
        if (running.over) return bytes;
      }
      pieces.push(end);
    }
    await sendAll(call, pieces, writable, running);
    return bytes;
  }

  /**
   * Sends a complete pre-encoded response and returns the message length. Returns undefined if it
   * needs `sendRange`.
   * @throws TransportError when the message is too large.
   */
  respondEncoded(call: GrpcCall, range: EncodedRange): number | undefined {
    if (range.rest !== undefined || range.pairBytes > UNCUT_BYTES_MAX) return undefined;
    const pieces = range.lentPieces;
    const bytes = prefixed(pieces);
    call.sendPieces(pieces);
    call.finish(GrpcCode.OK, "");
    return bytes;
  }

  #write(type: MessageType<object>, message: object): number {
    const writer = this.#writer;
    const mark = writer.length;
    type.encodeTo(writer, message);
    const length = writer.length - mark;
    if (length > MESSAGE_BYTES_MAX) throw answerTooLarge(length, MESSAGE_BYTES_MAX);
    writer.uint32(length);
    writer.byte(0);
    return length;
  }
}

/** More events than this are encoded in slices: one revision can have a million. */
const EVENTS_UNSLICED_MAX = 2000;

/** True if a stream's message needs `sendPieces`. */
export function needsPieces(message: object): boolean {
  return "events" in message && ((message as WatchResponse).events.length > EVENTS_UNSLICED_MAX || isLargeWatchResponse(message));
}

function isLargeWatchResponse(message: object): message is WatchResponse {
  const response = message as WatchResponse;
  return "events" in message && response.events.length <= EVENTS_UNSLICED_MAX && hasLargeEvents(response);
}

async function sendAll(call: GrpcCall, pieces: readonly Uint8Array[], writable: () => Promise<void>, running: RunningCall): Promise<void> {
  for (let at = 0; at < pieces.length && !running.over;) {
    const from = at;
    for (let some = 0; at < pieces.length && some < BATCH_BYTES; at += 1) some += (pieces[at] as Uint8Array).length;
    if (!call.sendPieces(pieces.slice(from, at))) await writable();
  }
}

function lengthOf(pieces: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const piece of pieces) bytes += piece.length;
  return bytes;
}

/** The tag and the length of the only field of a RangeStreamResponse. */
function chunkHead(length: number): Uint8Array {
  const head = new Writer(16);
  head.varint32(length);
  head.varint32(TAG_RANGE_RESPONSE);
  return head.copy();
}

/**
 * Prepends the gRPC prefix to a message's pieces, and returns the length without it. `moreBytes`
 * follow later. @throws answer-too-large
 */
function prefixed(pieces: Uint8Array[], moreBytes = 0): number {
  const bytes = lengthOf(pieces) + moreBytes;
  if (bytes > MESSAGE_BYTES_MAX) throw answerTooLarge(bytes, MESSAGE_BYTES_MAX);
  const prefix = new Uint8Array(PREFIX_BYTES);
  new DataView(prefix.buffer).setUint32(1, bytes);
  pieces.unshift(prefix);
  return bytes;
}
