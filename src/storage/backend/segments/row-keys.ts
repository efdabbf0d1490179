/**
 * The ascending keys of a segment's rows, outside the JavaScript heap.
 *
 * The keys of one revision differ only in their sub revision, which counts up. Of such a **run**
 * only the first key is stored, and the others are implied. A deletion of a million keys therefore
 * adds one key here. Any other key is stored as it is, with 4 bytes for its end.
 *
 * Invariant: every method behaves as if all keys were stored. Files never contain runs.
 */
import { readUint32, writeUint32 } from "../../../base/bytes/big-endian.ts";
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import type { RowVisitor } from "../backend.ts";
import { RowSpace } from "../row-spaces.ts";
import { NO_NUMBERS, trimmed, withLength } from "./growing-arrays.ts";

/** Where a row key has its sub revision (src/storage/formats.md, "MVCC rows"). */
const SUB_FROM = 9;
const SUB_TO = 13;
/** The fields of a run: the row and the index of its stored key, and the rows implied after it. */
const ROW = 0;
const STORED = 1;
const IMPLIED = 2;
const RUN_FIELDS = 3;

/** The bytes that a rank covers: a row key's space and its main revision. */
const RANK_BYTES = 9;
/** The space and the high bytes of the revision, which are 0 in any real store. */
const RANK_HEAD_BYTES = 3;
const FIRST_RANKED_HEAD = RowSpace.revision << 16;

/**
 * A number that never falls as the key `bytes[from, to)` rises. For a row key it is the main
 * revision, so it also says about where the row is.
 */
export function rankOf(bytes: Uint8Array, from: number, to: number): number {
  let head = 0;
  for (let at = from; at < from + RANK_HEAD_BYTES; at += 1) head = (head << 8) | (at < to ? (bytes[at] as number) : 0);
  if (head !== FIRST_RANKED_HEAD) return head < FIRST_RANKED_HEAD ? -1 : Number.MAX_SAFE_INTEGER;
  let rank = 0;
  for (let at = from + RANK_HEAD_BYTES; at < from + RANK_BYTES; at += 1) rank = rank * 256 + (at < to ? (bytes[at] as number) : 0);
  return rank;
}

export class RowKeys {
  /** The length of all keys, also the implied ones. */
  bytes = 0;
  /** See {@link rankOf}. */
  lastRank = 0;
  #firstRank = 0;
  #rows = 0;
  /** The stored keys, one after the other. */
  #keys: Uint8Array = EMPTY_BYTES;
  #ends = NO_NUMBERS;
  #stored = 0;
  #runs = NO_NUMBERS;
  #runCount = 0;
  /** The result of the last `#runUpTo`. Most callers stay in one run for many rows. */
  #lastRun = 0;
  /** Registers after `#locate`: the row's stored key, and how many rows after it the row is. */
  #from = 0;
  #to = 0;
  #step = 0;
  /** Holds the implied key that `visit` shows. */
  #visited: Uint8Array = EMPTY_BYTES;

  /** Of its arrays, with their spare capacity. */
  get memoryBytes(): number {
    return this.#keys.length + this.#ends.byteLength + this.#runs.byteLength;
  }

  /** Appends the key `source[from, to)`. */
  add(source: Uint8Array, from: number, to: number): void {
    if (this.#continuesRun(source, from, to)) {
      this.#imply(1);
      return;
    }
    const start = this.#startOf(this.#stored);
    if (start + to - from > this.#keys.length) this.#keys = withLength(this.#keys, start + to - from, Uint8Array);
    if (this.#stored === this.#ends.length) this.#ends = withLength(this.#ends, this.#stored + 1, Uint32Array);
    const keys = this.#keys;
    for (let i = from; i < to; i += 1) keys[start + i - from] = source[i] as number;
    this.#ends[this.#stored] = start + to - from;
    this.lastRank = rankOf(source, from, to);
    if (this.#stored === 0) this.#firstRank = this.lastRank;
    this.#stored += 1;
    this.#rows += 1;
    this.bytes += to - from;
  }

  addAll(part: RowKeys): void {
    for (let stored = 0, run = 0; stored < part.#stored; stored += 1) {
      this.add(part.#keys, part.#startOf(stored), part.#startOf(stored + 1));
      if (run < part.#runCount && part.#field(run, STORED) === stored) this.#imply(part.#field(run++, IMPLIED));
    }
  }

  /** Frees the spare capacity. */
  trim(): void {
    this.#keys = trimmed(this.#keys, this.#startOf(this.#stored));
    this.#ends = trimmed(this.#ends, this.#stored);
    this.#runs = trimmed(this.#runs, this.#runCount * RUN_FIELDS);
  }

  /** The caller must not change the result. */
  at(row: number): Uint8Array {
    this.#locate(row);
    if (this.#step === 0) return this.#keys.subarray(this.#from, this.#to);
    const key = new Uint8Array(this.#to - this.#from);
    this.#copy(key, 0);
    return key;
  }

  lengthAt(row: number): number {
    this.#locate(row);
    return this.#to - this.#from;
  }

  /** Shows the row's key without allocating. */
  visit(row: number, visitor: RowVisitor, valueBytes: number): void {
    this.#locate(row);
    if (this.#step === 0) visitor(this.#keys, this.#from, this.#to, valueBytes);
    else {
      this.#visited = withLength(this.#visited, this.#to - this.#from, Uint8Array);
      visitor(this.#visited, 0, this.#copy(this.#visited, 0), valueBytes);
    }
  }

  /** The keys of the rows [from, to), one after the other. The caller must not change them. */
  joined(from: number, to: number): Uint8Array {
    if (this.#runCount === 0) return this.#keys.subarray(this.#startOf(from), this.#startOf(to));
    let length = 0;
    for (let row = from; row < to; row += 1) length += this.lengthAt(row);
    const bytes = new Uint8Array(length);
    for (let row = from, at = 0; row < to; row += 1) {
      this.#locate(row);
      at = this.#copy(bytes, at);
    }
    return bytes;
  }

  /** Negative if the row's key is less than `key`, 0 if it is equal, and otherwise positive. */
  compare(row: number, key: Uint8Array): number {
    this.#locate(row);
    return compareIn(this.#keys, this.#from, this.#to, this.#step, key);
  }

  /** The first row whose key is not less than `key`. */
  lowerBound(key: Uint8Array): number {
    const stored = this.#storedFrom(key);
    const run = this.#runUpTo(STORED, stored - 1);
    if (run < 0) return stored;
    const between = stored - 1 - this.#field(run, STORED);
    let low = this.#field(run, ROW) + 1;
    let high = low + this.#field(run, IMPLIED);
    if (between > 0) return high + between;
    // The last lesser key that is stored starts this run. A key of the run says where it is.
    const step = key.length < SUB_TO ? 0 : readUint32(key, SUB_FROM) - readUint32(this.#keys, this.#startOf(stored - 1) + SUB_FROM);
    const guess = low - 1 + step;
    if (guess >= low && guess < high && this.compare(guess, key) === 0) return guess;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.compare(middle, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /**
   * The first stored key that is not less than `key`. Revisions are spread about evenly, so the search
   * widens from an estimate. Each step of a plain binary search would miss the CPU's cache.
   */
  #storedFrom(key: Uint8Array): number {
    const last = this.#stored - 1;
    if (last < 0) return 0;
    const share = (rankOf(key, 0, key.length) - this.#firstRank) / Math.max(1, this.lastRank - this.#firstRank);
    let low = Math.min(last, Math.max(0, Math.round(share * last))) | 0;
    let high = low;
    for (let step = 1; high <= last && this.#isLess(high, key); step *= 4) {
      low = high + 1;
      high = Math.min(last + 1, high + step);
    }
    if (low === high) {
      for (let step = 1; low > 0 && !this.#isLess(low - 1, key); step *= 4) {
        high = low - 1;
        low = Math.max(0, low - step);
      }
    }
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#isLess(middle, key)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #isLess(stored: number, key: Uint8Array): boolean {
    return compareIn(this.#keys, this.#startOf(stored), this.#startOf(stored + 1), 0, key) < 0;
  }

  /** True if the key is the last one with the next sub revision. */
  #continuesRun(source: Uint8Array, from: number, to: number): boolean {
    const length = to - from;
    if (length < SUB_TO || this.#rows === 0) return false;
    const sub = readUint32(source, from + SUB_FROM);
    if (sub === 0) return false;
    this.#locate(this.#rows - 1);
    const keys = this.#keys;
    const last = this.#from;
    if (this.#to - last !== length || sub !== readUint32(keys, last + SUB_FROM) + this.#step + 1) return false;
    for (let i = 0; i < SUB_FROM; i += 1) if (source[from + i] !== keys[last + i]) return false;
    for (let i = SUB_TO; i < length; i += 1) if (source[from + i] !== keys[last + i]) return false;
    return true;
  }

  /** Appends `count` rows to the run of the last stored key. */
  #imply(count: number): void {
    const stored = this.#stored - 1;
    if (this.#runCount === 0 || this.#field(this.#runCount - 1, STORED) !== stored) {
      this.#runs = withLength(this.#runs, (this.#runCount + 1) * RUN_FIELDS, Uint32Array);
      this.#runs[this.#runCount * RUN_FIELDS + ROW] = this.#rows - 1;
      this.#runs[this.#runCount * RUN_FIELDS + STORED] = stored;
      this.#runCount += 1;
    }
    const run = this.#runCount - 1;
    this.#runs[run * RUN_FIELDS + IMPLIED] = this.#field(run, IMPLIED) + count;
    this.#rows += count;
    this.bytes += count * (this.#startOf(stored + 1) - this.#startOf(stored));
  }

  #locate(row: number): void {
    const run = this.#runUpTo(ROW, row);
    let stored = row;
    this.#step = 0;
    if (run >= 0) {
      const distance = row - this.#field(run, ROW);
      const afterRun = Math.max(0, distance - this.#field(run, IMPLIED));
      stored = this.#field(run, STORED) + afterRun;
      if (afterRun === 0) this.#step = distance;
    }
    this.#from = this.#startOf(stored);
    this.#to = this.#startOf(stored + 1);
  }

  /** Writes the key that `#locate` found, and returns where it ends. */
  #copy(target: Uint8Array, at: number): number {
    const keys = this.#keys;
    const from = this.#from;
    const length = this.#to - from;
    for (let i = 0; i < length; i += 1) target[at + i] = keys[from + i] as number;
    if (this.#step > 0) writeUint32(target, at + SUB_FROM, readUint32(keys, from + SUB_FROM) + this.#step);
    return at + length;
  }

  /** The last run in which that field is at most `value`, or -1. */
  #runUpTo(field: number, value: number): number {
    const last = this.#lastRun;
    let high = this.#runCount;
    if (last < high && this.#field(last, field) <= value && (last + 1 === high || this.#field(last + 1, field) > value)) return last;
    let low = 0;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#field(middle, field) <= value) low = middle + 1;
      else high = middle;
    }
    this.#lastRun = Math.max(0, low - 1);
    return low - 1;
  }

  #field(run: number, field: number): number {
    return this.#runs[run * RUN_FIELDS + field] as number;
  }

  #startOf(stored: number): number {
    return stored === 0 ? 0 : (this.#ends[stored - 1] as number);
  }
}

/** Compares the key that comes `step` rows after the stored key `keys[from, to)`. */
function compareIn(keys: Uint8Array, from: number, to: number, step: number, key: Uint8Array): number {
  const length = to - from;
  const common = Math.min(length, key.length);
  for (let i = 0; i < common; i += 1) {
    const isImplied = step > 0 && i >= SUB_FROM && i < SUB_TO;
    const byte = isImplied ? ((readUint32(keys, from + SUB_FROM) + step) >>> (8 * (SUB_TO - 1 - i))) & 0xff : (keys[from + i] as number);
    const difference = byte - (key[i] as number);
    if (difference !== 0) return difference;
  }
  return length - key.length;
}
