/** Buffers a complete request body. */
import type { IncomingMessage } from "node:http";
import { abortError, messageTooLarge } from "../../api/index.ts";
import { type BytePool, type Carried, requestKind, SMALL_BYTES, tooManyBytes } from "../../base/async/byte-pool.ts";
import { LightAbort } from "../../base/async/light-abort.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { Connection } from "./connections.ts";
import type { GatewayLimits } from "./gateway-limits.ts";

/**
 * How much of a rejected call's body is read and discarded, so that clients that read only after
 * writing see the response.
 */
const DISCARD_BYTES_MAX = 64 * 1024 * 1024;
/** A body is in memory in chunks, joined, as text, and decoded. */
const BODY_COPIES = 4;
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
  /** Undefined once the body has requested its bytes. */
  #pool: BytePool | undefined;
  #held: Carried | undefined;

  /**
   * `done` receives the body, or an error if it is too long or the memory limit is reached. It is
   * not called if the client disconnects. A large body is not read before `pool` has space for it.
   */
  constructor(
    connection: Connection,
    req: IncomingMessage,
    limits: GatewayLimits,
    done: (body: Uint8Array | undefined, rejection: EtcdError | undefined) => void,
    pool?: BytePool,
  ) {
    this.#pool = pool;
    this.#req = req;
    this.#connection = connection;
    this.#limits = limits;
    this.#done = done;
    const announced = Number(req.headers["content-length"] ?? 0);
    connection.readingBody(true);
    req.on("data", (chunk: Buffer) => this.#data(chunk));
    req.on("end", () => this.#end());
    if (announced > limits.jsonBytes) this.#reject(messageTooLarge(announced, limits.messageBytes));
    else if (announced > SMALL_BYTES) this.#takeSpace(announced);
  }

  #takeSpace(bodyBytes: number): void {
    const pool = this.#pool;
    if (pool === undefined) return;
    this.#pool = undefined;
    const bytes = BODY_COPIES * bodyBytes;
    this.#held = pool.tryTake(requestKind(bytes), bytes, this.#connection.flow);
    if (this.#held !== undefined) {
      this.#connection.carry(this.#held);
      return;
    }
    const closed = new LightAbort();
    this.#req.pause().once("close", () => closed.abort(tooManyBytes()));
    this.#connection.readingBody(false);
    pool.take(requestKind(bytes), bytes, closed, abortError, this.#connection.flow).then(
      (hold) => {
        if (this.#over) return hold.release();
        this.#held = hold;
        this.#connection.carry(hold);
        this.#connection.readingBody(true);
        this.#req.resume();
      },
      (error: EtcdError) => {
        if (closed.aborted || this.#over) return;
        this.#connection.readingBody(true);
        this.#reject(error);
      },
    );
  }

  #data(chunk: Buffer): void {
    this.#bytes += chunk.byteLength;
    this.#held?.progressed();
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
      if (!this.#connection.hold(this.#bytes)) this.#reject(tooManyBytes());
      // A chunked body may grow to the limit.
      else if (this.#bytes > SMALL_BYTES) this.#takeSpace(this.#limits.jsonBytes);
    }
  }

  #end(): void {
    if (this.#over) return;
    this.#over = true;
    this.#held?.awaitClient(undefined);
    this.#connection.readingBody(false);
    this.#done(this.#more === undefined ? (this.#first ?? NOTHING) : Buffer.concat(this.#more, this.#bytes), undefined);
  }

  #reject(rejection: EtcdError): void {
    this.#over = true;
    this.#first = undefined;
    this.#more = undefined;
    this.#connection.hold(0);
    this.#connection.carry(undefined);
    this.#done(undefined, rejection);
    // Discard the rest. The connection's body timeouts still apply.
    this.#req.resume();
  }
}
