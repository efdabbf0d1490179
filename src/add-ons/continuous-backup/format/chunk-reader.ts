import { concatBytes } from "../../../base/bytes/bytes.ts";

/** Reads exact lengths from a stream of chunks. */
export class ChunkReader {
  readonly #source: AsyncIterator<Uint8Array>;
  #left: Uint8Array | undefined;

  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.#source = chunks[Symbol.asyncIterator]();
  }

  /** Returns fewer bytes only at the end of the stream. */
  async read(length: number): Promise<Uint8Array> {
    const pieces: Uint8Array[] = [];
    for (let missing = length; missing > 0;) {
      const chunk = await this.#next();
      if (chunk === undefined) break;
      if (chunk.length > missing) this.#left = chunk.subarray(missing);
      pieces.push(chunk.subarray(0, missing));
      missing -= chunk.length;
    }
    return pieces.length === 1 ? (pieces[0] as Uint8Array) : concatBytes(pieces);
  }

  /** The remaining chunks. Ending the iteration early leaves the stream open. */
  async *rest(): AsyncGenerator<Uint8Array, void, undefined> {
    for (let chunk = await this.#next(); chunk !== undefined; chunk = await this.#next()) yield chunk;
  }

  async #next(): Promise<Uint8Array | undefined> {
    const left = this.#left;
    this.#left = undefined;
    return left ?? (await this.#source.next()).value;
  }
}
