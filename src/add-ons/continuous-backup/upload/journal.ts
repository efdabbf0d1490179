/**
 * The changes that this member has applied and the archive may still lack. Every member keeps them,
 * so that any of them can continue the archive.
 *
 * Invariant: the journal holds the archived rows of every entry after `#from` up to `#applied`. It
 * gets an entry only when the entry is applied, so it holds only committed changes. Beyond its
 * limit it drops its oldest entries, and never slows the member.
 */

import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import type { LogIndex } from "../../../base/ids.ts";
import { type BackendBatch, type BackendOperation, isWrittenOnce } from "../../../storage/backend/index.ts";
import { Block, BlockWriter, isArchived, MARK_BYTES, type Mark, RECORD_HEADER_BYTES, RecordKind, RecordReader } from "../format/records.ts";

/**
 * Many entries, copied into a block; or one entry with so many rows that the member applied it in
 * slices. Those rows are encoded only during their upload.
 */
type Chunk = { last: Mark; readonly bytes: number } & ({ readonly block: Block } | { readonly rows: Iterable<BackendOperation> });

/** Consecutive entries. The contents do not change when the journal does. */
export interface Changes {
  readonly last: Mark;
  readonly bytes: number;
  blocks(): Iterable<Uint8Array>;
}

export class Journal {
  readonly #bytesMax: number;
  #chunks: Chunk[] = [];
  #bytes = 0;
  #from: LogIndex;
  #applied: LogIndex;
  /** The store's open batch, and how many of its rows belong to earlier entries. */
  #batch: BackendBatch | undefined;
  #seen = 0;

  constructor(applied: LogIndex, bytesMax: number) {
    this.#from = applied;
    this.#applied = applied;
    this.#bytesMax = bytesMax;
  }

  /** The newest entry that has archived rows, unless it was dropped. */
  get last(): Mark | undefined {
    return this.#chunks.at(-1)?.last;
  }

  /** True if it has all changes after `index`, for a store that has applied `applied`. */
  covers(index: LogIndex, applied: LogIndex): boolean {
    return index === applied || (this.#from <= index && this.#applied === applied);
  }

  /** Records an applied entry. Returns false if the entry changed nothing that is archived. */
  add(mark: Mark, batch: BackendBatch): boolean {
    // A snapshot from the leader has replaced the entries in between.
    if (mark.index !== this.#applied + 1) {
      while (this.#chunks.length > 0) this.#dropOldest();
      this.#from = mark.index - 1;
    }
    this.#applied = mark.index;
    const { operations } = batch;
    if (Array.isArray(operations)) {
      const rows = operations.slice(batch === this.#batch ? this.#seen : 0).filter(isChange);
      this.#batch = batch;
      this.#seen = operations.length;
      if (rows.length === 0) return false;
      this.#copy(mark, rows);
    } else {
      if (operations.length === 0) return false;
      this.#push({ last: mark, bytes: batch.bytes + operations.length * RECORD_HEADER_BYTES, rows: operations });
    }
    while (this.#bytes > this.#bytesMax) this.#dropOldest();
    return true;
  }

  #copy(mark: Mark, rows: readonly BackendOperation[]): void {
    let bytes = MARK_BYTES;
    for (const row of rows) bytes += RECORD_HEADER_BYTES + row.key.length + (row.type === "put" ? row.value.length : 0);
    let chunk = this.#chunks.at(-1);
    if (chunk === undefined || !("block" in chunk) || !chunk.block.fits(bytes)) {
      const block = new Block(bytes);
      chunk = { last: mark, bytes: block.capacity, block };
      this.#push(chunk);
    }
    chunk.last = mark;
    chunk.block.addMark(mark);
    for (const row of rows) addRow(chunk.block, row);
  }

  #push(chunk: Chunk): void {
    this.#chunks.push(chunk);
    this.#bytes += chunk.bytes;
  }

  /** Frees entries up to `index`, except those in a block that is still needed or being filled. */
  dropUpTo(index: LogIndex): void {
    const isOpen = (): boolean => this.#chunks.length === 1 && "block" in (this.#chunks[0] as Chunk);
    while ((this.#chunks[0]?.last.index ?? Number.POSITIVE_INFINITY) <= index && !isOpen()) this.#dropOldest();
  }

  #dropOldest(): void {
    const { last, bytes } = this.#chunks.shift() as Chunk;
    this.#bytes -= bytes;
    this.#from = Math.max(this.#from, last.index);
  }

  /** The oldest entry that passes the test. All later ones must pass it too. */
  find(test: (mark: Mark) => boolean): Mark | undefined {
    const chunk = this.#chunks.find(({ last }) => test(last));
    if (chunk === undefined || !("block" in chunk)) return chunk?.last;
    const reader = new RecordReader(chunk.block.bytes);
    while (reader.next()) if (reader.kind === RecordKind.mark && test(reader.mark)) break;
    return reader.mark;
  }

  /** The first entries in (after, upTo], about `bytesMax` of them. Undefined if there are none. */
  read(after: LogIndex, upTo: LogIndex, bytesMax: number): Changes | undefined {
    const parts: Changes[] = [];
    let bytes = 0;
    for (const chunk of this.#chunks) {
      if (chunk.last.index <= after) continue;
      const part = partOf(chunk, after, upTo);
      if (part === undefined) break;
      parts.push(part);
      bytes += part.bytes;
      if (bytes >= bytesMax) break;
    }
    const last = parts.at(-1)?.last;
    if (last === undefined) return undefined;
    return {
      last,
      bytes,
      *blocks() {
        for (const part of parts) yield* part.blocks();
      },
    };
  }
}

/** Compactions put their deletions of revisions into the same batches. */
function isChange({ type, key }: BackendOperation): boolean {
  return isArchived(key) && (type === "put" || !isWrittenOnce(key));
}

function addRow(target: Pick<Block, "add">, row: BackendOperation): void {
  if (row.type === "put") target.add(RecordKind.put, row.key, row.value);
  else target.add(RecordKind.delete, row.key, EMPTY_BYTES);
}

function partOf(chunk: Chunk, after: LogIndex, upTo: LogIndex): Changes | undefined {
  if (!("block" in chunk)) {
    const { last, bytes, rows } = chunk;
    return last.index > upTo ? undefined : { last, bytes, blocks: () => encodeEntry(last, rows) };
  }
  const { bytes } = chunk.block;
  const reader = new RecordReader(bytes);
  let start: number | undefined;
  let last: Mark | undefined;
  while (reader.next()) {
    if (reader.kind !== RecordKind.mark) continue;
    const { mark } = reader;
    if (mark.index > upTo) break;
    if (mark.index <= after) continue;
    start ??= reader.start;
    last = mark;
  }
  const block = bytes.subarray(start, reader.start);
  return last === undefined ? undefined : { last, bytes: block.length, blocks: () => [block] };
}

function* encodeEntry(mark: Mark, rows: Iterable<BackendOperation>): Generator<Uint8Array, void, undefined> {
  const writer = new BlockWriter();
  writer.addMark(mark);
  for (const row of rows) {
    if (isChange(row)) addRow(writer, row);
    if (writer.hasFull) yield* writer.takeFull();
  }
  yield* writer.finish();
}
