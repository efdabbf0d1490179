/**
 * A map that many entries pass through. V8 gives such a Map a new table every few entries, and each table holds on to the next: as soon as one of them is old for the
 * garbage collector, all that pass later survive until the next full collection. A new Map now and then ends that chain.
 */
const RENEW_AFTER = 32;

export class PassingMap<Key, Value> {
  #map = new Map<Key, Value>();
  #added = 0;

  get size(): number {
    return this.#map.size;
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key);
  }

  has(key: Key): boolean {
    return this.#map.has(key);
  }

  /** Not while somebody goes through {@link values}. */
  set(key: Key, value: Value): void {
    this.#added += 1;
    // Copying stays a small part of adding, however many there are.
    if (this.#added > RENEW_AFTER + 8 * this.#map.size) {
      this.#map = new Map(this.#map);
      this.#added = 0;
    }
    this.#map.set(key, value);
  }

  delete(key: Key): void {
    this.#map.delete(key);
  }

  clear(): void {
    this.#map.clear();
  }

  values(): IterableIterator<Value> {
    return this.#map.values();
  }
}
