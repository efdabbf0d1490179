/** The blocks of the objects that are read from the store: snapshots and bridges. */

import { assert } from "../../../base/assert.ts";
import { type LeaseId, NO_LEASE, type Revision } from "../../../base/ids.ts";
import { decodeLeaseRow, encodeLeaseRow, leaseRowKey } from "../../../lease/index.ts";
import { EtcdRows, REVISION_ROWS } from "../../../mvcc/index.ts";
import { rowKeyFrom } from "../../../mvcc/rows/revision.ts";
import type { StateCopy } from "../../../server/snapshots/state-copy.ts";
import { RowSpace } from "../../../storage/backend/index.ts";
import { BlockWriter, isArchived, type Mark, RecordKind } from "../format/records.ts";

type Defer = (fn: () => void) => void;

/** For a lease that was granted and revoked within one bridge, whose TTL is lost. */
const UNKNOWN_TTL_SECONDS = 60;

export async function* snapshotBlocks(copy: StateCopy, defer: Defer): AsyncGenerator<Uint8Array, void, undefined> {
  const writer = new BlockWriter();
  for await (const rows of copy.slices({ verify: true })) {
    for (const [key, value] of rows) if (isArchived(key)) writer.add(RecordKind.put, key, value);
    yield* writer.takeFull();
    await new Promise<void>(defer);
  }
  yield* writer.finish();
}

/**
 * A bridge holds changes that the journal lacks, usually the last half second before a crash. The
 * store still has their revisions if it is not compacted past `after`. It has no history of leases,
 * users and times. So the bridge ends with all leases and users as of the copy, and until then only
 * adds the leases that its keys need.
 */
export async function* bridgeBlocks(
  copy: StateCopy,
  after: Revision,
  end: Mark,
  defer: Defer,
): AsyncGenerator<Uint8Array, void, undefined> {
  assert(copy.compactRevision <= after, "a bridge starts at a compacted revision", { after });
  const ttls = new Map<LeaseId, number>();
  for await (const rows of copy.slices({ space: RowSpace.lease, verify: false })) {
    for (const { id, ttlSeconds } of rows.map((row) => decodeLeaseRow(...row))) ttls.set(id, ttlSeconds);
    await new Promise<void>(defer);
  }
  const writer = new BlockWriter();
  const change = new EtcdRows();
  let revision = after;
  for await (const rows of copy.slices({ space: RowSpace.revision, from: rowKeyFrom(after + 1), verify: false })) {
    for (const [key, value] of rows) {
      change.check(key, value);
      if (change.main !== revision) {
        revision += 1;
        assert(change.main === revision, "an uncompacted revision is missing from the store", { revision });
        writer.addMark({ ...end, revision });
      }
      const id = change.tombstone ? NO_LEASE : change.lease;
      if (id !== NO_LEASE) {
        const row = encodeLeaseRow({ id, ttlSeconds: ttls.get(id) ?? UNKNOWN_TTL_SECONDS, remainingTtlSeconds: 0 });
        writer.add(RecordKind.putIfAbsent, leaseRowKey(id), row);
      }
      writer.add(RecordKind.put, key, value);
    }
    yield* writer.takeFull();
    await new Promise<void>(defer);
  }
  assert(revision === end.revision, "an uncompacted revision is missing from the store", { revision: revision + 1 });
  writer.addMark(end);
  writer.add(RecordKind.reset);
  for (const [key, value] of copy.few({ gte: Uint8Array.of(0), lt: REVISION_ROWS.gte })) {
    if (isArchived(key)) writer.add(RecordKind.put, key, value);
  }
  for await (const rows of copy.slices({ from: REVISION_ROWS.lt, verify: false })) {
    for (const [key, value] of rows) writer.add(RecordKind.put, key, value);
    yield* writer.takeFull();
    await new Promise<void>(defer);
  }
  yield* writer.finish();
}
