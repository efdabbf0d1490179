/** The histories of one leaf's keys, by slot. Their changes are stored in a `HistoryPool`. */
import { type HistoryPool, offsetOf } from "./history-pool.ts";
import { QUAD } from "./key-index.ts";

/**
 * Each slot has the number of its changes, the address of their piece, and the number of dropped
 * changes that precede them in the piece.
 */
const FIELDS = 3;
/**
 * A compaction drops a history in slices, and moving the rest each time would take quadratic time.
 * A longer history than this therefore stays in place until half of it has been dropped.
 */
const ALWAYS_MOVED_MAX = 256;

export class LeafHistories {
  readonly #pool: HistoryPool;
  readonly #slots: Uint32Array;
  /** The number of slots with a history. */
  #used = 0;

  constructor(pool: HistoryPool, slots: number) {
    this.#pool = pool;
    this.#slots = new Uint32Array(slots * FIELDS);
  }

  get isEmpty(): boolean {
    return this.#used === 0;
  }

  /** Without the changes, which the pool counts. */
  get bytes(): number {
    return this.#slots.byteLength;
  }

  countAt(slot: number): number {
    return this.#slots[slot * FIELDS] as number;
  }

  /** The array that holds the slot's changes, until the index changes. It must have some. */
  numbersAt(slot: number): Float64Array {
    return this.#pool.numbersOf(this.#slots[slot * FIELDS + 1] as number);
  }

  /** Where they start in that array. */
  startAt(slot: number): number {
    return offsetOf(this.#slots[slot * FIELDS + 1] as number) + this.#skippedAt(slot) * QUAD;
  }

  /** Appends `added` changes, which start at `source[from]`. */
  append(slot: number, source: Float64Array, from: number, added: number): void {
    const count = this.countAt(slot);
    const address = this.#resize(slot, 0, count + added);
    const target = this.#pool.numbersOf(address);
    const to = offsetOf(address) + (this.#skippedAt(slot) + count) * QUAD;
    for (let i = 0; i < added * QUAD; i += 1) target[to + i] = source[from + i] as number;
  }

  dropOldest(slot: number, dropped: number): void {
    if (dropped > 0) this.#resize(slot, dropped, this.countAt(slot) - dropped);
  }

  /** Opens an empty slot among `size` others. */
  insertSlot(slot: number, size: number): void {
    this.#slots.copyWithin((slot + 1) * FIELDS, slot * FIELDS, size * FIELDS);
    this.#slots.fill(0, slot * FIELDS, (slot + 1) * FIELDS);
  }

  /** Removes one of `size` slots, with its history. */
  removeSlot(slot: number, size: number): void {
    this.dropOldest(slot, this.countAt(slot));
    this.#slots.copyWithin(slot * FIELDS, (slot + 1) * FIELDS, size * FIELDS);
    this.#slots.fill(0, (size - 1) * FIELDS, size * FIELDS);
  }

  /** Moves the slots [from, to) to the empty slots of `target` from `base` on. */
  moveTo(target: LeafHistories, from: number, to: number, base: number): void {
    for (let slot = from; slot < to; slot += 1) {
      if (this.countAt(slot) === 0) continue;
      this.#used -= 1;
      target.#used += 1;
    }
    target.#slots.set(this.#slots.subarray(from * FIELDS, to * FIELDS), base * FIELDS);
    this.#slots.fill(0, from * FIELDS, to * FIELDS);
  }

  #skippedAt(slot: number): number {
    return this.#slots[slot * FIELDS + 2] as number;
  }

  /** Drops the oldest changes and sets the number of changes. Returns their address. */
  #resize(slot: number, dropped: number, count: number): number {
    const pool = this.#pool;
    const before = this.countAt(slot);
    const old = this.#slots[slot * FIELDS + 1] as number;
    const capacity = capacityFor(this.#skippedAt(slot) + before);
    const first = this.#skippedAt(slot) + dropped;
    const stays = count > ALWAYS_MOVED_MAX && first < count && capacityFor(first + count) === capacity;
    const isMoved = !stays && capacityFor(count) !== capacity;
    const address = isMoved && count > 0 ? pool.take(capacityFor(count)) : old;
    if (before > dropped && !stays && (isMoved || first > 0)) {
      const from = offsetOf(old) + first * QUAD;
      pool.numbersOf(address).set(pool.numbersOf(old).subarray(from, from + (before - dropped) * QUAD), offsetOf(address));
    }
    if (isMoved && before > 0) pool.give(old);
    this.#used += Math.sign(count) - Math.sign(before);
    this.#slots[slot * FIELDS] = count;
    this.#slots[slot * FIELDS + 1] = address;
    this.#slots[slot * FIELDS + 2] = stays ? first : 0;
    return address;
  }
}

function capacityFor(count: number): number {
  return count <= 1 ? count : 1 << (32 - Math.clz32(count - 1));
}
