/**
 * Looks up key-values by position: in the recent changes, the prefetched rows, the caches and
 * finally the backend. Every row from the backend is verified.
 */

import { readUint32 } from "../../base/bytes/big-endian.ts";
import { ByteArena } from "../../base/bytes/byte-arena.ts";
import { copyBytes, type KeyString } from "../../base/bytes/bytes.ts";
import type { Backend, WantedRows } from "../../storage/backend/backend.ts";
import type { AnswerBudget } from "../answer-budget.ts";
import { RowCorruptError } from "../errors.ts";
import type { TreeIndex } from "../key-index/tree-index.ts";
import type { ChangeEvent } from "./change-event.ts";
import type { RangeCache } from "./range-cache.ts";
import type { RecentChanges } from "./recent-changes.ts";
import { ROW_KEY_BYTES, rowKey, rowKeyIn, writePosition } from "./revision.ts";
import { CHECKSUM_BYTES, RowReader, type StoredPair } from "./row.ts";
import type { RowList } from "./row-list.ts";
import { cacheKey, type ValueCache } from "./value-cache.ts";

/**
 * Rows per `getMany`: enough to keep the backend busy, few enough that decoding them takes about a
 * millisecond.
 */
export const LOAD_CHUNK_ROWS = 512;

/** Above the default request limit. With this much budget per row, sizes are not looked up. */
const LARGE_ROW_BYTES = 2 << 20;

const NOT_READ = -1;

/** Rows that are not in memory, and where in a buffer the message of each belongs. */
export class Gaps {
  readonly mains: number[] = [];
  readonly subs: number[] = [];
  readonly starts: number[] = [];
  readonly ends: number[] = [];
  bytes = 0;

  add(main: number, sub: number, start: number, end: number): void {
    this.mains.push(main);
    this.subs.push(sub);
    this.starts.push(start);
    this.ends.push(end);
    this.bytes += end - start;
  }
}

/** One call to the backend, which may wait for the disk. */
export interface RowLoad {
  readonly keys: readonly Uint8Array[];
  readonly isUrgent: boolean;
  readonly startMs: number;
  endMs: number | undefined;
}

export interface RowsOptions {
  readonly nowMs: () => number;
  readonly backend: Backend;
  readonly index: TreeIndex;
  readonly list: RowList;
  readonly cache: ValueCache;
  readonly recent: RecentChanges;
  readonly wire: RangeCache;
  /** See `MvccOptions`. */
  readonly onBlockingRead?: (() => void) | undefined;
}

export class Rows {
  readonly backend: Backend;
  readonly list: RowList;
  readonly cache: ValueCache;
  readonly recent: RecentChanges;
  readonly wire: RangeCache;
  readonly reader = new RowReader();
  /**
   * The request that is being executed, at `openMain`: later operations of a transaction read
   * earlier ones' rows.
   */
  open: { changeAt(sub: number): ChangeEvent | undefined } | undefined = undefined;
  openMain = 0;
  /** True once a watcher has requested `prev_kv`. */
  keepsPrevious = false;
  /**
   * The lease of the key's put at `main`. Undefined if only its row has it (`key-leases.ts`).
   * `isCurrent` saves a lookup, if the caller knows that the store's revision sees that put.
   */
  knownLease: (key: KeyString, main: number, isCurrent?: boolean) => bigint | undefined = () => undefined;
  /** The running loads, oldest first. */
  readonly loads = new Set<RowLoad>();
  readonly #nowMs: () => number;
  readonly #index: TreeIndex;
  readonly #onBlockingRead: (() => void) | undefined;
  /** The rows that the `Prefetcher` holds. */
  readonly #held = new Map<number | string, StoredPair>();
  /** For pairs out of the range cache. */
  readonly #arena = new ByteArena();
  readonly #keys = new ByteArena();
  readonly #key = this.#keys.take(ROW_KEY_BYTES);

  constructor(options: RowsOptions) {
    this.#nowMs = options.nowMs;
    this.#index = options.index;
    this.#onBlockingRead = options.onBlockingRead;
    this.backend = options.backend;
    this.list = options.list;
    this.cache = options.cache;
    this.recent = options.recent;
    this.wire = options.wire;
  }

  /** The pair put at that position, if it is in memory. `place` is what the index says of it. */
  peek(main: number, sub: number, place = 0): StoredPair | undefined {
    const pair = this.#peek(main, sub);
    if (pair !== undefined || place === 0 || !this.wire.copyOne(place, main, this.#arena)) return pair;
    const { bytes, offset } = this.#arena;
    const to = offset + this.wire.copied;
    this.reader.readMessage(bytes, offset, to, main, sub, false);
    return this.reader.pair(bytes, main, offset, to);
  }

  /** The size of the pair put at that position, without reading it. 0 if it has been removed. */
  bytesAt(main: number, sub: number, place = 0): number {
    if (place >= this.wire.floor) return this.wire.messageBytes(place, main);
    const unwritten = this.recent.at(main, sub)?.pair;
    return unwritten?.wireLength ?? (this.backend.valueBytes(this.#keyOf(main, sub)) ?? CHECKSUM_BYTES) - CHECKSUM_BYTES;
  }

  /**
   * Reads rows from the backend straight into `target`, and verifies them there. `onRow` is called
   * for each, while `reader` describes it. @throws RowCorruptError
   */
  async loadInto(target: Uint8Array, { mains, subs, starts, ends }: Gaps, onRow?: (slot: number) => void): Promise<void> {
    const checksums = new Float64Array(mains.length).fill(NOT_READ);
    await readRows(this.backend, {
      length: mains.length,
      keyAt: (slot) => this.#keyOf(mains[slot] as number, subs[slot] as number),
      take: (slot, bytes, from, to) => {
        const start = starts[slot] as number;
        if (to - from - CHECKSUM_BYTES !== (ends[slot] as number) - start) return;
        checksums[slot] = readUint32(bytes, from);
        target.set(bytes.subarray(from + CHECKSUM_BYTES, to), start);
      },
    });
    for (let slot = 0; slot < mains.length; slot += 1) {
      const main = mains[slot] as number;
      const sub = subs[slot] as number;
      if (checksums[slot] === NOT_READ) missing(main, sub);
      this.reader.readApart(checksums[slot] as number, target, starts[slot] as number, ends[slot] as number, main, sub, false);
      this.#countMiss((ends[slot] as number) - (starts[slot] as number));
      onRow?.(slot);
    }
  }

  /** The result is overwritten by the next call. */
  #keyOf(main: number, sub: number): Uint8Array {
    writePosition(this.#key, main, sub);
    return this.#key;
  }

  /** Call this before loading rows, which could exhaust the memory. @throws answer-too-large */
  requireFit(mains: readonly number[], subs: readonly number[], budget: AnswerBudget): void {
    if (mains.length * LARGE_ROW_BYTES <= budget.uncheckedBytes) return;
    budget.expect(mains.reduce((sum, main, i) => sum + this.bytesAt(main, subs[i] as number), 0));
  }

  /** Offers a key-value that was read from the backend to the range cache. False if it cannot hold it. */
  offer(key: KeyString, main: number, sub: number, message: Uint8Array): boolean {
    const index = this.#index;
    if (!this.wire.keeps(message.length) || !index.seek(key, main, sub)) return false;
    index.placed(this.wire.read(index.placeFound, message, main));
    return true;
  }

  #peek(main: number, sub: number): StoredPair | undefined {
    const event = this.open !== undefined && main === this.openMain ? this.open.changeAt(sub) : this.recent.at(main, sub);
    if (event !== undefined) return event.pair;
    const held = this.#held.size === 0 ? undefined : this.#held.get(cacheKey(main, sub));
    if (held !== undefined) return held;
    const cached = this.cache.get(main, sub);
    if (cached !== undefined) this.cache.hits += 1;
    return cached;
  }

  /**
   * As `peek`, but it also reads the row if that needs no wait for the disk. `keep` puts what was
   * read into the cache. @throws RowCorruptError
   */
  loadQuickly(main: number, sub: number, place: number, keep = true): StoredPair | undefined {
    const known = this.peek(main, sub, place);
    const row = known === undefined ? this.backend.getQuickly?.(this.#keyOf(main, sub)) : undefined;
    return row === undefined ? known : this.#decode(row, main, sub, keep);
  }

  /**
   * A row that a write request reads, which the `Prefetcher` should hold. If it does not, this blocks
   * the thread for a read, and reports that. @throws RowCorruptError
   */
  loadNow(main: number, sub: number, place = 0): StoredPair {
    const known = this.peek(main, sub, place);
    if (known !== undefined) return known;
    this.#onBlockingRead?.();
    return this.#decode(this.backend.getSync(rowKey(main, sub)) ?? missing(main, sub), main, sub, true);
  }

  /**
   * The pairs put at these positions, in their order; undefined where a compaction has removed the
   * row. At most about LOAD_CHUNK_ROWS positions: the caller slices. `keep` puts what was read into
   * the cache. `places` is what the index said of them, now or earlier.
   */
  async tryLoadMany(
    mains: readonly number[],
    subs: readonly number[],
    keep: boolean,
    places?: readonly number[],
  ): Promise<(StoredPair | undefined)[]> {
    const pairs = this.#peekMany(mains, subs, places);
    await this.#fill(pairs, mains, subs, keep);
    for (let i = pairs.indexOf(undefined); i >= 0; i = pairs.indexOf(undefined, i + 1)) {
      if (this.list.has(mains[i] as number, subs[i] as number)) missing(mains[i] as number, subs[i] as number);
    }
    return pairs;
  }

  /** As `tryLoadMany`, for rows that the index knows. @throws RowCorruptError */
  async loadMany(
    mains: readonly number[],
    subs: readonly number[],
    keep: boolean,
    places?: readonly number[],
    isUrgent = false,
  ): Promise<StoredPair[]> {
    const pairs = this.#peekMany(mains, subs, places);
    await this.#fill(pairs, mains, subs, keep, isUrgent);
    const lost = pairs.indexOf(undefined);
    if (lost >= 0) missing(mains[lost] as number, subs[lost] as number);
    return pairs as StoredPair[];
  }

  #peekMany(mains: readonly number[], subs: readonly number[], places: readonly number[] | undefined): (StoredPair | undefined)[] {
    return mains.map((main, i) => this.peek(main, subs[i] as number, places?.[i]));
  }

  /** Reads the key-values that are still missing from `pairs`. */
  async #fill(
    pairs: (StoredPair | undefined)[],
    mains: readonly number[],
    subs: readonly number[],
    keep: boolean,
    isUrgent = false,
  ): Promise<void> {
    const absent: number[] = [];
    for (let i = 0; i < pairs.length; i += 1) if (pairs[i] === undefined) absent.push(i);
    if (absent.length === 0) return;
    const keys = absent.map((i) => rowKeyIn(this.#keys, mains[i] as number, subs[i] as number));
    const load: RowLoad = { keys, isUrgent, startMs: this.#nowMs(), endMs: undefined };
    this.loads.add(load);
    let rows: (Uint8Array | undefined)[];
    try {
      rows = await this.backend.getMany(keys, isUrgent);
    } finally {
      load.endMs = this.#nowMs();
      this.loads.delete(load);
    }
    for (let n = 0; n < absent.length; n += 1) {
      const i = absent[n] as number;
      const row = rows[n];
      if (row !== undefined) pairs[i] = this.#decode(row, mains[i] as number, subs[i] as number, keep);
    }
  }

  isHeld(main: number, sub: number): boolean {
    return this.#held.has(cacheKey(main, sub));
  }

  hold(main: number, sub: number, pair: StoredPair): void {
    this.#held.set(cacheKey(main, sub), pair);
  }

  releaseHeld(): void {
    this.#held.clear();
  }

  /** For a row from the backend. */
  #decode(row: Uint8Array, main: number, sub: number, keep: boolean): StoredPair {
    this.reader.read(row, main, sub, false);
    const pair = this.reader.pair(row, main);
    this.#countMiss(pair.wireLength);
    if (keep && !this.offer(pair.keyString, main, sub, pair.wireBytes)) this.cache.add(main, sub, pair);
    return pair;
  }

  #countMiss(pairBytes: number): void {
    (this.wire.keeps(pairBytes) ? this.wire : this.cache).misses += 1;
  }
}

async function readRows(backend: Backend, wanted: WantedRows): Promise<void> {
  if (backend.readRows !== undefined) return backend.readRows(wanted);
  const values = await backend.getMany(Array.from({ length: wanted.length }, (_, slot) => copyBytes(wanted.keyAt(slot))));
  for (const [slot, value] of values.entries()) if (value !== undefined) wanted.take(slot, value, 0, value.length);
}

export function missing(main: number, sub: number): never {
  throw new RowCorruptError({ main, sub, problem: "is missing" });
}
