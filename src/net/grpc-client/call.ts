/** One gRPC call on one HTTP/2 stream: its messages in both directions and its final status. */

import { type ClientHttp2Stream, constants, type IncomingHttpHeaders } from "node:http2";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { utf8Text } from "../../base/bytes/bytes.ts";
import type { Failure } from "./failure.ts";
import { type Codec, MessageReader } from "./framing.ts";

/** The number of unread messages at which the stream is paused, for backpressure. */
const WAITING_MAX = 256;

export interface CallParts<Response> {
  readonly response: Codec<Response>;
  readonly messageBytesMax: number;
  readonly signal: AbortSignal | undefined;
  /** Converts the failure that ends the call into the error that the reader gets. Called once. */
  readonly failed: (failure: Failure) => Error;
}

export class GrpcCall<Response> {
  readonly #stream: ClientHttp2Stream;
  /** Kept here because the stream clears its own reference when it ends. */
  readonly #session: ClientHttp2Stream["session"];
  readonly #signal: AbortSignal | undefined;
  readonly #failed: (failure: Failure) => Error;
  readonly #reader: MessageReader<Response>;
  #waiting: Response[] = [];
  #head: IncomingHttpHeaders | undefined;
  #tail: IncomingHttpHeaders | undefined;
  #error: Error | undefined;
  #broken: Error | undefined;
  #ended = false;
  /** False if the response is not gRPC, such as a proxy's error page. Its body is then ignored. */
  #isGrpc = false;
  /**
   * Data received before the headers. Node emits both in one event-loop iteration, but sometimes
   * the headers second.
   */
  #early: Uint8Array[] = [];
  #wake: (() => void) | undefined;

  constructor(stream: ClientHttp2Stream, { response, messageBytesMax, signal, failed }: CallParts<Response>) {
    this.#stream = stream;
    this.#session = stream.session;
    this.#signal = signal;
    this.#failed = failed;
    this.#reader = new MessageReader(response, messageBytesMax);
    stream.on("response", (headers) => {
      this.#head = headers;
      this.#isGrpc = headers[":status"] === 200;
      const early = this.#early;
      this.#early = [];
      for (const chunk of early) this.#onData(chunk);
    });
    stream.on("trailers", (headers) => {
      this.#tail = headers;
    });
    stream.on("data", (chunk: Buffer) => this.#onData(chunk));
    stream.on("error", (error: Error) => {
      this.#broken = error;
    });
    stream.on("close", () => this.#onClose());
    addAbortListener(signal, this.#onAbort);
    if (signal?.aborted === true) this.#onAbort();
  }

  write(frame: Uint8Array): void {
    if (!this.#stream.writable) return; // The call has ended. The reader gets the reason.
    this.#stream.write(frame);
  }

  /** Sends the last frame, if any, and half-closes the stream. */
  end(frame?: Uint8Array): void {
    if (!this.#stream.writable) return;
    this.#stream.end(frame);
  }

  /**
   * Returns all received messages, waiting for at least one. Resolves to undefined if the call
   * ended with status OK, and rejects if it failed.
   */
  async next(): Promise<readonly Response[] | undefined> {
    for (;;) {
      if (this.#waiting.length > 0) {
        const messages = this.#waiting;
        this.#waiting = [];
        if (this.#stream.isPaused()) this.#stream.resume();
        return messages;
      }
      if (this.#error !== undefined) throw this.#error;
      if (this.#ended) return undefined;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  /** Returns the single response of a unary call, once the trailing status confirms success. */
  async only(): Promise<Response> {
    let response: Response | undefined;
    for (;;) {
      const messages = await this.next();
      if (messages === undefined) break;
      response = messages[0];
    }
    if (response === undefined) throw this.#failed({ kind: "unanswered" });
    return response;
  }

  /** Yields the messages one at a time. Stopping the iteration cancels the call. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Response, void, undefined> {
    try {
      for (;;) {
        const messages = await this.next();
        if (messages === undefined) return;
        yield* messages;
      }
    } finally {
      this.cancel();
    }
  }

  /** Cancels the call in any state. Idempotent. */
  cancel(): void {
    this.#stop({ kind: "canceled", signal: undefined });
  }

  readonly #onAbort = (): void => {
    this.#waiting = [];
    this.#stop({ kind: "canceled", signal: this.#signal });
  };

  #stop(failure: Failure): void {
    if (this.#ended) return;
    this.#error ??= this.#failed(failure);
    if (!this.#stream.closed) this.#stream.close(constants.NGHTTP2_CANCEL);
    this.#wakeUp();
  }

  #onData(chunk: Uint8Array): void {
    if (this.#head === undefined) {
      this.#early.push(chunk);
      return;
    }
    if (this.#error !== undefined || !this.#isGrpc) return;
    const failure = this.#reader.push(chunk, this.#waiting);
    if (failure !== undefined) this.#stop(failure);
    else if (this.#waiting.length >= WAITING_MAX) this.#stream.pause();
    this.#wakeUp();
  }

  #onClose(): void {
    this.#ended = true;
    removeAbortListener(this.#signal, this.#onAbort);
    const failure = this.#error === undefined ? this.#outcome() : undefined;
    if (failure !== undefined) this.#error = this.#failed(failure);
    this.#wakeUp();
  }

  #wakeUp(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }

  #outcome(): Failure | undefined {
    const [head, tail, cause] = [this.#head, this.#tail, this.#broken];
    const status = tail?.["grpc-status"] ?? head?.["grpc-status"];
    if (status !== undefined) {
      const code = Number(status);
      if (code === 0) return this.#reader.unfinished ? { kind: "cut-off" } : undefined;
      return { kind: "status", code, message: percentDecoded(String(tail?.["grpc-message"] ?? head?.["grpc-message"] ?? "")) };
    }
    const { rstCode } = this.#stream;
    if (rstCode === constants.NGHTTP2_REFUSED_STREAM) return { kind: "refused", cause };
    const httpStatus = Number(head?.[":status"] ?? 200);
    if (httpStatus !== 200) return { kind: "http-status", status: httpStatus };
    // When a connection closes, Node reports its streams as cancelled although the peer sent no
    // reset.
    if (this.#session?.destroyed === true) return { kind: "broken", cause };
    return { kind: "reset", code: rstCode, answered: head !== undefined, cause };
  }
}

/** Decodes `grpc-message`, which is percent-encoded UTF-8. Invalid escapes are kept as they are. */
function percentDecoded(text: string): string {
  if (!text.includes("%")) return text;
  const bytes: number[] = [];
  for (let at = 0; at < text.length; at += 1) {
    const hex = text.slice(at + 1, at + 3);
    if (text[at] === "%" && /^[0-9a-fA-F]{2}$/.test(hex)) {
      bytes.push(Number.parseInt(hex, 16));
      at += 2;
    } else bytes.push(text.charCodeAt(at) & 0xff);
  }
  return utf8Text(Uint8Array.from(bytes));
}
