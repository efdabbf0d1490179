/** One segment file and its row table. Every byte that it returns has matched its checksum. */
import { assert } from "../../../base/assert.ts";
import { allocateBytes, crc32, EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import type { Disk, DiskFile } from "../../../base/disk.ts";
import type { BackendRow, StoreFormat } from "../backend.ts";
import { BackendCorruptError } from "../errors.ts";
import { decodeBlock, isBrotli } from "./blocks.ts";
import type { BlockCodec } from "./codec.ts";
import { HEADER_BYTES, isIntactBlock, storedBlock } from "./frame.ts";
import type { PendingReads } from "./pending-reads.ts";
import { COUNTS_BYTES, RowTable } from "./row-table.ts";

/** What all segments of a store share. */
export interface SegmentDirectory {
  /** Its files must have `readNow`. */
  readonly disk: Disk;
  readonly directory: string;
  readonly codec: BlockCodec;
  /** Left out by offline tools. */
  readonly pendingReads?: PendingReads;
}

/** Where a sealed segment stores its row table: after its frames, up to the end of the file. */
export interface Footer {
  readonly offset: number;
  readonly length: number;
  readonly checksum: number;
}

/** Supplies the memory for decompressed values. */
export type Allocate = (bytes: number) => Uint8Array;

export interface ReadLimits {
  readonly rowsMax: number;
  readonly bytesMax: number;
  readonly allocate: Allocate;
}

/** Blocks that are closer than this are read with one call. */
const GAP_BYTES_MAX = 32 << 10;
const CHECK_BYTES = 1 << 20;

export function segmentName(id: number): string {
  return `${String(id).padStart(8, "0")}.seg`;
}

/** Undefined for the name of another file. */
export function segmentId(name: string): number | undefined {
  return /^\d{8,10}\.seg$/.test(name) ? Number.parseInt(name, 10) : undefined;
}

export function segmentDamage(id: number, what: string): BackendCorruptError {
  return new BackendCorruptError(new Error(`the segment ${segmentName(id)} ${what}`));
}

/** @throws BackendCorruptError if the error says that data is lost, and otherwise the error */
export function rethrowFor(id: number, error: unknown): never {
  const { code } = error as { code?: string };
  throw code === "ENOENT" ? segmentDamage(id, "is missing") : error;
}

export class Segment {
  readonly id: number;
  readonly file: DiskFile;
  readonly table: RowTable;
  /** The size of its complete batches and its footer. */
  sizeBytes = 0;
  /** Undefined until it is sealed. */
  footer: Footer | undefined;
  /** Empty if it has none. See `dictionary.ts`. */
  dictionary: Uint8Array = EMPTY_BYTES;
  /** How its compressed blocks are encoded. Only merges depend on it: a read checks each block. */
  format: StoreFormat = 3;
  readonly #place: SegmentDirectory;
  /** Reads that need the file to stay open. */
  #readers = 0;
  #onIdle: (() => void) | undefined;

  constructor(place: SegmentDirectory, id: number, file: DiskFile, table = new RowTable()) {
    this.#place = place;
    this.id = id;
    this.file = file;
    this.table = table;
  }

  /** Reads the footer, the dictionary and one more byte. @throws BackendCorruptError, the system's error */
  static async openSealed(place: SegmentDirectory, id: number, footer: Footer): Promise<Segment> {
    const path = `${place.directory}/${segmentName(id)}`;
    const file = await place.disk.open(path, { readOnly: true }).catch((error: unknown) => rethrowFor(id, error));
    try {
      const segment = new Segment(place, id, file, RowTable.decode(await readFooter(file, id, footer)));
      segment.sizeBytes = footer.offset + footer.length;
      segment.footer = footer;
      await segment.loadDictionary();
      await segment.#loadFormat();
      return segment;
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /** @throws BackendCorruptError, the system's error */
  async loadDictionary(): Promise<void> {
    const [copy] = await this.stored(this.table.dictionaryBlocks().slice(0, 1));
    this.dictionary = copy ?? EMPTY_BYTES;
  }

  /** The last compressed block decides. Brotli blocks before an LZ4 block have only deleted rows. */
  async #loadFormat(): Promise<void> {
    const { table } = this;
    if (!table.hasCompressedBlock) return;
    let block = table.blocks - 1;
    while (table.storedBytes(block) >= table.plainBytes(block)) block -= 1;
    const mark = await readExactly(this.file, this.id, table.offset(block), 1);
    this.format = isBrotli(mark, table.plainBytes(block)) ? 2 : 3;
  }

  /** True until it is converted. Blocks that are not compressed are the same in both formats. */
  get hasBrotli(): boolean {
    return this.format === 2 && this.table.hasCompressedBlock;
  }

  get path(): string {
    return `${this.#place.directory}/${segmentName(this.id)}`;
  }

  /**
   * Whether a frame of this sealed segment has changes, such as a user's former password hash. They
   * are the bytes that headers, row tables and blocks do not account for. A merge copies none.
   */
  get hasChanges(): boolean {
    const { table } = this;
    let bytes = table.encodedBytes(table.blocks) - COUNTS_BYTES;
    for (let block = 0, end = 0; block < table.blocks; block += 1) {
      // The blocks of one frame are adjacent.
      if (table.offset(block) !== end) bytes += HEADER_BYTES + COUNTS_BYTES;
      bytes += table.storedBytes(block);
      end = table.offset(block) + table.storedBytes(block);
    }
    return bytes !== this.footer?.offset;
  }

  /** Keeps the file open until `release`, even if the segment is replaced meanwhile. */
  hold(): void {
    this.#readers += 1;
  }

  release(): void {
    this.#readers -= 1;
    if (this.#readers === 0) this.#onIdle?.();
  }

  /** Waits for the readers. Call it once. */
  async close(): Promise<void> {
    if (this.#readers > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve;
      });
    }
    await this.file.close();
  }

  /** The block as it is stored, in `buffer`. Undefined if it does not fit, or needs the disk. */
  storedIfCached(block: number, buffer: Uint8Array): Uint8Array | undefined {
    const length = this.table.storedBytes(block);
    if (length > buffer.length) return undefined;
    const bytes = buffer.subarray(0, length);
    return this.file.readCached?.(this.table.offset(block), bytes) === true ? this.#verified(block, bytes) : undefined;
  }

  /** The block as it is stored. This thread may wait for the disk. */
  storedBlocking(block: number): Uint8Array {
    const { table, file } = this;
    const bytes = allocateBytes(table.storedBytes(block));
    assert(file.readNow !== undefined, "the store's disk has no blocking reads");
    try {
      if (file.readNow(table.offset(block), bytes) !== bytes.length) throw segmentDamage(this.id, "is truncated");
    } catch (error) {
      rethrowFor(this.id, error);
    }
    return this.#verified(block, bytes);
  }

  /** True if `stored` reads both blocks with one call. */
  isNear(block: number, later: number): boolean {
    const { table } = this;
    return table.offset(later) - table.offset(block) - table.storedBytes(block) <= GAP_BYTES_MAX;
  }

  /** The result starts with the values of a verified block. See `decodeBlock`. */
  decoded(block: number, stored: Uint8Array, buffer?: Uint8Array): Uint8Array {
    const plain = decodeBlock(stored, this.table.plainBytes(block), this.dictionary, buffer);
    if (plain === undefined) throw segmentDamage(this.id, `has a block that does not decompress at offset ${this.table.offset(block)}`);
    return plain;
  }

  /** These blocks, which must ascend, as they are stored. The caller holds the segment. */
  async stored(blocks: readonly number[], isUrgent = false): Promise<Uint8Array[]> {
    const { table } = this;
    const endOf = (block: number): number => table.offset(block) + table.storedBytes(block);
    const result: Uint8Array[] = [];
    for (let from = 0, to = 1; from < blocks.length; from = to, to += 1) {
      while (to < blocks.length && this.isNear(blocks[to - 1] as number, blocks[to] as number)) to += 1;
      const offset = table.offset(blocks[from] as number);
      const length = endOf(blocks[to - 1] as number) - offset;
      const reading = this.file.read(offset, length, isUrgent);
      const run = await (this.#place.pendingReads?.track(reading, isUrgent) ?? reading).catch((error: unknown) =>
        rethrowFor(this.id, error),
      );
      for (const block of blocks.slice(from, to)) result.push(this.#verified(block, storedBlock(table, block, run, -offset)));
    }
    return result;
  }

  /**
   * The rows in [from, to) that are not deleted, in whole blocks, until `rowsMax` or `bytesMax` is
   * reached. `next` is the row to continue from. The values are views of shared buffers.
   */
  async rows(from: number, to: number, { rowsMax, bytesMax, allocate }: ReadLimits): Promise<{ rows: BackendRow[]; next: number }> {
    const { table } = this;
    const { blocks, next } = this.#liveBlocks(from, to, rowsMax, bytesMax);
    const plain = await this.#plain(blocks, allocate);
    const rows: BackendRow[] = [];
    for (const [i, block] of blocks.entries()) {
      for (let row = Math.max(from, table.firstRow(block)), end = Math.min(to, table.firstRow(block + 1)); row < end; row += 1) {
        if (!table.isDeleted(row)) rows.push([table.keys.at(row), table.valueIn(plain[i] as Uint8Array, block, row)]);
      }
    }
    return { rows, next };
  }

  /** These rows, which must ascend, even if they are deleted. The values are views of shared buffers. */
  async rowsAt(rows: readonly number[]): Promise<BackendRow[]> {
    const { table } = this;
    const blockOfRow = rows.map((row) => table.blockOf(row));
    const blocks = [...new Set(blockOfRow)];
    const plain = await this.#plain(blocks, allocateBytes);
    let at = 0;
    return rows.map((row, i) => {
      if (blocks[at] !== blockOfRow[i]) at += 1;
      return [table.keys.at(row), table.valueIn(plain[at] as Uint8Array, blocks[at] as number, row)];
    });
  }

  async #plain(blocks: readonly number[], allocate: Allocate): Promise<Uint8Array[]> {
    this.hold();
    const stored = await this.stored(blocks).finally(() => this.release());
    const places = blocks.map((block) => ({ segment: this, block }));
    return uncompressed(this.#place.codec, places, stored, allocate);
  }

  /**
   * Verifies the footer and every block that is still needed, while `isUsed` holds. Yields the
   * bytes read. @throws BackendCorruptError
   */
  async *check(isUsed: () => boolean): AsyncGenerator<number, void, undefined> {
    const { table, footer } = this;
    const exists = await this.#place.disk.exists(this.path);
    if (!isUsed()) return;
    if (!exists) throw segmentDamage(this.id, "is missing");
    if (footer !== undefined) {
      this.hold();
      await checkFooter(this.file, this.id, footer).finally(() => this.release());
      yield footer.length;
    }
    for (const block of table.dictionaryBlocks()) {
      if (!isUsed()) return;
      this.hold();
      await this.stored([block]).finally(() => this.release());
      yield table.storedBytes(block);
    }
    for (let row = 0, end = table.rows; row < end && isUsed();) {
      const { blocks, next } = this.#liveBlocks(row, end, Number.POSITIVE_INFINITY, CHECK_BYTES);
      row = next;
      this.hold();
      const stored = await this.stored(blocks).finally(() => this.release());
      yield stored.reduce((total, { length }) => total + length, 0);
    }
  }

  #liveBlocks(from: number, to: number, rowsMax: number, bytesMax: number): { blocks: number[]; next: number } {
    const { table } = this;
    const blocks: number[] = [];
    let next = from;
    for (let block = table.blockOf(from), rows = 0, bytes = 0; next < to && rows < rowsMax && bytes < bytesMax; block += 1) {
      const before = rows;
      for (const end = Math.min(to, table.firstRow(block + 1)); next < end; next += 1) if (!table.isDeleted(next)) rows += 1;
      if (rows === before) continue;
      blocks.push(block);
      bytes += table.plainBytes(block);
    }
    return { blocks, next };
  }

  #verified(block: number, stored: Uint8Array): Uint8Array {
    if (isIntactBlock(this.table, block, stored)) return stored;
    throw segmentDamage(this.id, `has a damaged block at offset ${this.table.offset(block)}`);
  }
}

export interface BlockPlace {
  readonly segment: Segment;
  readonly block: number;
}

/** The values of these blocks, given as they are `stored`. Brotli may run on another thread. */
export async function uncompressed(
  codec: BlockCodec,
  places: readonly BlockPlace[],
  stored: readonly Uint8Array[],
  allocate: Allocate = allocateBytes,
): Promise<Uint8Array[]> {
  const sizes = places.map(({ segment, block }) => segment.table.plainBytes(block));
  const isSlow = (_: unknown, i: number): boolean => isBrotli(stored[i] as Uint8Array, sizes[i] as number);
  const slow = stored.some(isSlow) ? await codec.decompress(stored.filter(isSlow), sizes.filter(isSlow)) : [];
  const results = slow.values();
  // One buffer for all costs the garbage collector much less than one for each.
  const isFast = (_: unknown, i: number): boolean => (stored[i] as Uint8Array).length < (sizes[i] as number) && !isSlow(_, i);
  const buffer = allocate(sizes.filter(isFast).reduce((total, size) => total + size, 0));
  let end = 0;
  return stored.map((bytes, i) => {
    if (!isFast(bytes, i)) return isSlow(bytes, i) ? (results.next().value as Uint8Array) : bytes;
    const { segment, block } = places[i] as BlockPlace;
    const start = end;
    end += sizes[i] as number;
    return segment.decoded(block, bytes, buffer.subarray(start, end));
  });
}

async function readFooter(file: DiskFile, id: number, footer: Footer): Promise<Uint8Array> {
  const bytes = await readExactly(file, id, footer.offset, footer.length);
  requireChecksum(id, footer, crc32(bytes));
  return bytes;
}

/** In pieces, because a footer may be several times as large as its table in memory. */
async function checkFooter(file: DiskFile, id: number, footer: Footer): Promise<void> {
  let checksum = 0;
  for (let at = 0; at < footer.length; at += CHECK_BYTES) {
    checksum = crc32(await readExactly(file, id, footer.offset + at, Math.min(CHECK_BYTES, footer.length - at)), checksum);
  }
  requireChecksum(id, footer, checksum);
}

async function readExactly(file: DiskFile, id: number, offset: number, length: number): Promise<Uint8Array> {
  const bytes = await file.read(offset, length).catch((error: unknown) => rethrowFor(id, error));
  if (bytes.length < length) throw segmentDamage(id, "is truncated");
  return bytes;
}

function requireChecksum(id: number, footer: Footer, checksum: number): void {
  if (checksum !== footer.checksum) throw segmentDamage(id, "has a damaged row table");
}
