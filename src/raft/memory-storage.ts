import { assert } from "../base/assert.ts";
import { type LogIndex, NO_MEMBER, type Term } from "../base/ids.ts";
import { EMPTY_CONF } from "./confchange/change.ts";
import type { ConfState, Entry, HardState, SnapshotMetadata } from "./entry.ts";
import { PACK_ENTRIES, PackedEntries } from "./packed-entries.ts";
import type { RaftStorage } from "./storage.ts";

export const EMPTY_HARD_STATE: HardState = Object.freeze({ term: 0, vote: NO_MEMBER, commit: 0 });
export const EMPTY_SNAPSHOT: SnapshotMetadata = Object.freeze({ index: 0, term: 0, confState: EMPTY_CONF });

/** An in-memory copy of the durable log. The driver keeps it in step with the WAL. */
export class MemoryStorage implements RaftStorage {
  #hardState: HardState = EMPTY_HARD_STATE;
  #confState: ConfState = EMPTY_CONF;
  #snapshot: SnapshotMetadata | undefined;
  /**
   * Position of the entry before the first one: the compaction point, whose term is still known.
   */
  #baseIndex: LogIndex = 0;
  #baseTerm: Term = 0;
  /** The older entries. The first {@link #packedBefore} of them are compacted. */
  readonly #packed = new PackedEntries();
  #packedBefore = 0;
  #entries: Entry[] = [];

  /** Starts empty, or after `snapshot`, whose configuration becomes the initial one. */
  constructor(snapshot: SnapshotMetadata = EMPTY_SNAPSHOT) {
    if (snapshot.index > 0) this.applySnapshot(snapshot);
    else this.#confState = snapshot.confState;
  }

  initialState(): { hardState: HardState; confState: ConfState } {
    return { hardState: this.#hardState, confState: this.#confState };
  }

  entries(from: LogIndex, to: LogIndex, bytesMax: number): readonly Entry[] {
    if (from <= this.#baseIndex || to > this.lastIndex() + 1 || from >= to) {
      assert(false, "a read is outside the log", { from, to, first: this.firstIndex(), last: this.lastIndex() });
    }
    const packed = this.#packedCount;
    const start = from - this.#baseIndex - 1;
    const end = to - this.#baseIndex - 1;
    if (start >= packed) return this.#entries.slice(start - packed, cutByBytes(this.#entries, start - packed, end - packed, bytesMax));
    const entries: Entry[] = [];
    let bytes = 0;
    for (let at = start; at < end; at++) {
      const entry = at < packed ? undefined : (this.#entries[at - packed] as Entry);
      bytes += entry?.data.length ?? this.#packed.dataBytes(this.#packedBefore + at);
      if (bytes > bytesMax && entries.length > 0) break;
      entries.push(entry ?? this.#packed.entry(this.#packedBefore + at, this.#baseIndex + 1 + at));
    }
    return entries;
  }

  /** The payload of the entries up to `index`. Takes time in proportion to their number. */
  payloadBytesUpTo(index: LogIndex): number {
    let bytes = 0;
    for (let at = 0; at < index - this.#baseIndex; at++) bytes += this.#dataBytes(at);
    return bytes;
  }

  /**
   * The lowest compaction index that leaves at most `bytesMax` of payload up to `index`, or 0 if no
   * compaction is needed. Takes time in proportion to the entries that stay.
   */
  floorWithin(index: LogIndex, bytesMax: number): LogIndex {
    let bytes = 0;
    for (let floor = Math.min(index, this.lastIndex()); floor > this.#baseIndex; floor--) {
      bytes += this.#dataBytes(floor - this.#baseIndex - 1);
      if (bytes > bytesMax) return floor;
    }
    return 0;
  }

  #dataBytes(at: number): number {
    const packed = this.#packedCount;
    return at < packed ? this.#packed.dataBytes(this.#packedBefore + at) : (this.#entries[at - packed] as Entry).data.length;
  }

  /** Packed, and not compacted. */
  get #packedCount(): number {
    return this.#packed.length - this.#packedBefore;
  }

  term(index: LogIndex): Term | undefined {
    if (index === this.#baseIndex) return this.#baseTerm;
    const at = index - this.#baseIndex - 1;
    const packed = this.#packedCount;
    if (at >= packed) return this.#entries[at - packed]?.term;
    return at < 0 ? undefined : this.#packed.term(this.#packedBefore + at);
  }

  firstIndex(): LogIndex {
    return this.#baseIndex + 1;
  }

  lastIndex(): LogIndex {
    return this.#baseIndex + this.#packedCount + this.#entries.length;
  }

  snapshot(from: LogIndex = 0): SnapshotMetadata | undefined {
    return this.#snapshot === undefined || this.#snapshot.index < from ? undefined : this.#snapshot;
  }

  setHardState(hardState: HardState): void {
    this.#hardState = hardState;
  }

  /**
   * Sets the configuration that `initialState` returns. Call it with the state machine's before a
   * restart.
   */
  setConfState(confState: ConfState): void {
    this.#confState = confState;
  }

  /**
   * Appends contiguous entries. If the first index is already in the log, the log is replaced from
   * there.
   */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    const length = this.lastIndex() - this.#baseIndex;
    const at = first.index - this.#baseIndex - 1;
    assert(at >= 0 && at <= length, "an append leaves a gap or overwrites compacted entries");
    assert((entries[entries.length - 1] as Entry).index === first.index + entries.length - 1, "appended entries are not contiguous");
    if (at < length) this.#truncate(at);
    for (const entry of entries) this.#entries.push(entry);
    while (this.#entries.length >= 2 * PACK_ENTRIES && this.#areApplied()) {
      this.#packed.add(this.#entries);
      this.#entries.splice(0, PACK_ENTRIES);
    }
  }

  /**
   * Whether the first {@link PACK_ENTRIES} entries can be packed. A pack drops `context`, which is
   * needed until the entry is applied.
   */
  #areApplied(): boolean {
    for (let i = PACK_ENTRIES - 1; i >= 0; i--) if (this.#entries[i]?.context !== undefined) return false;
    return true;
  }

  /** Keeps `length` entries after the compaction point. */
  #truncate(length: number): void {
    const packed = this.#packedCount;
    if (length >= packed) {
      this.#entries.length = length - packed;
      return;
    }
    // The kept entries of the cut pack are unpacked.
    const from = Math.max(this.#packedBefore, this.#packedBefore + length - ((this.#packedBefore + length) % PACK_ENTRIES));
    this.#entries = [];
    for (let at = from; at < this.#packedBefore + length; at++)
      this.#entries.push(this.#packed.entry(at, this.#baseIndex + 1 + at - this.#packedBefore));
    this.#packed.dropFrom(from);
    if (this.#packedBefore > this.#packed.length) this.#packedBefore = this.#packed.length;
  }

  /** Forgets entries at or below `index`. A no-op when that is done already. */
  compact(index: LogIndex): void {
    if (index <= this.#baseIndex) return;
    const term = this.term(index);
    assert(term !== undefined, "the compaction index is outside the log");
    const dropped = index - this.#baseIndex;
    const packed = Math.min(dropped, this.#packedCount);
    this.#packedBefore += packed;
    const whole = Math.floor(this.#packedBefore / PACK_ENTRIES);
    this.#packed.dropFirst(whole);
    this.#packedBefore -= whole * PACK_ENTRIES;
    this.#packed.releaseBefore(this.#packedBefore);
    this.#entries.splice(0, dropped - packed);
    this.#baseIndex = index;
    this.#baseTerm = term;
  }

  /** The whole log is replaced by the snapshot's position. */
  applySnapshot(snapshot: SnapshotMetadata): void {
    assert(snapshot.index > this.#baseIndex, "an installed snapshot is not past the compaction point");
    this.#snapshot = snapshot;
    this.#confState = snapshot.confState;
    this.#baseIndex = snapshot.index;
    this.#baseTerm = snapshot.term;
    this.#packed.dropFrom(0);
    this.#packedBefore = 0;
    this.#entries = [];
  }
}

/**
 * End of the longest run of `entries` from `start` (at least one entry) that ends by `end` and
 * keeps within `bytesMax` of payload.
 */
export function cutByBytes(entries: readonly Entry[], start: number, end: number, bytesMax: number): number {
  let bytes = 0;
  let at = start;
  while (at < end) {
    bytes += (entries[at] as Entry).data.length;
    if (bytes > bytesMax && at > start) break;
    at += 1;
  }
  return at;
}

export function payloadBytes(entries: readonly Pick<Entry, "data">[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  return bytes;
}
