/**
 * Batches of history for lagging watchers, read from the store or from a cache of recent revisions.
 */
import { assert } from "../base/assert.ts";
import { STEP_ITEMS, type Steps } from "../base/async/steps.ts";
import type { KeyString } from "../base/bytes/bytes.ts";
import { OPEN_END } from "../base/bytes/range-end.ts";
import { MergeSort } from "../base/collections/merge-sort.ts";
import type { Revision } from "../base/ids.ts";
import type { WatchEvent } from "./watch-event.ts";
import { type Watcher, WatchOption } from "./watcher.ts";

/** This many watchers are served by a linear scan. For more, sorting the events by key pays off. */
const SCANS_MAX = 3;

/** The events of the revisions in [from, next), oldest first: all of them, or those of one key. */
export class HistoryBatch {
  readonly events: readonly WatchEvent[];
  readonly from: Revision;
  readonly next: Revision;
  readonly #key: KeyString | undefined;
  #scans = 0;
  /** Positions in `events`, by key, then by position. */
  #byKey: Uint32Array | undefined;

  constructor(events: readonly WatchEvent[], from: Revision, next: Revision, key?: KeyString) {
    assert(from < next, "a history batch has an empty revision range", { from, next });
    assert(
      events.length === 0 || ((events[0] as WatchEvent).revision >= from && (events.at(-1) as WatchEvent).revision < next),
      "an event is outside its history batch",
    );
    this.events = events;
    this.from = from;
    this.next = next;
    this.#key = key;
  }

  /** True when the batch contains the watcher's events of its next revision. */
  covers(watcher: Watcher): boolean {
    if (this.#key !== undefined && (watcher.end !== undefined || watcher.start !== this.#key)) return false;
    return watcher.next >= this.from && watcher.next < this.next;
  }

  /** The events that match the watcher, from its next revision on, in order. */
  *matching(watcher: Watcher): Steps<WatchEvent[]> {
    const { events } = this;
    const matching: WatchEvent[] = [];
    const begin = this.#position(watcher.next);
    if (this.#scans < SCANS_MAX || (watcher.start <= "\0" && watcher.end === OPEN_END)) {
      this.#scans += 1;
      for (let at = begin; at < events.length; at += 1) {
        const event = events[at] as WatchEvent;
        if (watcher.watches(event.key) && watcher.wants(event.isPut)) matching.push(event);
        if ((at - begin) % STEP_ITEMS === STEP_ITEMS - 1) yield;
      }
      return matching;
    }
    this.#byKey ??= yield* orderByKey(events);
    const positions: number[] = [];
    const first = this.#firstAtOrAfter(watcher.start, this.#byKey);
    for (let n = first; n < this.#byKey.length; n += 1) {
      const at = this.#byKey[n] as number;
      const event = events[at] as WatchEvent;
      if (!watcher.watches(event.key)) break;
      if (at >= begin && watcher.wants(event.isPut)) positions.push(at);
      if ((n - first) % STEP_ITEMS === STEP_ITEMS - 1) yield;
    }
    for (const at of yield* sorted(Uint32Array.from(positions), (a, b) => a - b)) {
      matching.push(events[at] as WatchEvent);
      if (matching.length % STEP_ITEMS === 0) yield;
    }
    return matching;
  }

  /** Position of the first event of `revision` or later. */
  #position(revision: Revision): number {
    if (revision <= this.from) return 0;
    let low = 0;
    let high = this.events.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.events[middle] as WatchEvent).revision < revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #firstAtOrAfter(key: string, byKey: Uint32Array): number {
    let low = 0;
    let high = byKey.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.events[byKey[middle] as number] as WatchEvent).key < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function* orderByKey(events: readonly WatchEvent[]): Steps<Uint32Array> {
  const order = new Uint32Array(events.length);
  for (let at = 0; at < order.length; at += 1) {
    order[at] = at;
    if (at % STEP_ITEMS === STEP_ITEMS - 1) yield;
  }
  // The sort is stable.
  return yield* sorted(order, (a, b) => {
    const left = (events[a] as WatchEvent).key;
    const right = (events[b] as WatchEvent).key;
    return left < right ? -1 : left > right ? 1 : 0;
  });
}

function* sorted(order: Uint32Array, compare: (a: number, b: number) => number): Steps<Uint32Array> {
  const sort = new MergeSort(order, compare);
  while (!sort.run(STEP_ITEMS)) yield;
  return order;
}

/**
 * The events in `matching` whose previous key-value the watcher needs and which have not been
 * looked up yet.
 */
export function* previousMissing(watcher: Watcher, matching: readonly WatchEvent[]): Steps<WatchEvent[]> {
  const missing: WatchEvent[] = [];
  if (!watcher.has(WatchOption.prevKv)) return missing;
  let looked = 0;
  for (const event of matching) {
    if (event.previousToLookUp !== undefined) missing.push(event);
    looked += 1;
    if (looked % STEP_ITEMS === 0) yield;
  }
  return missing;
}

interface RecentRevision {
  readonly revision: Revision;
  readonly events: readonly WatchEvent[];
  readonly bytes: number;
}

/**
 * A cache of the most recently notified revisions. Writes continue while the store is being read,
 * so without this cache a watcher might never catch up. It also serves most watchers that start
 * slightly in the past, and slow clients that resume soon.
 */
export class RecentRevisions {
  readonly #revisionsMax: number;
  readonly #bytesMax: number;
  readonly #entries: (RecentRevision | undefined)[];
  /**
   * Invariant: exactly the revisions in [#first, #next) are cached, each at its revision modulo
   * #revisionsMax.
   */
  #first: Revision;
  #next: Revision;
  #bytes = 0;
  #batch: HistoryBatch | undefined;

  constructor(revisionsMax: number, bytesMax: number, next: Revision) {
    this.#revisionsMax = revisionsMax;
    this.#bytesMax = bytesMax;
    this.#entries = new Array<RecentRevision | undefined>(revisionsMax).fill(undefined);
    this.#first = next;
    this.#next = next;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * True when every revision from `revision` to the last notified one is kept, and there is at
   * least one.
   */
  covers(revision: Revision): boolean {
    return revision >= this.#first && revision < this.#next;
  }

  /** Adds the next revision. If it alone exceeds the byte limit, the cache ends up empty. */
  push(revision: Revision, events: readonly WatchEvent[]): void {
    assert(revision === this.#next, "the cache of recent revisions has a gap", { revision, expected: this.#next });
    let bytes = 0;
    for (const event of events) bytes += event.bytes;
    this.#batch = undefined;
    if (this.#next - this.#first === this.#revisionsMax) this.#dropFirst();
    this.#entries[revision % this.#revisionsMax] = { revision, events, bytes };
    this.#next = revision + 1;
    this.#bytes += bytes;
    while (this.#bytes > this.#bytesMax) this.#dropFirst();
  }

  /** Forgets all but the newest `count` revisions. */
  keepOnly(count: number): void {
    this.#batch = undefined;
    while (this.#next - this.#first > count) this.#dropFirst();
  }

  /** Forgets everything; the next revision pushed is `next`. */
  clear(next: Revision): void {
    // Without watchers this runs for every revision, so it must be cheap when the cache is empty.
    while (this.#first < this.#next) this.#dropFirst();
    this.#first = next;
    this.#next = next;
    this.#bytes = 0;
    this.#batch = undefined;
  }

  /** Returns all cached revisions. The cache must not be empty. */
  batch(): HistoryBatch {
    if (this.#batch === undefined) {
      const events: WatchEvent[] = [];
      for (let revision = this.#first; revision < this.#next; revision += 1) {
        const entry = this.#entries[revision % this.#revisionsMax];
        assert(entry !== undefined && entry.revision === revision, "the cache of recent revisions has a gap", { revision });
        for (const event of entry.events) events.push(event);
      }
      this.#batch = new HistoryBatch(events, this.#first, this.#next);
    }
    return this.#batch;
  }

  #dropFirst(): void {
    const at = this.#first % this.#revisionsMax;
    this.#bytes -= this.#entries[at]?.bytes ?? 0;
    this.#entries[at] = undefined;
    this.#first += 1;
  }
}
