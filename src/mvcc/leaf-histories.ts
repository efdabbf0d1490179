/** The histories of one leaf's keys, by slot. Their changes are stored in a `HistoryPool`. */
import { type HistoryPool, offsetOf } from "./history-pool.ts";
import { type KeyHistory, QUAD } from "./key-index.ts";

/** Each slot has the number of its changes, and then the address of their piece. */
const FIELDS = 2;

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

  countAt(slot: number): number {
    return this.#slots[slot * FIELDS] as number;
  }

  /** A view that is valid until the index changes. Undefined if the key has no history. */
  at(slot: number): KeyHistory | undefined {
    const count = this.countAt(slot);
    if (count === 0) return undefined;
    const address = this.#slots[slot * FIELDS + 1] as number;
    const from = offsetOf(address);
    return this.#pool.numbersOf(address).subarray(from, from + count * QUAD);
  }

  /** Appends `added` changes, which start at `source[from]`. */
  append(slot: number, source: Float64Array, from: number, added: number): void {
    const count = this.countAt(slot);
    const address = this.#resize(slot, 0, count + added);
    const target = this.#pool.numbersOf(address);
    const to = offsetOf(address) + count * QUAD;
    for (let i = 0; i < added * QUAD; i += 1) target[to + i] = source[from + i] as number;
  }

  dropOldest(slot: number, dropped: number): void {
    if (dropped > 0) this.#resize(slot, dropped, this.countAt(slot) - dropped);
  }

  /** Opens an empty slot among `size` others. */
  insertSlot(slot: number, size: number): void {
    this.#slots.copyWithin((slot + 1) * FIELDS, slot * FIELDS, size * FIELDS);
    this.#slots[slot * FIELDS] = 0;
  }

  /** Removes one of `size` slots, with its history. */
  removeSlot(slot: number, size: number): void {
    this.dropOldest(slot, this.countAt(slot));
    this.#slots.copyWithin(slot * FIELDS, (slot + 1) * FIELDS, size * FIELDS);
    this.#slots[(size - 1) * FIELDS] = 0;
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

  /** Drops the oldest changes and sets the number of changes. Returns their address. */
  #resize(slot: number, dropped: number, count: number): number {
    const pool = this.#pool;
    const before = this.countAt(slot);
    const old = this.#slots[slot * FIELDS + 1] as number;
    const isMoved = capacityFor(count) !== capacityFor(before);
    const address = isMoved && count > 0 ? pool.take(capacityFor(count)) : old;
    if (before > dropped && (isMoved || dropped > 0)) {
      const from = offsetOf(old);
      pool.numbersOf(address).set(pool.numbersOf(old).subarray(from + dropped * QUAD, from + before * QUAD), offsetOf(address));
    }
    if (isMoved && before > 0) pool.give(old);
    this.#used += Math.sign(count) - Math.sign(before);
    this.#slots[slot * FIELDS] = count;
    this.#slots[slot * FIELDS + 1] = address;
    return address;
  }
}

function capacityFor(count: number): number {
  return count <= 1 ? count : 1 << (32 - Math.clz32(count - 1));
}
