/**
 * A worker's list of the lines that can run a job, each with its first job. A line leaves the list
 * when a worker takes it, and returns at the end, so lines are served round-robin.
 *
 * Watch events only mark a line as stale, and a read then finds its first job. If the list is full,
 * the event is dropped, and a sweep over all lines finds that line later. The sweep skips the rest
 * of each line, and advances only as the list drains. A few new ordered lines are listed even then:
 * see `newest-lines.ts`.
 *
 * Invariant: a line that has a job and is not taken is listed, stale, being read, ahead of a sweep,
 * or waits for an earlier job. Mutual exclusion does not depend on this class: the claim's
 * transaction decides.
 *
 * The order of ordered jobs does depend on it. Such a job is listed only if all jobs of its line up
 * to its revision had left `unsorted` before the read began. No job can then get in front of it.
 *
 * The alternative is a stored list of runnable lines. But a transaction cannot put a key twice, so
 * two `addOp` for one line could not maintain it, and every restore would have to repair it.
 */
import { sortableTime } from "../../layouts/job-folders.ts";
import { Batcher } from "../concurrency/batcher.ts";
import type { RangeResult } from "../kv/results.ts";
import { type Op, op } from "../kv/txn.ts";
import type { KeyValue } from "../values/coding.ts";
import type { WatchEvent } from "../watches/watch.ts";
import { type Choice, chooseAmong, type Demand, type ReadyJob, readyJob } from "./choice.ts";
import type { JobRecord } from "./job-record.ts";
import type { QueueLayout } from "./layout.ts";
import { NewestLines } from "./newest-lines.ts";

export const LINES_MAX = 2048;
/** A sweep advances while fewer lines are known. Events fill only half, or it could starve. */
const SWEEP_BELOW = 1024;
/** With fewer lines, a round is short, and a new line waits for its end. */
const CROWDED = 16;
/** Keys per step of a sweep. Long lines get small pages, because only their names are needed. */
const PAGE = { perLine: 8, max: 512 } as const;
const READ_LINES_MAX = 64;
/** The default limit of a transaction. */
const READ_OPS_MAX = 128;

type Reads = readonly Op<never, never>[];

interface ReadResults {
  readonly results: readonly unknown[];
  readonly revision: number;
}

export interface LineHost {
  readonly layout: QueueLayout;
  probationOf(record: JobRecord): number;
  /** All jobs of the line up to this revision have left `unsorted`. */
  sortedUpTo(line: string): number;
  /** Runs the reads in one transaction. */
  read(ops: Reads): Promise<ReadResults>;
  onChanged(): void;
  /** After this, nothing is read any more. */
  onError(error: unknown): void;
}

interface Sweep {
  readonly from: string;
  readonly limit: number;
  /** Later jobs are left to the next sweep, so that producers cannot keep this one from ending. */
  readonly upToRevision?: number;
}

export class LineHeads {
  readonly #host: LineHost;
  readonly #folder: string;
  readonly #isOrdered: boolean;
  readonly #batcher: Batcher<Reads, readonly unknown[]>;
  readonly #heads = new Map<string, ReadyJob>();
  readonly #stale = new Set<string>();
  /** With the least key of the line that has changed during the read. */
  readonly #reading = new Map<string, string | undefined>();
  /** Ordered lines whose first job may still be in `unsorted`, with the revision to wait for. */
  readonly #early = new Map<string, number>();
  /** Saves reads, and may be incomplete. */
  readonly #taken = new Set<string>();
  /** No job of the line sorts before this. Reads start here, to skip tombstones. */
  readonly #floors = new Map<string, string>();
  readonly #newest = new NewestLines();
  #sweep: Sweep | undefined;
  #needsSweep = true;
  #isBusy = false;
  /** Until a job is seen in the folder, events of `taken` cause no reads. */
  #hasSeenJobs = false;

  /** @param folder `waiting` or `waiting-ordered` */
  constructor(host: LineHost, folder: string) {
    this.#host = host;
    this.#folder = folder;
    this.#isOrdered = folder === host.layout.waitingOrdered;
    this.#batcher = new Batcher({
      share: (reads) => reads.length / READ_OPS_MAX,
      send: async (lines) => {
        const results = [...(await host.read(lines.flat())).results];
        return lines.map((reads) => results.splice(0, reads.length));
      },
    });
  }

  get size(): number {
    return this.#heads.size + this.#stale.size + this.#reading.size + this.#early.size;
  }

  /** Call {@link refresh} after a batch of events. */
  apply({ type, key, revision }: WatchEvent<Uint8Array>): void {
    const { layout } = this.#host;
    if (key.startsWith(layout.taken)) {
      const line = key.slice(layout.taken.length);
      if (this.#taken.size >= LINES_MAX) this.#taken.clear();
      if (type === "put") this.#taken.add(line);
      else this.#taken.delete(line);
      if (type === "put") this.#newest.onClaimed(line);
      if (this.#hasSeenJobs) this.#invalidate(line);
    } else if (key.startsWith(this.#folder)) {
      this.#hasSeenJobs = true;
      const line = layout.lineOf(key) as string;
      if (type === "put" && key < (this.#floors.get(line) ?? "")) this.#setFloor(line, key);
      const head = this.#heads.get(line);
      if (this.#reading.has(line)) {
        // Reading again for every event would never end while a producer appends to the line.
        if (key <= (this.#reading.get(line) ?? key)) this.#reading.set(line, key);
      } else if (head === undefined ? type === "put" && !this.#early.has(line) : key <= head.key) {
        if (head === undefined && this.#isOrdered) this.#noteIfNew(line, key, Math.min(layout.revisionIn(key), revision));
        this.#invalidate(line);
      }
    } else if (this.#hasSeenJobs && type === "delete" && key.startsWith(layout.waiting)) {
      // An ordered job may have waited for this one.
      this.#invalidate(layout.lineOf(key) as string);
    }
  }

  /** More jobs may have left `unsorted`. Call {@link refresh} after this. */
  onSorted(): void {
    for (const [line, awaited] of this.#early) if (awaited <= this.#host.sortedUpTo(line)) this.#invalidate(line);
  }

  refresh(): void {
    if (this.#isBusy || !(this.#stale.size > 0 || this.#maySweep)) return;
    this.#isBusy = true;
    this.#read().then(
      () => {
        this.#isBusy = false;
        this.#host.onChanged();
        this.refresh();
      },
      (error: unknown) => this.#host.onError(error),
    );
  }

  /** A job in a line is due, whatever this worker's clock shows. */
  choose(demand: Demand): Choice {
    return chooseAmong(this.#newest.isDue ? this.#newestFirst() : this.#heads.values(), { ...demand, wallMs: Number.POSITIVE_INFINITY });
  }

  *#newestFirst(): Generator<ReadyJob> {
    const newest = this.#heads.get(this.#newest.lines.find((line) => this.#heads.has(line)) ?? "");
    if (newest !== undefined) yield newest;
    for (const head of this.#heads.values()) if (head !== newest) yield head;
  }

  /** The read of the line shows whether `key` is really its first job. */
  #noteIfNew(line: string, key: string, revision: number): void {
    if (this.size < CROWDED || this.#taken.has(line) || this.#stale.has(line)) return;
    const displaced = this.#newest.add({ line, key, revision });
    if (displaced !== undefined) this.#dropIfFull(displaced);
  }

  /** For a line that is no longer among the newest. Returns true if it is left to a sweep. */
  #dropIfFull(line: string): boolean {
    if (this.#hasSpace) return false;
    const head = this.#heads.get(line);
    if (head !== undefined) head.tried = true;
    for (const lines of [this.#heads, this.#stale, this.#reading, this.#early]) lines.delete(line);
    this.#needsSweep = true;
    return true;
  }

  get #hasSpace(): boolean {
    return this.size < (this.#isIncomplete ? SWEEP_BELOW / 2 : LINES_MAX);
  }

  get #isIncomplete(): boolean {
    return this.#needsSweep || this.#sweep !== undefined;
  }

  get #maySweep(): boolean {
    return this.#isIncomplete && this.size < SWEEP_BELOW;
  }

  #invalidate(line: string): void {
    const head = this.#heads.get(line);
    if (head !== undefined) head.tried = true;
    // Removing it from `#reading` discards a result that may be older than the event.
    const wasKnown = this.#heads.delete(line) || this.#reading.delete(line) || this.#early.delete(line) || this.#stale.has(line);
    if (this.#taken.has(line)) this.#stale.delete(line);
    else if (wasKnown || this.#hasSpace || this.#newest.keyOf(line) !== undefined) this.#stale.add(line);
    else this.#needsSweep = true;
  }

  async #read(): Promise<void> {
    if (this.#maySweep) await this.#sweepOn();
    const newest = this.#newest.lines.filter((line) => this.#stale.has(line));
    const lines = [...new Set([...newest, ...this.#stale])].slice(0, READ_LINES_MAX);
    await Promise.all(lines.map((line) => this.#readHead(line)));
  }

  async #readHead(line: string): Promise<void> {
    const { layout, probationOf } = this.#host;
    this.#stale.delete(line);
    this.#reading.set(line, undefined);
    const sortedUpTo = this.#isOrdered ? this.#host.sortedUpTo(line) : 0;
    // The first job of a taken line may not be next: the active one returns to the front if it is
    // interrupted.
    const reads = [op.get(layout.taken + line), firstIn(this.#folder, line, this.#floors.get(line))];
    const results = await this.#batcher.submit(this.#isOrdered ? [...reads, firstIn(layout.waiting, line)] : reads);
    const [taken, ...ranges] = results as [KeyValue<Uint8Array> | undefined, ...RangeResult<Uint8Array>[]];
    const [[first, unordered], changed] = [ranges.map(({ kvs }) => kvs[0]), this.#reading.get(line)];
    if (!this.#reading.delete(line) || taken !== undefined) return;
    if (changed !== undefined && (first === undefined || changed <= first.key)) return void this.#stale.add(line);
    if (first === undefined) return;
    if (this.#newest.keyOf(line) !== first.key && this.#newest.delete(line) && this.#dropIfFull(line)) return;
    // A key that was restored from another cluster can name a future revision.
    const added = this.#isOrdered ? Math.min(layout.revisionIn(first.key), first.modRevision) : 0;
    // When a program begins to order a key, the jobs that are already waiting go first. One that was
    // interrupted since then has a newer revision.
    if (unordered !== undefined && (unordered.modRevision < added || layout.isFrontKey(unordered.key))) return;
    if (added > sortedUpTo) {
      if (added > this.#host.sortedUpTo(line)) this.#early.set(line, added);
      else this.#stale.add(line);
    } else {
      this.#heads.set(line, readyJob(layout, first, probationOf, line));
      this.#setFloor(line, first.key);
    }
  }

  /** In `waiting`, only the due time counts: an interrupted job returns without its order. */
  #setFloor(line: string, key: string): void {
    if (this.#floors.size >= LINES_MAX) this.#floors.clear();
    this.#floors.set(line, this.#isOrdered ? key : `${this.#folder}${line}/${sortableTime(this.#host.layout.dueAtOf(key) || 0)}`);
  }

  async #sweepOn(): Promise<void> {
    const { layout } = this.#host;
    if (this.#sweep === undefined) this.#needsSweep = false;
    this.#sweep ??= { from: this.#folder, limit: PAGE.max };
    const { from, limit } = this.#sweep;
    const { results, revision } = await this.#host.read([op.range(from, { end: `${this.#folder}\x7f`, limit })]);
    const { kvs, more } = results[0] as RangeResult<Uint8Array>;
    const { upToRevision = revision } = this.#sweep;
    const lines = new Set<string>();
    for (const { key, modRevision } of kvs) {
      const line = layout.lineOf(key) as string;
      lines.add(line);
      this.#hasSeenJobs = true;
      if (modRevision <= upToRevision && !this.#heads.has(line) && !this.#early.has(line) && !this.#taken.has(line)) this.#stale.add(line);
    }
    const next = endOf(this.#folder, [...lines].at(-1) ?? "");
    this.#sweep = more ? { from: next, limit: Math.min(PAGE.max, PAGE.perLine * lines.size), upToRevision } : undefined;
  }
}

/** The first key after the line: "0" follows "/". */
function endOf(folder: string, line: string): string {
  return `${folder}${line}0`;
}

function firstIn(folder: string, line: string, from = `${folder}${line}/`): Op<never, never> {
  return op.range(from, { end: endOf(folder, line), limit: 1 });
}
