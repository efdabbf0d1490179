/**
 * Compaction (docs/reference/semantics.md). The logical part, `MvccStore.compact`, takes effect
 * immediately: reads below the revision fail. The physical part, here, removes the rows and index
 * entries that no read can see. It may lag, stop and resume after a restart. Only the store's size
 * depends on its progress.
 *
 * It finds those rows in the index and reads none of them, so it costs what it removes. It works in
 * slices, in key order. The rows of one key go oldest first, so that a crash never leaves a put
 * without the deletion that hides it.
 *
 * etcd also hashes the whole store during a compaction, and returns that hash for HashKV at exactly
 * the compacted revision. Here that is an optional pass before the removal.
 *
 * Two stored marks record the newest requested and the newest finished compaction. If they differ
 * after a restart, the work resumes. The first mark also keeps the store's revision from
 * decreasing, whichever rows remain (BV1).
 */

import { assert } from "../../base/assert.ts";
import { Slicer } from "../../base/async/slicer.ts";
import { readUint32, readUint64, writeUint64 } from "../../base/bytes/big-endian.ts";
import { ByteArena } from "../../base/bytes/byte-arena.ts";
import { concatBytes, crc32, type KeyString, utf8Bytes } from "../../base/bytes/bytes.ts";
import type { Revision } from "../../base/ids.ts";
import type { Backend, BackendBatch } from "../../storage/backend/backend.ts";
import { RowSpace } from "../../storage/backend/row-spaces.ts";
import { RowCorruptError } from "../errors.ts";
import { findGarbage } from "../key-index/tree-garbage.ts";
import type { TreeIndex } from "../key-index/tree-index.ts";
import { walkChanges } from "../rows/change-walk.ts";
import { type CompactionHashes, HistoryHash } from "../rows/hash.ts";
import { isTombstoneKey, mainOf, rowKey, rowKeyFrom, rowKeyIn, subOf, tombstoneKeyIn } from "../rows/revision.ts";
import { CHECKSUM_BYTES } from "../rows/row.ts";
import { missing, type Rows } from "../rows/rows.ts";
import type { MvccOptions } from "../types.ts";
import { rowBytes } from "../usage/row-bytes.ts";
import type { Readers } from "./readers.ts";

function markKey(name: string): Uint8Array {
  return concatBytes([new Uint8Array([RowSpace.meta]), utf8Bytes(`v/${name}`)]);
}

/** Mark rows: 8 bytes revision, 4 bytes CRC-32 of them. */
export const COMPACT_ASKED_KEY = markKey("compact-asked");
export const COMPACT_FINISHED_KEY = markKey("compact-finished");

const MARK_BYTES = 12;
/** Per read from the backend, which decompresses the rows without yielding. */
const READ_ROWS = 512;
const READ_BYTES = 64 * 1024;
/** Per slice. Links accumulate with time, and a low limit for revisions would not keep up. */
const LINKS_MAX = 1000;
/**
 * Compactions that may wait. Beyond it the oldest one is merged into the next, which only loses its
 * hash.
 */
const WAITING_MAX = 10;

export function encodeMark(revision: Revision): Uint8Array {
  const mark = new Uint8Array(MARK_BYTES);
  writeUint64(mark, 0, revision);
  const sum = crc32(mark.subarray(0, 8));
  for (let i = 0; i < 4; i += 1) mark[8 + i] = sum >>> (24 - 8 * i);
  return mark;
}

/** The revision of a mark; -1 if there is none. @throws RowCorruptError */
export function decodeMark(mark: Uint8Array | undefined): Revision {
  if (mark === undefined) return -1;
  if (mark.length !== MARK_BYTES || crc32(mark.subarray(0, 8)) !== readUint32(mark, 8)) {
    throw new RowCorruptError({ main: 0, sub: 0, problem: "of the compaction has a wrong checksum" });
  }
  return readUint64(mark, 0);
}

/** Reads only the marks. @throws RowCorruptError */
export async function hasUnfinishedCompaction(backend: Backend): Promise<boolean> {
  return decodeMark(await backend.get(COMPACT_ASKED_KEY)) > decodeMark(await backend.get(COMPACT_FINISHED_KEY));
}

interface Job {
  readonly revision: Revision;
  /** The compaction before; -1 for none. */
  readonly previous: Revision;
  /** Undefined if no hash is wanted. A job that is resumed after a restart cannot have one. */
  readonly hash: HistoryHash | undefined;
  /** The next row to hash. Undefined once there is none. */
  unhashed: { main: number; sub: number } | undefined;
  /** The next key to examine. Undefined once there is none. */
  next: KeyString | undefined;
  hasBegun: boolean;
}

export interface CompactorOptions {
  readonly index: TreeIndex;
  readonly rows: Rows;
  readonly readers: Readers;
  readonly hashes: CompactionHashes;
  /** See bump-mark.ts. */
  readonly bump: Revision;
  readonly nowMs: () => number;
  readonly yieldNow: () => Promise<void>;
  readonly removeLinks: MvccOptions["removeLinks"];
}

export class Compactor {
  /**
   * The rows that the last slice removed and hashed, how long its final step blocked, and whether it
   * did nothing because the compacted revision was not in the backend yet.
   */
  readonly last = { rows: 0, hashedRows: 0, pauseMs: 0, awaitsWrite: false };
  readonly #options: CompactorOptions;
  readonly #jobs: Job[] = [];
  readonly #keys = new ByteArena();
  #running = false;
  #finishedRevision: Revision = -1;

  constructor(options: CompactorOptions) {
    this.#options = options;
  }

  get pending(): boolean {
    return this.#jobs.length > 0;
  }

  /** See `MvccStore.hasRemovedUpTo`. */
  hasRemovedUpTo(revision: Revision): boolean {
    return !this.pending || this.#finishedRevision >= revision;
  }

  get isHeldUp(): boolean {
    const job = this.#jobs[0];
    return job !== undefined && !this.#options.readers.isNoneBelow(job.revision);
  }

  /** See `MvccStore.removalHeldUp`. */
  get heldUp(): Promise<void> | undefined {
    return this.isHeldUp ? this.#options.readers.noneBelow((this.#jobs[0] as Job).revision) : undefined;
  }

  /** Notes the physical part of a compaction that has been recorded. */
  add(revision: Revision, previous: Revision, isHashed: boolean): void {
    const hash = isHashed ? new HistoryHash(this.#options.bump) : undefined;
    const unhashed = isHashed ? { main: 0, sub: 0 } : undefined;
    this.#jobs.push({ revision, previous, hash, unhashed, next: "" as KeyString, hasBegun: false });
    if (this.#jobs.length > WAITING_MAX) this.#jobs.splice((this.#jobs[0] as Job).hasBegun ? 1 : 0, 1);
  }

  /** See `MvccStore.compactSlice`. Returns the bytes of the rows removed. */
  async slice(batch: () => BackendBatch, rowsMax: number): Promise<number> {
    const job = this.#jobs[0];
    if (job === undefined) return 0;
    assert(!this.#running, "compaction slices overlap");
    this.#running = true;
    job.hasBegun = true;
    this.last.rows = 0;
    this.last.hashedRows = 0;
    this.last.pauseMs = 0;
    try {
      return await this.#slice(job, batch, rowsMax);
    } finally {
      this.#running = false;
    }
  }

  async #slice(job: Job, batch: () => BackendBatch, rowsMax: number): Promise<number> {
    const { rows, readers, nowMs, yieldNow, removeLinks } = this.#options;
    this.last.awaitsWrite = rows.recent.writtenUpTo < job.revision;
    if (this.last.awaitsWrite) {
      // Waiting here could wait for the caller itself.
      await yieldNow();
      return 0;
    }
    await readers.noneBelow(job.revision);
    await this.#hashRows(job, rowsMax);
    if (job.unhashed !== undefined) return 0;
    // No awaits from here on, so that the batch and the index change atomically.
    const startMs = nowMs();
    const target = batch();
    const removedBytes = this.#removeRows(job, target, rowsMax);
    if (job.next === undefined && removeLinks?.(target, job.revision, LINKS_MAX) !== false) this.#finish(job, target);
    this.last.pauseMs = nowMs() - startMs;
    return removedBytes;
  }

  async #hashRows(job: Job, rowsMax: number): Promise<void> {
    const { index, rows } = this.#options;
    const { hash, unhashed } = job;
    if (hash === undefined || unhashed === undefined) return;
    const slicer = new Slicer(this.#options);
    while (this.last.hashedRows < rowsMax && job.unhashed !== undefined) {
      // An iterator that is used again reads ahead in large pieces.
      const walk = walkChanges(rows, { gte: rowKey(unhashed.main, unhashed.sub), lt: rowKeyFrom(job.revision + 1) });
      const chunk = await walk.next(Math.min(rowsMax - this.last.hashedRows, READ_ROWS), READ_BYTES).finally(() => walk.close());
      if (chunk.length === 0) job.unhashed = undefined;
      for (const [key, value] of chunk) {
        const main = mainOf(key);
        const sub = subOf(key);
        const tombstone = isTombstoneKey(key);
        rows.reader.read(value, main, sub, tombstone);
        // Hash all changes after the previous compaction, and older ones only if this one keeps
        // them.
        if (main > job.previous || index.isKept(rows.reader.keyString(value), main, sub, job.revision)) {
          hash.add(main, sub, tombstone, value, CHECKSUM_BYTES);
        }
        unhashed.main = main;
        unhashed.sub = sub + 1;
      }
      this.last.hashedRows += chunk.length;
      if (slicer.due) await slicer.pause();
    }
  }

  /** Returns the bytes of the rows removed. */
  #removeRows(job: Job, batch: BackendBatch, rowsMax: number): number {
    const { index, rows } = this.#options;
    if (job.next === undefined) return 0;
    const garbage = findGarbage(index.root, job.next, job.revision, rowsMax);
    let bytes = 0;
    // This may throw, so it comes before any change.
    const keys = garbage.rows.map(({ main, sub, isDeletion }) => {
      const key = (isDeletion ? tombstoneKeyIn : rowKeyIn)(this.#keys, main, sub);
      bytes += rowBytes(key.length, rows.backend.valueBytes(key) ?? missing(main, sub));
      return key;
    });
    for (const key of keys) batch.delete(key);
    for (const { main, sub } of garbage.rows) rows.list.remove(main, sub);
    for (const key of garbage.keys) index.prune(key, job.revision);
    if (garbage.partial !== undefined) index.dropOldest(garbage.partial.key, garbage.partial.count);
    job.next = garbage.next;
    this.last.rows = keys.length;
    return bytes;
  }

  #finish(job: Job, batch: BackendBatch): void {
    batch.put(COMPACT_FINISHED_KEY, encodeMark(job.revision));
    if (job.hash !== undefined)
      this.#options.hashes.add({ hash: job.hash.value, compactRevision: job.previous, hashRevision: job.revision });
    this.#finishedRevision = job.revision;
    this.#jobs.shift();
  }
}
