/** Compares the WAL with the store at a start, and builds the Raft log. */

import { assert } from "../../base/assert.ts";
import { type LogIndex, NO_MEMBER, type Term } from "../../base/ids.ts";
import type { SnapshotMetadata } from "../../raft/index.ts";
import type { WalContents } from "../../storage/wal/index.ts";
import { ServerStorage } from "../consensus/raft-storage.ts";
import type { State } from "../state/state.ts";

/** Entries are applied only after they are durable (BW2), so each gap means that data was lost. */
export interface LogGap {
  /**
   * "store-behind": the WAL begins after the store ends. "log-outdated": the WAL is intact but ends
   * before the store. "log-lost": it lacks the store's last entry in any other way.
   */
  readonly kind: "store-behind" | "log-outdated" | "log-lost";
  /** Where the WAL begins, or else where it ends. */
  readonly logIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  readonly appliedTerm: Term;
}

export function logGapOf({ snapshot, entries }: WalContents, { appliedIndex, appliedTerm }: State): LogGap | undefined {
  if (snapshot.index > appliedIndex) return { kind: "store-behind", logIndex: snapshot.index, appliedIndex, appliedTerm };
  const applied = appliedIndex === snapshot.index ? snapshot : entries.find(({ index }) => index === appliedIndex);
  if (appliedIndex === 0 || applied?.term === appliedTerm) return undefined;
  const { index, term } = entries.at(-1) ?? snapshot;
  const isOutdated = index > 0 && (term === appliedTerm ? index < appliedIndex : term < appliedTerm);
  return { kind: isOutdated ? "log-outdated" : "log-lost", logIndex: index, appliedIndex, appliedTerm };
}

/** Also returns the snapshot marker that the WAL needs if the store is ahead of it. */
export function restoreLog(contents: WalContents, state: State): { storage: ServerStorage; marker: SnapshotMetadata | undefined } {
  const storage = new ServerStorage();
  const { appliedIndex, appliedTerm, confState } = state;
  assert(contents.snapshot.index <= appliedIndex, "the log begins after the store's applied index");
  if (contents.snapshot.index > 0) storage.applySnapshot(contents.snapshot);
  if (contents.entries.length > 0) storage.append(contents.entries);
  let marker: SnapshotMetadata | undefined;
  if (appliedIndex > 0 && storage.term(appliedIndex) !== appliedTerm) {
    // Applied entries were committed, so the log continues after them.
    marker = { index: appliedIndex, term: appliedTerm, confState };
    storage.applySnapshot(marker);
  }
  let { hardState } = contents;
  if (hardState.term < appliedTerm) hardState = { term: appliedTerm, vote: NO_MEMBER, commit: hardState.commit };
  // The commit index gets no fsync of its own, but applied entries were committed.
  if (hardState.commit < appliedIndex) hardState = { ...hardState, commit: appliedIndex };
  assert(hardState.commit <= storage.lastIndex(), "the commit index is greater than the last log index", {
    commit: hardState.commit,
    last: storage.lastIndex(),
  });
  storage.setHardState(hardState);
  storage.setConfState(confState);
  return { storage, marker };
}
