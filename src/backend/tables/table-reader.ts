/**
 * Reads put rows directly from LevelDB's table files, bypassing LevelDB's cost of 5 us per row.
 * This is safe only for put rows: each is written once, so any copy is correct, and its checksum
 * covers its position. A row that is not found here, for any reason, is read through LevelDB.
 *
 * Reads are blocking, which is fastest for data in the page cache. When they start to wait for the
 * disk, they are left to LevelDB's threads.
 */
import { closeSync, openSync, readSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { ByteArena } from "../../base/bytes/byte-arena.ts";
import { nextTurn } from "../../base/system/next-turn.ts";
import { TABLE, TRAILER_BYTES } from "../level-format.ts";
import { BlockWalk } from "./block-walk.ts";
import { firstFrom, type Positions } from "./positions.ts";
import { mapTable, type TableMap } from "./table-map.ts";

/**
 * Adjacent blocks are read together up to this size. For larger ones, copying outweighs LevelDB's
 * overhead.
 */
const READ_BYTES_MAX = 64 << 10;
const TURN_MS = 1;
/** A slower read is assumed to have waited for the disk. */
const CACHED_READ_MS = 0.08;
/** Disk waits may take 1/WAIT_SHARE of the thread's time, and at most WAIT_MS_MAX in a burst. */
const WAIT_SHARE = 5;
const WAIT_MS_MAX = 10;
/**
 * Minimum interval between scans for new tables. Misses are normal: the newest rows are in no
 * table.
 */
const SURVEY_MS = 1000;

/** What one caller asks for. */
interface Wanted extends Positions {
  /** Where in `rows` each belongs. */
  readonly slots: readonly number[];
  readonly rows: (Uint8Array | undefined)[];
}

export class TableReader {
  readonly #directory: string;
  readonly #nowMs: () => number;
  readonly #memory = new ArrayBuffer(READ_BYTES_MAX);
  readonly #bytes = new Uint8Array(this.#memory);
  readonly #walk = new BlockWalk(this.#bytes);
  readonly #arena = new ByteArena();
  readonly #tables = new Map<string, TableMap>();
  /** Never rejects. */
  #survey: Promise<void> | undefined;
  #surveyedMs = Number.NEGATIVE_INFINITY;
  #restsUntilMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  constructor(directory: string, nowMs: () => number) {
    this.#directory = directory;
    this.#nowMs = nowMs;
  }

  /** See `Backend.findPuts`. */
  async find(mains: readonly number[], subs: readonly number[]): Promise<(Uint8Array | undefined)[]> {
    const wanted = inOrder(mains, subs);
    let turnEndsMs = Number.NEGATIVE_INFINITY;
    for (const table of this.#tables.values()) {
      const from = firstFrom(wanted, table.firstMain, 0);
      const to = firstFrom(wanted, table.lastMain + 1, 0);
      if (from >= to) continue;
      if (this.#nowMs() > turnEndsMs) {
        await nextTurn();
        turnEndsMs = this.#nowMs() + TURN_MS;
      }
      if (this.#isClosed || this.#nowMs() < this.#restsUntilMs) return wanted.rows;
      this.#readTable(table, wanted, from, to);
    }
    if (wanted.rows.includes(undefined) && this.#nowMs() - this.#surveyedMs >= SURVEY_MS) void this.survey();
    return wanted.rows;
  }

  /** Rescans the directory for tables. */
  survey(): Promise<void> {
    this.#survey ??= this.#mapTables().then(() => {
      this.#survey = undefined;
      this.#surveyedMs = this.#nowMs();
    });
    return this.#survey;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#survey;
  }

  async #mapTables(): Promise<void> {
    const names = await readdir(this.#directory).catch(() => []);
    const paths = new Set(names.filter((name) => TABLE.test(name)).map((name) => join(this.#directory, name)));
    for (const path of this.#tables.keys()) if (!paths.has(path)) this.#tables.delete(path);
    for (const path of paths) {
      if (this.#isClosed || this.#tables.has(path)) continue;
      const table = await mapTable(path).catch(() => undefined);
      if (table !== undefined) this.#tables.set(path, table);
    }
  }

  /**
   * Opens the file only for this call. Descriptors are scarce, and an open one would hold the disk
   * space of a deleted table.
   */
  #readTable(table: TableMap, wanted: Wanted, from: number, to: number): void {
    let file: number | undefined;
    try {
      file = openSync(table.path, "r");
      for (let at = from; at < to; ) at = this.#readRun(file, table, wanted, at, to);
    } catch {
      // As a rule it was merged into another one.
      this.#tables.delete(table.path);
    } finally {
      if (file !== undefined) closeSync(file);
    }
  }

  /**
   * Reads the rows, starting at `from`, whose blocks are adjacent. Returns the index to resume
   * from.
   */
  #readRun(file: number, { limits, starts }: TableMap, { mains, subs, slots, rows }: Wanted, from: number, to: number): number {
    if (rows[slots[from] as number] !== undefined) return from + 1;
    const isUpTo = (block: number, at: number): boolean =>
      ((mains[at] as number) - (limits.mains[block] as number) || (subs[at] as number) - (limits.subs[block] as number)) <= 0;
    const first = firstFrom(limits, mains[from] as number, subs[from] as number);
    const offset = starts[first] as number;
    let behind = first;
    let end = from;
    while (end < to && behind < limits.mains.length && isUpTo(behind, end) && (starts[behind + 1] as number) - offset <= READ_BYTES_MAX) {
      while (end < to && isUpTo(behind, end)) end += 1;
      behind += 1;
    }
    if (end === from) return from + 1;
    if (!this.#read(file, offset, (starts[behind] as number) - offset)) return to;
    for (let block = first, at = from; block < behind; block += 1) {
      const walk = this.#walk.begin((starts[block] as number) - offset, (starts[block + 1] as number) - offset - TRAILER_BYTES);
      for (; at < end && isUpTo(block, at); at += 1) {
        if (walk.seek(mains[at] as number, subs[at] as number)) rows[slots[at] as number] = this.#copy(walk);
      }
    }
    return end;
  }

  /** False if the read is throttled or incomplete. */
  #read(file: number, offset: number, length: number): boolean {
    const startMs = this.#nowMs();
    if (startMs < this.#restsUntilMs) return false;
    const read = readSync(file, this.#bytes, 0, length, offset);
    const tookMs = this.#nowMs() - startMs;
    if (tookMs > CACHED_READ_MS)
      this.#restsUntilMs = Math.max(this.#restsUntilMs, startMs - WAIT_SHARE * WAIT_MS_MAX) + WAIT_SHARE * tookMs;
    return read === length;
  }

  #copy({ valueFrom, valueTo }: BlockWalk): Uint8Array {
    const row = this.#arena.take(valueTo - valueFrom);
    row.set(new Uint8Array(this.#memory, valueFrom, valueTo - valueFrom));
    return row;
  }
}

function inOrder(mains: readonly number[], subs: readonly number[]): Wanted {
  const slots = mains.map((_, slot) => slot);
  slots.sort((a, b) => (mains[a] as number) - (mains[b] as number) || (subs[a] as number) - (subs[b] as number));
  return {
    mains: new Float64Array(slots.map((slot) => mains[slot] as number)),
    subs: new Uint32Array(slots.map((slot) => subs[slot] as number)),
    slots,
    rows: new Array<Uint8Array | undefined>(slots.length).fill(undefined),
  };
}
