/**
 * Reads the blocks of single rows from segments.
 *
 * Reading a small block from the page cache takes a tenth of the time of a job in the thread pool.
 * So this thread tries first, with a read that fails instead of waiting. The pool reads the rest.
 *
 * Invariant: only `readBlocking` can make this thread wait for the disk.
 */
import { copyBytes } from "../../../base/bytes/bytes.ts";
import type { WantedRows } from "../backend.ts";
import { isBrotli } from "./blocks.ts";
import type { BlockCodec } from "./codec.ts";
import { type BlockPlace, uncompressed } from "./segment.ts";
import type { RowPlace, SegmentList } from "./segment-list.ts";

/** A larger block is worth a job in the thread pool. */
const INLINE_BYTES_MAX = 128 << 10;
/** Larger rows are decompressed into new memory. */
const PLAIN_BUFFER_BYTES = 128 << 10;
/** The work of one event-loop iteration. */
const STEP_BYTES = 1 << 20;
/** Reading a small block takes as long as decompressing this much. */
const BLOCK_BYTES_MIN = 8 << 10;
/** Of one call, so that a long list does not queue up before the reads of other calls. */
const PARALLEL_READS = 8;

export interface BlockReaderOptions {
  readonly codec: BlockCodec;
  readonly nowMs: () => number;
  readonly yieldNow: () => Promise<void>;
  /** A read of blocks that were not in the page cache, or not known to be, took so long. */
  readonly onDiskRead?: ((milliseconds: number) => void) | undefined;
}

/** A block, and the wanted rows in it. */
interface Wanted extends BlockPlace {
  /** For each row, its slot in the caller's list and then its number in the segment. */
  readonly rows: number[];
}

export class BlockReader {
  /** The calls that wait for the thread pool. */
  poolReads = 0;
  readonly #options: BlockReaderOptions;
  readonly #storedBuffer = new Uint8Array(INLINE_BYTES_MAX);
  readonly #plainBuffer = new Uint8Array(PLAIN_BUFFER_BYTES);

  constructor(options: BlockReaderOptions) {
    this.#options = options;
  }

  /** The result is valid until the next read. @throws BackendCorruptError */
  readBlocking({ segment, row }: RowPlace): Uint8Array {
    const block = segment.table.blockOf(row);
    return segment.table.valueIn(segment.decoded(block, segment.storedBlocking(block), this.#plainBuffer), block, row);
  }

  /** As `readBlocking`, but undefined for a row that is large, or slow to read or to decompress. */
  readQuickly({ segment, row }: RowPlace): Uint8Array | undefined {
    const block = segment.table.blockOf(row);
    const size = segment.table.plainBytes(block);
    const stored = size > INLINE_BYTES_MAX ? undefined : segment.storedIfCached(block, this.#storedBuffer);
    if (stored === undefined || isBrotli(stored, size)) return undefined;
    return segment.table.valueIn(segment.decoded(block, stored, this.#plainBuffer), block, row);
  }

  /** Reads each block once. @throws BackendCorruptError */
  async read(wanted: WantedRows, segments: SegmentList): Promise<void> {
    const take = ({ segment: { table }, block, rows }: Wanted, plain: Uint8Array): void => {
      const start = table.valueStart(table.firstRow(block));
      for (let i = 0; i < rows.length; i += 2) {
        const row = rows[i + 1] as number;
        wanted.take(rows[i] as number, plain, table.valueStart(row) - start, table.valueStart(row + 1) - start);
      }
    };
    const all = blocksOf(wanted, segments);
    for (const { segment } of all) segment.hold();
    try {
      for (let from = 0, to = 0; from < all.length; from = to) {
        if (from > 0) await this.#options.yieldNow();
        for (let bytes = 0; to < all.length && bytes < STEP_BYTES; to += 1) bytes += Math.max(BLOCK_BYTES_MIN, sizeOf(all[to] as Wanted));
        await this.#step(all.slice(from, to), take, wanted.isUrgent === true);
      }
    } finally {
      for (const { segment } of all) segment.release();
    }
  }

  async #step(blocks: readonly Wanted[], take: (wanted: Wanted, plain: Uint8Array) => void, isUrgent: boolean): Promise<void> {
    const stored = new Map<Wanted, Uint8Array>();
    const missed: Wanted[] = [];
    for (const wanted of blocks) {
      const { segment, block } = wanted;
      const bytes = segment.storedIfCached(block, this.#storedBuffer);
      if (bytes === undefined) missed.push(wanted);
      else if (isBrotli(bytes, sizeOf(wanted))) stored.set(wanted, copyBytes(bytes));
      else take(wanted, segment.decoded(block, bytes, this.#plainBuffer));
    }
    if (missed.length > 0) await this.#readInPool(missed, stored, isUrgent);
    if (stored.size === 0) return;
    const left = [...stored.keys()];
    const plain = await uncompressed(this.#options.codec, left, [...stored.values()]);
    for (const [i, wanted] of left.entries()) take(wanted, plain[i] as Uint8Array);
  }

  /** Ends only after all of its reads, because the caller then releases their segments. */
  async #readInPool(blocks: Wanted[], into: Map<Wanted, Uint8Array>, isUrgent: boolean): Promise<void> {
    const { nowMs, onDiskRead } = this.#options;
    const runs = runsOf(blocks);
    const queue = runs.values();
    const readRuns = async (): Promise<void> => {
      for (const run of queue) {
        const startMs = nowMs();
        const stored = await (run[0] as Wanted).segment.stored(
          run.map(({ block }) => block),
          isUrgent,
        );
        onDiskRead?.(nowMs() - startMs);
        for (const [i, wanted] of run.entries()) into.set(wanted, stored[i] as Uint8Array);
      }
    };
    this.poolReads += 1;
    const outcomes = await Promise.allSettled(Array.from({ length: Math.min(runs.length, PARALLEL_READS) }, readRuns));
    this.poolReads -= 1;
    for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
  }
}

/** Groups the blocks that one read can get. */
function runsOf(blocks: Wanted[]): Wanted[][] {
  const runs: Wanted[][] = [];
  let last: Wanted | undefined;
  for (const wanted of blocks) {
    if (last?.segment === wanted.segment && wanted.segment.isNear(last.block, wanted.block)) runs.at(-1)?.push(wanted);
    else runs.push([wanted]);
    last = wanted;
  }
  return runs;
}

/** Sorted by segment and block, also because the decoder copies a dictionary for each change of segment. */
function blocksOf(wanted: WantedRows, segments: SegmentList): Wanted[] {
  const all: Wanted[] = [];
  for (let slot = 0; slot < wanted.length; slot += 1) {
    const place = segments.find(wanted.keyAt(slot));
    if (place === undefined) continue;
    const { segment, row } = place;
    all.push({ segment, block: segment.table.blockOf(row), rows: [slot, row] });
  }
  const blocks: Wanted[] = [];
  let last: Wanted | undefined;
  for (const one of all.sort((a, b) => a.segment.id - b.segment.id || a.block - b.block)) {
    if (last?.segment === one.segment && last.block === one.block) last.rows.push(one.rows[0] as number, one.rows[1] as number);
    else {
      blocks.push(one);
      last = one;
    }
  }
  return blocks;
}

function sizeOf({ segment, block }: Wanted): number {
  return segment.table.plainBytes(block);
}
