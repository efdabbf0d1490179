/**
 * Opens a store: rebuilds its in-memory state from all rows, or from a saved index and the rows
 * written after it.
 */

import { Slicer } from "../base/async/slicer.ts";
import { readUint32, readUint64 } from "../base/bytes/big-endian.ts";
import type { KeyString } from "../base/bytes/bytes.ts";
import { hashOfText, LargeMap } from "../base/collections/large-map.ts";
import { type LeaseId, NO_LEASE, type Revision } from "../base/ids.ts";
import { RowCorruptError } from "./errors.ts";
import { COMPACT_ASKED_KEY, COMPACT_FINISHED_KEY, decodeMark } from "./history/compaction.ts";
import { REVISION_ROWS } from "./history/etcd-form.ts";
import { TreeIndex } from "./key-index/tree-index.ts";
import { bumpMark } from "./rows/bump-mark.ts";
import { walkUnchecked } from "./rows/change-walk.ts";
import { RangeCache } from "./rows/range-cache.ts";
import { RecentChanges } from "./rows/recent-changes.ts";
import { isRowKey, isTombstoneKey, mainOf, subOf, TOMBSTONE_KEY_BYTES } from "./rows/revision.ts";
import { CHECKSUM_BYTES } from "./rows/row.ts";
import { RowList } from "./rows/row-list.ts";
import { Rows } from "./rows/rows.ts";
import { ValueCache } from "./rows/value-cache.ts";
import { restoreIndex } from "./saved-index.ts";
import type { Attachment, MvccOptions } from "./types.ts";
import { rowBytes } from "./usage/row-bytes.ts";

/** An empty store is at this revision. */
export const FIRST_REVISION = 1;
/** Rows and bytes per read from the backend. */
const OPEN_ROWS = 2048;
const OPEN_BYTES = 4 * 1024 * 1024;
/** Rows processed between two clock checks. */
const OPEN_SLICE_ROWS = 128;

export interface RowTotals {
  readonly rows: number;
  readonly bytes: number;
}

/** The state rebuilt from the rows. */
export interface Opened {
  readonly index: TreeIndex;
  readonly wire: RangeCache;
  readonly revision: Revision;
  readonly compactRevision: Revision;
  readonly compactFinished: Revision;
  /** See bump-mark.ts. */
  readonly bump: Revision;
  readonly bytesInUse: number;
  readonly list: RowList;
  /** The rows that a saved index did not cover. */
  readonly read: RowTotals;
  /** The rows up to this revision were not read, because the index was saved. */
  readonly unreadUpTo: Revision | undefined;
}

/**
 * One ordered scan over all rows, or over those that a saved index does not know. @throws
 * RowCorruptError, SavedIndexError
 */
export async function readAll(options: MvccOptions): Promise<Opened> {
  const { backend, onAttachments, onProgress } = options;
  const compactRevision = decodeMark(await backend.get(COMPACT_ASKED_KEY));
  const compactFinished = decodeMark(await backend.get(COMPACT_FINISHED_KEY));
  const bump = bumpMark.decode(await backend.get(bumpMark.key));
  const slicer = new Slicer(options);
  const { saved } = options;
  const list = new RowList();
  const savedBytes = saved === undefined ? 0 : await listRows(options, saved.rowsFrom, list, slicer);
  const savedRows = list.size;
  const removedUpTo = savedBytes === saved?.bytesInUse ? -1 : compactRevision;
  const attachments = onAttachments === undefined ? undefined : new LargeMap<KeyString, LeaseId>(hashOfText);
  const onKeys = (keys: number): void => onProgress?.(keys);
  const onLease = (key: KeyString, lease: LeaseId): void => attachments?.set(key, lease);
  const tree = saved === undefined ? undefined : await restoreIndex(saved.blocks, { list, removedUpTo }, slicer, onKeys, onLease);
  const index = new TreeIndex(tree);
  const wire = new RangeCache(options.rangeCacheBytesMax ?? options.cacheBytesMax, index);
  const rows = new Rows({
    nowMs: options.nowMs,
    backend,
    index,
    list,
    cache: new ValueCache(0),
    recent: new RecentChanges(0, { bytesMax: 0, revisionsMax: 0 }),
    wire,
  });
  const { reader } = rows;
  let revision = saved?.revision ?? FIRST_REVISION;
  let isCompacted = true;
  let bytesInUse = savedBytes;
  let count = tree?.size ?? 0;
  const walk = walkUnchecked(backend, { ...REVISION_ROWS, gte: saved?.rowsFrom ?? REVISION_ROWS.gte }, (key, value) => {
    options.onLinkKey?.(key);
    options.onLink?.(key, value);
  });
  // The backend reads the next rows while these are looked at.
  let reading = walk.next(OPEN_ROWS, OPEN_BYTES);
  try {
    for (let chunk = await reading; chunk.length > 0; chunk = await reading) {
      reading = walk.next(OPEN_ROWS, OPEN_BYTES);
      // It may fail during a pause, before the loop awaits it. Node would then end the process.
      reading.catch(() => undefined);
      for (const [rowKey, value] of chunk) {
        const main = mainOf(rowKey);
        const sub = subOf(rowKey);
        if (!isRowKey(rowKey) || main < revision) throw new RowCorruptError({ main, sub, problem: "has an invalid or out-of-order key" });
        const tombstone = isTombstoneKey(rowKey);
        reader.read(value, main, sub, tombstone);
        list.add(main, sub);
        const key = reader.keyString(value);
        const isLater = index.restore(key, main, sub, reader.create, reader.version, reader.lease !== NO_LEASE);
        if (!tombstone) index.placed(wire.keepsUnread(value.length) ? wire.add(value.subarray(CHECKSUM_BYTES), main) : 0);
        // A finished compaction leaves only each key's newest change at or below its revision, and
        // no deletion below it.
        if (main <= compactFinished && (isLater || (tombstone && main < compactFinished))) isCompacted = false;
        if (attachments !== undefined) {
          if (reader.lease !== NO_LEASE) attachments.set(key, reader.lease as LeaseId);
          else attachments.delete(key);
        }
        revision = main;
        bytesInUse += rowBytes(rowKey.length, value.length);
        count += 1;
        if (count % OPEN_SLICE_ROWS === 0 && slicer.due) await slicer.pause();
      }
      onProgress?.(count);
    }
  } finally {
    await Promise.allSettled([reading]);
    await walk.close();
  }
  if (attachments !== undefined) onAttachments?.(drained(attachments));
  // A compaction may have removed the newest rows; its revision was reached all the same (BV1).
  revision = Math.max(revision, compactRevision);
  // In a store written by an earlier build, removed rows can reappear
  // (src/storage/backend/level/level.ts). Mark the compaction as unfinished so that they are
  // removed again.
  return {
    index,
    wire,
    revision,
    compactRevision,
    compactFinished: isCompacted ? compactFinished : -1,
    bump,
    bytesInUse,
    list,
    read: { rows: list.size - savedRows, bytes: bytesInUse - savedBytes },
    unreadUpTo: saved?.revision,
  };
}

/** Lists the rows before the key `lt` without reading them. Returns their size. */
async function listRows({ backend, onLinkKey }: MvccOptions, lt: Uint8Array, list: RowList, slicer: Slicer): Promise<number> {
  let bytes = 0;
  const visits = backend.visitRows({ gte: REVISION_ROWS.gte, lt }, (keys, from, to, valueBytes) => {
    if (to - from > TOMBSTONE_KEY_BYTES) return onLinkKey?.(keys.subarray(from, to));
    list.add(readUint64(keys, from + 1), readUint32(keys, from + 9));
    bytes += rowBytes(to - from, valueBytes);
  });
  for await (const _ of visits) if (slicer.due) await slicer.pause();
  return bytes;
}

function* drained(attachments: LargeMap<KeyString, LeaseId>): Generator<Attachment, void, undefined> {
  for (const attachment of attachments) {
    attachments.delete(attachment[0]);
    yield attachment;
  }
}
