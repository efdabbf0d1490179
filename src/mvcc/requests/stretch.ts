/**
 * Encodes a stretch of a range: consecutive key-values, as the `kvs` fields of a RangeResponse.
 * `plan` finds them and their exact size without reading a row, and `write` copies them. Both work
 * on typed arrays, so a range allocates no object per key-value.
 *
 * All reads of a store share one instance. A plan is valid only until the next await.
 */
import type { KeyString } from "../../base/bytes/bytes.ts";
import { undoubled } from "../../base/collections/undoubled.ts";
import { NO_LEASE } from "../../base/ids.ts";
import type { HistoryParts } from "../history/history.ts";
import { visibleChange } from "../key-index/key-changes.ts";
import { QUAD } from "../key-index/key-index.ts";
import { beginAt, CREATE, endAt, keyAt, type Leaf, MAIN, ownKeyAt, PLACE, SUB, VERSION } from "../key-index/tree-node.ts";
import { walkLeaves } from "../key-index/tree-walks.ts";
import { frameBytes, writeFrameHead } from "../rows/range-slab.ts";
import { keyOnlyBytes, leaseFieldBytes, writeKeyHead, writeLeaseField, writeRevisions } from "../rows/row.ts";
import { Gaps } from "../rows/rows.ts";
import { cacheKey } from "../rows/value-cache.ts";

/** Key-values between two clock checks: about 0.2 ms of work. */
export const STRETCH_PAIRS_MAX = 1024;
/** Any number of keys may be invisible at the revision, so the leaves have their own limit. */
const STRETCH_LEAVES_MAX = 64;
/**
 * Small cached key-values that are scattered over runs of fewer entries than this are cached again
 * side by side. The next read then copies them in one step.
 */
const SCATTERED = { runPairs: 8, runBytes: 1024, runsMin: 8 };

/** The key-values of [from, to) that are visible at a revision. */
export interface RangeAt {
  readonly to: KeyString | undefined;
  readonly revision: number;
  readonly keysOnly: boolean;
  /** Leases that were read from rows, by `cacheKey`. */
  readonly leases?: { get(key: number | string): bigint | undefined } | undefined;
}

export class Stretch {
  length = 0;
  /** The size of the largest field. */
  largestBytes = 0;
  /** Where the next stretch begins. Undefined at the end of the range. */
  next: KeyString | undefined;
  /** True if the next key-value exceeds the plan's `bytesMax`. */
  isFull = false;
  /** The rows whose leases a keys-only plan lacks. The caller must load them and plan again. */
  unknownLeases: { readonly mains: number[]; readonly subs: number[] } | undefined;

  readonly #parts: HistoryParts;
  #range: RangeAt = { to: undefined, revision: 0, keysOnly: false };
  #lengthMax = 0;
  #bytesMax = 0;
  /** Where each field starts, followed by the end of the last. */
  readonly #starts = new Uint32Array(STRETCH_PAIRS_MAX + 1);
  /** The length of each message. It is not set for an entry of the range cache. */
  readonly #messageBytes = new Uint32Array(STRETCH_PAIRS_MAX);
  readonly #mains = new Float64Array(STRETCH_PAIRS_MAX);
  readonly #subs = new Uint32Array(STRETCH_PAIRS_MAX);
  /** The place in the range cache, or 0. */
  readonly #places = new Float64Array(STRETCH_PAIRS_MAX);
  /** Only for keys without values. A lease is set only where the create revision is negative. */
  readonly #leases = new Array<bigint>(STRETCH_PAIRS_MAX).fill(NO_LEASE);
  readonly #creates = new Float64Array(STRETCH_PAIRS_MAX);
  readonly #versions = new Float64Array(STRETCH_PAIRS_MAX);
  /** Where the index has the keys: the leaves, the plan's length after each, and the slots. */
  #leaves: Leaf[] = [];
  #leafEnds: number[] = [];
  readonly #slots = new Uint8Array(STRETCH_PAIRS_MAX);

  constructor(parts: HistoryParts) {
    this.#parts = parts;
  }

  get bytes(): number {
    return this.#starts[this.length] as number;
  }

  /** Finds the key-values from `from` on, within both limits. It may find none before the end. */
  plan(from: KeyString, range: RangeAt, lengthMax: number, bytesMax: number): void {
    this.#range = range;
    this.#lengthMax = Math.min(lengthMax, STRETCH_PAIRS_MAX);
    this.#bytesMax = bytesMax;
    this.length = 0;
    this.largestBytes = 0;
    this.#leaves = [];
    this.#leafEnds = [];
    this.isFull = false;
    this.next = undefined;
    this.unknownLeases = undefined;
    const unvisited = walkLeaves(this.#parts.index.root, from, range.to, STRETCH_LEAVES_MAX, this.#planLeaf);
    this.next ??= unvisited;
  }

  /** Writes the planned fields at `at`. The caller must load the messages that it returns. */
  write(target: Uint8Array, at: number): Gaps | undefined {
    if (!this.#range.keysOnly) return this.#writeValues(target, at);
    const targetView = viewOf(target);
    this.#forEachLeaf((leaf, first, last) => this.#writeKeys(leaf, first, last, target, targetView, at));
    return undefined;
  }

  /** Shows each leaf with the key-values [first, last) of the plan that it holds. */
  #forEachLeaf(visit: (leaf: Leaf, first: number, last: number) => void): void {
    for (const [n, leaf] of this.#leaves.entries())
      visit(leaf, n === 0 ? 0 : (this.#leafEnds[n - 1] as number), this.#leafEnds[n] as number);
  }

  #writeKeys(leaf: Leaf, first: number, last: number, target: Uint8Array, targetView: DataView, at: number): void {
    const { keys } = leaf;
    const keysView = viewOf(keys);
    for (let i = first; i < last; i += 1) {
      const slot = this.#slots[i] as number;
      let from = beginAt(leaf, slot);
      const end = endAt(leaf, slot);
      let to = writeKeyHead(target, writeFrameHead(target, at + (this.#starts[i] as number), this.#messageBytes[i] as number), end - from);
      // A view for each key would cost several times as much as these loops.
      for (; from + 4 <= end; from += 4, to += 4) targetView.setInt32(to, keysView.getInt32(from, true), true);
      for (; from < end; from += 1, to += 1) target[to] = keys[from] as number;
      const create = this.#creates[i] as number;
      to = writeRevisions(target, to, Math.abs(create), this.#mains[i] as number, this.#versions[i] as number);
      if (create < 0) writeLeaseField(target, to, this.#leases[i] as bigint);
    }
  }

  /** Finds the lease of key-value `i`, and returns the length of its field. */
  #planLease(i: number, leaf: Leaf, slot: number, main: number, sub: number): number {
    const isCurrent = leaf.columns[leaf.base + slot * QUAD + MAIN] === main;
    const read = isCurrent ? undefined : this.#range.leases?.get(cacheKey(main, sub));
    const lease = read ?? this.#parts.rows.knownLease(keyAt(leaf, slot), main, isCurrent) ?? this.#range.leases?.get(cacheKey(main, sub));
    if (lease === undefined) {
      this.unknownLeases ??= { mains: [], subs: [] };
      this.unknownLeases.mains.push(main);
      this.unknownLeases.subs.push(sub);
      return 0;
    }
    this.#leases[i] = lease;
    return leaseFieldBytes(lease);
  }

  /** Returns true when the plan is complete. This is the hot loop of every list. */
  readonly #planLeaf = (leaf: Leaf, begin: number, end: number): boolean => {
    const { columns, base } = leaf;
    const { revision, keysOnly } = this.#range;
    const { rows } = this.#parts;
    const floor = keysOnly ? Number.POSITIVE_INFINITY : rows.wire.floor;
    const starts = this.#starts;
    let i = this.length;
    let slot = begin;
    for (; slot < end; slot += 1) {
      const at = base + slot * QUAD;
      let main = columns[at + MAIN] as number;
      let sub = columns[at + SUB] as number;
      let create = columns[at + CREATE] as number;
      let version = columns[at + VERSION] as number;
      let place = columns[base + PLACE + slot] as number;
      if (main > revision) {
        const change = visibleChange(leaf, slot, revision);
        if (change === undefined) continue;
        ({ main, sub, create, version } = change);
        place = 0;
      } else if (version <= 0) continue;
      if (i === this.#lengthMax) break;
      let bytes: number;
      if (place >= floor) bytes = rows.wire.entryBytes(place, main);
      else {
        let length = keysOnly
          ? keyOnlyBytes(endAt(leaf, slot) - beginAt(leaf, slot), Math.abs(create), main, version)
          : rows.bytesAt(undoubled(main), undoubled(sub));
        if (create < 0 && keysOnly) length += this.#planLease(i, leaf, slot, undoubled(main), undoubled(sub));
        this.#messageBytes[i] = length;
        this.#subs[i] = sub;
        this.#creates[i] = create;
        this.#versions[i] = version;
        bytes = frameBytes(length);
        place = 0;
      }
      if ((starts[i] as number) + bytes > this.#bytesMax) {
        this.isFull = true;
        break;
      }
      if (bytes > this.largestBytes) this.largestBytes = bytes;
      starts[i + 1] = (starts[i] as number) + bytes;
      this.#mains[i] = main;
      this.#places[i] = place;
      this.#slots[i] = slot;
      i += 1;
    }
    this.length = i;
    this.#leaves.push(leaf);
    this.#leafEnds.push(i);
    if (slot < end) this.next = ownKeyAt(leaf, slot);
    return slot < end;
  };

  #writeValues(target: Uint8Array, at: number): Gaps | undefined {
    const { rows } = this.#parts;
    const { length } = this;
    const places = this.#places;
    let gaps: Gaps | undefined;
    let runs = 0;
    let cached = 0;
    for (let i = 0; i < length;) {
      const place = places[i] as number;
      const from = at + (this.#starts[i] as number);
      if (place !== 0) {
        let count = 1;
        while (i + count < length && places[i + count] === place + count) count += 1;
        rows.wire.copyRun(place, count, target, from);
        runs += 1;
        cached += count;
        i += count;
        continue;
      }
      const main = undoubled(this.#mains[i] as number);
      const sub = this.#subs[i] as number;
      const start = writeFrameHead(target, from, this.#messageBytes[i] as number);
      const pair = rows.peek(main, sub);
      i += 1;
      if (pair !== undefined) target.set(pair.wireBytes, start);
      else {
        gaps ??= new Gaps();
        gaps.add(main, sub, start, at + (this.#starts[i] as number));
      }
    }
    const isScattered = runs > SCATTERED.runsMin && length < runs * SCATTERED.runPairs && this.bytes < runs * SCATTERED.runBytes;
    if (isScattered && cached === length) this.#gather(target.subarray(at, at + this.bytes));
    return gaps;
  }

  #gather(written: Uint8Array): void {
    const first = this.#parts.rows.wire.addRun(written, this.#starts, this.#mains, this.length);
    if (first === 0) return;
    this.#forEachLeaf(({ columns, base }, from, to) => {
      for (let i = from; i < to; i += 1) columns[base + PLACE + (this.#slots[i] as number)] = first + i;
    });
  }
}

function viewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length);
}
