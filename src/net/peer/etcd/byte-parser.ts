import { concatBytes } from "../../../base/bytes/bytes.ts";

/** Yields the number of bytes that it needs next, and receives them. */
export type Parser = Generator<number, never, Uint8Array>;

/**
 * Feeds a parser from chunks of any size. The parser gets a view if its bytes arrived in one chunk.
 * That memory is never overwritten.
 */
export class ByteParser {
  readonly #parser: Parser;
  #wanted: number;
  #pieces: Uint8Array[] = [];
  #length = 0;
  /** Errors thrown by the parser propagate from `push`. */
  constructor(parser: Parser) {
    this.#parser = parser;
    this.#wanted = parser.next().value;
  }

  push(piece: Uint8Array): void {
    this.#pieces.push(piece);
    this.#length += piece.length;
    while (this.#length >= this.#wanted) this.#wanted = this.#parser.next(this.#take(this.#wanted)).value;
  }

  #take(count: number): Uint8Array {
    const first = this.#pieces[0];
    this.#length -= count;
    if (first !== undefined && first.length >= count) {
      if (first.length === count) this.#pieces.shift();
      else this.#pieces[0] = first.subarray(count);
      return first.subarray(0, count);
    }
    // Only what came in several pieces is copied, once.
    const all = concatBytes(this.#pieces);
    this.#pieces = all.length > count ? [all.subarray(count)] : [];
    return all.subarray(0, count);
  }
}

/** A length in 8 bytes, most significant first. @throws RangeError when it is above `max` */
export function readLength(bytes: Uint8Array, max: number): number {
  let value = 0;
  for (const byte of bytes) value = value * 256 + byte;
  if (value > max) throw new RangeError(`a length of ${value} where ${max} is the most`);
  return value;
}
