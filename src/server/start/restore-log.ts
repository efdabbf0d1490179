/** Checks at startup that the WAL and the store belong together, and builds the Raft log. */

import { assert } from "../../base/assert.ts";
import { NO_MEMBER } from "../../base/ids.ts";
import type { SnapshotMetadata } from "../../raft/index.ts";
import type { WalContents } from "../../wal/index.ts";
import type { ServerConfig } from "../config.ts";
import { ServerStorage } from "../consensus/raft-storage.ts";
import type { State } from "../state/state.ts";
import { DataDamagedError } from "./bootstrap-error.ts";

/**
 * Builds the in-memory log. Also returns the snapshot marker that the WAL needs if the store is
 * ahead of it.
 * @throws DataDamagedError if the WAL or the store has lost data
 */
export function restoreLog(
  contents: WalContents,
  state: State,
  config: ServerConfig,
  mayBeOutdated = false,
): { storage: ServerStorage; marker: SnapshotMetadata | undefined } {
  const storage = new ServerStorage();
  const { appliedIndex, appliedTerm, confState } = state;
  if (contents.snapshot.index > appliedIndex) {
    throw new DataDamagedError(
      `the store reaches index ${appliedIndex}, but the log begins after index ${contents.snapshot.index}: the store is older than the log`,
    );
  }
  if (contents.snapshot.index > 0) storage.applySnapshot(contents.snapshot);
  if (contents.entries.length > 0) storage.append(contents.entries);
  let marker: SnapshotMetadata | undefined;
  if (appliedIndex > 0 && storage.term(appliedIndex) !== appliedTerm) {
    // Entries are applied only after they are durable (BW2). The WAL has therefore lost
    // acknowledged entries, possibly more than the store shows.
    if (!mayBeOutdated && !config.unsafeNoFsync && !config.forceNewCluster) {
      throw new DataDamagedError(
        `the log ends at index ${storage.lastIndex()}, but the store has entry ${appliedIndex} of term ${appliedTerm}, which the log lacks: the log has lost entries that were on disk`,
      );
    }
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
