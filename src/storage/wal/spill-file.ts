/**
 * A temporary file for applied log entries that a lagging member still needs, but that would take
 * too much memory. It is never fsynced and never read after a restart. It uses the WAL's records
 * for their checksums, so that a damaged entry is not replicated.
 *
 * Raft reads its log synchronously, and must not wait for the disk. So `read` returns nothing at
 * first, loads the block in the background, and reports when Raft should try again.
 */
import { assert } from "../../base/assert.ts";
import type { DiskFile } from "../../base/disk.ts";
import type { LogIndex, Term } from "../../base/ids.ts";
import type { Entry } from "../../raft/entry.ts";
import { decodeHeader, decodeItems, entryBytes, HEADER_BYTES, payloadMatches, RecordEncoder } from "./record.ts";

/** Consecutive entries of one term. */
interface Block {
  readonly lastIndex: LogIndex;
  readonly term: Term;
  readonly offset: number;
  readonly bytes: number;
}

/** A block that is being read, its entries, or the reason why they cannot be read. */
type Loaded = "loading" | Entry[] | Error;

/** More than there are usually followers. A member that is lost can leave a block unread. */
const LOADED_BLOCKS_MAX = 8;
const NO_POSITION = { segment: 0, offset: 0 };

export class SpillFile {
  /** The index of the entry before the first one. Its term is known too. */
  readonly baseIndex: LogIndex;
  sizeBytes = 0;
  readonly #file: DiskFile;
  /** Ascending. The first block is empty and stands for the base. */
  readonly #blocks: Block[];
  readonly #encoder = new RecordEncoder();
  /** Oldest first. */
  readonly #loaded = new Map<Block, Loaded>();
  readonly #onLoaded: () => void;

  /** The caller closes `file`. */
  constructor(file: DiskFile, baseIndex: LogIndex, baseTerm: Term, onLoaded: () => void) {
    this.#file = file;
    this.#onLoaded = onLoaded;
    this.baseIndex = baseIndex;
    this.#blocks = [{ lastIndex: baseIndex, term: baseTerm, offset: 0, bytes: 0 }];
  }

  get lastIndex(): LogIndex {
    return (this.#blocks.at(-1) as Block).lastIndex;
  }

  /**
   * Appends those of `entries` that have the term of the first, as one block. One call at a time.
   * Rejects with the disk's error, and then has appended nothing.
   */
  async append(entries: readonly Entry[]): Promise<void> {
    const { index, term } = entries[0] as Entry;
    assert(index === this.lastIndex + 1, "spilled entries leave a gap", { index, last: this.lastIndex });
    const taken = entries.filter((entry) => entry.term === term);
    const lastIndex = index + taken.length - 1;
    this.#encoder.start(taken.reduce((sum, entry) => sum + entryBytes(entry), 0));
    for (const entry of taken) this.#encoder.entry(entry);
    const place = { seed: 0, previousCrc: 0, position: NO_POSITION, synced: NO_POSITION };
    const { bytes } = this.#encoder.finish({ type: "group", ...place, lastIndex, lastTerm: term });
    await this.#file.write(this.sizeBytes, bytes);
    this.#blocks.push({ lastIndex, term, offset: this.sizeBytes, bytes: bytes.length });
    this.sizeBytes += bytes.length;
  }

  /** Undefined outside [baseIndex, lastIndex]. */
  term(index: LogIndex): Term | undefined {
    return index < this.baseIndex ? undefined : this.#blockOf(index)?.term;
  }

  /**
   * The entries from `from` to the end of its block, or none if that is not loaded yet. Throws if
   * they are damaged or unreadable.
   */
  read(from: LogIndex): Entry[] {
    const block = this.#blockOf(from);
    assert(block !== undefined && from > this.baseIndex, "a read is outside the spilled entries", { from });
    const loaded = this.#loaded.get(block);
    if (Error.isError(loaded)) throw loaded;
    if (loaded === undefined && this.#makeSpace()) void this.#load(block);
    return Array.isArray(loaded) ? loaded.filter(({ index }) => index >= from) : [];
  }

  /** Frees the block that ends at `index`, if there is one. */
  wasRead(index: LogIndex): void {
    const block = this.#blockOf(index);
    if (block?.lastIndex === index) this.#loaded.delete(block);
  }

  /** False while all blocks are still being read. The end of any read makes Raft try again. */
  #makeSpace(): boolean {
    if (this.#loaded.size < LOADED_BLOCKS_MAX) return true;
    for (const [block, loaded] of this.#loaded) if (loaded !== "loading") return this.#loaded.delete(block);
    return false;
  }

  async #load(block: Block): Promise<void> {
    this.#loaded.set(block, "loading");
    try {
      this.#loaded.set(block, decodeBlock(block, await this.#file.read(block.offset, block.bytes, true)));
    } catch (error) {
      this.#loaded.set(block, Error.isError(error) ? error : new Error(String(error)));
    }
    this.#onLoaded();
  }

  #blockOf(index: LogIndex): Block | undefined {
    let low = 0;
    let high = this.#blocks.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#blocks[middle] as Block).lastIndex < index) low = middle + 1;
      else high = middle;
    }
    return this.#blocks[low];
  }
}

function decodeBlock(block: Block, read: Uint8Array): Entry[] {
  // Views of a Buffer cost more to make.
  const bytes = new Uint8Array(read.buffer, read.byteOffset, read.length);
  const header = bytes.length === block.bytes ? decodeHeader(bytes, 0) : undefined;
  const payload = bytes.subarray(HEADER_BYTES, HEADER_BYTES + (header?.payloadBytes ?? 0));
  if (header?.lastIndex !== block.lastIndex || !payloadMatches(header, payload)) {
    throw new Error(`the temporary copy of the log up to entry ${block.lastIndex} is damaged; check the disk, then restart this member`);
  }
  const entries: Entry[] = [];
  decodeItems(header, payload, { entry: (entry) => entries.push(entry), hardStateItem: () => undefined, snapshotMarker: () => undefined });
  return entries;
}
