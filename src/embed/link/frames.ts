/**
 * The framing between two threads. Requests, responses and stream operations are consecutive frames
 * in shared memory. If the ring buffer is full, a frame is split and continued later. Both sides
 * use the machine's byte order.
 */
import type { RingWriter } from "../../base/bytes/byte-ring.ts";
import { EMPTY_BYTES, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";

/**
 * From the caller. `target` is the number of the method in the API's table, or that of the stream
 * which is meant.
 */
export const RequestKind = {
  unary: 0,
  cancel: 1,
  openStream: 2,
  openWatch: 3,
  next: 4,
  send: 5,
  close: 6,
  hold: 7,
  flow: 8,
  piece: 9,
} as const;
/** Added to a kind: a `cancel` may follow. */
export const CAN_BE_CANCELED = 16;
/** Added to a kind: the caller takes responses in pieces. */
export const TAKES_PIECES = 32;
/**
 * Frames from the member. A large or multi-message response is a series of `part`s and a `last`. A
 * pre-encoded range ends with `range` instead, whose `ms` field holds the number of key-values.
 * In a part of a watch response, that field holds `bytesAfter`. `congested` signals backpressure on
 * a watch. `lent`, `evicted` and the caller's `hold` belong to `linked-holds.ts`, and `user` and
 * the caller's `flow` to `linked-flows.ts`. The caller's `piece` belongs to `linked-ranges.ts`.
 */
export const ResponseKind = { last: 0, part: 1, over: 2, failed: 3, congested: 4, range: 5, lent: 6, evicted: 7, user: 8 } as const;

/**
 * `call` is a number chosen by the caller. `extra` carries rare data: a call's context or an error.
 * `ms` is a request's remaining time or a response's queueing time, or 0.
 */
export type OnFrame = (kind: number, call: number, target: number, body: Uint8Array, extra: string | undefined, ms: number) => void;

/** Kind, call, target, length of the extra, length of the body, milliseconds. */
const HEAD_WORDS = 6;
const HEAD_BYTES = 4 * HEAD_WORDS;
const QUEUE_BYTES = 65_536;
/** A queue that grew beyond this gives the memory back when it is empty. */
const QUEUE_KEPT_MAX = 1 << 20;

/**
 * Frames are 8-byte aligned, so that headers can be accessed as words and V8 does not copy shared
 * memory byte by byte.
 */
function padded(length: number): number {
  return length + (-length & 7);
}

/** Frames that wait for space in the ring buffer. */
export class FrameQueue {
  #bytes = new Uint8Array(QUEUE_BYTES);
  #words = new Int32Array(this.#bytes.buffer);
  #from = 0;
  #to = 0;

  get length(): number {
    return this.#to - this.#from;
  }

  add(kind: number, call: number, target: number, body: Uint8Array = EMPTY_BYTES, extra?: string, ms = 0): void {
    const more = extra === undefined ? EMPTY_BYTES : utf8Bytes(extra);
    const length = padded(HEAD_BYTES + more.length + body.length);
    if (this.#to + length > this.#bytes.length) this.#reserve(length);
    const words = this.#words;
    const word = this.#to >>> 2;
    words[word] = kind;
    words[word + 1] = call;
    words[word + 2] = target;
    words[word + 3] = more.length;
    words[word + 4] = body.length;
    words[word + 5] = ms;
    const at = this.#to + HEAD_BYTES;
    if (more.length > 0) this.#bytes.set(more, at);
    this.#bytes.set(body, at + more.length);
    this.#to += length;
  }

  /** Writes as much as fits into the ring. */
  drain(ring: RingWriter): void {
    this.#from += ring.write(this.#bytes.subarray(this.#from, this.#to));
    if (this.#from < this.#to) return;
    this.#from = 0;
    this.#to = 0;
    if (this.#bytes.length > QUEUE_KEPT_MAX) this.#reallocate(QUEUE_BYTES);
  }

  #reserve(need: number): void {
    const waiting = this.#bytes.subarray(this.#from, this.#to);
    // Twice what is needed, so that the same bytes are not moved again and again.
    if (2 * (waiting.length + need) > this.#bytes.length) this.#reallocate(2 * (waiting.length + need));
    this.#bytes.set(waiting);
    this.#from = 0;
    this.#to = waiting.length;
  }

  #reallocate(length: number): void {
    this.#bytes = new Uint8Array(padded(length));
    this.#words = new Int32Array(this.#bytes.buffer);
  }
}

/** Splits received bytes into frames. */
export class FrameReader {
  readonly #onFrame: OnFrame;
  /** The buffer of a split frame. It has only the header's size until the length is known. */
  #cut: Uint8Array<ArrayBuffer> | undefined;
  #cutHas = 0;

  constructor(onFrame: OnFrame) {
    this.#onFrame = onFrame;
  }

  /** `bytes` must span its whole buffer, which the frames then own. */
  read(bytes: Uint8Array<ArrayBuffer>): void {
    let at = this.#cut === undefined ? 0 : this.#goOn(this.#cut, bytes, 0);
    const memory = bytes.buffer;
    const words = new Int32Array(memory);
    while (bytes.length - at >= HEAD_BYTES) {
      const length = frameLength(words, at >>> 2);
      if (length > bytes.length - at) break;
      this.#deliver(memory, words, at);
      at += length;
    }
    if (at < bytes.length) this.#goOn(new Uint8Array(HEAD_BYTES), bytes, at);
  }

  /** Continues the split frame and returns the next offset. */
  #goOn(cut: Uint8Array<ArrayBuffer>, bytes: Uint8Array, from: number): number {
    const taken = Math.min(cut.length - this.#cutHas, bytes.length - from);
    cut.set(bytes.subarray(from, from + taken), this.#cutHas);
    this.#cutHas += taken;
    this.#cut = cut;
    if (this.#cutHas < cut.length) return from + taken;
    const words = new Int32Array(cut.buffer);
    const length = frameLength(words, 0);
    if (length > cut.length) {
      const whole = new Uint8Array(length);
      whole.set(cut);
      return this.#goOn(whole, bytes, from + taken);
    }
    this.#cut = undefined;
    this.#cutHas = 0;
    this.#deliver(cut.buffer, words, 0);
    return from + taken;
  }

  #deliver(memory: ArrayBuffer, words: Int32Array, at: number): void {
    const word = at >>> 2;
    const moreLength = words[word + 3] as number;
    const more = at + HEAD_BYTES;
    const body = more + moreLength;
    this.#onFrame(
      words[word] as number,
      words[word + 1] as number,
      words[word + 2] as number,
      new Uint8Array(memory, body, words[word + 4] as number),
      moreLength === 0 ? undefined : utf8Text(new Uint8Array(memory, more, moreLength)),
      words[word + 5] as number,
    );
  }
}

function frameLength(words: Int32Array, word: number): number {
  return padded(HEAD_BYTES + (words[word + 3] as number) + (words[word + 4] as number));
}
