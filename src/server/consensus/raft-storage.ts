import type { DiskFile } from "../../base/disk.ts";
import type { LogIndex, Term } from "../../base/ids.ts";
import { cutByBytes, type Entry, MemoryStorage, payloadBytes, type SnapshotMetadata } from "../../raft/index.ts";
import { SpillFile } from "../../storage/wal/index.ts";

/** The payload that is written to or read from the spill file at a time. */
const SPILL_BLOCK_BYTES = 1024 * 1024;

/**
 * Raft's log storage. It offers a lagging follower the snapshot that is ready to be streamed. The
 * oldest entries may be in a file instead of memory (snapshots/log-retention.ts).
 */
export class ServerStorage extends MemoryStorage {
  #offer: ((from: LogIndex) => SnapshotMetadata | undefined) | undefined;
  /** Payload bytes appended since the log was last trimmed by size. Checkpoints count entries. */
  bytesSinceCut = 0;
  /**
   * Invariant: it has only applied entries, which never change, and it reaches at least to the entry
   * before the first one in memory. The log therefore has no gap.
   */
  #spill: SpillFile | undefined;
  /** Called when entries that `entries` could not return have been read from the file. */
  onLoaded: (() => void) | undefined;

  /** Undefined while no file is in use. */
  get spilledBytes(): number | undefined {
    return this.#spill?.sizeBytes;
  }

  /**
   * Moves the oldest entries in memory to `file`, at most up to the applied `index`. Returns false
   * if there are none. One call at a time, with the same file while `spilledBytes` is defined.
   * Rejects with the disk's error, and the entries then stay in memory.
   */
  async spillBlock(file: DiskFile, index: LogIndex): Promise<boolean> {
    const from = super.firstIndex();
    if (from > index) return false;
    this.#spill ??= new SpillFile(file, from - 1, super.term(from - 1) as Term, () => this.onLoaded?.());
    const spill = this.#spill;
    await spill.append(super.entries(from, index + 1, SPILL_BLOCK_BYTES));
    // A compaction or a snapshot may have dropped the file meanwhile.
    if (this.#spill === spill) super.compact(spill.lastIndex);
    return true;
  }

  override firstIndex(): LogIndex {
    return this.#spill === undefined ? super.firstIndex() : this.#spill.baseIndex + 1;
  }

  override term(index: LogIndex): Term | undefined {
    return super.term(index) ?? this.#spill?.term(index);
  }

  override entries(from: LogIndex, to: LogIndex, bytesMax: number): readonly Entry[] {
    if (this.#spill === undefined || from >= super.firstIndex()) return super.entries(from, to, bytesMax);
    const block = this.#spill.read(from);
    if (block.length === 0) return block;
    const count = cutByBytes(block, 0, Math.min(block.length, to - from), bytesMax);
    this.#spill.wasRead(from + count - 1);
    return block.slice(0, count);
  }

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

  /** The file is dropped as a whole, once `index` covers it. */
  override compact(index: LogIndex): void {
    if (index >= super.firstIndex() - 1) this.#spill = undefined;
    super.compact(index);
  }

  override applySnapshot(snapshot: SnapshotMetadata): void {
    super.applySnapshot(snapshot);
    this.#spill = undefined;
  }
}
