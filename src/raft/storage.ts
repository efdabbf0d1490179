import type { LogIndex, Term } from "../base/ids.ts";
import type { ConfState, Entry, HardState, SnapshotMetadata } from "./entry.ts";

/**
 * The durable log as Raft reads it: synchronously, from memory. It holds exactly what is durable.
 * The driver adds each append (the snapshot first, then the entries) before it calls `appended`.
 * Entries are contiguous and begin after the snapshot's index.
 */
export interface RaftStorage {
  /**
   * `confState` is the configuration at `RaftConfig.applied`, not at the end of the log. Called
   * once.
   */
  initialState(): { hardState: HardState; confState: ConfState };
  /**
   * Entries in [from, to), at least one, cut when the payload passes `bytesMax`. Throws
   * InvariantError outside [firstIndex, lastIndex + 1]. It may return none if `from` is applied and
   * has to be read from a disk. The driver then calls `reportLoaded` when it is in memory.
   */
  entries(from: LogIndex, to: LogIndex, bytesMax: number): readonly Entry[];
  /**
   * Term of an entry in [firstIndex - 1, lastIndex]; undefined outside (compacted or not there
   * yet).
   */
  term(index: LogIndex): Term | undefined;
  firstIndex(): LogIndex;
  lastIndex(): LogIndex;
  /**
   * The newest snapshot for a follower, with an index of at least `from`. Undefined while one is
   * being made; Raft then retries.
   */
  snapshot(from: LogIndex): SnapshotMetadata | undefined;
}
