/**
 * A Map for keys that clients choose. It stays fast with long keys (`long-keys.ts`), and iterates
 * in the order of insertion.
 */
import { type Handle, isLong, keyOf, LongKeys } from "./long-keys.ts";

export class TextMap<Key, Value> {
  /** Never has the key undefined, which stands for a long key without a handle. */
  readonly #map = new Map<Key | Handle<Key> | undefined, Value>();
  #long: LongKeys<Key> | undefined = undefined;

  get size(): number {
    return this.#map.size;
  }

  get(key: Key): Value | undefined {
    return this.#map.get(isLong(key) ? this.#long?.find(key) : key);
  }

  has(key: Key): boolean {
    return this.#map.has(isLong(key) ? this.#long?.find(key) : key);
  }

  set(key: Key, value: Value): void {
    if (isLong(key)) {
      this.#long ??= new LongKeys();
      this.#map.set(this.#long.findOrAdd(key), value);
    } else this.#map.set(key, value);
  }

  delete(key: Key): boolean {
    if (!isLong(key)) return this.#map.delete(key);
    const handle = this.#long?.find(key);
    if (handle !== undefined) this.#long?.release(handle);
    return this.#map.delete(handle);
  }

  clear(): void {
    this.#map.clear();
    this.#long = undefined;
  }

  *[Symbol.iterator](): Generator<[Key, Value], void, undefined> {
    for (const [stored, value] of this.#map) yield [keyOf(stored as Key | Handle<Key>), value];
  }

  values(): IterableIterator<Value> {
    return this.#map.values();
  }

  /** All keys as of now. */
  allKeys(): Key[] {
    const stored = [...this.#map.keys()] as (Key | Handle<Key>)[];
    return this.#long === undefined ? (stored as Key[]) : stored.map(keyOf);
  }

  *keys(): Generator<Key, void, undefined> {
    for (const stored of this.#map.keys()) yield keyOf(stored as Key | Handle<Key>);
  }
}
