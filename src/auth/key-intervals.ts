import type { KeyString } from "../base/bytes/bytes.ts";
import { overlapOf } from "../base/bytes/range-end.ts";

/** The keys in [start, end). */
export interface KeyInterval {
  readonly start: KeyString;
  readonly end: KeyString;
}

/** The interval that holds one key. */
export function pointInterval(key: KeyString): KeyInterval {
  return { start: key, end: `${key}\0` as KeyString };
}

/**
 * An immutable set of keys with fast lookups, stored as intervals. Overlapping or adjacent
 * intervals are merged. Example: [a, c), [c, e) and the key "e" make [a, e\0).
 */
export class KeyIntervals {
  /** Ascending. Invariant: #starts[i] < #ends[i] < #starts[i + 1]. */
  readonly #starts: KeyString[] = [];
  readonly #ends: KeyString[] = [];

  /** The intervals may be in any order. Empty and inverted ones are ignored. */
  constructor(intervals: readonly KeyInterval[]) {
    const sorted = intervals.filter(({ start, end }) => start < end).sort((a, b) => (a.start < b.start ? -1 : a.start > b.start ? 1 : 0));
    for (const { start, end } of sorted) {
      const last = this.#ends.length - 1;
      const reached = this.#ends[last];
      if (reached === undefined || start > reached) {
        this.#starts.push(start);
        this.#ends.push(end);
      } else if (end > reached) {
        this.#ends[last] = end;
      }
    }
  }

  has(key: KeyString): boolean {
    const at = this.#lastFrom(key);
    return at >= 0 && key < (this.#ends[at] as KeyString);
  }

  /**
   * True when all of [start, end) is in the set. An empty or inverted interval selects no keys, and
   * is checked as its start key. (etcd's result for those depends on the shape of its tree.)
   */
  covers(start: KeyString, end: KeyString): boolean {
    const at = this.#lastFrom(start);
    if (at < 0) return false;
    const reached = this.#ends[at] as KeyString;
    return start < reached && end <= reached;
  }

  /** The parts of [start, end) that are in the set, in order. */
  within(start: KeyString, end: KeyString): [KeyString, KeyString][] {
    return this.#starts.map((from, at) => overlapOf([from, this.#ends[at] as KeyString], [start, end])).filter(([from, to]) => from < to);
  }

  /** Index of the last interval that starts at or before `key`; -1 when there is none. */
  #lastFrom(key: KeyString): number {
    let low = 0;
    let high = this.#starts.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#starts[middle] as KeyString) <= key) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}
