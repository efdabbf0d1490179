/** Writes a restored state as a snapshot file in etcd's format. */
import { createHash } from "node:crypto";
import { bytesOfKey, compareBytes, copyBytes, EMPTY_BYTES, keyStringOf } from "../../../base/bytes/bytes.ts";
import type { DiskFile } from "../../../base/disk.ts";
import type { Revision } from "../../../base/ids.ts";
import { bumpMark, compactionMarks } from "../../../mvcc/index.ts";
import { blobsOf } from "../../../server/snapshots/backup.ts";
import { beginContents, type CopiedState } from "../../../server/snapshots/backup-contents.ts";
import { EMPTY_CONF_STATE } from "../../../server/state/state.ts";
import { type BackendRow, RowSpace } from "../../../storage/backend/index.ts";
import { Garbage } from "./garbage.ts";
import type { Replayed } from "./replay.ts";
import { FileAppender, type Spool } from "./spool.ts";

export interface SnapshotFileOptions {
  /** Raises the revision to this one, and marks everything up to it as compacted. */
  readonly bumpTo: Revision | undefined;
  onProgress(status: string): void;
}

/** The file has no members and no alarms. It is not fsynced. */
export async function writeSnapshotFile(file: DiskFile, replayed: Replayed, spool: Spool, options: SnapshotFileOptions): Promise<void> {
  const state = await stateOf(replayed, spool, options);
  const writer = await beginContents(state);
  const digest = createHash("sha256");
  const appender = new FileAppender(file);
  let bytes = 0;
  for await (const blob of blobsOf(state, writer, (fn) => fn())) {
    digest.update(blob);
    bytes += blob.length;
    options.onProgress(`writing the snapshot, ${Math.floor((100 * bytes) / writer.sizeBytes)}%`);
    await appender.add(copyBytes(blob));
  }
  await appender.add(digest.digest());
  await appender.flush();
}

async function stateOf({ mark, rows }: Replayed, spool: Spool, { bumpTo, onProgress }: SnapshotFileOptions): Promise<CopiedState> {
  const { askedKey, finishedKey, encode, decode } = compactionMarks;
  if (bumpTo !== undefined) {
    rows.set(keyStringOf(askedKey), encode(bumpTo));
    rows.set(keyStringOf(bumpMark.key), bumpMark.encode(bumpTo));
  }
  const compacted = decode(rows.get(keyStringOf(askedKey)));
  async function* reported(): AsyncGenerator<BackendRow[], void, undefined> {
    let read = 0;
    for await (const slice of spool.slices()) {
      read += slice.length;
      onProgress(`finding compacted revisions, ${Math.floor((100 * read) / Math.max(1, spool.rows))}%`);
      yield slice;
    }
  }
  const garbage = await Garbage.find(reported(), spool.rows, compacted);
  if (compacted >= 0 && garbage.isComplete) rows.set(keyStringOf(finishedKey), encode(compacted));
  const small = rows
    .allKeys()
    .sort()
    .map((key): BackendRow => [bytesOfKey(key), rows.get(key) as Uint8Array]);
  const rowsIn = (space: number): BackendRow[] => small.filter(([key]) => key[0] === space);
  return {
    position: { index: mark.index, term: 1 },
    confState: EMPTY_CONF_STATE,
    leaseCount: rowsIn(RowSpace.lease).length,
    deadlineCount: rowsIn(RowSpace.deadline).length,
    few: ({ gte, lt = EMPTY_BYTES }) => small.filter(([key]) => compareBytes(key, gte) >= 0 && compareBytes(key, lt) < 0),
    measureRevisions: async () => ({ rows: spool.rows - garbage.rows, bytes: spool.bytes - garbage.bytes }),
    async *slices({ space }) {
      if (space !== RowSpace.revision) {
        yield rowsIn(space);
        return;
      }
      let row = 0;
      for await (const slice of spool.slices()) {
        yield slice.filter((_, i) => !garbage.has(row + i));
        row += slice.length;
      }
    },
  };
}
