/**
 * Browses the store for the console: by rank, by substring and through key history. All queries see
 * one revision. Compactions wait until the browser is closed, so close it soon. Each step examines
 * at most a few thousand keys, and `turn` is awaited between steps.
 */
import type { KeyString } from "../base/bytes/bytes.ts";
import { OPEN_END } from "../base/bytes/range-end.ts";
import type { Revision } from "../base/ids.ts";
import type { HistoryParts } from "./history/history.ts";
import { newestRecent } from "./history/newest-recent.ts";
import type { Readers } from "./history/readers.ts";
import {
  countChanges,
  type DeletedKey,
  deletedKeys,
  eachChange,
  type KnownChange,
  type Newest,
  NewestChanges,
  NewestProbe,
  type Span,
} from "./key-index/known-changes.ts";
import { PositionList } from "./key-index/position-list.ts";
import { keyAt, type Leaf } from "./key-index/tree-node.ts";
import { eachWith, type Part } from "./key-index/tree-search.ts";
import { type Seek, seekKey, walkLeaves } from "./key-index/tree-walks.ts";
import type { StoredPair } from "./rows/row.ts";

/** Leaves scanned per step: at most 1,024 keys, about 0.1 ms. */
const LEAVES = 8;
const KEYS = 1024;
/** Leaves searched per step: at most a megabyte, typically 40 kB. */
const SEARCHED_LEAVES = 16;
/** Rows loaded together. Each may be as large as a request. */
const ROWS = 16;

/** Returns undefined if the next step may run immediately. */
export type Turn = () => Promise<void> | undefined;

export interface BrowseOptions {
  readonly revision: Revision;
  readonly compacted: Revision;
  /** Yields to the event loop when due, and throws to abort the query. */
  readonly turn: Turn;
}

/** The partial result of a search. */
export interface Found {
  readonly keys: readonly KeyString[];
  /** The key to resume from; undefined when the search is complete. */
  readonly next: KeyString | undefined;
}

export class StoreBrowser {
  readonly revision: Revision;
  /** Older changes are visible only if they were current at this revision. */
  readonly compacted: Revision;
  readonly #parts: HistoryParts;
  readonly #readers: Readers;
  readonly #turn: Turn;
  #open = true;

  constructor(parts: HistoryParts, readers: Readers, { revision, compacted, turn }: BrowseOptions) {
    this.#parts = parts;
    this.#readers = readers;
    this.revision = revision;
    this.compacted = compacted;
    this.#turn = turn;
    readers.enter(compacted);
  }

  /** Idempotent. */
  close(): void {
    if (this.#open) this.#readers.leave(this.compacted);
    this.#open = false;
  }

  /** How many keys there are in [from, to). */
  async count(from: KeyString, to: KeyString): Promise<number> {
    const { index } = this.#parts;
    let count = 0;
    await this.#inSlices(from, (begin) => {
      index.counted = 0;
      const next = index.countSlice(begin, endIn(to), this.revision, LEAVES);
      count += index.counted;
      return next;
    });
    return count;
  }

  /** Counts synchronously at the newest revision, for progress reports. */
  countNow(from: KeyString, to: KeyString): number {
    return this.#parts.index.count(from, endIn(to));
  }

  /** The key with `rank` others before it in [from, to). */
  async keyAt(from: KeyString, to: KeyString, rank: number): Promise<KeyString | undefined> {
    const seek: Seek = { rank, leavesLeft: LEAVES, found: undefined, next: from };
    while (seek.next !== undefined && seek.next < to) {
      const begin: KeyString = seek.next;
      seek.next = undefined;
      seek.leavesLeft = LEAVES;
      if (!seekKey(this.#parts.index.root, begin, endIn(to), this.revision, seek)) return undefined;
      await this.#turn();
      if (seek.found !== undefined) return seek.found;
    }
    return undefined;
  }

  /** The first keys of [from, to), `max` at most. */
  async keys(from: KeyString, to: KeyString, max: number): Promise<readonly KnownChange[]> {
    const list = new PositionList();
    await this.#inSlices(from, (begin) => {
      const next = this.#parts.index.collectSlice(begin, endIn(to), this.revision, list, max, KEYS);
      return list.length < max ? next : undefined;
    });
    return Array.from({ length: list.length }, (_, i) => ({
      key: list.keyAt(i),
      main: list.mainAt(i),
      sub: list.subAt(i),
      create: list.createAt(i),
      version: list.versionAt(i),
      place: list.placeAt(i),
    }));
  }

  /**
   * Finds up to `max` keys of [from, to) that contain `part`, until `enough` returns true. Always
   * scans at least one slice, so that it makes progress.
   */
  async search(from: KeyString, to: KeyString, part: Part, max: number, enough: () => boolean): Promise<Found> {
    const { index } = this.#parts;
    const keys: KeyString[] = [];
    let next: KeyString | undefined = from;
    let stopped: KeyString | undefined;
    const take = (leaf: Leaf, slot: number): boolean => {
      const key = keyAt(leaf, slot);
      if (keys.length === max) stopped = key;
      else if (index.findAt(key, this.revision)) keys.push(key);
      return stopped !== undefined;
    };
    const searchIn = (leaf: Leaf, begin: number, end: number): boolean => {
      eachWith(leaf, begin, end, part, take);
      return stopped !== undefined;
    };
    await this.#inSlices(from, (begin) => {
      next = walkLeaves(index.root, begin, endIn(to), SEARCHED_LEAVES, searchIn) ?? stopped;
      return keys.length < max && !enough() ? next : undefined;
    });
    return { keys, next };
  }

  /** The history of one key, newest first. Omits compacted changes even if not yet removed. */
  history(key: KeyString): readonly KnownChange[] {
    const { index } = this.#parts;
    const changes: KnownChange[] = [];
    walkLeaves(index.root, key, `${key}\0` as KeyString, 1, (leaf, slot) => {
      eachChange(leaf, slot, (main, sub, create, version) => {
        if (main > this.revision) return undefined;
        if (main > this.compacted || version !== 0) changes.push({ key, main, sub, create, version });
        // Whatever is older cannot be read any more.
        return main <= this.compacted;
      });
      return true;
    });
    return changes;
  }

  /** The key's current version; undefined if it does not exist. */
  find(key: KeyString): KnownChange | undefined {
    return this.#findAt(key, this.revision);
  }

  /** The key's version just before `revision`; undefined if it did not exist or is compacted. */
  before(key: KeyString, revision: Revision): KnownChange | undefined {
    return revision <= this.compacted ? undefined : this.#findAt(key, revision - 1);
  }

  #findAt(key: KeyString, revision: Revision): KnownChange | undefined {
    const { index } = this.#parts;
    if (!index.findAt(key, revision)) return undefined;
    const { main, sub, create, version, place } = index;
    return { key, main, sub, create, version, place };
  }

  /** Keys of [from, to) that are deleted, and were there after the compaction. */
  async deleted(
    from: KeyString,
    to: KeyString,
    max: number,
    enough: () => boolean,
  ): Promise<{ keys: readonly DeletedKey[]; next: KeyString | undefined }> {
    const keys: DeletedKey[] = [];
    const span = { after: this.compacted, upTo: this.revision };
    let next: KeyString | undefined = from;
    await this.#inSlices(from, (begin) => {
      next = deletedKeys(this.#parts.index.root, begin, endIn(to), LEAVES, span, keys, max);
      return keys.length < max && !enough() ? next : undefined;
    });
    return { keys, next };
  }

  /**
   * The newest revisions that changed [from, to): enough whole revisions to total `max` changes.
   * Lists at most `listed` changes of each.
   */
  async changes(from: KeyString, to: KeyString, span: Span, max: number, listed: number): Promise<Newest> {
    const within = this.#within(span);
    const recent = newestRecent(this.#parts.rows.recent, [from, endIn(to)], within, max, listed);
    await this.#turn();
    if (recent !== undefined) return recent;
    const probe = new NewestProbe(from, endIn(to), within, max);
    const newest = new NewestChanges(within, probe.after(this.#parts.index.root), max, listed);
    for (const change of probe.found ?? []) newest.add(change);
    await this.#turn();
    if (probe.found === undefined)
      await this.#inSlices(from, (begin) => newest.scanSlice(this.#parts.index.root, begin, endIn(to), LEAVES));
    const { groups, reached } = newest;
    return { groups, reached };
  }

  /** A histogram of the changes in [from, to). Each bucket covers `width` revisions. */
  async activity(from: KeyString, to: KeyString, span: Span, width: number): Promise<number[]> {
    const within = this.#within(span);
    const bars = new Array<number>(Math.ceil((within.upTo - within.after) / width)).fill(0);
    await this.#inSlices(from, (begin) => countChanges(this.#parts.index.root, begin, endIn(to), LEAVES, within, width, bars));
    return bars;
  }

  /**
   * Visits the key-values at these positions in order, with undefined for removed ones. Does not
   * cache them. @throws RowCorruptError
   */
  async pairs(
    positions: readonly Pick<KnownChange, "main" | "sub" | "place">[],
    visit: (pair: StoredPair | undefined, at: number) => void,
  ): Promise<void> {
    for (let from = 0; from < positions.length; from += ROWS) {
      const some = positions.slice(from, from + ROWS);
      const mains = some.map(({ main }) => main);
      const subs = some.map(({ sub }) => sub);
      const places = some.map(({ place = 0 }) => place);
      const pairs = await this.#parts.rows.tryLoadMany(mains, subs, false, places);
      pairs.forEach((pair, i) => {
        visit(pair, from + i);
      });
      await this.#turn();
    }
  }

  /**
   * `slice` returns the key to resume from. A scan has thousands of slices, so it creates a promise
   * only when it must yield.
   */
  async #inSlices(from: KeyString, slice: (from: KeyString) => KeyString | undefined): Promise<void> {
    for (let next: KeyString | undefined = from; next !== undefined;) {
      next = slice(next);
      const turn = this.#turn();
      if (turn !== undefined) await turn;
    }
  }

  #within({ after, upTo }: Span): Span {
    const end = Math.min(upTo, this.revision);
    return { after: Math.min(Math.max(after, this.compacted, 1), end), upTo: end };
  }
}

/** Maps an open end to undefined, which saves the index from searching for it. */
function endIn(to: KeyString): KeyString | undefined {
  return to === OPEN_END ? undefined : to;
}
