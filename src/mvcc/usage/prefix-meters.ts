/**
 * Keeps the usage of chosen prefixes up to date, so that a write can be checked against it. A meter
 * walks its prefix once, and then follows each write. After a compaction, it walks the history that
 * was compacted, and subtracts it.
 *
 * Invariant: a settled meter equals a `reportUsage` of its prefix, less those of the separate
 * meters within it. Until it is settled, it pins the compaction that it has accounted for, so the
 * rows that it must subtract are still there.
 */
import type { Slicer } from "../../base/async/slicer.ts";
import type { KeyString } from "../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../base/bytes/range-end.ts";
import type { Revision } from "../../base/ids.ts";
import type { HistoryParts } from "../history/history.ts";
import type { Readers } from "../history/readers.ts";
import { changeCount, findChange, newestChange } from "../key-index/key-changes.ts";
import { hasPrefix } from "../key-index/tree-node.ts";
import { walkLeaves } from "../key-index/tree-walks.ts";
import { deletionRowBytes, putRowBytes } from "./row-bytes.ts";
import { type KeyVisitor, type RowSelection, walkUsage } from "./usage-walk.ts";

export interface PrefixMeter {
  readonly prefix: KeyString;
  /** The meter of the next shorter prefix that contains this one. */
  readonly outer: PrefixMeter | undefined;
  /** Its keys count toward no outer meter. */
  readonly isSeparate: boolean;
  /** Exact from the start. */
  readonly keys: number;
  /** With the history. Too low until the meter is measured, and too high until it is settled. */
  readonly bytes: number;
  readonly currentBytes: number;
  readonly isMeasured: boolean;
  readonly isSettled: boolean;
}

interface Revisions {
  readonly revision: Revision;
  readonly compactRevision: Revision;
}

class Meter implements PrefixMeter {
  readonly prefix: KeyString;
  readonly isSeparate: boolean;
  /** It follows the writes after this revision, and walks the earlier ones. */
  addedAt: Revision;
  outer: Meter | undefined = undefined;
  keys = 0;
  bytes = 0;
  currentBytes = 0;
  isMeasured = false;
  isSettled = false;
  /** The last compaction that `bytes` accounts for. */
  compacted: Revision;

  constructor(prefix: KeyString, isSeparate: boolean, { revision, compactRevision }: Revisions) {
    this.prefix = prefix;
    this.isSeparate = isSeparate;
    this.addedAt = revision;
    this.compacted = compactRevision;
  }
}

export class PrefixMeters {
  readonly #parts: HistoryParts;
  readonly #readers: Readers;
  readonly #store: Revisions;
  /** In key order. */
  readonly #meters: Meter[] = [];
  /** Theirs. A search in this array has fewer cache misses. */
  readonly #prefixes: KeyString[] = [];
  readonly #unsettled = new Set<Meter>();
  #observer: { readonly prefix: KeyString; readonly onChange: (key: KeyString) => void } | undefined;

  constructor(parts: HistoryParts, readers: Readers, store: Revisions) {
    this.#parts = parts;
    this.#readers = readers;
    this.#store = store;
  }

  get isSettled(): boolean {
    return this.#unsettled.size === 0;
  }

  /** In key order. */
  get all(): readonly PrefixMeter[] {
    return this.#meters;
  }

  /**
   * The prefix must have no meter. Call this and `remove` only between requests, and while
   * `settleNext` does not run.
   */
  add(prefix: KeyString, isSeparate = false): PrefixMeter {
    const meter = new Meter(prefix, isSeparate, this.#store);
    for (const range of this.#rangesOf(prefix)) meter.keys += this.#parts.index.count(...range);
    meter.outer = this.#innermost(prefix);
    if (isSeparate) this.#measureAgain(meter.outer, -meter.keys);
    const at = this.#countUpTo(prefix);
    this.#relink(at, prefix, meter.outer, meter);
    this.#meters.splice(at, 0, meter);
    this.#prefixes.splice(at, 0, prefix);
    this.#unsettle(meter);
    return meter;
  }

  remove({ prefix }: PrefixMeter): void {
    const at = this.#countUpTo(prefix) - 1;
    const [meter] = this.#meters.splice(at, 1) as [Meter];
    this.#prefixes.splice(at, 1);
    this.#relink(at, prefix, meter, meter.outer);
    if (meter.isSeparate) this.#measureAgain(meter.outer, meter.keys);
    this.#onSettled(meter);
  }

  /** Reports each write under the prefix, before it is visible. It replaces the previous observer. */
  observe(prefix: KeyString, onChange: (key: KeyString) => void): void {
    this.#observer = { prefix, onChange };
  }

  /** The meter's bytes that a compaction at `revision` would free. @throws the slicer's reason */
  async freedAt(prefix: KeyString, revision: Revision, slicer: Slicer): Promise<number> {
    const compacted = this.#store.compactRevision;
    let bytes = 0;
    this.#readers.enter(compacted);
    try {
      await this.#walk(prefix, { compacted, removedAt: revision }, slicer, (_leaf, _slot, _currentBytes, historyBytes) => {
        bytes += historyBytes;
      });
    } finally {
      this.#readers.leave(compacted);
    }
    return bytes;
  }

  /** The meter of the key's longest prefix. Its `outer` ones contain the key too. */
  innermost(key: KeyString): PrefixMeter | undefined {
    return this.#innermost(key);
  }

  /** The size of the key's row, and the number of its changes after `revision`. Undefined if it is absent. */
  describe(key: KeyString, revision: Revision): { readonly bytes: number; readonly changes: number } | undefined {
    const { index, rows } = this.#parts;
    let found: { bytes: number; changes: number } | undefined;
    // The key may be the first of the following leaf.
    walkLeaves(index.root, key, `${key}\0` as KeyString, 2, (leaf, slot) => {
      const changes = changeCount(leaf, slot) - 1 - findChange(leaf, slot, revision);
      const { main, sub, version } = newestChange(leaf, slot);
      if (version !== 0) found = { bytes: putRowBytes(rows, main, sub), changes };
      return true;
    });
    return found;
  }

  /** Settles one meter, and returns it. Calls must not overlap. @throws the slicer's reason */
  async settleNext(slicer: Slicer): Promise<PrefixMeter | undefined> {
    const [meter] = this.#unsettled;
    if (meter === undefined) return undefined;
    const walk = (selection: RowSelection, sign: number): Promise<void> =>
      this.#walk(meter.prefix, selection, slicer, (_leaf, _slot, currentBytes, historyBytes) => {
        meter.bytes += sign * (currentBytes + historyBytes);
        meter.currentBytes += currentBytes;
      });
    if (!meter.isMeasured) await walk({ compacted: meter.compacted, upTo: meter.addedAt }, 1);
    meter.isMeasured = true;
    const removedAt = this.#store.compactRevision;
    if (meter.compacted < removedAt) await walk({ compacted: meter.compacted, removedAt }, -1);
    // Without a pin in between, a later compaction could remove rows that are not subtracted yet.
    this.#readers.enter(removedAt);
    this.#onSettled(meter);
    meter.compacted = removedAt;
    // It waits behind the others, so that frequent compactions cannot starve them.
    if (removedAt < this.#store.compactRevision) this.#unsettle(meter);
    this.#readers.leave(removedAt);
    return meter;
  }

  // -- called by the store --

  /** `replacedMain` is 0 for a new key. */
  onPut(key: KeyString, bytes: number, replacedMain: Revision, replacedSub: number): void {
    const meter = this.#onChange(key);
    if (meter === undefined) return;
    if (replacedMain === 0) add(meter, 1, bytes, bytes);
    else add(meter, 0, bytes, bytes - putRowBytes(this.#parts.rows, replacedMain, replacedSub));
  }

  /** The position is that of the deleted put. */
  onDeleted(key: KeyString, main: Revision, sub: number): void {
    const meter = this.#onChange(key);
    if (meter !== undefined) add(meter, -1, deletionRowBytes(key.length), -putRowBytes(this.#parts.rows, main, sub));
  }

  onCompacted(): void {
    for (const meter of this.#meters) if (meter.isSettled) this.#unsettle(meter);
  }

  async #walk(prefix: KeyString, selection: RowSelection, slicer: Slicer, visit: KeyVisitor): Promise<void> {
    for (const range of this.#rangesOf(prefix)) await walkUsage(this.#parts, range, selection, slicer, visit);
  }

  /** The keys with the prefix, except those of the separate meters within it. */
  #rangesOf(prefix: KeyString): [from: KeyString, to: KeyString][] {
    const ranges: [KeyString, KeyString][] = [];
    let from = prefix;
    for (let at = this.#countUpTo(prefix); this.#prefixes[at]?.startsWith(prefix); at += 1) {
      const inner = this.#meters[at] as Meter;
      if (!inner.isSeparate || inner.prefix < from) continue;
      ranges.push([from, inner.prefix]);
      from = endOfPrefix(inner.prefix);
    }
    return [...ranges, [from, endOfPrefix(prefix)]];
  }

  /** For the meters from which a separate one has taken keys, or to which it returns them. */
  #measureAgain(first: Meter | undefined, keys: number): void {
    for (let meter = first; meter !== undefined; meter = nextCounting(meter)) {
      this.#onSettled(meter);
      const { revision: addedAt, compactRevision: compacted } = this.#store;
      Object.assign(meter, { keys: meter.keys + keys, bytes: 0, currentBytes: 0, isMeasured: false, addedAt, compacted });
      this.#unsettle(meter);
    }
  }

  #onChange(key: KeyString): Meter | undefined {
    if (this.#observer !== undefined && hasPrefix(key, this.#observer.prefix)) this.#observer.onChange(key);
    return this.#innermost(key);
  }

  #innermost(key: KeyString): Meter | undefined {
    const count = this.#countUpTo(key);
    return count === 0 ? undefined : containing(this.#meters[count - 1], key);
  }

  /** The number of prefixes that do not sort after the key. */
  #countUpTo(key: KeyString): number {
    const prefixes = this.#prefixes;
    let low = 0;
    for (let high = prefixes.length; low < high;) {
      const middle = (low + high) >>> 1;
      if ((prefixes[middle] as KeyString) <= key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Replaces the outer meter of those within `prefix`, which begin at `first`. */
  #relink(first: number, prefix: KeyString, from: Meter | undefined, to: Meter | undefined): void {
    for (let at = first; this.#prefixes[at]?.startsWith(prefix); at += 1) {
      const inner = this.#meters[at] as Meter;
      if (inner.outer === from) inner.outer = to;
    }
  }

  #unsettle(meter: Meter): void {
    meter.isSettled = false;
    this.#unsettled.add(meter);
    this.#readers.enter(meter.compacted);
  }

  #onSettled(meter: Meter): void {
    meter.isSettled = true;
    if (this.#unsettled.delete(meter)) this.#readers.leave(meter.compacted);
  }
}

/** All prefixes of a key contain the last prefix that sorts before it, so they are on this path. */
function containing(last: Meter | undefined, key: KeyString): Meter | undefined {
  let meter = last;
  while (meter !== undefined && !hasPrefix(key, meter.prefix)) meter = meter.outer;
  return meter;
}

/** The next meter toward which the keys of this one count. */
function nextCounting(meter: Meter): Meter | undefined {
  return meter.isSeparate ? undefined : meter.outer;
}

function add(innermost: Meter, keys: number, bytes: number, currentBytes: number): void {
  for (let meter: Meter | undefined = innermost; meter !== undefined; meter = nextCounting(meter)) {
    meter.keys += keys;
    meter.bytes += bytes;
    meter.currentBytes += currentBytes;
  }
}
