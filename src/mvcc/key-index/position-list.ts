import type { KeyString } from "../../base/bytes/bytes.ts";
import { QUAD } from "./key-index.ts";

/** Entries per chunk (a power of two). */
const CHUNK_BITS = 12;
const CHUNK_MASK = (1 << CHUNK_BITS) - 1;
/** An entry's numbers, and the header of its key. */
const ENTRY_BYTES = 80;

interface Chunk {
  readonly keys: KeyString[];
  /** A quad per key: main, sub, create revision, version. */
  readonly quads: number[];
  readonly places: number[];
}

function newChunk(): Chunk {
  return { keys: [], quads: [], places: [] };
}

/**
 * Positions collected by a walk, in key order. In chunks, because a list of a million that grows by
 * copying itself holds the event loop for 50 ms.
 */
export class PositionList {
  #last: Chunk = newChunk();
  readonly #chunks: Chunk[] = [this.#last];
  #length = 0;
  #keyBytes = 0;

  get length(): number {
    return this.#length;
  }

  /** The memory that the list takes. */
  get bytes(): number {
    return this.#length * ENTRY_BYTES + this.#keyBytes;
  }

  /** `create` has the sign that the index stores. `place` is the place in the range cache, or 0. */
  push(key: KeyString, main: number, sub: number, create: number, version: number, place = 0): void {
    if ((this.#length & CHUNK_MASK) === 0 && this.#length > 0) {
      this.#last = newChunk();
      this.#chunks.push(this.#last);
    }
    this.#last.keys.push(key);
    this.#last.quads.push(main, sub, create, version);
    this.#last.places.push(place);
    this.#length += 1;
    this.#keyBytes += key.length;
  }

  pushFrom(other: PositionList, i: number): void {
    this.push(other.keyAt(i), other.mainAt(i), other.subAt(i), other.#number(i, 2), other.versionAt(i), other.placeAt(i));
  }

  keyAt(i: number): KeyString {
    return (this.#chunks[i >>> CHUNK_BITS] as Chunk).keys[i & CHUNK_MASK] as KeyString;
  }

  placeAt(i: number): number {
    return (this.#chunks[i >>> CHUNK_BITS] as Chunk).places[i & CHUNK_MASK] as number;
  }

  mainAt(i: number): number {
    return this.#number(i, 0);
  }

  subAt(i: number): number {
    return this.#number(i, 1);
  }

  createAt(i: number): number {
    return Math.abs(this.#number(i, 2));
  }

  mayHaveLeaseAt(i: number): boolean {
    return this.#number(i, 2) < 0;
  }

  versionAt(i: number): number {
    return this.#number(i, 3);
  }

  /** Appends all positions to two lists, and their places to a third. */
  appendTo(mains: number[], subs: number[], places?: number[]): void {
    for (let i = 0; i < this.#length; i += 1) {
      mains.push(this.mainAt(i));
      subs.push(this.subAt(i));
      places?.push(this.placeAt(i));
    }
  }

  #number(i: number, column: number): number {
    return (this.#chunks[i >>> CHUNK_BITS] as Chunk).quads[(i & CHUNK_MASK) * QUAD + column] as number;
  }
}
