import type { KeyString } from "../../base/bytes/bytes.ts";

/** Each update moves the later entries, so more changes than this are merged by a sort. */
const UPDATES_MAX = 256;

/** The values of a map in key order. A few changes cost a copy of the array instead of a sort. */
export class SortedValues<T> {
  readonly #map: ReadonlyMap<KeyString, T>;
  #keys: KeyString[] = [];
  #values: readonly T[] = [];
  /** The keys that have changed since the last snapshot. Undefined if the next one must sort. */
  #changed: Set<KeyString> | undefined;

  constructor(map: ReadonlyMap<KeyString, T>) {
    this.#map = map;
  }

  /** Call it for each key that is set or deleted in the map. */
  onChanged(key: KeyString): void {
    if ((this.#changed?.add(key).size ?? 0) > UPDATES_MAX) [this.#changed, this.#keys, this.#values] = [undefined, [], []];
  }

  /** Later changes do not affect the result. */
  snapshot(): readonly T[] {
    if (this.#changed?.size === 0) return this.#values;
    if (this.#changed === undefined) {
      // A key has one character per byte, so the default order is that of the store.
      this.#keys = [...this.#map.keys()].sort();
      this.#values = this.#keys.map((key) => this.#map.get(key) as T);
    } else this.#values = this.#updated(this.#changed);
    this.#changed = new Set();
    return this.#values;
  }

  #updated(changed: ReadonlySet<KeyString>): T[] {
    const [keys, values] = [this.#keys, this.#values.slice()];
    for (const key of changed) {
      let at = 0;
      for (let end = keys.length; at < end;) {
        const middle = (at + end) >> 1;
        if ((keys[middle] as KeyString) < key) at = middle + 1;
        else end = middle;
      }
      const [removed, added] = [keys[at] === key ? 1 : 0, this.#map.has(key) ? [key] : []];
      keys.splice(at, removed, ...added);
      values.splice(at, removed, ...added.map((one) => this.#map.get(one) as T));
    }
    return values;
  }
}
