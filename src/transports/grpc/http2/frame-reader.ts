import { type LentBuffer, transitBuffers } from "../../../base/bytes/buffer-pool.ts";
import { ConnectionError, H2Code } from "./errors.ts";
import { FRAME_BYTES_MAX, FRAME_HEADER_BYTES, PREFACE } from "./frame.ts";

export interface FrameSink {
  /**
   * Receives a complete frame with its payload at `bytes[at, at + length)`, which is valid only
   * during the call. Returns false to pause.
   */
  frame(bytes: Uint8Array, at: number, length: number, type: number, flags: number, streamId: number): boolean;
}

/**
 * Splits a connection's bytes into frames. A frame within one chunk is not copied. A frame that
 * spans chunks is assembled in its own buffer.
 */
export class FrameReader {
  readonly #sink: FrameSink;
  #prefaceSeen = 0;
  readonly #head = new Uint8Array(FRAME_HEADER_BYTES);
  #headFilled = 0;
  #payload: LentBuffer | undefined;
  #payloadFilled = 0;

  constructor(sink: FrameSink) {
    this.#sink = sink;
  }

  /**
   * Returns the offset at which it stopped: the end of the chunk, or the end of the frame at which
   * the sink paused.
   */
  read(chunk: Uint8Array): number {
    const end = chunk.length;
    let at = this.#prefaceSeen < PREFACE.length ? this.#readPreface(chunk) : 0;
    let goesOn = true;
    if (this.#headFilled > 0) [at, goesOn] = this.#readSplit(chunk, at);
    while (goesOn && end - at >= FRAME_HEADER_BYTES) {
      const length = payloadLength(chunk, at);
      const payload = at + FRAME_HEADER_BYTES;
      if (end - payload < length) break;
      at = payload + length;
      goesOn = this.#sink.frame(
        chunk,
        payload,
        length,
        chunk[payload - 6] as number,
        chunk[payload - 5] as number,
        uint31(chunk, payload - 4),
      );
    }
    if (goesOn && at < end) [at] = this.#readSplit(chunk, at);
    return at;
  }

  #readPreface(chunk: Uint8Array): number {
    let at = 0;
    while (at < chunk.length && this.#prefaceSeen < PREFACE.length) {
      if (chunk[at] !== PREFACE[this.#prefaceSeen]) throw new ConnectionError(H2Code.PROTOCOL_ERROR, "no HTTP/2 preface");
      at += 1;
      this.#prefaceSeen += 1;
    }
    return at;
  }

  /**
   * Starts or continues a frame that spans chunks. Returns the next offset in the chunk, and
   * whether the sink wants more.
   */
  #readSplit(chunk: Uint8Array, from: number): [at: number, goesOn: boolean] {
    let at = from;
    if (this.#payload === undefined) {
      while (this.#headFilled < FRAME_HEADER_BYTES) {
        if (at === chunk.length) return [at, true];
        this.#head[this.#headFilled++] = chunk[at++] as number;
      }
      this.#payload = transitBuffers.take(payloadLength(this.#head, 0));
      this.#payloadFilled = 0;
    }
    const lent = this.#payload;
    const payload = lent.bytes;
    const take = Math.min(chunk.length - at, payload.length - this.#payloadFilled);
    payload.set(chunk.subarray(at, at + take), this.#payloadFilled);
    this.#payloadFilled += take;
    at += take;
    if (this.#payloadFilled < payload.length) return [at, true];
    this.#payload = undefined;
    this.#headFilled = 0;
    const head = this.#head;
    const goesOn = this.#sink.frame(payload, 0, payload.length, head[3] as number, head[4] as number, uint31(head, 5));
    lent.release();
    return [at, goesOn];
  }
}

function payloadLength(bytes: Uint8Array, at: number): number {
  const length = ((bytes[at] as number) << 16) | ((bytes[at + 1] as number) << 8) | (bytes[at + 2] as number);
  if (length > FRAME_BYTES_MAX) throw new ConnectionError(H2Code.FRAME_SIZE_ERROR, "frame too large");
  return length;
}

/** 31 bits: the highest is reserved and ignored. */
export function uint31(bytes: Uint8Array, at: number): number {
  return (
    (((bytes[at] as number) & 0x7f) << 24) |
    ((bytes[at + 1] as number) << 16) |
    ((bytes[at + 2] as number) << 8) |
    (bytes[at + 3] as number)
  );
}
