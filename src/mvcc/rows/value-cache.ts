/**
 * The recently read key-values that the range cache cannot hold: large ones, and older versions.
 * They are found by their row's position.
 *
 * The cache has two generations. New and reused entries go into the young one. When that holds half
 * the bytes it becomes the old one, and the previous old one is dropped. This needs no linked list,
 * a lookup is one or two map reads, and the most recently used half is always present.
 *
 * Invariant: `bytes` covers the buffers that the entries keep alive. A view keeps its whole buffer
 * alive, so entries are copied into the cache's own slabs. The bytes of a deleted entry count until
 * its generation is dropped, because its neighbours still hold the slab.
 */
import { ByteArena, SLAB_PIECE_MAX } from "../../base/bytes/byte-arena.ts";
import type { StoredPair } from "./row.ts";

/**
 * What a pair costs besides its bytes: the object, the map entry, and, about every other time, the
 * message made for responses.
 */
export const CACHED_PAIR_OVERHEAD_BYTES = 400;
/**
 * Maps per generation, at most: a map of a hundred thousand entries would stop the world while it
 * grows.
 */
const SHARDS_MAX = 64;
const SHARD_PAIRS = 1024;

type Shard = Map<number | string, StoredPair>;

/** Most rows are the first of their revision. Numbers are much faster to hash than strings. */
export function cacheKey(main: number, sub: number): number | string {
  if (sub === 0) return main;
  return sub < 1024 && main < 2 ** 42 ? -(main * 1024 + sub) : `${main}/${sub}`;
}

function shards(count: number): Shard[] {
  const made: Shard[] = [];
  for (let i = 0; i < count; i++) made.push(new Map());
  return made;
}

/** A power of two. A small cache changes its generation too often for more maps than it needs. */
function shardCount(generationBytesMax: number): number {
  let count = 1;
  while (count < SHARDS_MAX && count * SHARD_PAIRS * CACHED_PAIR_OVERHEAD_BYTES < generationBytesMax) count *= 2;
  return count;
}

export class ValueCache {
  /** See `CacheStats`. */
  hits = 0;
  misses = 0;
  readonly #bytesMax: number;
  #generationBytesMax: number;
  readonly #arena = new ByteArena();
  readonly #shards: number;
  #young: Shard[];
  #old: Shard[];
  #youngBytes = 0;
  #oldBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#generationBytesMax = bytesMax / 2;
    this.#shards = shardCount(this.#generationBytesMax);
    this.#young = shards(this.#shards);
    this.#old = shards(this.#shards);
  }

  /** Bytes held, overhead included. */
  get bytes(): number {
    return this.#youngBytes + this.#oldBytes;
  }

  /** Limits the cache to a share of its size. */
  limit(share: number): void {
    this.#generationBytesMax = (this.#bytesMax * share) / 2;
    while (this.bytes > 2 * this.#generationBytesMax) this.age();
  }

  get(main: number, sub: number): StoredPair | undefined {
    if (this.bytes === 0) return undefined;
    const key = cacheKey(main, sub);
    const shard = main & (this.#shards - 1);
    const found = (this.#young[shard] as Shard).get(key);
    if (found !== undefined) return found;
    const old = this.#old[shard] as Shard;
    const again = old.get(key);
    if (again === undefined) return undefined;
    const copy = again.unslabbed(this.#arena);
    this.#oldBytes -= forget(old, key);
    this.#add(shard, key, copy);
    return copy;
  }

  /** Keeps a copy of a pair. Adding the same position again is a no-op while it is young. */
  add(main: number, sub: number, pair: StoredPair): void {
    const key = cacheKey(main, sub);
    const shard = main & (this.#shards - 1);
    if (this.#fits(pair) && !(this.#young[shard] as Shard).has(key)) this.#add(shard, key, pair.unslabbed(this.#arena));
  }

  /** Evicts an entry that is unlikely to be read again. */
  delete(main: number, sub: number): void {
    if (this.bytes === 0) return;
    const key = cacheKey(main, sub);
    const shard = main & (this.#shards - 1);
    this.#youngBytes -= forget(this.#young[shard] as Shard, key);
    this.#oldBytes -= forget(this.#old[shard] as Shard, key);
  }

  #fits(pair: StoredPair): boolean {
    return pair.wireLength + CACHED_PAIR_OVERHEAD_BYTES <= this.#generationBytesMax;
  }

  #add(shard: number, key: number | string, pair: StoredPair): void {
    const bytes = pair.wireLength + CACHED_PAIR_OVERHEAD_BYTES;
    if (this.#youngBytes + bytes > this.#generationBytesMax) this.age();
    (this.#young[shard] as Shard).set(key, pair);
    this.#youngBytes += bytes;
  }

  /** Drops the entries that were not used since the previous call. */
  age(): void {
    this.#old = this.#young;
    this.#oldBytes = this.#youngBytes;
    this.#young = shards(this.#shards);
    this.#youngBytes = 0;
  }
}

/** Returns how many bytes that frees. */
function forget(shard: Shard, key: number | string): number {
  const pair = shard.get(key);
  if (pair === undefined) return 0;
  shard.delete(key);
  return CACHED_PAIR_OVERHEAD_BYTES + (pair.wireLength > SLAB_PIECE_MAX ? pair.wireLength : 0);
}
