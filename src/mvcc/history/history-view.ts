/**
 * A point-in-time view of the store and its history, for slow copies such as snapshots. Revisions
 * are immutable, so nothing is duplicated: later compactions wait until the view is closed, and
 * later revisions are left out. The view shows the rows that remain once the current compaction has
 * finished, regardless of its progress, and no row that the index lacks.
 */

import { assert } from "../../base/assert.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import type { Revision } from "../../base/ids.ts";
import type { BackendIterator, BackendRow, IterateOptions } from "../../storage/backend/backend.ts";
import type { RowTotals } from "../open.ts";
import { walkChanges } from "../rows/change-walk.ts";
import { isTombstoneKey, mainOf, rowKeyFrom, subOf, TOMBSTONE_KEY_BYTES } from "../rows/revision.ts";
import { keyIn, RowReader } from "../rows/row.ts";
import type { HistoryParts } from "./history.ts";
import type { Readers } from "./readers.ts";

export class HistoryView {
  readonly #parts: HistoryParts;
  readonly #readers: Readers;
  #compacted: Revision;
  #revision: Revision = 0;
  #open = true;
  #isCompacting = true;

  /** Blocks physical compaction past `compacted`, the newest compacted revision. */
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
   * Fixes the view at the backend's current state, in which `compacted` is the newest requested
   * compaction. Call it once, between two writes, after the backend has everything that was applied
   * before the view was created.
   */
  settle(compacted: Revision, isCompacting: boolean): void {
    assert(this.#open && this.#revision === 0, "view is closed or already settled");
    assert(compacted >= this.#compacted, "backend's compacted revision is older than the view's", { compacted });
    this.#readers.enter(compacted);
    this.#readers.leave(this.#compacted);
    this.#compacted = compacted;
    this.#isCompacting = isCompacting;
    this.#revision = this.#parts.rows.recent.writtenUpTo;
  }

  /**
   * The rows from the key `from` on. An empty slice marks the end. The caller verifies the
   * checksums of the returned rows. @throws RowCorruptError
   */
  rows(from: Uint8Array = rowKeyFrom(0), options?: IterateOptions): BackendIterator {
    assert(this.#open && this.#revision > 0, "view is closed or not settled");
    const {
      index,
      rows: { list },
    } = this.#parts;
    const reader = new RowReader();
    const compacted = this.#compacted;
    const isSeen = ([key, value]: BackendRow): boolean => {
      const main = mainOf(key);
      if (main > compacted) return true;
      const sub = subOf(key);
      // A finished compaction has left only what it keeps, and a lookup by key costs far more.
      if (this.#isCompacting ? index.isKept(keyIn(value), main, sub, compacted) : list.has(main, sub)) return true;
      // Verify the row before skipping it: its key may be corrupt.
      reader.read(value, main, sub, isTombstoneKey(key));
      return false;
    };
    const walk = walkChanges(this.#parts.rows, { gte: from, lt: rowKeyFrom(this.#revision + 1) }, options);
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

  /**
   * The number of rows and the size of their values, without reading them. Rows that a compaction
   * has yet to remove count too.
   */
  async measure(slicer: Slicer): Promise<RowTotals> {
    const totals = { rows: 0, bytes: 0 };
    const range = { gte: rowKeyFrom(0), lt: rowKeyFrom(this.#revision + 1) };
    const visits = this.#parts.rows.backend.visitRows(range, (_keys, from, to, valueBytes) => {
      if (to - from > TOMBSTONE_KEY_BYTES) return;
      totals.rows += 1;
      totals.bytes += valueBytes;
    });
    for await (const _ of visits) if (slicer.due) await slicer.pause();
    return totals;
  }

  /** Idempotent. */
  close(): void {
    if (!this.#open) return;
    this.#open = false;
    this.#readers.leave(this.#compacted);
  }
}
