import { assert, InvariantError } from "../base/assert.ts";
import type { LogIndex, MemberId, Term } from "../base/ids.ts";
import type { Entry, SnapshotMetadata } from "./entry.ts";
import { cutByBytes } from "./memory-storage.ts";
import type { RaftStorage } from "./storage.ts";
import { Unstable } from "./unstable.ts";

const NO_ENTRIES: readonly Entry[] = Object.freeze([]);

/** `check` examines this many entries, and the whole log once in this many calls. */
const CHECKED_ENTRIES = 32;
const CHECKS_PER_WHOLE = 64;

/**
 * The replicated log: the durable part in storage, followed by the {@link Unstable} part.
 *
 *     compacted | first ............... offset .............. last
 *               |       storage         |      unstable       |
 *     applied <= handedOut <= committed <= last,  and handedOut <= durable
 */
export class RaftLog {
  readonly unstable: Unstable;
  readonly #storage: RaftStorage;
  /** Highest index known to be committed. Never decreases. */
  committed: LogIndex;
  /** The state machine has everything up to here. */
  applied: LogIndex;
  /** The last index that was handed out to be applied. */
  handedOut: LogIndex;
  #last: LogIndex;
  /**
   * Payload bytes that were handed out but not applied yet. One element per batch, oldest first.
   */
  #outstanding: { readonly lastIndex: LogIndex; readonly bytes: number }[] = [];
  #outstandingBytes = 0;
  #checks = 0;

  constructor(storage: RaftStorage, commit: LogIndex, applied: LogIndex) {
    this.#storage = storage;
    const first = storage.firstIndex();
    const last = storage.lastIndex();
    assert(first >= 1 && last >= first - 1, "the storage has an invalid index range", { first, last });
    // A commit index beyond the log means that this member has lost entries it had acknowledged
    // (test/failure-catalogue.md: BR23, BM11).
    assert(
      commit <= last,
      "the stored commit index is greater than the last log index: entries that this member had acknowledged are missing",
      {
        commit,
        last,
      },
    );
    assert(applied <= last, "the applied index is greater than the last log index: entries that this member had acknowledged are missing", {
      applied,
      last,
    });
    assert(applied >= first - 1, "the log begins after the next entry to apply", { applied, first });
    this.unstable = new Unstable(last);
    // Applied entries are committed, even if a crash lost the commit index (BS10).
    this.committed = Math.max(commit, applied);
    this.applied = applied;
    this.handedOut = applied;
    this.#last = last;
  }

  /** Last index, durable or not. */
  get last(): LogIndex {
    return this.#last;
  }

  get lastTerm(): Term {
    const term = this.term(this.#last);
    assert(term !== undefined, "the term of the last entry is unknown");
    return term;
  }

  get committedTerm(): Term {
    const term = this.term(this.committed);
    assert(term !== undefined, "the term of the commit index is unknown");
    return term;
  }

  /** The log up to here is durable on this member. */
  get durable(): LogIndex {
    return this.unstable.durable;
  }

  /** First index whose entry is available. */
  firstIndex(): LogIndex {
    const snapshot = this.unstable.snapshot;
    return snapshot === undefined ? this.#storage.firstIndex() : snapshot.index + 1;
  }

  /**
   * The term of the entry at `index`, or undefined if it is compacted or past the end. The term of
   * the index just before the first entry is known.
   */
  term(index: LogIndex): Term | undefined {
    if (index > this.#last) return undefined;
    const unstable = this.unstable;
    if (index >= unstable.offset) return unstable.termAt(index);
    const snapshot = unstable.snapshot;
    if (snapshot !== undefined) return index === snapshot.index ? snapshot.term : undefined;
    return this.#storage.term(index);
  }

  /**
   * A log ending in (lastIndex, lastTerm) is at least as complete as this one (Raft paper, 5.4.1).
   */
  isUpToDate(lastIndex: LogIndex, lastTerm: Term): boolean {
    const own = this.lastTerm;
    return lastTerm > own || (lastTerm === own && lastIndex >= this.#last);
  }

  /** Leader: appends one entry. */
  push(entry: Entry): void {
    assert(entry.index === this.#last + 1, "a new entry does not follow the last one");
    this.unstable.push(entry);
    this.#last = entry.index;
  }

  /**
   * Follower: appends `entries`. The logs must agree before the first one. Entries that are already
   * present are skipped. From the first conflict on, the log is replaced. Returns the index from
   * which it was truncated, or 0.
   */
  append(entries: readonly Entry[]): LogIndex {
    let at = 0;
    while (at < entries.length) {
      const entry = entries[at] as Entry;
      if (entry.index > this.#last) break;
      const term = this.term(entry.index);
      if (term !== entry.term) {
        // A compacted entry is committed, so it equals the leader's.
        if (term === undefined && entry.index < this.firstIndex()) {
          at += 1;
          continue;
        }
        if (entry.index <= this.committed) throw conflictWithCommitted(entry.index, term, entry.term);
        break;
      }
      at += 1;
    }
    if (at === entries.length) return 0;
    return this.#replace(at === 0 ? entries : entries.slice(at));
  }

  /**
   * The largest index at or below `index` whose term is at most `term` or no longer known; 0 at the
   * log's beginning.
   */
  findByTerm(index: LogIndex, term: Term): LogIndex {
    let at = Math.min(index, this.#last);
    while (at > 0) {
      const own = this.term(at);
      if (own === undefined || own <= term) break;
      at -= 1;
    }
    return at;
  }

  /** Returns false if the commit index did not advance. */
  commitTo(index: LogIndex): boolean {
    if (index <= this.committed) return false;
    // Only a member that lost acknowledged entries receives a commit index past its log
    // (test/failure-catalogue.md: BR23, BM11).
    assert(
      index <= this.#last,
      "the commit index is greater than the last log index: entries that this member had acknowledged are missing",
      {
        commit: index,
        last: this.#last,
      },
    );
    this.committed = index;
    return true;
  }

  /** The whole log is replaced by the snapshot's position. */
  restore(snapshot: SnapshotMetadata): void {
    assert(snapshot.index > this.committed, "a restored snapshot is not past the commit index");
    this.unstable.restore(snapshot);
    this.#last = snapshot.index;
    this.committed = snapshot.index;
    this.handedOut = snapshot.index;
  }

  /**
   * Entries in [from, to), at least one, at most `bytesMax` of payload unless the first alone is
   * larger. Undefined if they are compacted, and empty while the storage loads applied ones.
   */
  slice(from: LogIndex, to: LogIndex, bytesMax: number): readonly Entry[] | undefined {
    assert(from < to && to <= this.#last + 1, "a read is outside the log");
    if (from < this.firstIndex()) return undefined;
    const unstable = this.unstable;
    const offset = unstable.offset;
    if (from >= offset) {
      const end = cutByBytes(unstable.view(), from - offset, to - offset, bytesMax);
      return unstable.slice(from, offset + end);
    }
    const stored = this.#storage.entries(from, Math.min(to, offset), bytesMax);
    if (to <= offset || stored.length < offset - from) return stored;
    let left = bytesMax;
    for (const entry of stored) left -= entry.data.length;
    const view = unstable.view();
    if (left < (view[0] as Entry).data.length) return stored;
    const end = cutByBytes(view, 0, to - offset, left);
    return stored.concat(view.slice(0, end));
  }

  /**
   * The last index that may be applied. It must be committed, and durable here so that a restart
   * cannot lose it (test/failure-catalogue.md: BW2).
   */
  get #available(): LogIndex {
    if (this.unstable.snapshot !== undefined) return 0;
    return Math.min(this.committed, this.unstable.durable);
  }

  hasCommitted(bytesMax: number): boolean {
    return this.#available > this.handedOut && this.#outstandingBytes < 2 * bytesMax;
  }

  /**
   * Hands out the next committed entries: at least one, and otherwise at most `bytesMax` of
   * payload. Returns none while two such batches wait to be applied, which is the backpressure from
   * a slow state machine.
   */
  handOutCommitted(bytesMax: number): readonly Entry[] {
    if (!this.hasCommitted(bytesMax)) return NO_ENTRIES;
    const entries = this.slice(this.handedOut + 1, this.#available + 1, bytesMax);
    assert(entries !== undefined && entries.length > 0, "entries were compacted before they were applied");
    const last = entries[entries.length - 1] as Entry;
    assert((entries[0] as Entry).index === this.handedOut + 1, "committed entries were handed out twice or out of order");
    this.handedOut = last.index;
    let bytes = 0;
    for (const entry of entries) bytes += entry.data.length;
    this.#outstanding.push({ lastIndex: last.index, bytes });
    this.#outstandingBytes += bytes;
    return entries;
  }

  /** The state machine has applied everything up to `index`. Returns false if that was known. */
  appliedTo(index: LogIndex): boolean {
    if (index <= this.applied) return false;
    assert(index <= this.handedOut, "an entry was applied that was never handed out");
    this.#setApplied(index);
    return true;
  }

  /**
   * All appends up to `sequence` are durable and in the storage. A snapshot among them is also in
   * the state machine. Returns the newest of them, or undefined if they were reported before.
   */
  completeAppend(sequence: number): { term: Term; vote: MemberId; stale: boolean; snapshot: SnapshotMetadata | undefined } | undefined {
    const done = this.unstable.complete(sequence);
    if (done === undefined) return undefined;
    const { record, snapshot } = done;
    // The driver must update the storage before it reports an append.
    if (record.lastIndex > 0 && this.unstable.snapshot === undefined) {
      const stored = this.#storage.term(record.lastIndex);
      assert(stored !== undefined && stored === this.term(record.lastIndex), "an append was reported durable but is not in the storage", {
        index: record.lastIndex,
        stored,
      });
    }
    if (snapshot !== undefined && snapshot.index > this.applied) this.#setApplied(snapshot.index);
    return { term: record.term, vote: record.vote, stale: record.lastIndex < record.handedLastIndex, snapshot };
  }

  /** Cheap enough to run after every step. */
  assertOrder(): void {
    if (this.applied <= this.handedOut && this.handedOut <= this.committed && this.committed <= this.#last) return;
    throw new InvariantError("the order applied <= handed out <= committed <= last is broken", {
      applied: this.applied,
      handedOut: this.handedOut,
      committed: this.committed,
      last: this.#last,
    });
  }

  /** Expensive. */
  check(): void {
    this.unstable.check();
    assert(this.#last === Math.max(this.unstable.lastIndex, 0), "the last index is not the end of the unstable log");
    // A step changes only the end of the log, so the rest is checked less often.
    const first = this.firstIndex();
    const from = this.#checks++ % CHECKS_PER_WHOLE === 0 ? first : Math.max(first, this.#last + 1 - CHECKED_ENTRIES);
    let before = this.term(from - 1) ?? 0;
    for (let index = from; index <= this.#last; index++) {
      const term = this.term(index);
      assert(term !== undefined && term >= before, "a term decreases along the log", { index, term, before });
      before = term;
    }
    let outstanding = 0;
    for (const portion of this.#outstanding) outstanding += portion.bytes;
    assert(outstanding === this.#outstandingBytes, "the bytes waiting to be applied differ from the recomputed sum");
  }

  #setApplied(index: LogIndex): void {
    this.applied = index;
    let done = 0;
    for (const portion of this.#outstanding) {
      if (portion.lastIndex > index) break;
      this.#outstandingBytes -= portion.bytes;
      done += 1;
    }
    if (done > 0) this.#outstanding.splice(0, done);
  }

  #replace(entries: readonly Entry[]): LogIndex {
    const from = (entries[0] as Entry).index;
    if (from <= this.committed) throw conflictWithCommitted(from, this.term(from), (entries[0] as Entry).term);
    const truncated = from <= this.#last ? from : 0;
    this.unstable.replaceFrom(entries);
    this.#last = from + entries.length - 1;
    return truncated;
  }
}

export type LogView = Readonly<Pick<RaftLog, "firstIndex" | "last" | "lastTerm" | "committed" | "term" | "slice">>;

/**
 * This log and the leader's differ in a committed entry. One of them is corrupt, and continuing
 * would spread the damage.
 */
export function conflictWithCommitted(index: LogIndex, own: Term | undefined, theirs: Term): InvariantError {
  return new InvariantError("a committed entry conflicts with the leader's", { index, ownTerm: own, leaderTerm: theirs });
}
