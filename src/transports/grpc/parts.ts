/** The dependencies and response encoding shared by all calls of one gRPC server. */
import { answerTooLarge, type EncodedRange, encodePieces, type MessageType, Writer } from "../../api/index.ts";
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
    const { pieces } = await encodePieces(type, message, () => this.scheduler.pause(running));
    return this.#sendAll(call, pieces, writable, running);
  }

  /**
   * Like `sendPieces`, for a pre-encoded message. It must not be released until it has been sent.
   */
  sendEncoded(call: GrpcCall, { lentPieces }: EncodedRange, writable: () => Promise<void>, running: RunningCall): Promise<number> {
    return this.#sendAll(call, lentPieces, writable, running);
  }

  async #sendAll(call: GrpcCall, pieces: Uint8Array[], writable: () => Promise<void>, running: RunningCall): Promise<number> {
    const bytes = prefixed(pieces);
    for (let at = 0; at < pieces.length && !running.over; ) {
      const from = at;
      for (let some = 0; at < pieces.length && some < BATCH_BYTES; at += 1) some += (pieces[at] as Uint8Array).length;
      if (!call.sendPieces(pieces.slice(from, at))) await writable();
    }
    return bytes;
  }

  /**
   * Sends a complete pre-encoded response and returns the message length. Returns undefined if it
   * is so large that it needs `sendEncoded`.
   * @throws TransportError when the message is too large.
   */
  respondEncoded(call: GrpcCall, { lentPieces: pieces }: EncodedRange): number | undefined {
    const bytes = prefixed(pieces);
    if (bytes > UNCUT_BYTES_MAX) return undefined;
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

/**
 * Prepends the gRPC prefix to a message's pieces, and returns the length without it. @throws
 * answer-too-large
 */
function prefixed(pieces: Uint8Array[]): number {
  let bytes = 0;
  for (const piece of pieces) bytes += piece.length;
  if (bytes > MESSAGE_BYTES_MAX) throw answerTooLarge(bytes, MESSAGE_BYTES_MAX);
  const prefix = new Uint8Array(PREFIX_BYTES);
  new DataView(prefix.buffer).setUint32(1, bytes);
  pieces.unshift(prefix);
  return bytes;
}
