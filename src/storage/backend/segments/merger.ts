/**
 * Rewrites sealed segments, one merge at a time: to return disk space, to convert them to format 3,
 * to give them a better dictionary, and to erase deleted bytes.
 *
 * Invariants:
 * 1. A merge stops before it fills the disk, however wrong the estimate of its size was.
 * 2. A merge that only improves a dictionary leaves {@link WRITE_RESERVE_BYTES} free.
 * 3. When `erase` resolves, each segment that was sealed at its call has been replaced, unless it
 *    had neither a deleted row nor the changes of a batch.
 * 4. Format 3 may take several times the space of format 2. So a merge that converts rows leaves
 *    {@link conversionReserve} free, also while it runs.
 * 5. Freeing space and erasing never wait for that reserve. Without it, they rewrite a segment of
 *    format 2 in that format, which needs no more space than its remaining rows take.
 */
import { Serializer } from "../../../base/async/serializer.ts";
import type { MergeThrottle, StoreFormat } from "../backend.ts";
import { BackendSpaceError, DeletedFileError } from "../errors.ts";
import { Examinations } from "./examinations.ts";
import { choosePair, chooseRun, copyRows, hasSpareFiles, KEPT_SHARE, neededBytes, sparseShare, windowBytesOf } from "./merge.ts";
import { MergePacer } from "./merge-pacer.ts";
import { type PlannedSegment, plannedBytes, planSegments } from "./merge-plan.ts";
import type { Segment, SegmentDirectory } from "./segment.ts";
import type { SegmentWriter } from "./segment-writer.ts";
import { deletedSince, spanOf } from "./span.ts";

/** Disk space that every merge leaves to the WAL. */
const FREE_BYTES_MIN = 4 << 20;
/** Two segments of the WAL. */
const WRITE_RESERVE_BYTES = 128 << 20;
/** A segment whose values keep more than this share of their size may have a poor dictionary. */
const POOR_SHARE = 0.2;
/** It is rewritten if that leaves at most this share of it, and frees at least so much. */
const IMPROVED_SHARE = 0.7;
const IMPROVED_BYTES_MIN = 256 << 10;
/** Fewer bytes do not show how the current load compresses. */
const TYPICAL_BYTES_MIN = 1 << 20;
/** A conversion also leaves this share of the disk, up to a size that no member's writes need. */
const CONVERSION_RESERVE_SHARE = 0.1;
const CONVERSION_RESERVE_BYTES_MAX = 10 * 2 ** 30;

/** No operator has asked for a conversion, so it must not bring a disk close to full. */
function conversionReserve(diskBytes: number): number {
  return WRITE_RESERVE_BYTES + Math.min(diskBytes * CONVERSION_RESERVE_SHARE, CONVERSION_RESERVE_BYTES_MAX);
}

export interface MergerOptions extends SegmentDirectory {
  readonly nowMs: () => number;
  readonly yieldNow: () => Promise<void>;
}

/** What a merger needs of its store. */
export interface MergedStore {
  /** In the order of their keys. */
  sealed(): Segment[];
  active(): Segment;
  /** The sealed segments that have Brotli blocks. */
  unconverted(): Segment[];
  segmentBytes(): number;
  deletedFile(): Promise<string | undefined>;
  createSegment(format: StoreFormat, dictionary: Uint8Array | undefined): Promise<SegmentWriter>;
  /**
   * Atomically replaces `run` with the segments that it removes from `copies`, and deletes the rows
   * of `deleted` in them.
   */
  replace(run: readonly Segment[], copies: Segment[], deleted: Iterable<Uint8Array>): Promise<void>;
  /** Durably. No merge may be running. @throws DeletedFileError */
  removeUnusedFiles(): Promise<void>;
  assertUsable(): void;
}

interface ReclaimFacts {
  readonly hasSealedEarly: boolean;
  readonly keepsDictionaries: boolean;
}

interface MergeTerms {
  readonly format: StoreFormat;
  /** The disk space that must stay free. */
  readonly reserveBytes: number;
  /** The merge does nothing if the copies would take more. */
  readonly bytesMax?: number;
}

export class Merger {
  readonly #options: MergerOptions;
  readonly #store: MergedStore;
  readonly #jobs = new Serializer();
  readonly #examinations = new Examinations();
  /** The segment whose conversion waits, and the free disk space that it needs. */
  #awaited: { readonly segment: Segment; readonly bytes: number } | undefined;

  constructor(options: MergerOptions, store: MergedStore) {
    this.#options = options;
    this.#store = store;
  }

  /** The free disk space for which the conversion waits. */
  get awaitedFreeBytes(): number | undefined {
    return this.#awaited?.bytes;
  }

  /** Leaves out the merges for which there is no disk space. */
  reclaim({ hasSealedEarly, keepsDictionaries }: ReclaimFacts, afterStep: MergeThrottle | undefined): Promise<void> {
    return this.#jobs.run(async () => {
      const store = this.#store;
      store.assertUsable();
      const pacer = this.#newPacer(afterStep);
      const before = store.sealed();
      const share = sparseShare(before);
      await this.#mergeAll((segment) => neededBytes(segment) <= segment.sizeBytes * share, pacer);
      await this.#convertOne(pacer);
      if (!keepsDictionaries) await this.#improveDictionaries("some", pacer);
      // A store that only grows has no need to write its rows a second time.
      const after = new Set(store.sealed());
      if (hasSealedEarly || before.some((segment) => !after.has(segment))) await this.#mergePairs(pacer);
    });
  }

  /** @throws BackendSpaceError, DeletedFileError */
  erase(): Promise<void> {
    return this.#jobs.run(async () => {
      this.#store.assertUsable();
      const pacer = this.#newPacer(undefined);
      const isDue = (segment: Segment): boolean =>
        segment.table.liveRows < segment.table.rows || segment.hasChanges || neededBytes(segment) <= segment.sizeBytes * KEPT_SHARE;
      // The merges that succeed may free the space for the others.
      const skipped = new Set(await this.#mergeAll(isDue, pacer));
      for (const segment of this.#store.sealed().filter((one) => skipped.has(one))) await this.#shrink([segment], pacer);
      await this.#improveDictionaries("all", pacer);
      await this.#mergePairs(pacer);
      await this.#store.removeUnusedFiles();
    });
  }

  /** @throws BackendSpaceError unless a merge could write so many bytes */
  async requireSpace(bytes: number, reserveBytes: number = FREE_BYTES_MIN): Promise<void> {
    const freeBytes = await this.#freeBytes();
    if (freeBytes < bytes + reserveBytes) throw new BackendSpaceError(Math.ceil(bytes + reserveBytes), freeBytes);
  }

  /** Resolves when the merges requested so far have ended. */
  idle(): Promise<void> {
    return this.#jobs.idle();
  }

  /**
   * Returns the segments that it had to skip. The number of merges is limited by the present
   * segments, so that it ends under any load.
   */
  async #mergeAll(isDue: (segment: Segment) => boolean, pacer: MergePacer): Promise<Segment[]> {
    const store = this.#store;
    const left = new Set(store.sealed().filter(({ table }) => table.liveRows > 0));
    const skipped: Segment[] = [];
    const isLeft = (segment: Segment): boolean => left.has(segment) && isDue(segment);
    // Dropping these needs no disk space, and makes some for the others.
    let run = store.sealed().filter((segment) => !left.has(segment));
    do {
      for (const segment of run) left.delete(segment);
      if (run.length > 0 && !(await unlessPutOff(this.#shrink(run, pacer)))) skipped.push(...run.filter(isDue));
      const bytesMax = Math.min(store.segmentBytes(), ((await this.#freeBytes()) - FREE_BYTES_MIN) / 2);
      run = chooseRun(store.sealed(), isLeft, bytesMax);
    } while (run.length > 0);
    return skipped;
  }

  async #mergePairs(pacer: MergePacer): Promise<void> {
    const store = this.#store;
    for (let pairs = store.sealed().length; pairs > 0; pairs -= 1) {
      const pair = choosePair(store.sealed(), store.segmentBytes());
      if (pair.length === 0 || !(await unlessPutOff(this.#shrink(pair, pacer)))) return;
    }
  }

  /** Converts the newest segment first, because its rows are read most. */
  async #convertOne(pacer: MergePacer): Promise<void> {
    const segment = this.#store.unconverted().at(-1);
    const awaitedBytes = this.#awaited?.segment === segment ? this.#awaited?.bytes : undefined;
    if (awaitedBytes !== undefined && (await this.#freeBytes()) < awaitedBytes) return;
    this.#awaited = undefined;
    if (segment === undefined) return;
    await unlessPutOff(this.#convert([segment], pacer), (error) => {
      this.#awaited = { segment, bytes: error.neededBytes };
    });
  }

  /** @throws as `#merge` */
  async #convert(run: readonly Segment[], pacer: MergePacer): Promise<void> {
    const { disk, directory } = this.#options;
    await this.#merge(run, pacer, { format: 3, reserveBytes: conversionReserve((await disk.totalBytes?.(directory)) ?? 0) });
  }

  /** Rewrites a run without its garbage, and converts it if there is space. @throws as `#merge` */
  async #shrink(run: readonly Segment[], pacer: MergePacer): Promise<void> {
    const format = run.some(({ hasBrotli }) => hasBrotli) ? 2 : 3;
    const mayConvert = format === 2 && (await this.#freeBytes()) >= (this.#awaited?.bytes ?? 0);
    if (mayConvert && (await unlessPutOff(this.#convert(run, pacer)))) return;
    await this.#merge(run, pacer, { format, reserveBytes: FREE_BYTES_MIN });
  }

  /** The active segment samples its first rows, which need not resemble its later ones. */
  async #improveDictionaries(which: "some" | "all", pacer: MergePacer): Promise<void> {
    const examinations = this.#examinations;
    const active = this.#store.active();
    if (active.table.liveBytes >= TYPICAL_BYTES_MIN) examinations.seeActive(shareOf(active));
    for (const segment of this.#store.sealed()) {
      const bytesMax = Math.min(neededBytes(segment) * IMPROVED_SHARE, neededBytes(segment) - IMPROVED_BYTES_MIN);
      const share = shareOf(segment);
      const state = examinations.stateOf(segment, share);
      if (state === "done" || (state === "skipped" && which === "some")) continue;
      if (segment.hasBrotli || share <= POOR_SHARE || bytesMax <= 0) continue;
      if ((await this.#freeBytes()) < WRITE_RESERVE_BYTES + bytesMax) return;
      const terms = { format: 3, reserveBytes: WRITE_RESERVE_BYTES, bytesMax } as const;
      if (!(await unlessPutOff(this.#merge([segment], pacer, terms)))) continue;
      if (this.#store.sealed().includes(segment)) examinations.wasFutile(segment, share);
      else examinations.loadChanged();
    }
  }

  /** A failure to write the copies leaves the store usable. @throws BackendSpaceError, DeletedFileError */
  async #merge(run: readonly Segment[], pacer: MergePacer, { format, reserveBytes, bytesMax }: MergeTerms): Promise<void> {
    const store = this.#store;
    const plan = await this.#plan(run, format, pacer);
    const bytes = plannedBytes(plan);
    if (bytesMax !== undefined && bytes > bytesMax) return;
    if (plan.length > 0) await this.requireSpace(bytes, reserveBytes);
    const copies: Segment[] = [];
    let writer: SegmentWriter | undefined;
    let deletedFile: string | undefined;
    try {
      for (const { spans, dictionary } of plan) {
        writer = await store.createSegment(format, dictionary);
        const { table } = writer.segment;
        copies.push(writer.segment);
        this.#examinations.wasPlanned(writer.segment);
        await copyRows(spans, writer, pacer, async () => {
          const freeBytes = await this.#freeBytes();
          const footerBytes = table.encodedBytes(table.blocks);
          if (freeBytes >= footerBytes + reserveBytes) return;
          // The values count the copies as free space, because they are about to be deleted.
          const writtenBytes = copies.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
          throw new BackendSpaceError(Math.ceil(Math.max(bytes, 2 * writtenBytes) + footerBytes + reserveBytes), freeBytes + writtenBytes);
        });
      }
      deletedFile = await store.deletedFile();
      if (deletedFile !== undefined) throw new DeletedFileError(deletedFile);
      await store.replace(run, copies, deletedMeanwhile(plan));
    } finally {
      await writer?.idle();
      for (const copy of copies) await copy.close();
      // After a deletion from outside, a path may lead to another file.
      if (deletedFile === undefined) for (const copy of copies) await this.#options.disk.remove(copy.path);
    }
  }

  async #plan(run: readonly Segment[], format: StoreFormat, pacer: MergePacer): Promise<PlannedSegment[]> {
    const store = this.#store;
    const spans = run.filter(({ table }) => table.liveRows > 0).map(spanOf);
    if (spans.length === 0) return [];
    if (format === 2) return [{ spans, dictionary: undefined, bytes: run.reduce((sum, one) => sum + neededBytes(one), 0) }];
    const sealed = store.sealed();
    return planSegments(spans, hasSpareFiles(sealed, store.segmentBytes()) ? windowBytesOf(sealed) : Number.POSITIVE_INFINITY, pacer);
  }

  #newPacer(throttle: MergeThrottle | undefined): MergePacer {
    const { nowMs, yieldNow } = this.#options;
    return new MergePacer({ nowMs, yieldNow, throttle, check: () => this.#store.assertUsable() });
  }

  async #freeBytes(): Promise<number> {
    const { disk, directory } = this.#options;
    return (await disk.freeBytes?.(directory)) ?? Number.POSITIVE_INFINITY;
  }
}

/** The part of a segment's values that remains after compression. */
function shareOf({ table }: Segment): number {
  return table.liveBlockBytes / table.liveBytes;
}

function* deletedMeanwhile(plan: readonly PlannedSegment[]): Generator<Uint8Array, void, undefined> {
  for (const { spans } of plan) for (const span of spans) yield* deletedSince(span);
}

/** False if the merge lacked disk space, or a file was deleted meanwhile. */
async function unlessPutOff(merging: Promise<void>, onNoSpace?: (error: BackendSpaceError) => void): Promise<boolean> {
  try {
    await merging;
    return true;
  } catch (error) {
    if (error instanceof BackendSpaceError) onNoSpace?.(error);
    else if (!(error instanceof DeletedFileError)) throw error;
    return false;
  }
}
