/** Splits a request's bytes into gRPC messages: a flag, a four-byte length, and the message. */
import { messageTooLarge, rpcError, unknownPayloadFormat } from "../../api/index.ts";
import { type LentBuffer, transitBuffers, unpooled } from "../../base/bytes/buffer-pool.ts";
import { ByteArena } from "../../base/bytes/byte-arena.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import type { ReceiveBudget } from "./transport.ts";

export const PREFIX_BYTES = 5;
/**
 * The initial buffer for a message that arrives in pieces. A declared length alone must not cause a
 * larger allocation.
 */
const FIRST_BYTES = 16_384;
/**
 * Up to this size the buffer grows to eight times the bytes that have arrived, and then it doubles.
 * A message of 64 KB therefore gets its final buffer with its first frame.
 */
const FAST_GROWTH_BYTES_MAX = 128 * 1024;

const NOTHING = unpooled(EMPTY_BYTES);
/** The slabs are small, because a request that waits for hours keeps its slab alive. */
const keptMessages = new ByteArena(8192);

/** A copy of a received message, in memory that is never reused. */
export function keptCopy(message: Uint8Array): Uint8Array {
  return keptMessages.copy(message);
}

/** One per call. It is ready for the next message as soon as one is complete. */
export class MessageReader {
  readonly #limit: number;
  readonly #budget: ReceiveBudget;
  readonly #prefix = new Uint8Array(PREFIX_BYTES);
  #prefixFilled = 0;
  #length = 0;
  #filled = 0;
  #memory: LentBuffer = NOTHING;
  #inside = false;

  /** The flag of the message that {@link read} has completed. */
  flag = 0;
  complete = false;
  /** The completed message: a view of the input of {@link read}, or the bytes of `#assembled`. */
  #message: Uint8Array = EMPTY_BYTES;
  #assembled: LentBuffer | undefined;

  /** No message longer than `limit` bytes. */
  constructor(limit: number, budget: ReceiveBudget) {
    this.#limit = limit;
    this.#budget = budget;
  }

  /** Bytes that the current message still lacks; 0 before its length is known. */
  get missing(): number {
    return this.#inside ? this.#length - this.#filled : 0;
  }

  /** The reader's position, which determines what an end of stream means. */
  get position(): "between-messages" | "in-prefix" | "in-message" {
    if (this.#inside) return "in-message";
    return this.#prefixFilled > 0 ? "in-prefix" : "between-messages";
  }

  /**
   * Consumes bytes up to the end of a message or of the input, and returns the offset at which it
   * stopped. `complete` then says whether there is a message.
   * @throws TransportError for an unknown format, or as soon as the length shows that the message
   * is too large; `too-many-requests` when the memory for incomplete requests is exhausted
   */
  read(bytes: Uint8Array, from: number, to: number): number {
    this.complete = false;
    let at = from;
    if (!this.#inside) {
      while (this.#prefixFilled < PREFIX_BYTES) {
        if (at === to) return at;
        this.#prefix[this.#prefixFilled++] = bytes[at++] as number;
      }
      this.#open();
      if (to - at >= this.#length) {
        // All of it is here: no copy.
        this.#complete(bytes.subarray(at, at + this.#length), undefined);
        return at + this.#length;
      }
    }
    const take = Math.min(to - at, this.#length - this.#filled);
    this.#append(bytes, at, at + take);
    if (this.#filled === this.#length) {
      const memory = this.#memory;
      this.#budget.give(memory.bytes.length);
      this.#memory = NOTHING;
      this.#complete(memory.bytes, memory);
    }
    return at + take;
  }

  /** Hands over the completed message. Call it once, while the input of {@link read} is valid. */
  lendMessage(): LentBuffer {
    const message = this.#assembled ?? transitBuffers.copy(this.#message);
    this.#forgetMessage();
    return message;
  }

  /** Like `lendMessage`, in memory that is never reused. */
  takeMessage(): Uint8Array {
    const message = this.#assembled?.bytes ?? keptCopy(this.#message);
    this.#forgetMessage();
    return message;
  }

  #forgetMessage(): void {
    this.#message = EMPTY_BYTES;
    this.#assembled = undefined;
  }

  /** Nothing more will be read. */
  close(): void {
    this.#budget.give(this.#memory.bytes.length);
    this.#memory = NOTHING;
    this.#inside = false;
    this.#prefixFilled = 0;
  }

  #open(): void {
    const prefix = this.#prefix;
    const length = lengthIn(prefix, 0);
    this.flag = prefix[0] as number;
    if (length > this.#limit) throw messageTooLarge(length, this.#limit);
    if (this.flag > 1) throw unknownPayloadFormat(this.flag);
    this.#length = length;
    this.#filled = 0;
    this.#inside = true;
  }

  #append(bytes: Uint8Array, from: number, to: number): void {
    const need = this.#filled + to - from;
    const memory = this.#memory;
    if (need > memory.bytes.length) {
      const capacity = Math.min(this.#length, Math.max(need * 2, Math.min(need * 8, FAST_GROWTH_BYTES_MAX), FIRST_BYTES));
      if (!this.#budget.take(capacity - memory.bytes.length)) throw rpcError("too-many-requests");
      this.#memory = transitBuffers.take(capacity);
      this.#memory.bytes.set(memory.bytes.subarray(0, this.#filled));
      memory.release();
    }
    this.#memory.bytes.set(bytes.subarray(from, to), this.#filled);
    this.#filled = need;
  }

  #complete(message: Uint8Array, assembled: LentBuffer | undefined): void {
    this.#message = message;
    this.#assembled = assembled;
    this.complete = true;
    this.#inside = false;
    this.#prefixFilled = 0;
  }
}

/** The length in the prefix that begins at `from`. */
export function lengthIn(bytes: Uint8Array, from: number): number {
  return (
    (bytes[from + 1] as number) * 0x1000000 +
    (((bytes[from + 2] as number) << 16) | ((bytes[from + 3] as number) << 8) | (bytes[from + 4] as number))
  );
}

/** Copies a message into a new buffer, after its prefix. */
export function framed(message: Uint8Array, flag: number): Uint8Array {
  const frame = new Uint8Array(PREFIX_BYTES + message.byteLength);
  frame[0] = flag;
  new DataView(frame.buffer).setUint32(1, message.byteLength);
  frame.set(message, PREFIX_BYTES);
  return frame;
}
