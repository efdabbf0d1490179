/**
 * Millions of integer vectors of one length, in the order in which they were added. Compares whole
 * vectors, not hashes.
 */
export class StateSet {
  readonly #width: number;
  /** Each row is a vector followed by the number of the state from which it was reached. */
  #rows: Int32Array;
  /** Open addressing. A slot holds a state's number plus one. */
  #slots = new Int32Array(1 << 12);
  #size = 0;

  constructor(width: number) {
    this.#width = width;
    this.#rows = new Int32Array((this.#slots.length / 2) * (width + 1));
  }

  get size(): number {
    return this.#size;
  }

  get(number: number): Int32Array {
    const start = number * (this.#width + 1);
    return this.#rows.subarray(start, start + this.#width);
  }

  parentOf(number: number): number {
    return this.#rows[number * (this.#width + 1) + this.#width] as number;
  }

  /** Copies the state unless it is known. */
  add(state: Int32Array, parent: number): void {
    if (2 * this.#size === this.#slots.length) this.#grow();
    const slot = this.#find(state);
    if (this.#slots[slot] !== 0) return;
    const start = this.#size * (this.#width + 1);
    this.#rows.set(state, start);
    this.#rows[start + this.#width] = parent;
    this.#slots[slot] = ++this.#size;
  }

  #find(state: Int32Array): number {
    const width = this.#width;
    const mask = this.#slots.length - 1;
    let hash = 0;
    for (let i = 0; i < width; i++) {
      hash = Math.imul(hash ^ (state[i] as number), 0x9e3779b1);
      hash ^= hash >>> 15;
    }
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const held = this.#slots[slot] as number;
      if (held === 0) return slot;
      const start = (held - 1) * (width + 1);
      let equal = 0;
      while (equal < width && this.#rows[start + equal] === state[equal]) equal++;
      if (equal === width) return slot;
    }
  }

  #grow(): void {
    const rows = new Int32Array(2 * this.#rows.length);
    rows.set(this.#rows);
    this.#rows = rows;
    this.#slots = new Int32Array(2 * this.#slots.length);
    for (let number = 0; number < this.#size; number++) this.#slots[this.#find(this.get(number))] = number + 1;
  }
}
