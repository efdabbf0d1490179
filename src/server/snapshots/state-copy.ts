/**
 * A consistent view of the whole state at one log index, which can be read repeatedly and slowly
 * while writes continue. Revisions are immutable and stay in the backend until the copy is closed
 * (`HistoryView`). Everything else is small and is copied to memory.
 */

import type { BytePool, Hold } from "../../base/async/byte-pool.ts";
import { compareBytes, EMPTY_BYTES, equalBytes } from "../../base/bytes/bytes.ts";
import type { Revision } from "../../base/ids.ts";
import { decodeLeaseRow } from "../../lease/index.ts";
import { compactionMarks, EtcdRows, type HistoryView, REVISION_ROWS, type RowTotals } from "../../mvcc/index.ts";
import type { ConfState } from "../../raft/index.ts";
import { type BackendRange, type BackendRow, RowSpace } from "../../storage/backend/index.ts";
import type { BackendPosition } from "../state/backend-writer.ts";
import { openRow } from "../state/checked-row.ts";
import { CONF_STATE_KEY } from "../state/meta-rows.ts";
import { decodeConfState, type State } from "../state/state.ts";
import { PackedRows } from "./packed-rows.ts";

const ROWS_PER_SLICE = 512;
/** A slice takes about half a millisecond. */
const SLICE_BYTES = 256 * 1024;

/** The blocks that are read ahead, and the chunks on their way. */
const COPY_BYTES = 4 * 1024 * 1024;
const SMALL_ROW_BYTES = 100;

/** The memory that a copy and its reader take. */
export function copyBytesOf({ writer }: State): number {
  return COPY_BYTES + writer.smallRowCount * SMALL_ROW_BYTES;
}

export class StateCopy {
  readonly position: BackendPosition;
  readonly confState: ConfState;
  readonly deadlineCount: number;
  /** The progress of a backup that a client reads. Undefined for snapshots and uploads. */
  sentBytes: number | undefined;
  readonly #state: State;
  readonly #isCompacting: boolean;
  readonly #history: HistoryView;
  /** Rows that sort before the revisions: marks, members, users and alarms. */
  readonly #front: PackedRows;
  /** Rows that sort after the revisions: leases and their deadlines. */
  readonly #back: PackedRows;
  /** Verifies the checksums of revisions. */
  readonly #revisions = new EtcdRows();
  #ended: Error | undefined;
  #hold: Hold | undefined;

  /** Rejects with the backend's error. Close the copy soon, because it blocks later compactions. */
  static async take(state: State): Promise<StateCopy> {
    const { store, writer } = state;
    const history = store.view();
    try {
      // What compactions have removed from the index so far must be gone from the backend.
      await writer.reached(state.appliedIndex);
      return await writer.atBoundary(async (position) => {
        const front = new PackedRows();
        const back = new PackedRows();
        let compacted = -1;
        let deadlines = 0;
        await writer.readSmallRows(([key, value]) => {
          // A copy omits compacted rows, so its compaction counts as finished.
          if (equalBytes(key, compactionMarks.finishedKey)) return;
          ((key[0] as number) < RowSpace.revision ? front : back).push(key, value);
          if (key[0] === RowSpace.deadline) deadlines += 1;
          if (!equalBytes(key, compactionMarks.askedKey)) return;
          compacted = compactionMarks.decode(value);
          front.push(compactionMarks.finishedKey, value);
        });
        history.settle(compacted, store.compactionPending);
        return new StateCopy(state, position, history, front, back, deadlines);
      });
    } catch (error) {
      history.close();
      throw error;
    }
  }

  private constructor(
    state: State,
    position: BackendPosition,
    history: HistoryView,
    front: PackedRows,
    back: PackedRows,
    deadlineCount: number,
  ) {
    this.deadlineCount = deadlineCount;
    this.#state = state;
    this.#isCompacting = state.store.compactionPending;
    this.position = position;
    this.#history = history;
    this.#front = front;
    this.#back = back;
    this.confState = decodeConfState(front.get(CONF_STATE_KEY));
    state.copies.add(this);
  }

  /** The newest revision in the copy. */
  get revision(): Revision {
    return this.#history.revision;
  }

  /** The revision to which the copy is compacted, or -1. */
  get compactRevision(): Revision {
    return compactionMarks.decode(this.#front.get(compactionMarks.askedKey));
  }

  /** True while a compaction waits for the end of this copy. */
  get holdsUp(): boolean {
    return this.#history.holdsUp;
  }

  /** At least the number of revision rows, and the size of their values. */
  async measureRevisions(): Promise<RowTotals> {
    if (!this.#isCompacting) return this.#history.measure(this.#state.slicer());
    // The rows that are about to be removed may be most of the store.
    const totals = { rows: 0, bytes: 0 };
    for await (const slice of this.slices({ space: RowSpace.revision, verify: false, borrows: true })) {
      totals.rows += slice.length;
      for (const [, value] of slice) totals.bytes += value.length;
    }
    return totals;
  }

  get leaseCount(): number {
    return this.#back.count - this.deadlineCount;
  }

  /** Rows of a space other than that of revisions, leases and deadlines, which are few. */
  few({ gte, lt = EMPTY_BYTES }: BackendRange): BackendRow[] {
    const rows: BackendRow[] = [];
    for (const slice of this.#front.slices()) {
      for (const row of slice) if (compareBytes(row[0], gte) >= 0 && compareBytes(row[0], lt) < 0) rows.push(row);
    }
    return rows;
  }

  /**
   * All rows from the key `from` on, in order and in slices, or those of one space; the same ones
   * each time. `verify`: each is compared with its checksum. `borrows`: a slice's values are valid
   * only until the next slice is requested.
   * @throws RowCorruptError and its like, the backend's error
   */
  async *slices(options: {
    from?: Uint8Array;
    space?: number;
    verify: boolean;
    borrows?: boolean;
  }): AsyncGenerator<readonly BackendRow[], void, undefined> {
    if (this.#ended !== undefined) throw this.#ended;
    const { from = EMPTY_BYTES, space, verify, borrows } = options;
    const isWanted = ([key]: BackendRow): boolean => (space === undefined || key[0] === space) && compareBytes(key, from) >= 0;
    const held = function* (rows: PackedRows): Generator<readonly BackendRow[], void, undefined> {
      for (const slice of rows.slices()) {
        const wanted = slice.filter(isWanted);
        if (verify) for (const [key, value] of wanted) checkRow(key, value);
        if (wanted.length > 0) yield wanted;
      }
    };
    yield* held(this.#front);
    if ((space ?? RowSpace.revision) === RowSpace.revision && compareBytes(from, REVISION_ROWS.lt) < 0) {
      const inside = compareBytes(from, REVISION_ROWS.gte) > 0;
      const rows = this.#history.rows(inside ? from : undefined, { borrows });
      try {
        for (;;) {
          const slice = await rows.next(ROWS_PER_SLICE, SLICE_BYTES);
          // After `close`, a compaction may have removed rows.
          if (this.#ended !== undefined) throw this.#ended;
          if (slice.length === 0) break;
          if (verify) for (const [key, value] of slice) this.#revisions.check(key, value);
          yield slice;
        }
      } finally {
        await rows.close();
      }
    }
    yield* held(this.#back);
  }

  /** Counts the copy in the pool until it is closed. For Raft and uploads, which never wait. */
  countIn(pool: BytePool): void {
    this.#hold = pool.open("copy");
    this.#hold.resize(copyBytesOf(this.#state));
  }

  /** Makes remaining readers fail with `reason`. Idempotent. */
  close(reason: Error = new Error("the copy of the state is closed")): void {
    this.#ended ??= reason;
    this.#state.copies.delete(this);
    this.#hold?.release();
    this.#history.close();
  }
}

/** For all rows but revisions. */
function checkRow(key: Uint8Array, value: Uint8Array): void {
  if (key[0] === RowSpace.lease) decodeLeaseRow(key, value);
  else if (equalBytes(key, compactionMarks.askedKey) || equalBytes(key, compactionMarks.finishedKey)) compactionMarks.decode(value);
  else openRow(key, value, "a row of the state that is copied");
}
