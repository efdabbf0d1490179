/**
 * Allocates the memory of key histories, outside the JavaScript heap.
 *
 * A piece holds a power of two of changes. Pieces of one capacity share a slab, because a typed
 * array per key would itself take 200 bytes of the heap. A slab is released when its last piece is.
 */
import { assert } from "../../base/assert.ts";
import { QUAD } from "./key-index.ts";

const SLAB_BITS = 10;
/** A larger piece has a slab of its own. */
const SLAB_CHANGES = 1 << SLAB_BITS;
const SLABS_MAX = 2 ** (32 - SLAB_BITS);
const RELEASED = new Float64Array(0);

interface Slab {
  readonly id: number;
  readonly capacity: number;
  numbers: Float64Array;
  /** The pieces in use. */
  taken: number;
  /** The first free piece. Each free piece holds the distance to the next, minus its capacity. */
  free: number;
}

export class HistoryPool {
  readonly #slabs: (Slab | undefined)[] = [];
  readonly #freeIds: number[] = [];
  /** The slabs with free pieces, by the logarithm of their capacity. Some may be released. */
  readonly #open: Slab[][] = Array.from({ length: 32 }, () => []);
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns the 32-bit address of a piece. `capacity` is a power of two. */
  take(capacity: number): number {
    const open = this.#openFor(capacity);
    while (open.at(-1)?.numbers === RELEASED) open.pop();
    if (open.length === 0) open.push(this.#newSlab(capacity));
    const slab = open[open.length - 1] as Slab;
    const piece = slab.free;
    slab.free += capacity + ((slab.numbers[piece * QUAD] as number) | 0);
    slab.taken += 1;
    if (isFull(slab)) open.pop();
    return slab.id * SLAB_CHANGES + piece;
  }

  give(address: number): void {
    const slab = this.#slabs[address >>> SLAB_BITS] as Slab;
    const open = this.#openFor(slab.capacity);
    const piece = address & (SLAB_CHANGES - 1);
    if (isFull(slab) && slab.capacity < SLAB_CHANGES) open.push(slab);
    slab.numbers[piece * QUAD] = slab.free - piece - slab.capacity;
    slab.free = piece;
    slab.taken -= 1;
    // Keeping the last one saves an allocation for each change of a key that is often compacted.
    if (slab.taken > 0 || (open.length === 1 && open[0] === slab)) return;
    this.#bytes -= slab.numbers.byteLength;
    slab.numbers = RELEASED;
    this.#slabs[slab.id] = undefined;
    this.#freeIds.push(slab.id);
  }

  /** The array that holds the piece, from {@link offsetOf} on. */
  numbersOf(address: number): Float64Array {
    return (this.#slabs[address >>> SLAB_BITS] as Slab).numbers;
  }

  #openFor(capacity: number): Slab[] {
    return this.#open[31 - Math.clz32(capacity)] as Slab[];
  }

  #newSlab(capacity: number): Slab {
    const id = this.#freeIds.pop() ?? this.#slabs.length;
    assert(id < SLABS_MAX, "key histories exceed their address space");
    const slab = { id, capacity, numbers: new Float64Array(Math.max(capacity, SLAB_CHANGES) * QUAD), taken: 0, free: 0 };
    this.#slabs[id] = slab;
    this.#bytes += slab.numbers.byteLength;
    return slab;
  }
}

export function offsetOf(address: number): number {
  return (address & (SLAB_CHANGES - 1)) * QUAD;
}

function isFull({ taken, capacity }: Slab): boolean {
  return taken * capacity >= SLAB_CHANGES;
}
