/**
 * Reads single rows from segments.
 *
 * A blocking read of a small block from the page cache takes a tenth of the time of a job in the
 * thread pool. Small blocks are therefore read on this thread, while `BlockingReads` allows it.
 * Only `readNow` always blocks.
 */
import { copyBytes } from "../../../base/bytes/bytes.ts";
import type { WantedRows } from "../backend.ts";
import { BlockingReads } from "./blocking-reads.ts";
import { isBrotli } from "./blocks.ts";
import type { BlockCodec } from "./codec.ts";
import { type BlockPlace, type Segment, uncompressed } from "./segment.ts";
import type { RowPlace, SegmentList } from "./segment-list.ts";

const BLOCKING_BYTES_MAX = 32 << 10;
/** Larger rows are decompressed into new memory. */
const PLAIN_BUFFER_BYTES = 128 << 10;
/** The work of one event-loop iteration. */
const STEP_BYTES = 1 << 20;
/** Reading a small block takes as long as decompressing this much. */
const BLOCK_BYTES_MIN = 8 << 10;
/** Leaves threads of the pool to the WAL. */
const PARALLEL_READS = 2;

export interface RowReaderOptions {
  readonly codec: BlockCodec;
  readonly nowMs: () => number;
  readonly yieldNow: () => Promise<void>;
}

/** A block, and the wanted rows in it. */
interface Wanted extends BlockPlace {
  /** For each row, its slot in the caller's list and then its number in the segment. */
  readonly rows: number[];
}

export class RowReader {
  readonly #options: RowReaderOptions;
  readonly #storedBuffer = new Uint8Array(BLOCKING_BYTES_MAX);
  readonly #plainBuffer = new Uint8Array(PLAIN_BUFFER_BYTES);
  /** A request that reads row by row often reads neighbours. `plain` may be in a buffer above. */
  #last: (BlockPlace & { readonly plain: Uint8Array }) | undefined;
  readonly #blocking = new BlockingReads();

  constructor(options: RowReaderOptions) {
    this.#options = options;
  }

  /** Blocks the thread. The result is valid until the next read. @throws BackendCorruptError */
  readNow({ segment, row }: RowPlace): Uint8Array {
    const block = segment.table.blockOf(row);
    if (this.#last?.segment !== segment || this.#last.block !== block) {
      this.#last = undefined;
      this.#last = { segment, block, plain: segment.decoded(block, segment.storedNow(block, this.#storedBuffer), this.#plainBuffer) };
    }
    return segment.table.valueIn(this.#last.plain, block, row);
  }

  /** As `readNow`, but undefined for a row that is large, or slow to read or to decompress. */
  readQuickly({ segment, row }: RowPlace): Uint8Array | undefined {
    const block = segment.table.blockOf(row);
    const size = segment.table.plainBytes(block);
    const stored = size > BLOCKING_BYTES_MAX ? undefined : this.#tryNow({ segment, block });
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
        await this.#step(all.slice(from, to), take);
      }
    } finally {
      for (const { segment } of all) segment.release();
    }
  }

  async #step(blocks: readonly Wanted[], take: (wanted: Wanted, plain: Uint8Array) => void): Promise<void> {
    const left: Wanted[] = [];
    const stored: (Uint8Array | undefined)[] = [];
    for (const wanted of blocks) {
      const bytes = this.#tryNow(wanted);
      if (bytes !== undefined && !isBrotli(bytes, sizeOf(wanted)))
        take(wanted, wanted.segment.decoded(wanted.block, bytes, this.#plainBuffer));
      else {
        left.push(wanted);
        stored.push(bytes && copyBytes(bytes));
      }
    }
    if (left.length === 0) return;
    const queue = left.entries();
    const readNext = async (): Promise<void> => {
      for (const [i, { segment, block }] of queue) stored[i] ??= (await segment.stored([block]))[0];
    };
    for (const outcome of await Promise.allSettled(Array.from({ length: PARALLEL_READS }, readNext))) {
      if (outcome.status === "rejected") throw outcome.reason;
    }
    const plain = await uncompressed(this.#options.codec, left, stored as Uint8Array[]);
    for (const [i, wanted] of left.entries()) take(wanted, plain[i] as Uint8Array);
  }

  /** The stored block, or undefined if it should not be read on this thread. */
  #tryNow({ segment, block }: BlockPlace): Uint8Array | undefined {
    const { nowMs } = this.#options;
    const startMs = nowMs();
    if (!this.#blocking.isAllowed(startMs) || segment.table.storedBytes(block) > BLOCKING_BYTES_MAX) return undefined;
    this.#last = undefined;
    const bytes = segment.storedNow(block, this.#storedBuffer);
    this.#blocking.record(startMs, nowMs());
    return bytes;
  }
}

function blocksOf(wanted: WantedRows, segments: SegmentList): Wanted[] {
  const byPlace = new Map<Segment, Map<number, Wanted>>();
  const all: Wanted[] = [];
  for (let slot = 0; slot < wanted.length; slot += 1) {
    const place = segments.find(wanted.keyAt(slot));
    if (place === undefined) continue;
    const { segment, row } = place;
    const block = segment.table.blockOf(row);
    const blocks = byPlace.get(segment) ?? new Map<number, Wanted>();
    byPlace.set(segment, blocks);
    const known = blocks.get(block);
    if (known !== undefined) known.rows.push(slot, row);
    else {
      const first = { segment, block, rows: [slot, row] };
      blocks.set(block, first);
      all.push(first);
    }
  }
  return all;
}

function sizeOf({ segment, block }: Wanted): number {
  return segment.table.plainBytes(block);
}
