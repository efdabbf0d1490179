import type { LogIndex, Term } from "../../base/ids.ts";
import { NO_MEMBER } from "../../base/ids.ts";
import type { ConfState, Entry, HardState, SnapshotMetadata } from "../../raft/entry.ts";
import { type ItemVisitor, MalformedError, type SegmentHead } from "./record.ts";

const NO_CONF_STATE: ConfState = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
export const NO_HARD_STATE: HardState = { term: 0, vote: NO_MEMBER, commit: 0 };
export const NO_SNAPSHOT: SnapshotMetadata = { index: 0, term: 0, confState: NO_CONF_STATE };

/**
 * Rebuilds the log from its records. Checks the invariants that the writer asserts: indexes have no
 * gaps, the term and commit index never decrease, and no committed entry is overwritten. Throws
 * {@link MalformedError} on a violation, which means that a bug or another program wrote the log.
 */
export class Replay implements ItemVisitor {
  hardState: HardState;
  snapshot: SnapshotMetadata;
  /**
   * The index before the first of `entries`. It exceeds the snapshot index only if required
   * segments have not been read.
   */
  #base: LogIndex;
  /** 0 when unknown. */
  #baseTerm: Term;
  readonly #entries: Entry[] = [];

  constructor(head: SegmentHead, last: { index: LogIndex; term: Term }) {
    this.hardState = atLeast(head.hardState, head.snapshot.index);
    this.snapshot = head.snapshot;
    this.#base = last.index;
    this.#baseTerm = last.term;
  }

  get lastIndex(): LogIndex {
    return this.#base + this.#entries.length;
  }

  get lastTerm(): Term {
    const last = this.#entries[this.#entries.length - 1];
    return last === undefined ? this.#baseTerm : last.term;
  }

  /**
   * The entries after the snapshot. Undefined if some of them are not in the segments that were
   * read.
   */
  entries(): readonly Entry[] | undefined {
    if (this.#base > this.snapshot.index) return undefined;
    return this.#base === this.snapshot.index ? this.#entries : this.#entries.slice(this.snapshot.index - this.#base);
  }

  entry(entry: Entry): void {
    const { index } = entry;
    if (index <= this.hardState.commit) throw new MalformedError(`entry ${index} overwrites a committed entry`);
    if (index > this.lastIndex + 1) throw new MalformedError(`entry ${index} leaves a gap after index ${this.lastIndex}`);
    if (index <= this.#base) {
      this.#entries.length = 0;
      this.#base = index - 1;
      this.#baseTerm = 0;
    } else {
      this.#entries.length = index - this.#base - 1;
    }
    if (entry.term < Math.max(1, this.lastTerm))
      throw new MalformedError(`entry ${index} has term ${entry.term}, but the previous entry has term ${this.lastTerm}`);
    this.#entries.push(entry);
  }

  hardStateItem(state: HardState): void {
    const old = this.hardState;
    if (state.term < old.term) throw new MalformedError(`the term goes back from ${old.term} to ${state.term}`);
    if (state.term === old.term && old.vote !== NO_MEMBER && state.vote !== old.vote)
      throw new MalformedError("a vote was changed within a term");
    if (state.commit < old.commit) throw new MalformedError(`the commit index goes back from ${old.commit} to ${state.commit}`);
    if (state.commit > this.lastIndex)
      throw new MalformedError(`commit index ${state.commit} is greater than the last log index ${this.lastIndex}`);
    this.hardState = state;
  }

  snapshotMarker(snapshot: SnapshotMetadata, replacesLog: boolean): void {
    if (snapshot.index <= this.snapshot.index)
      throw new MalformedError(`snapshot marker ${snapshot.index} is not newer than marker ${this.snapshot.index}`);
    if (replacesLog) {
      if (snapshot.index <= this.hardState.commit) throw new MalformedError(`snapshot ${snapshot.index} replaces committed entries`);
      this.#entries.length = 0;
      this.#base = snapshot.index;
      this.#baseTerm = snapshot.term;
    } else {
      if (snapshot.index > this.lastIndex) throw new MalformedError(`snapshot marker ${snapshot.index} is greater than the last log index`);
      const own = this.#entries[snapshot.index - this.#base - 1];
      if (own !== undefined && own.term !== snapshot.term)
        throw new MalformedError(`snapshot marker ${snapshot.index} and its entry have different terms`);
      if (own !== undefined) {
        // A segment can hold more entries than fit into memory.
        this.#entries.splice(0, snapshot.index - this.#base);
        this.#base = snapshot.index;
        this.#baseTerm = snapshot.term;
      }
    }
    this.snapshot = snapshot;
    this.hardState = atLeast(this.hardState, snapshot.index);
  }
}

/** A snapshot holds committed entries only, and the commit index is written lazily. */
function atLeast(state: HardState, commit: LogIndex): HardState {
  return state.commit < commit ? { ...state, commit } : state;
}
