/**
 * The store's two caches as the rest of the member sees them: their memory and their statistics.
 *
 * A value is in at most one of the two caches. The range cache keeps current values in slabs,
 * without an object for each. Values that are too large for a slab go to the value cache.
 */
import { KEPT_SECONDS, type RangeCache } from "./range-cache.ts";
import type { ValueCache } from "./value-cache.ts";

const SHRUNK_SHARE = 0.25;

export interface CacheStats {
  readonly bytes: number;
  /** Key-values that were served from the cache. */
  readonly hits: number;
  /** Key-values of a size for this cache that were read from the backend. */
  readonly misses: number;
}

export class Caches {
  readonly #range: RangeCache;
  readonly #value: ValueCache;
  readonly #nowMs: () => number;
  #seconds = 0;
  #agedAtMs = 0;

  constructor(range: RangeCache, value: ValueCache, nowMs: () => number) {
    this.#range = range;
    this.#value = value;
    this.#nowMs = nowMs;
  }

  get range(): CacheStats {
    return this.#range;
  }

  get value(): CacheStats {
    return this.#value;
  }

  get bytes(): number {
    return this.#range.bytes + this.#value.bytes;
  }

  /** Limits both caches to a part of their size, or ends that. */
  shrink(isShrunk: boolean): void {
    const share = isShrunk ? SHRUNK_SHARE : 1;
    this.#value.limit(share);
    this.#range.limit(share);
  }

  /** Releases the memory of values that are no longer read. Call it about once a second or more. */
  age(): void {
    const nowMs = this.#nowMs();
    if (nowMs - this.#agedAtMs < 1000) return;
    this.#agedAtMs = nowMs;
    this.#seconds += 1;
    this.#range.age();
    if (this.#seconds % KEPT_SECONDS.used === 0) this.#value.age();
  }
}
