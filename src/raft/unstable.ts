import { assert } from "../base/assert.ts";
import type { LogIndex, MemberId, Term } from "../base/ids.ts";
import type { Entry, SnapshotMetadata } from "./entry.ts";

/** The state that is durable when one append completes. */
export interface AppendRecord {
  readonly sequence: number;
  /** The term and vote, written by this append or an earlier one. */
  readonly term: Term;
  readonly vote: MemberId;
  /**
   * The last index that the append makes durable. It is lowered when a later append replaces those
   * entries.
   */
  lastIndex: LogIndex;
  /** `lastIndex` when the append was handed out. */
  readonly handedLastIndex: LogIndex;
  /** The snapshot it installs. */
  readonly snapshot: SnapshotMetadata | undefined;
}

/**
 * The end of the log that is not known to be durable yet, and the appends under way.
 *
 * Appends are pipelined: while some are being written, newer ones are handed out, and a newer one
 * may replace entries of an older one. The danger is the completion that comes late (etcd/raft,
 * "ABA" in rawnode.go). Example, one follower:
 *
 * 1. leader of term 1 sends entry (5, t1): append #1 is handed out
 * 2. leader of term 2 replaces it by (5, t2): append #2
 * 3. leader of term 3 has the old entry and sends (5, t1) again: append #3
 * 4. #1 completes. Entry 5 in the log is (5, t1), just what #1 wrote, but #2 is about to overwrite
 *    it on disk. Counting it as durable would acknowledge an entry that a crash between #2 and #3
 *    takes away.
 *
 * So it is not compared by index and term. Each append remembers how far it still counts, and
 * replacing entry i cuts every append under way to i - 1. In the example #1 and #2 are cut to 4,
 * and only #3 makes entry 5 durable.
 */
export class Unstable {
  /** A snapshot that replaces the whole log and is not durable yet. `#entries` follow it. */
  snapshot: SnapshotMetadata | undefined;
  /** Not known to be durable; contiguous from `offset`. */
  #entries: Entry[] = [];
  #offset: LogIndex;
  /** The last index that was handed out in an append. */
  #handedOut: LogIndex;
  #snapshotHandedOut = true;
  /** Appends in flight, oldest first. `lastIndex` never decreases along the list. */
  #records: AppendRecord[] = [];
  #sequence = 0;

  /** `lastIndex` is the end of the durable log. */
  constructor(lastIndex: LogIndex) {
    this.#offset = lastIndex + 1;
    this.#handedOut = lastIndex;
  }

  /** First index held here. */
  get offset(): LogIndex {
    return this.#offset;
  }

  /**
   * The last durable index. It is 0 while a snapshot is pending, because the log on disk is about
   * to be replaced.
   */
  get durable(): LogIndex {
    return this.snapshot === undefined ? this.#offset - 1 : 0;
  }

  /** Last index, or offset - 1 when nothing is held. */
  get lastIndex(): LogIndex {
    return this.#offset + this.#entries.length - 1;
  }

  get hasWork(): boolean {
    return !this.#snapshotHandedOut || this.#handedOut < this.lastIndex;
  }

  get appendsInFlight(): number {
    return this.#records.length;
  }

  /** `index` in [offset, lastIndex]. */
  termAt(index: LogIndex): Term {
    const entry = this.#entries[index - this.#offset];
    assert(entry !== undefined, "a read is outside the unstable log");
    return entry.term;
  }

  /** Appends one entry. This is a leader's hot path. */
  push(entry: Entry): void {
    this.#entries.push(entry);
  }

  /** Replaces the log from the first entry's index on. That index must leave no gap. */
  replaceFrom(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    const from = first.index;
    assert(from <= this.lastIndex + 1, "an append leaves a gap in the log");
    if (from <= this.lastIndex || from < this.#offset) this.#truncate(from);
    for (const entry of entries) this.#entries.push(entry);
  }

  restore(snapshot: SnapshotMetadata): void {
    this.snapshot = snapshot;
    this.#snapshotHandedOut = false;
    this.#entries = [];
    this.#offset = snapshot.index + 1;
    this.#handedOut = snapshot.index;
    for (const record of this.#records) record.lastIndex = 0;
  }

  /** Entries in [from, to), both within [offset, lastIndex + 1]; a copy of the list. */
  slice(from: LogIndex, to: LogIndex): Entry[] {
    return this.#entries.slice(from - this.#offset, to - this.#offset);
  }

  /** For reading without a copy: valid until the next change, element i has index offset + i. */
  view(): readonly Entry[] {
    return this.#entries;
  }

  /**
   * Hands out all new entries and the new snapshot, if any. `term` and `vote` are durable when this
   * append completes.
   */
  handOut(term: Term, vote: MemberId): { record: AppendRecord; entries: readonly Entry[]; snapshot: SnapshotMetadata | undefined } {
    const last = this.lastIndex;
    const entries = this.#handedOut < last ? this.slice(this.#handedOut + 1, last + 1) : NO_ENTRIES;
    const snapshot = this.#snapshotHandedOut ? undefined : this.snapshot;
    this.#handedOut = last;
    this.#snapshotHandedOut = true;
    this.#sequence += 1;
    const record: AppendRecord = {
      sequence: this.#sequence,
      term,
      vote,
      lastIndex: last,
      handedLastIndex: last,
      snapshot,
    };
    this.#records.push(record);
    return { record, entries, snapshot };
  }

  /**
   * All appends up to `sequence` are durable. Drops their entries from memory and returns the
   * newest of them, or undefined if they were reported before. `snapshot` is the newest one that
   * any of them installed.
   */
  complete(sequence: number): { record: AppendRecord; snapshot: SnapshotMetadata | undefined } | undefined {
    assert(sequence >= 1 && sequence <= this.#sequence, "an append completed that was never handed out");
    const records = this.#records;
    let done = 0;
    let snapshot: SnapshotMetadata | undefined;
    let newest: AppendRecord | undefined;
    while (done < records.length) {
      const record = records[done] as AppendRecord;
      if (record.sequence > sequence) break;
      snapshot = record.snapshot ?? snapshot;
      newest = record;
      done += 1;
    }
    if (newest === undefined) return undefined;
    records.splice(0, done);
    // Compare by identity: another snapshot may have been accepted in the meantime.
    if (this.snapshot === snapshot) this.snapshot = undefined;
    if (this.snapshot === undefined && newest.lastIndex >= this.#offset) {
      const count = Math.min(newest.lastIndex - this.#offset + 1, this.#entries.length);
      this.#entries.splice(0, count);
      this.#offset += count;
    }
    return { record: newest, snapshot };
  }

  check(): void {
    assert(this.#handedOut <= this.lastIndex, "the handed-out index is past the last log index");
    assert(this.#handedOut >= this.#offset - 1, "an entry is durable that was never handed out");
    let before = 0;
    for (const record of this.#records) {
      assert(record.lastIndex >= before, "appends in flight are out of order");
      before = record.lastIndex;
    }
    for (let i = 0; i < this.#entries.length; i++) {
      assert((this.#entries[i] as Entry).index === this.#offset + i, "unstable entries are not contiguous");
    }
  }

  #truncate(from: LogIndex): void {
    if (from <= this.#offset) {
      assert(this.snapshot === undefined || from === this.#offset, "a truncation reaches into the pending snapshot");
      this.#entries = [];
      this.#offset = from;
    } else {
      this.#entries.length = from - this.#offset;
    }
    if (this.#handedOut >= from) this.#handedOut = from - 1;
    for (const record of this.#records) if (record.lastIndex >= from) record.lastIndex = from - 1;
  }
}

const NO_ENTRIES: readonly Entry[] = Object.freeze([]);
