import type { LogIndex } from "../../base/ids.ts";
import { type Entry, MemoryStorage, payloadBytes, type SnapshotMetadata } from "../../raft/index.ts";

/** Raft's log storage. It offers a lagging follower the snapshot that is ready to be streamed. */
export class ServerStorage extends MemoryStorage {
  #offer: ((from: LogIndex) => SnapshotMetadata | undefined) | undefined;
  /** Payload bytes appended since the log was last compacted. */
  bytesSinceCut = 0;

  setSnapshotSource(offer: (from: LogIndex) => SnapshotMetadata | undefined): void {
    this.#offer = offer;
  }

  override snapshot(from: LogIndex): SnapshotMetadata | undefined {
    return this.#offer === undefined ? super.snapshot(from) : this.#offer(from);
  }

  override append(entries: readonly Entry[]): void {
    super.append(entries);
    this.bytesSinceCut += payloadBytes(entries);
  }

  override compact(index: LogIndex): void {
    super.compact(index);
    this.bytesSinceCut = 0;
  }
}
