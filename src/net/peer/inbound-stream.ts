import { RpcError } from "../../api/rpc-errors.ts";
import { LightAbort } from "../../base/async/light-abort.ts";
import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { Timer } from "../../base/clock.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import type { Message } from "../../raft/index.ts";
import { PeerFrameError, PeerTransportClosedError } from "./errors.ts";
import { FRAME_HEADER_BYTES, FrameKind, NUMBER_BYTES, numberContent, numberFrame, sealFrame, smallFrame } from "./frame.ts";
import type { FramedSocket } from "./framed-socket.ts";
import { STAMP_BYTES_MAX } from "./handshake.ts";
import { decodeMessages, decodeRequest, encodeError } from "./message-codec.ts";
import type { PeerHandlers } from "./transport.ts";
import { REQUESTS_MAX, type TransportContext } from "./transport-context.ts";

/** The connection is closed if the peer leaves more response bytes than this unread. */
const ANSWER_BACKLOG_BYTES_MAX = 64 * 1024 * 1024;

/** The accepting end of a peer's connection: its raft messages and requests come in here. */
export class InboundStream {
  readonly from: MemberId;
  /** The peer understands {@link requestDialBack}. */
  readonly dialsBack: boolean;
  readonly #closed = new AbortController();
  readonly #context: TransportContext;
  readonly #handlers: PeerHandlers;
  readonly #connection: FramedSocket;
  readonly #requests = new Map<number, LightAbort>();
  readonly #running: Set<Promise<void>>;
  #tickTimer: Timer | undefined;
  #lastTickMs: number;
  #stamp: string | undefined;

  /** `running` collects the requests' handlers, so that a closing transport can wait for them. */
  constructor(
    context: TransportContext,
    handlers: PeerHandlers,
    from: MemberId,
    connection: FramedSocket,
    running: Set<Promise<void>>,
    { stamp, dialsBack }: { readonly stamp: string | undefined; readonly dialsBack: boolean },
  ) {
    this.dialsBack = dialsBack;
    this.from = from;
    this.#stamp = stamp;
    this.#context = context;
    this.#handlers = handlers;
    this.#connection = connection;
    this.#running = running;
    this.#lastTickMs = context.clock.monotonicMs();
    this.#tickTimer = context.clock.timer(context.limits.keepaliveMs, () => this.#tick());
  }

  /** May throw: the connection then ends. */
  receive(kind: number, content: Uint8Array): void {
    const { observer } = this.#context;
    const bytes = FRAME_HEADER_BYTES + content.length;
    switch (kind) {
      case FrameKind.messages: {
        // Not inside the call: without an observer its arguments are not evaluated.
        const count = this.#messages(content);
        observer.received?.(this.from, bytes, count);
        return;
      }
      case FrameKind.ping:
        observer.received?.(this.from, bytes, 0);
        if (content.length !== 8) throw new PeerFrameError("ping of another size");
        this.#answer(smallFrame(FrameKind.pong, content));
        return;
      case FrameKind.request:
        observer.received?.(this.from, bytes, 0);
        this.#request(content);
        return;
      case FrameKind.cancel:
        this.#requests.get(numberContent(content, { counter: true }))?.abort(new RpcError("canceled"));
        return;
      case FrameKind.stamp:
        observer.received?.(this.from, bytes, 0);
        if (content.length > STAMP_BYTES_MAX) throw new PeerFrameError("stamp too long");
        this.#stamp = utf8Text(content);
        this.#handlers.onStamp?.(this.from, this.#stamp);
        return;
      case FrameKind.alive:
        return;
      default:
        throw new PeerFrameError(`unexpected kind ${kind}`);
    }
  }

  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  requestDialBack(token: string): void {
    this.#answer(smallFrame(FrameKind.dialBack, utf8Bytes(token)));
  }

  /** The connection is over. */
  ended(): void {
    this.#closed.abort();
    this.#tickTimer?.cancel();
    for (const request of this.#requests.values()) request.abort(new PeerTransportClosedError());
    this.#requests.clear();
  }

  destroy(reason: Error): void {
    this.#connection.destroy(reason);
  }

  /** All messages are decoded before the first one is handed out. Returns how many there were. */
  #messages(content: Uint8Array): number {
    const messages = decodeMessages(content);
    // The sender was removed meanwhile. It learns that when it redials.
    if (this.#handlers.isRemoved(this.from)) throw new Error("the sender was removed");
    const self = this.#context.identity.memberId;
    for (const message of messages) {
      // The peer's URL may now belong to a replaced member, or the message is forged
      // (test/failure-catalogue.md: BM10, I14).
      if (message.from !== this.from || message.to !== self) {
        this.#context.observer.receiveFailed?.(this.from);
        continue;
      }
      if (!this.#connection.open) break;
      this.#deliver(message);
    }
    return messages.length;
  }

  #deliver(message: Message): void {
    try {
      this.#handlers.onMessage(message, this.#stamp);
    } catch (error) {
      // Not the peer's fault. The owner stops if it has to; here only this connection ends.
      this.#context.logger.error(
        { "remote-peer-id": hexId(this.from), type: message.type, error: String(error) },
        "failed to process raft message",
      );
      throw error;
    }
  }

  #request(content: Uint8Array): void {
    const { sequence, kind, body } = decodeRequest(content);
    if (this.#requests.has(sequence)) throw new PeerFrameError("request sequence in use");
    if (kind === undefined) {
      this.#fail(sequence, new RpcError("unknown-method"));
      return;
    }
    if (body.length > this.#context.limits.requestBytesMax) {
      this.#fail(sequence, new RpcError("request-too-large"));
      return;
    }
    if (this.#requests.size >= REQUESTS_MAX) {
      this.#fail(sequence, new RpcError("too-many-requests"));
      return;
    }
    const request = new LightAbort();
    let answer: Uint8Array | Promise<Uint8Array>;
    try {
      answer = this.#handlers.onRequest(this.from, kind, body, request, this.#stamp);
    } catch (error) {
      this.#fail(sequence, error);
      return;
    }
    if (answer instanceof Uint8Array) this.#respond(sequence, answer);
    else this.#await(sequence, request, answer);
  }

  #await(sequence: number, request: LightAbort, answer: Promise<Uint8Array>): void {
    this.#requests.set(sequence, request);
    const task = answer
      .then(
        (body) => {
          if (!request.aborted) this.#respond(sequence, body);
        },
        (error: unknown) => {
          if (!request.aborted) this.#fail(sequence, error);
        },
      )
      .finally(() => {
        this.#requests.delete(sequence);
        this.#running.delete(task);
      });
    this.#running.add(task);
  }

  #respond(sequence: number, body: Uint8Array): void {
    const fits = FRAME_HEADER_BYTES + NUMBER_BYTES + body.length <= this.#context.limits.frameBytesMax;
    if (fits) this.#answer(numberFrame(FrameKind.response, sequence, body));
    else this.#fail(sequence, new RpcError("request-too-large"));
  }

  #fail(sequence: number, error: unknown): void {
    this.#context.logger.debug({ "remote-peer-id": hexId(this.from), error: String(error) }, "request of remote peer failed");
    this.#answer(sealFrame(encodeError(sequence, error, FRAME_HEADER_BYTES), FrameKind.failure));
  }

  #answer(frame: Uint8Array): void {
    if (this.#connection.bufferedBytes > ANSWER_BACKLOG_BYTES_MAX) {
      this.#connection.destroy(new Error("the peer is not reading its responses"));
      return;
    }
    this.#connection.write(frame);
    this.#context.observer.sent?.(this.from, frame.length, 0);
  }

  #tick(): void {
    const { clock, limits } = this.#context;
    const now = clock.monotonicMs();
    const stalled = now - this.#lastTickMs > 2 * limits.keepaliveMs;
    this.#lastTickMs = now;
    if (!stalled && now - this.#connection.lastReceivedMs > limits.readDeadlineMs) {
      this.#connection.destroy(new Error(`nothing received for ${limits.readDeadlineMs} ms`));
      return;
    }
    this.#connection.write(numberFrame(FrameKind.alive, 0));
    this.#tickTimer = clock.timer(limits.keepaliveMs, () => this.#tick());
  }
}
