/**
 * A map for short-lived entries. With many inserts and deletes, V8 replaces a Map's table every few
 * entries, and each table references the next. Once one table is promoted to the old generation,
 * all later entries survive until the next full collection. Replacing the Map periodically breaks
 * that chain.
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

  /** Do not call this while iterating over {@link values}. */
  set(key: Key, value: Value): void {
    this.#added += 1;
    // This keeps the amortized cost of copying small at any size.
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
