/**
 * Builds a new store from a damaged one. Rows with valid checksums are copied, and missing rows are
 * looked up in another state of the same member.
 */

import { readUint32, readUint64 } from "../../../base/bytes/big-endian.ts";
import { equalBytes } from "../../../base/bytes/bytes.ts";
import { hashOfId, hashOfText, LargeMap } from "../../../base/collections/large-map.ts";
import { EtcdError } from "../../../base/errors.ts";
import { type LeaseId, NO_LEASE, type Revision } from "../../../base/ids.ts";
import { decodeLeaseRow, encodeLeaseRow, LEASE_ROWS, LEASE_TTL_SECONDS_MAX, leaseRowKey } from "../../../lease/index.ts";
import { compactionMarks, EtcdRows, REVISION_ROWS, RowList } from "../../../mvcc/index.ts";
import { type Digests, putFirstLink } from "../../../server/state/backend-writer.ts";
import { openRow } from "../../../server/state/checked-row.ts";
import { readSmallRows } from "../../../server/state/small-rows.ts";
import { type Backend, createBatch, isLinkKey, RowSpace, slicesOf } from "../../../storage/backend/index.ts";
import type { StorePosition } from "./links.ts";
import { ALL_ROWS, RowWriter } from "./rows.ts";

/** The detectable data loss. */
export interface Loss {
  /** The number of incomplete revisions. */
  readonly revisions: number;
  /** The first and the last of them; 0 for none. */
  readonly firstRevision: Revision;
  readonly lastRevision: Revision;
  /** Rows that are no changes of keys: leases, users, roles and the like. */
  readonly otherRows: number;
  /** The compact revision, or -1. Losses up to it cannot be detected. */
  readonly compacted: Revision;
  /** The newest revision that was omitted because the log will replay it, or 0. */
  readonly leftOut: Revision;
  /** The digests of the store's last link show a loss that the rows themselves do not. */
  readonly hidden: { readonly revisions: boolean; readonly otherRows: boolean };
}

export interface RebuildOptions {
  /** An intact state of the same member as of another time. */
  readonly other: Backend | undefined;
  /**
   * True if the log is replayed from the store's position. Later rows are then omitted, to avoid
   * applying them twice.
   */
  readonly isFollowed: boolean;
}

/**
 * Copies the intact rows of `source` to the empty store `target`. History up to the last incomplete
 * revision is marked as compacted, so that clients cannot mistake it for complete.
 * @throws the stores' errors
 */
export async function rebuild(
  source: Backend,
  position: StorePosition,
  target: Backend,
  { other, isFollowed }: RebuildOptions,
): Promise<Loss> {
  const writer = new RowWriter(target);
  const damaged: Uint8Array[] = [];
  const newest = isFollowed ? position.revision : Number.POSITIVE_INFINITY;
  let leftOut = 0;
  for await (const rows of slicesOf(source, ALL_ROWS)) {
    for (const [key, value] of rows) {
      if (isLinkKey(key)) continue;
      // Its batch had a link that is damaged, too.
      if (key[0] === RowSpace.revision && readUint64(key, 1) > newest) {
        leftOut = Math.max(leftOut, readUint64(key, 1));
        continue;
      }
      if (isIntact(key, value)) await writer.put(key, value);
      else damaged.push(key);
    }
  }
  const lost: Uint8Array[] = [];
  for (const key of damaged) {
    const value = await other?.get(key);
    if (value === undefined) lost.push(key);
    else await writer.put(key, value);
  }
  await writer.flush();
  const { askedKey, decode, encode } = compactionMarks;
  const compacted = decode(await target.get(askedKey));
  if (other !== undefined) await addMissing(other, writer, { after: compacted, upTo: newest });
  const found = await digestsOf(target);
  const changed = new Set(lost.filter((key) => key[0] === RowSpace.revision).map((key) => readUint64(key, 1)));
  const { revisions, first, last } = await missingRevisions(writer, compacted, position.revision, changed);
  if (last > Math.max(0, compacted)) await writer.put(askedKey, encode(last));
  await writer.flush();
  const end = createBatch();
  putFirstLink(end, position.index, position.term);
  await target.write(end);
  const otherRows = lost.filter((key) => key[0] !== RowSpace.revision).length;
  const written = position.digests ?? found;
  const hidden = {
    revisions: revisions === 0 && found.revisions !== written.revisions,
    otherRows: otherRows === 0 && found.smallRows !== written.smallRows,
  };
  return { revisions, firstRevision: first, lastRevision: last, otherRows, compacted, leftOut, hidden };
}

/** Of a store without links. */
async function digestsOf(store: Backend): Promise<Digests> {
  const list = new RowList();
  for await (const rows of slicesOf(store, REVISION_ROWS)) for (const [key] of rows) list.add(readUint64(key, 1), readUint32(key, 9));
  return { revisions: list.digest, smallRows: await readSmallRows(store) };
}

/**
 * The changes that `other` has and the target lacks, but for those that a compaction may have
 * removed.
 */
async function addMissing(other: Backend, writer: RowWriter, { after, upTo }: { after: Revision; upTo: Revision }): Promise<void> {
  for await (const rows of slicesOf(other, REVISION_ROWS)) {
    const wanted = rows.filter(([key]) => !isLinkKey(key) && readUint64(key, 1) > after && readUint64(key, 1) <= upTo);
    const present = await writer.target.getMany(wanted.map(([key]) => key));
    for (const [at, [key, value]] of wanted.entries()) if (present[at] === undefined) await writer.put(key, value);
  }
  await writer.flush();
}

/**
 * Finds incomplete revisions: after the compact revision, each must have at least one row, and
 * `damaged` are known to have lost one. Also recreates the lost leases of keys, with the maximum
 * TTL because their expiry is unknown.
 */
async function missingRevisions(
  writer: RowWriter,
  compacted: Revision,
  newest: Revision,
  damaged: ReadonlySet<Revision>,
): Promise<{ revisions: number; first: Revision; last: Revision }> {
  const leaseOf = new LargeMap<string, LeaseId>(hashOfText);
  let first = Number.POSITIVE_INFINITY;
  let last = 0;
  for (const revision of damaged) {
    first = Math.min(first, revision);
    last = Math.max(last, revision);
  }
  let revisions = damaged.size;
  let before = Math.max(1, compacted);
  const reach = (revision: Revision): void => {
    for (let missing = before + 1; missing < revision; missing += 1) if (!damaged.has(missing)) revisions += 1;
    if (revision > before + 1) {
      first = Math.min(first, before + 1);
      last = Math.max(last, revision - 1);
    }
    before = Math.max(before, revision);
  };
  for await (const rows of slicesOf(writer.target, REVISION_ROWS)) {
    for (const [key, value] of rows) {
      changes.toEtcd(key, value);
      reach(changes.main);
      if (changes.lease === NO_LEASE) leaseOf.delete(changes.keyString(value));
      else leaseOf.set(changes.keyString(value), changes.lease);
    }
  }
  reach(newest + 1);
  const known = new LargeMap<LeaseId, undefined>(hashOfId);
  for await (const rows of slicesOf(writer.target, LEASE_ROWS))
    for (const [key, value] of rows) known.set(decodeLeaseRow(key, value).id, undefined);
  for (const id of leaseOf.values()) {
    if (!known.has(id)) {
      known.set(id, undefined);
      await writer.put(leaseRowKey(id), encodeLeaseRow({ id, ttlSeconds: LEASE_TTL_SECONDS_MAX, remainingTtlSeconds: 0 }));
    }
  }
  return { revisions, first: revisions === 0 ? 0 : first, last };
}

/** For one row at a time. */
const changes = new EtcdRows();

function isIntact(key: Uint8Array, value: Uint8Array): boolean {
  try {
    if (key[0] === RowSpace.revision) changes.toEtcd(key, value);
    else if (key[0] === RowSpace.lease) decodeLeaseRow(key, value);
    else if (equalBytes(key, compactionMarks.askedKey) || equalBytes(key, compactionMarks.finishedKey)) compactionMarks.decode(value);
    else openRow(key, value, "a row");
    return true;
  } catch (error) {
    if (!EtcdError.is(error)) throw error;
    return false;
  }
}
