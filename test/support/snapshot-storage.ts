import { assert } from "../../src/base/assert.ts";
import type { LogIndex } from "../../src/base/ids.ts";
import { type ConfState, MemoryStorage, type SnapshotMetadata } from "../../src/raft/index.ts";

/** Raft's log storage for tests without a server, which make their own snapshots. It starts empty. */
export class SnapshotStorage extends MemoryStorage {
  #created: SnapshotMetadata | undefined;

  /** Makes a snapshot at the applied `index` available to followers, unless a newer one exists. */
  createSnapshot(index: LogIndex, confState: ConfState): void {
    const term = this.term(index);
    assert(term !== undefined, "the snapshot index is outside the log");
    if (this.snapshot(index) === undefined) this.#created = { index, term, confState };
  }

  override snapshot(from: LogIndex = 0): SnapshotMetadata | undefined {
    return this.#created !== undefined && this.#created.index >= from ? this.#created : super.snapshot(from);
  }

  override applySnapshot(snapshot: SnapshotMetadata): void {
    super.applySnapshot(snapshot);
    this.#created = undefined;
  }
}
