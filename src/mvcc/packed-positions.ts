/**
 * Keys with one position each, outside the JavaScript heap. A deletion of all keys must fit beside
 * the index, on every member and again after a restart. It takes 16 bytes per key, plus the key.
 */
import { bytesOfKey, type KeyString, keyStringIn } from "../base/bytes/bytes.ts";
import { undoubled } from "../base/collections/undoubled.ts";
import type { RevisionPosition } from "./revision.ts";

const CHUNK_KEYS = 512;
/** Bounds the keys that wait on the heap for their chunk to be packed. */
const CHUNK_KEY_BYTES = 256 * 1024;

interface Chunk {
  /** The number of keys in earlier chunks. */
  readonly first: number;
  keys: KeyString[] | Uint8Array;
  /** Key i is at [bounds[i], bounds[i + 1]) of the packed keys. */
  readonly bounds: Uint32Array;
  readonly mains: Float64Array;
  readonly subs: Uint32Array;
}

export class PackedPositions {
  length = 0;
  readonly #chunks: Chunk[] = [];
  /** The chunk of the last lookup. Callers read in order. */
  #cursor = 0;

  push(key: KeyString, main: number, sub: number): void {
    const last = this.#chunks.at(-1);
    const chunk = Array.isArray(last?.keys) ? last : this.#newChunk();
    const keys = chunk.keys as KeyString[];
    const at = keys.push(key) - 1;
    const end = (chunk.bounds[at] as number) + key.length;
    chunk.bounds[at + 1] = end;
    chunk.mains[at] = main;
    chunk.subs[at] = sub;
    this.length += 1;
    if (keys.length === CHUNK_KEYS || end >= CHUNK_KEY_BYTES) chunk.keys = bytesOfKey(keys.join("") as KeyString);
  }

  keyAt(i: number): KeyString {
    const { first, keys, bounds } = this.#chunkOf(i);
    const at = i - first;
    return Array.isArray(keys) ? (keys[at] as KeyString) : keyStringIn(keys, bounds[at] as number, bounds[at + 1] as number);
  }

  positionAt(i: number): RevisionPosition {
    const { first, mains, subs } = this.#chunkOf(i);
    return { main: undoubled(mains[i - first] as number), sub: subs[i - first] as number };
  }

  #chunkOf(i: number): Chunk {
    const chunks = this.#chunks;
    while ((chunks[this.#cursor] as Chunk).first > i) this.#cursor -= 1;
    while ((chunks[this.#cursor + 1]?.first ?? Number.POSITIVE_INFINITY) <= i) this.#cursor += 1;
    return chunks[this.#cursor] as Chunk;
  }

  #newChunk(): Chunk {
    const chunk: Chunk = {
      first: this.length,
      keys: [],
      bounds: new Uint32Array(CHUNK_KEYS + 1),
      mains: new Float64Array(CHUNK_KEYS),
      subs: new Uint32Array(CHUNK_KEYS),
    };
    this.#chunks.push(chunk);
    return chunk;
  }
}
