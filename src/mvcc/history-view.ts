/**
 * All that the store held at one moment and can still be asked for, for a copy that takes its time. Revisions never change, so nothing is kept twice: what a
 * later compaction would remove stays until the view is closed, and what came later is left out. It shows the rows that a finished compaction leaves, however
 * far that one has come, and none that the index does not know.
 */
import type { BackendIterator, BackendRow } from "../backend/backend.ts";
import { assert } from "../base/assert.ts";
import type { Revision } from "../base/ids.ts";
import { walkChanges } from "./change-walk.ts";
import type { HistoryParts } from "./history.ts";
import type { Readers } from "./readers.ts";
import { isTombstoneKey, mainOf, rowKeyFrom, subOf } from "./revision.ts";
import { keyIn, RowReader } from "./row.ts";

export class HistoryView {
  readonly #parts: HistoryParts;
  readonly #readers: Readers;
  #compacted: Revision;
  #revision: Revision = 0;
  #open = true;

  /** From now on no compaction behind `compacted`, the newest one, removes anything. */
  constructor(parts: HistoryParts, readers: Readers, compacted: Revision) {
    this.#parts = parts;
    this.#readers = readers;
    this.#compacted = compacted;
    readers.enter(compacted);
  }

  /** The newest revision to be seen. */
  get revision(): Revision {
    return this.#revision;
  }

  /** True while a compaction waits for the end of this view. */
  get holdsUp(): boolean {
    return this.#open && this.#readers.holdUp(this.#compacted);
  }

  /**
   * Shows the store as it is in the backend now, where `compacted` is the newest compaction asked for. To be called once, between two writes, when the backend has
   * all that was applied before the view was made.
   */
  settle(compacted: Revision): void {
    assert(this.#open && this.#revision === 0, "a view is settled once");
    assert(compacted >= this.#compacted, "the backend knows of every compaction that removed rows before", { compacted });
    this.#readers.enter(compacted);
    this.#readers.leave(this.#compacted);
    this.#compacted = compacted;
    this.#revision = this.#parts.rows.recent.writtenUpTo;
  }

  /** The rows, from the key `from` on. An empty slice is the end. Of what it shows the caller checks whether it is as it was written. @throws RowCorruptError */
  rows(from: Uint8Array = rowKeyFrom(0)): BackendIterator {
    assert(this.#open && this.#revision > 0, "an open, settled view is read");
    const { index } = this.#parts;
    const reader = new RowReader();
    const compacted = this.#compacted;
    const isSeen = ([key, value]: BackendRow): boolean => {
      const main = mainOf(key);
      if (main > compacted) return true;
      const sub = subOf(key);
      if (index.isKept(keyIn(value), main, sub, compacted)) return true;
      // Or its key was altered.
      reader.read(value, main, sub, isTombstoneKey(key));
      return false;
    };
    const walk = walkChanges(this.#parts.rows, { gte: from, lt: rowKeyFrom(this.#revision + 1) });
    return {
      async next(limit, bytesMax) {
        for (;;) {
          const rows = await walk.next(limit, bytesMax);
          if (rows.length === 0) return rows;
          const seen = rows.every(isSeen) ? rows : rows.filter(isSeen);
          if (seen.length > 0) return seen;
        }
      },
      close: () => walk.close(),
    };
  }

  /** Idempotent. */
  close(): void {
    if (!this.#open) return;
    this.#open = false;
    this.#readers.leave(this.#compacted);
  }
}
