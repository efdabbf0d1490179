/**
 * Frames on a connection between members (src/net/peer/protocol.md, "Peer frames"):
 *
 *     body length (4 bytes) | CRC-32 of the body (4 bytes) | body: kind (1 byte), content
 *
 * Numbers are big-endian. The checksum detects faulty networks, proxies and memory. Only TLS
 * protects against tampering.
 */

import { assert } from "../../base/assert.ts";
import { readUint32, writeUint32 } from "../../base/bytes/big-endian.ts";
import { ByteArena } from "../../base/bytes/byte-arena.ts";
import { allocateBytes, crc32, crc32In, EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import { PeerFrameError } from "./errors.ts";

/** Bytes in front of a frame's content: length, checksum, kind. */
export const FRAME_HEADER_BYTES = 9;
const PREFIX_BYTES = 8;
/** First allocation for a frame that arrives in parts: most fit, chunks of snapshots included. */
const PARTIAL_BYTES_MIN = 272 * 1024;

/** Kinds of frames; never reuse a number. */
export const FrameKind = {
  /** Dialler to acceptor: an array of raft message records. */
  messages: 1,
  /** Dialler to acceptor: 8 bytes of the dialler's clock, which come back in `pong`. */
  ping: 2,
  pong: 3,
  /** Either direction: a keep-alive. */
  alive: 4,
  /** Dialler to acceptor: a request record. */
  request: 5,
  /** Acceptor to dialler: 8 bytes of sequence, then the response. */
  response: 6,
  /** Acceptor to dialler: an error record. */
  failure: 7,
  /** Dialler to acceptor: the 8-byte sequence of a cancelled request. */
  cancel: 8,
  /**
   * Dialler to acceptor: the history stamp for all that follows. Only to an acceptor that named its
   * instance.
   */
  stamp: 9,
  /** From the acceptor, which cannot reach the dialler: a token for one more connection. */
  dialBack: 10,
  /** Receiver to sender: 8 bytes: send from this offset on. */
  snapshotFrom: 17,
  /** Sender to receiver: bytes of the snapshot. */
  snapshotChunk: 18,
  /** Sender to receiver: 8 bytes: the snapshot's size. */
  snapshotEnd: 19,
  /** Receiver to sender: stored and handed to raft. */
  snapshotDone: 20,
  /** Sender to receiver: a snapshot offer record, whose size is an estimate. */
  snapshotOffer: 21,
  /** Sender to receiver: 4 bytes of length, then so many bytes compressed. */
  snapshotCompressedChunk: 22,
} as const;

/** Largest body that a connection takes unless configured otherwise. */
export const FRAME_BYTES_MAX = 64 * 1024 * 1024;

/**
 * Completes a frame in place: `frame` has {@link FRAME_HEADER_BYTES} free bytes in front of its
 * content. Returns it, ready to be written.
 */
export function sealFrame(frame: Uint8Array, kind: number): Uint8Array {
  assert(frame.length >= FRAME_HEADER_BYTES, "frame has no space for its header");
  frame[8] = kind;
  writeUint32(frame, 0, frame.length - PREFIX_BYTES);
  writeUint32(frame, 4, crc32In(frame, PREFIX_BYTES, frame.length));
  return frame;
}

/** A frame with a copy of `content`. */
export function smallFrame(kind: number, content: Uint8Array): Uint8Array {
  const frame = allocateBytes(FRAME_HEADER_BYTES + content.length);
  frame.set(content, FRAME_HEADER_BYTES);
  return sealFrame(frame, kind);
}

/** The header for a frame whose content is written separately, without copying. */
export function frameHeader(kind: number, content: Uint8Array): Uint8Array {
  const header = allocateBytes(FRAME_HEADER_BYTES);
  header[8] = kind;
  const view = new DataView(header.buffer, header.byteOffset, PREFIX_BYTES);
  view.setUint32(0, 1 + content.length);
  view.setUint32(4, crc32(content, crc32(header.subarray(PREFIX_BYTES))));
  return header;
}

export const NUMBER_BYTES = 8;
const numberBytes = new Uint8Array(NUMBER_BYTES);
const numberView = new DataView(numberBytes.buffer);
const numberFrames = new ByteArena();
/** The slabs are small, because one entry of the log keeps its slab alive. */
const receivedFrames = new ByteArena(16_384);

/**
 * A frame with a counter or time, followed by a copy of `rest`. The number is an 8-byte big-endian
 * double, exact for every integer below 2^53.
 */
export function numberFrame(kind: number, value: number, rest: Uint8Array = EMPTY_BYTES): Uint8Array {
  const frame = numberFrames.take(FRAME_HEADER_BYTES + NUMBER_BYTES + rest.length);
  numberView.setFloat64(0, value);
  frame.set(numberBytes, FRAME_HEADER_BYTES);
  frame.set(rest, FRAME_HEADER_BYTES + NUMBER_BYTES);
  return sealFrame(frame, kind);
}

/** Counterpart of {@link numberFrame}; `counter` also demands a non-negative safe integer. */
export function numberContent(content: Uint8Array, options: { counter: boolean }): number {
  if (content.length < NUMBER_BYTES) throw new PeerFrameError("number cut short");
  for (let i = 0; i < NUMBER_BYTES; i += 1) numberBytes[i] = content[i] as number;
  const value = numberView.getFloat64(0);
  if (options.counter && !(Number.isSafeInteger(value) && value >= 0)) throw new PeerFrameError("counter out of range");
  return value;
}

/**
 * Receives each frame. `content` is a view of memory which is never reused, so it may be kept.
 * False ends the decoding for good.
 */
export type FrameHandler = (kind: number, content: Uint8Array) => boolean;

/**
 * Cuts a byte stream into frames. Holds at most one incomplete frame, and of a long one only a few
 * times the bytes that have arrived, so a length without a body costs little. `push` throws
 * {@link PeerFrameError} for anything that is no frame; the decoder is then unusable.
 */
export class FrameDecoder {
  readonly #bytesMax: number;
  readonly #onFrame: FrameHandler;
  /**
   * The incomplete frame: `#held` bytes of it, `#wanted` to the next decision (the prefix, then all
   * of it).
   */
  #partial: Uint8Array | undefined;
  #held = 0;
  #wanted = PREFIX_BYTES;
  #ended = false;

  constructor(bytesMax: number, onFrame: FrameHandler) {
    this.#bytesMax = bytesMax;
    this.#onFrame = onFrame;
  }

  /** The caller may reuse the chunk afterwards. */
  push(chunk: Uint8Array): void {
    let at = 0;
    const end = chunk.length;
    while (at < end && !this.#ended) {
      if (this.#held === 0) {
        // The usual case: the whole frame is in this chunk.
        const rest = end - at;
        if (rest >= PREFIX_BYTES) {
          const size = PREFIX_BYTES + this.#bodyLength(chunk, at);
          if (rest >= size) {
            this.#emit(receivedFrames.copy(chunk.subarray(at, at + size)));
            at += size;
            continue;
          }
          this.#wanted = size;
        } else {
          this.#wanted = PREFIX_BYTES;
        }
      }
      const taken = Math.min(this.#wanted - this.#held, end - at);
      const partial = this.#room(taken);
      partial.set(chunk.subarray(at, at + taken), this.#held);
      this.#held += taken;
      at += taken;
      if (this.#held < this.#wanted) return;
      if (this.#wanted === PREFIX_BYTES) {
        this.#wanted = PREFIX_BYTES + this.#bodyLength(partial, 0);
        continue;
      }
      this.#partial = undefined;
      this.#held = 0;
      this.#emit(partial.subarray(0, this.#wanted));
    }
  }

  #bodyLength(bytes: Uint8Array, at: number): number {
    const length = readUint32(bytes, at);
    if (length === 0) throw new PeerFrameError("empty frame");
    if (length > this.#bytesMax) throw new PeerFrameError(`frame of ${length} bytes, the limit is ${this.#bytesMax}`);
    return length;
  }

  #room(more: number): Uint8Array {
    const needed = this.#held + more;
    const partial = this.#partial;
    if (partial !== undefined && partial.length >= needed) return partial;
    const grown = allocateBytes(Math.min(this.#wanted, Math.max(needed, this.#held * 4, PARTIAL_BYTES_MIN)));
    if (partial !== undefined) grown.set(partial.subarray(0, this.#held));
    this.#partial = grown;
    return grown;
  }

  #emit(frame: Uint8Array): void {
    if (crc32In(frame, PREFIX_BYTES, frame.length) !== readUint32(frame, 4)) {
      this.#ended = true;
      throw new PeerFrameError("checksum mismatch");
    }
    if (!this.#onFrame(frame[8] as number, frame.subarray(FRAME_HEADER_BYTES))) this.#ended = true;
  }
}
