/**
 * The changes of one revision, read in slices by sub revision, for a revision that is too large to
 * hold as objects.
 *
 * Invariant: while the view is open, every read of a change gives the same event and the same
 * previous key-value, whatever is written or compacted meanwhile. A watcher's response is measured
 * in one pass and sent in another, so the two must agree to the byte.
 */
import type { KeyValue } from "../../api/index.ts";
import type { Revision } from "../../base/ids.ts";
import { ChangeEvent } from "../rows/change-event.ts";
import { walkChanges } from "../rows/change-walk.ts";
import type { ChangeList } from "../rows/changes.ts";
import { type RevisionPosition, rowKey, rowKeyFrom, subOf } from "../rows/revision.ts";
import type { MvccEvent } from "../types.ts";
import { eventOfRow, type HistoryParts } from "./history.ts";
import type { Readers } from "./readers.ts";

/** A slice takes about a millisecond to read. */
const SLICE_EVENTS = 512;
const SLICE_BYTES = 128 * 1024;

export interface RevisionSlice {
  readonly events: readonly MvccEvent[];
  /** The sub revision of each event. A compaction at this revision leaves gaps. */
  readonly subs: readonly number[];
  /** The first sub revision not read. Undefined if it is known that nothing is left. */
  readonly next: number | undefined;
}

export class RevisionView {
  readonly #parts: HistoryParts;
  readonly #readers: Readers;
  readonly #revision: Revision;
  readonly #compacted: Revision;
  /** Previous key-values are those of the revision before, unless that is compacted already. */
  readonly #pinned: Revision;
  #isOpen = true;

  /** `compacted` is the newest compacted revision, and at most `revision`. */
  constructor(parts: HistoryParts, readers: Readers, revision: Revision, compacted: Revision) {
    this.#parts = parts;
    this.#readers = readers;
    this.#revision = revision;
    this.#compacted = compacted;
    this.#pinned = Math.max(revision - 1, compacted);
    readers.enter(this.#pinned);
  }

  /** True while a compaction waits for the end of this view. */
  get holdsUp(): boolean {
    return this.#isOpen && this.#readers.holdUp(this.#pinned);
  }

  /** The slice that begins at the sub revision `from`. @throws RowCorruptError */
  async read(from: number): Promise<RevisionSlice> {
    const held = this.#parts.rows.recent.events(this.#revision);
    if (held !== undefined) return this.#readHeld(held, from);
    const walk = walkChanges(this.#parts.rows, { gte: rowKey(this.#revision, from), lt: rowKeyFrom(this.#revision + 1) });
    try {
      const events: MvccEvent[] = [];
      const subs: number[] = [];
      let next: number | undefined;
      for (const row of await walk.next(SLICE_EVENTS, SLICE_BYTES)) {
        const sub = subOf(row[0]);
        const event = eventOfRow(this.#parts, row, this.#compacted);
        next = sub + 1;
        if (event === undefined) continue;
        events.push(event);
        subs.push(sub);
      }
      return { events, subs, next };
    } finally {
      await walk.close();
    }
  }

  /** The encoded size of an event's previous key-value, without reading it. */
  previousBytes({ main, sub }: RevisionPosition): number {
    return this.#parts.rows.bytesAt(main, sub);
  }

  /** The previous key-values of one slice's events at most. @throws RowCorruptError */
  async previous(positions: readonly RevisionPosition[]): Promise<KeyValue[]> {
    const mains = positions.map(({ main }) => main);
    const subs = positions.map(({ sub }) => sub);
    return (await this.#parts.rows.loadMany(mains, subs, false)).map((pair) => pair.toKeyValue());
  }

  /** Idempotent. Discard the result of a read that is still running. */
  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#readers.leave(this.#pinned);
  }

  #readHeld(held: ChangeList, from: number): RevisionSlice {
    const to = held.length;
    const revision = this.#revision;
    const events: MvccEvent[] = [];
    const subs: number[] = [];
    let sub = from;
    for (let bytes = 0; sub < to && sub - from < SLICE_EVENTS && bytes < SLICE_BYTES; sub += 1) {
      const event = held.at(sub) as ChangeEvent;
      bytes += event.pair?.wireLength ?? event.key.length;
      if (revision > this.#compacted) events.push(event);
      else if (this.#parts.index.isKept(event.key, revision, sub, revision))
        events.push(new ChangeEvent(event.key, revision, event.pair, undefined));
      else continue;
      subs.push(sub);
    }
    return { events, subs, next: sub < to ? sub : undefined };
  }
}

/** The view's public methods as a structural type, for fakes. */
export type RevisionViewInterface = Pick<RevisionView, keyof RevisionView>;
