/** Reading changes in order of revisions: the history for watchers, and the hash over it. */

import type { Slicer } from "../../base/async/slicer.ts";
import { bytesOfKey, type KeyString } from "../../base/bytes/bytes.ts";
import type { Revision } from "../../base/ids.ts";
import type { BackendRow } from "../../storage/backend/backend.ts";
import type { TreeIndex } from "../key-index/tree-index.ts";
import { NO_BUMP } from "../rows/bump-mark.ts";
import { ChangeEvent } from "../rows/change-event.ts";
import { walkChanges } from "../rows/change-walk.ts";
import type { ChangeList } from "../rows/changes.ts";
import { HistoryHash } from "../rows/hash.ts";
import { isTombstoneKey, rowKey as keyOfRow, mainOf, rowKeyFrom, subOf } from "../rows/revision.ts";
import { CHECKSUM_BYTES, tombstoneWire } from "../rows/row.ts";
import type { Rows } from "../rows/rows.ts";
import type { MvccEvent } from "../types.ts";

/** Rows and bytes per read from the backend. */
const READ_ROWS = 512;
const READ_BYTES = 1024 * 1024;
/** Events of one revision processed between two clock checks. */
const EVENTS = 512;
/** Leaves per step when looking for any living key at a past revision. */
const COUNT_LEAVES = 64;
/** The heap that an event takes on its way to a watcher, besides its key and value. */
export const EVENT_BYTES = 500;

export interface HistoryParts {
  readonly index: TreeIndex;
  readonly rows: Rows;
}

export interface HistoryLimits {
  readonly revisionsMax: number;
  /** The memory of the events, as objects. */
  readonly bytesMax: number;
  /** The same for one revision with several events. Default: no limit. */
  readonly revisionBytesMax?: number | undefined;
  /** Reads only this key's events. `revisionsMax` then counts only its revisions. */
  readonly key?: KeyString | undefined;
}

export interface HistoryPage {
  readonly events: readonly MvccEvent[];
  /** The first revision not read. */
  readonly next: Revision;
  /** True if revision `next` exceeds `revisionBytesMax`. A `RevisionView` can read it. */
  readonly isOversized?: boolean;
}

/** Collects complete revisions until a limit is reached. */
class Page {
  readonly events: ChangeEvent[] = [];
  readonly limits: HistoryLimits;
  #revisions = 0;
  #bytes = 0;
  #last = 0;
  /** The events and bytes before revision `#last`. */
  #completeEvents = 0;
  #completeBytes = 0;
  isOversized = false;

  constructor(limits: HistoryLimits) {
    this.limits = limits;
  }

  /** Enough to fill the page and see the revision after it, judging by the revisions so far. */
  get rowsToRead(): number {
    const rowsPerRevision = Math.max(1, this.events.length / Math.max(1, this.#revisions));
    return Math.min(READ_ROWS, Math.ceil((this.limits.revisionsMax - this.#revisions + 1) * rowsPerRevision));
  }

  /** A full page still needs the rest of its last revision. */
  get bytesToRead(): number {
    return Math.min(READ_BYTES, Math.max(this.limits.bytesMax - this.#bytes, this.limits.bytesMax / 4));
  }

  /** True if the revision, of which nothing was added yet, does not fit any more. */
  isFullFor(main: number): boolean {
    return (
      main !== this.#last && this.#revisions > 0 && (this.#revisions >= this.limits.revisionsMax || this.#bytes >= this.limits.bytesMax)
    );
  }

  /** Returns false, and drops the whole revision, if that is oversized. */
  add(main: number, event: ChangeEvent): boolean {
    if (main !== this.#last) {
      this.#last = main;
      this.#revisions += 1;
      this.#completeEvents = this.events.length;
      this.#completeBytes = this.#bytes;
    }
    this.#bytes += EVENT_BYTES + (event.pair?.wireLength ?? event.key.length);
    const count = this.events.push(event) - this.#completeEvents;
    this.isOversized = count > 1 && this.#bytes - this.#completeBytes > (this.limits.revisionBytesMax ?? Number.POSITIVE_INFINITY);
    if (this.isOversized) this.events.length = this.#completeEvents;
    return !this.isOversized;
  }

  end(next: Revision): HistoryPage {
    return this.isOversized ? { events: this.events, next, isOversized: true } : { events: this.events, next };
  }
}

/**
 * Events of complete revisions in [from, upTo], oldest first. `compacted` is the compacted revision
 * at the time of the call; of the changes exactly at it, those that the compaction keeps are seen,
 * whether or not it has removed the others yet. The caller pins the revision before `from`.
 */
export async function readHistory(
  parts: HistoryParts,
  from: Revision,
  upTo: Revision,
  compacted: Revision,
  limits: HistoryLimits,
  slicer: Slicer,
): Promise<HistoryPage> {
  const { index, rows } = parts;
  const page = new Page(limits);
  let next = from;
  while (next <= upTo) {
    const events = rows.recent.events(next);
    if (events === undefined) {
      const end = Math.min(upTo, rows.recent.firstRevision - 1);
      const reached = await readRows(parts, next, end, compacted, page, slicer);
      if (reached <= end) return page.end(reached);
      next = reached;
      continue;
    }
    if (page.isFullFor(next)) break;
    let sub = 0;
    for (const event of events) {
      if ((next > compacted || index.isKept(event.key, next, sub, compacted)) && !page.add(next, event)) return page.end(next);
      sub += 1;
      if (sub % EVENTS === 0 && slicer.due) await slicer.pause();
    }
    next += 1;
    if (slicer.due) await slicer.pause();
  }
  return page.end(next);
}

/**
 * The part that is only in the backend. Returns the first revision not added; above `upTo` if all
 * were.
 */
async function readRows(
  parts: HistoryParts,
  from: Revision,
  upTo: Revision,
  compacted: Revision,
  page: Page,
  slicer: Slicer,
): Promise<Revision> {
  const lt = rowKeyFrom(upTo + 1);
  for (let gte = rowKeyFrom(from); ;) {
    // An iterator that is read twice decompresses a megabyte ahead, which a page would discard.
    const walk = walkChanges(parts.rows, { gte, lt });
    const chunk = await walk.next(page.rowsToRead, page.bytesToRead).finally(() => walk.close());
    const last = chunk.at(-1);
    if (last === undefined) return upTo + 1;
    for (const row of chunk) {
      const main = mainOf(row[0]);
      if (page.isFullFor(main)) return main;
      const event = eventOfRow(parts, row, compacted);
      if (event !== undefined && !page.add(main, event)) return main;
    }
    gte = keyOfRow(mainOf(last[0]), subOf(last[0]) + 1);
    if (slicer.due) await slicer.pause();
    else slicer.throwIfAborted();
  }
}

/** Undefined if the compaction at `compacted` removes the row. @throws RowCorruptError */
export function eventOfRow({ index, rows }: HistoryParts, [rowKey, value]: BackendRow, compacted: Revision): ChangeEvent | undefined {
  const { reader } = rows;
  const main = mainOf(rowKey);
  const sub = subOf(rowKey);
  const tombstone = isTombstoneKey(rowKey);
  reader.read(value, main, sub, tombstone);
  const key = reader.keyString(value);
  if (main <= compacted && !index.isKept(key, main, sub, compacted)) return undefined;
  const isCreation = !tombstone && reader.version === 1;
  const previous = isCreation ? undefined : previousOf(index, key, main, compacted);
  return new ChangeEvent(key, main, tombstone ? undefined : reader.pair(value, main), previous);
}

export function previousOf(index: TreeIndex, key: KeyString, main: number, compacted: number): { main: number; sub: number } | undefined {
  return main - 1 >= compacted && index.findAt(key, main - 1) ? { main: index.main, sub: index.sub } : undefined;
}

/**
 * The hash over everything up to `upTo`, a revision not below `compacted`. The caller pins
 * `compacted`.
 *
 * Of the changes at or below the compacted revision only those count that are visible at `upTo`.
 * (As in etcd, if nothing is visible there, all that the compaction has left counts. A key that a
 * transaction deleted and put again in revision `upTo` is not seen by this lookup.) A deletion
 * exactly at the compacted revision never counts.
 */
export async function hashHistory(
  parts: HistoryParts,
  upTo: Revision,
  compacted: Revision,
  bump: Revision,
  slicer: Slicer,
): Promise<number> {
  const { index, rows } = parts;
  const { reader, recent } = rows;
  const hash = new HistoryHash(bump);
  // The backend may get more rows while we read it; they count from here.
  const written = Math.min(upTo, recent.writtenUpTo);
  const unwritten: ChangeList[] = [];
  for (let main = written + 1; main <= upTo; main += 1) unwritten.push(recent.events(main) ?? []);
  const walk = walkChanges(rows, { gte: rowKeyFrom(0), lt: rowKeyFrom(written + 1) });
  try {
    // To etcd the record of a bump is a visible key.
    const anyVisible = bump !== NO_BUMP || (await areMoreVisible(index, upTo, await countReborn(parts, upTo, slicer), slicer));
    const counts = (key: KeyString, main: number, sub: number, tombstone: boolean): boolean => {
      if (main > compacted) return true;
      if (tombstone && main === compacted) return false;
      if (!anyVisible) return index.isKept(key, main, sub, compacted);
      return index.findAt(key, upTo) && index.main === main && index.sub === sub;
    };
    for (;;) {
      const chunk = await walk.next(READ_ROWS, READ_BYTES);
      if (chunk.length === 0) break;
      for (const [rowKey, value] of chunk) {
        const main = mainOf(rowKey);
        const sub = subOf(rowKey);
        const tombstone = isTombstoneKey(rowKey);
        reader.read(value, main, sub, tombstone);
        if (main > compacted || counts(reader.keyString(value), main, sub, tombstone))
          hash.add(main, sub, tombstone, value, CHECKSUM_BYTES);
      }
      if (slicer.due) await slicer.pause();
      else slicer.throwIfAborted();
    }
    for (const events of unwritten) {
      let sub = 0;
      for (const { key, revision, pair } of events) {
        if (counts(key, revision, sub, pair === undefined)) {
          hash.add(revision, sub, pair === undefined, pair?.wireBytes ?? tombstoneWire(bytesOfKey(key)));
        }
        sub += 1;
        if (sub % EVENTS === 0 && slicer.due) await slicer.pause();
      }
      if (slicer.due) await slicer.pause();
    }
  } finally {
    await walk.close();
  }
  return hash.value;
}

/** True if more than `count` keys are visible at the revision. */
async function areMoreVisible(index: TreeIndex, revision: Revision, count: number, slicer: Slicer): Promise<boolean> {
  let next: KeyString | undefined = "" as KeyString;
  let visible = 0;
  while (next !== undefined) {
    index.counted = 0;
    next = index.countSlice(next, undefined, revision, COUNT_LEAVES);
    visible += index.counted;
    if (visible > count) return true;
    if (slicer.due) await slicer.pause();
  }
  return false;
}

/**
 * Counts the keys that revision `main` deleted and put again: new keys that existed just before it.
 */
async function countReborn({ index, rows }: HistoryParts, main: Revision, slicer: Slicer): Promise<number> {
  const { reader, recent } = rows;
  let count = 0;
  const held = recent.events(main);
  if (held !== undefined) {
    let sub = 0;
    for (const { key, pair } of held) {
      if (pair?.version === 1 && index.findAt(key, main - 1)) count += 1;
      sub += 1;
      if (sub % EVENTS === 0 && slicer.due) await slicer.pause();
    }
    return count;
  }
  const walk = walkChanges(rows, { gte: rowKeyFrom(main), lt: rowKeyFrom(main + 1) });
  try {
    for (;;) {
      const chunk = await walk.next(READ_ROWS, READ_BYTES);
      if (chunk.length === 0) return count;
      for (const [rowKey, value] of chunk) {
        if (isTombstoneKey(rowKey)) continue;
        reader.read(value, main, subOf(rowKey), false);
        if (reader.version === 1 && index.findAt(reader.keyString(value), main - 1)) count += 1;
      }
      if (slicer.due) await slicer.pause();
      else slicer.throwIfAborted();
    }
  } finally {
    await walk.close();
  }
}
