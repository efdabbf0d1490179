/** Buffers a complete request body. */
import type { IncomingMessage } from "node:http";
import { messageTooLarge } from "../../api/index.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { Connection } from "./connections.ts";
import type { GatewayLimits } from "./gateway-limits.ts";

/**
 * How much of a rejected call's body is read and discarded, so that clients that read only after
 * writing see the response.
 */
const DISCARD_BYTES_MAX = 64 * 1024 * 1024;
const NOTHING = new Uint8Array(0);

/**
 * Reads the whole body of one request, up to a limit. It is minimal because there is one per call.
 */
export class BodyReader {
  readonly #req: IncomingMessage;
  readonly #connection: Connection;
  readonly #limits: GatewayLimits;
  readonly #done: (body: Uint8Array | undefined, rejection: EtcdError | undefined) => void;
  #first: Buffer | undefined;
  #more: Buffer[] | undefined;
  #bytes = 0;
  #over = false;

  /**
   * `done` receives the body, or an error if it is too long or the memory limit is reached. It is
   * not called if the client disconnects.
   */
  constructor(
    connection: Connection,
    req: IncomingMessage,
    limits: GatewayLimits,
    done: (body: Uint8Array | undefined, rejection: EtcdError | undefined) => void,
  ) {
    this.#req = req;
    this.#connection = connection;
    this.#limits = limits;
    this.#done = done;
    const announced = Number(req.headers["content-length"] ?? 0);
    connection.readingBody(true);
    req.on("data", (chunk: Buffer) => this.#data(chunk));
    req.on("end", () => this.#end());
    if (announced > limits.jsonBytes) this.#reject(messageTooLarge(announced, limits.messageBytes));
  }

  #data(chunk: Buffer): void {
    this.#bytes += chunk.byteLength;
    if (this.#over) {
      if (this.#bytes > this.#limits.jsonBytes + DISCARD_BYTES_MAX) this.#connection.socket.destroy();
    } else if (this.#bytes > this.#limits.jsonBytes) {
      this.#reject(messageTooLarge(this.#bytes, this.#limits.messageBytes));
    } else if (this.#first === undefined) {
      this.#first = chunk;
    } else {
      this.#more ??= [this.#first];
      this.#more.push(chunk);
      // Nearly all bodies are a single chunk, which is no more than the socket buffers anyway.
      if (!this.#connection.hold(this.#bytes)) this.#reject(tooManyBytesHeld());
    }
  }

  #end(): void {
    if (this.#over) return;
    this.#connection.readingBody(false);
    this.#done(this.#more === undefined ? (this.#first ?? NOTHING) : Buffer.concat(this.#more, this.#bytes), undefined);
  }

  #reject(rejection: EtcdError): void {
    this.#over = true;
    this.#first = undefined;
    this.#more = undefined;
    this.#connection.hold(0);
    this.#done(undefined, rejection);
    // Discard the rest. The connection's body timeouts still apply.
    this.#req.resume();
  }
}

/** The error for when the buffered bodies of all connections exceed the limit. */
export function tooManyBytesHeld(): EtcdError {
  return new EtcdError("too-many-requests", GrpcCode.ResourceExhausted, "etcdserver: too many requests");
}
