/**
 * gRPC message framing. Each message follows a five-byte prefix: a compression flag and the length.
 */
import type { Failure } from "./failure.ts";

/** Encodes and decodes one message type. The message types in `src/api` implement this. */
export interface Codec<T> {
  readonly typeName: string;
  encode(message: T): Uint8Array;
  decode(bytes: Uint8Array): T;
}

const PREFIX_BYTES = 5;
const NO_CHUNKS: Uint8Array[] = [];

export function frameOf<T>(codec: Codec<T>, message: T): Uint8Array {
  const body = codec.encode(message);
  const frame = new Uint8Array(PREFIX_BYTES + body.length);
  new DataView(frame.buffer).setUint32(1, body.length);
  frame.set(body, PREFIX_BYTES);
  return frame;
}

/** Reassembles messages from arbitrarily split chunks. */
export class MessageReader<T> {
  readonly #codec: Codec<T>;
  readonly #bytesMax: number;
  #chunks: Uint8Array[] = NO_CHUNKS;
  #held = 0;
  /** The size of the next message including its prefix; 0 if not yet known. */
  #wanted = 0;

  constructor(codec: Codec<T>, bytesMax: number) {
    this.#codec = codec;
    this.#bytesMax = bytesMax;
  }

  /** Whether a partial message is buffered. */
  get unfinished(): boolean {
    return this.#held > 0;
  }

  /**
   * Appends the messages that `chunk` completes to `into`. Returns a failure for invalid input,
   * after which the reader is unusable.
   */
  push(chunk: Uint8Array, into: T[]): Failure | undefined {
    if (this.#held === 0) this.#chunks = [chunk];
    else this.#chunks.push(chunk);
    this.#held += chunk.length;
    while (this.#held >= PREFIX_BYTES) {
      if (this.#wanted === 0) {
        const prefix = this.#prefix();
        if (prefix[0] !== 0) return { kind: "compressed" };
        const bytes = new DataView(prefix.buffer, prefix.byteOffset).getUint32(1);
        if (bytes > this.#bytesMax) return { kind: "too-large", bytes, bytesMax: this.#bytesMax };
        this.#wanted = PREFIX_BYTES + bytes;
      }
      if (this.#held < this.#wanted) return undefined;
      const all = this.#joined();
      const body = all.subarray(PREFIX_BYTES, this.#wanted);
      const rest = all.subarray(this.#wanted);
      this.#wanted = 0;
      this.#held = rest.length;
      this.#chunks = rest.length === 0 ? NO_CHUNKS : [rest];
      try {
        into.push(this.#codec.decode(body));
      } catch (cause) {
        return { kind: "undecodable", typeName: this.#codec.typeName, cause };
      }
    }
    return undefined;
  }

  #prefix(): Uint8Array {
    const first = this.#chunks[0] as Uint8Array;
    return first.length < PREFIX_BYTES ? this.#joined() : first;
  }

  #joined(): Uint8Array {
    if (this.#chunks.length > 1) {
      const all = new Uint8Array(this.#held);
      let at = 0;
      for (const chunk of this.#chunks) {
        all.set(chunk, at);
        at += chunk.length;
      }
      this.#chunks = [all];
    }
    return this.#chunks[0] as Uint8Array;
  }
}
