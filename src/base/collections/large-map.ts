/**
 * A map for tens of millions of entries. A built-in Map copies all entries when it grows, which
 * blocks the event loop for 100 ms at a million entries, and is limited to 2^24. This one starts as
 * a single Map and splits into shards that grow independently. It stays fast with long keys.
 */
import { TextMap } from "./text-map.ts";

const SHARDS = 256;
const SPLIT_AT = 32_768;

export class LargeMap<Key, Value> {
  readonly #hash: (key: Key) => number;
  #maps: TextMap<Key, Value>[] = [new TextMap()];
  #size = 0;

  /** `hash` must be well distributed in its low eight bits. */
  constructor(hash: (key: Key) => number) {
    this.#hash = hash;
  }

  get size(): number {
    return this.#size;
  }

  get(key: Key): Value | undefined {
    return this.#mapOf(key).get(key);
  }

  has(key: Key): boolean {
    return this.#mapOf(key).has(key);
  }

  set(key: Key, value: Value): void {
    const map = this.#mapOf(key);
    const before = map.size;
    map.set(key, value);
    this.#size += map.size - before;
    if (this.#size === SPLIT_AT && this.#maps.length === 1) this.#split();
  }

  delete(key: Key): boolean {
    const found = this.#mapOf(key).delete(key);
    if (found) this.#size -= 1;
    return found;
  }

  clear(): void {
    this.#maps = [new TextMap()];
    this.#size = 0;
  }

  *[Symbol.iterator](): Generator<[Key, Value], void, undefined> {
    for (const map of this.#maps) yield* map;
  }

  *keys(): Generator<Key, void, undefined> {
    for (const map of this.#maps) yield* map.keys();
  }

  *values(): Generator<Value, void, undefined> {
    for (const map of this.#maps) yield* map.values();
  }

  /** All keys as of now, many times faster than by iterating. */
  allKeys(): Key[] {
    return this.#all((map) => map.allKeys());
  }

  allValues(): Value[] {
    return this.#all((map) => [...map.values()]);
  }

  #all<Item>(itemsOf: (map: TextMap<Key, Value>) => Item[]): Item[] {
    return ([] as Item[]).concat(...this.#maps.map(itemsOf));
  }

  #mapOf(key: Key): TextMap<Key, Value> {
    const maps = this.#maps;
    return (maps.length === 1 ? maps[0] : maps[this.#hash(key) & (SHARDS - 1)]) as TextMap<Key, Value>;
  }

  #split(): void {
    const entries = this.#maps[0] as TextMap<Key, Value>;
    this.#maps = Array.from({ length: SHARDS }, () => new TextMap());
    for (const [key, value] of entries) this.#mapOf(key).set(key, value);
  }
}

/** Longer strings are hashed from a sample of their characters. */
const HASHED_CHARACTERS = 1024;

export function hashOfText(text: string): number {
  const step = Math.floor(text.length / HASHED_CHARACTERS) + 1;
  let hash = text.length;
  for (let at = text.length - 1; at >= 0; at -= step) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return hash ^ (hash >>> 15);
}

export function hashOfId(id: bigint): number {
  const low = Number(BigInt.asUintN(32, id)) | 0;
  return low ^ (low >>> 8) ^ (low >>> 16);
}
