/**
 * Keeps reads and row overwrites or deletions from overlapping, to avoid a bug in LevelDB 1.20
 * (google/leveldb#320), which `level` uses.
 *
 * The bug. LevelDB keeps a row's older version next to the newer version or deletion marker while a
 * snapshot may need it. A compaction that writes both may end a table between them (db_impl.cc,
 * DoCompactionWork). A later compaction may move only the table with the newer version to the next
 * level (version_set.cc, SetupOtherInputs: only level 0 includes neighbours). Levels are searched
 * from the top, so reads then find the older version: a deleted row or an old value reappears. Once
 * the deletion marker reaches the lowest level it is dropped, and the deletion is lost for good.
 *
 * The condition. Both versions are written only if a snapshot older than the newer version is open
 * when the compaction begins (`last_sequence_for_key <= smallest_snapshot` drops the older one).
 * Every read except `getSync` takes a snapshot: `get` and `getMany` until they finish, an iterator
 * until it is closed.
 *
 * The invariant. While an existing row is deleted or overwritten, no read is in progress, and none
 * starts until the write completes. Every snapshot is then at least as new as every such change, so
 * LevelDB never keeps two versions of a row.
 *
 * New rows need no exclusion, so ordinary batches do not block reads. Reads are short (each slice
 * opens a new iterator) and a change waits only for reads already in progress, so neither side
 * starves.
 */
import { assert } from "../base/assert.ts";

export class Views {
  /** Reads under way. */
  #open = 0;
  /** A change of rows runs, or waits for the last read before it. */
  #changing = false;
  #lastClosed: (() => void) | undefined;
  #waiting: (() => void)[] = [];

  /** True while a change may be made. For the assertion where it is made. */
  get none(): boolean {
    return this.#open === 0;
  }

  /** Runs `read` once no change is in progress. It must release its snapshot before it settles. */
  async during<T>(read: () => Promise<T>): Promise<T> {
    // The finishing change counts this read as open, so the next change waits for it.
    if (this.#changing) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    else this.#open += 1;
    try {
      return await read();
    } finally {
      this.#open -= 1;
      if (this.#open === 0) this.#lastClosed?.();
    }
  }

  /**
   * Runs `change` as soon as the reads under way have ended; later ones wait for it. Not to be
   * called while another one runs.
   */
  async without<T>(change: () => Promise<T>): Promise<T> {
    assert(!this.#changing, "row changes overlap");
    this.#changing = true;
    try {
      if (this.#open > 0) {
        await new Promise<void>((resolve) => {
          this.#lastClosed = resolve;
        });
        this.#lastClosed = undefined;
      }
      return await change();
    } finally {
      this.#changing = false;
      const waiting = this.#waiting;
      this.#waiting = [];
      this.#open += waiting.length;
      for (const wake of waiting) wake();
    }
  }
}
