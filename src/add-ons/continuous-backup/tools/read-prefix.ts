/** The keys under a prefix at a point of an archive, for `restore-prefix`. */

import { KeyValue } from "../../../api/index.ts";
import { copyBytes, type KeyString, keyStringOf } from "../../../base/bytes/bytes.ts";
import { hashOfText, LargeMap } from "../../../base/collections/large-map.ts";
import type { LeaseId, Revision } from "../../../base/ids.ts";
import { JobFates, jobKeyOf } from "../../../layouts/undo-rule.ts";
import { decodeLeaseRow, leaseRowKey } from "../../../lease/index.ts";
import { EtcdRows } from "../../../mvcc/index.ts";
import { isTombstoneKey, mainOf } from "../../../mvcc/rows/revision.ts";
import { CHECKSUM_BYTES, keyIn } from "../../../mvcc/rows/row.ts";
import { DamagedObjectError } from "../errors.ts";
import { decodeObject } from "../format/object.ts";
import type { Archive } from "../restore/archive.ts";
import { downloads } from "../restore/downloads.ts";
import { replayFrom } from "../restore/replay.ts";
import { revisionsIn } from "../restore/spool.ts";
import { readTimeline } from "../restore/timeline.ts";
import { type PointOptions, timelineFor, withArchive } from "./open-archive.ts";

export interface ArchivedPrefix {
  readonly revision: Revision;
  readonly timeMs: number;
  /** True if changes from before the requested time may be missing. */
  readonly mayBeEarlier: boolean;
  /** In key order. */
  readonly kvs: readonly KeyValue[];
  /** Has seen the later deletions of the jobs in `kvs`. */
  readonly jobs: JobFates;
  /** Passes a deletion to `jobs`, if it concerns them. */
  onDeleted(key: string, revision: Revision): void;
  /** In seconds. Undefined if the lease did not exist at that point. */
  ttlOf(lease: bigint): number | undefined;
}

/** Holds the prefix's keys and values in memory. */
export function readPrefix(prefix: Uint8Array, options: PointOptions): Promise<ArchivedPrefix> {
  return withArchive(options, async (archive, timelines) => {
    const start = keyStringOf(prefix);
    const live = new LargeMap<KeyString, KeyValue>(hashOfText);
    const change = new EtcdRows();
    const add = (block: Uint8Array): void => {
      for (const [position, value] of revisionsIn(block)) {
        const key = keyIn(value);
        if (!key.startsWith(start)) continue;
        change.check(position, value);
        if (change.tombstone) live.delete(key);
        else live.set(key, KeyValue.decode(copyBytes(value.subarray(CHECKSUM_BYTES))));
      }
    };
    const timeline = timelineFor(timelines, options);
    const { mark, rows, mayBeEarlier } = await replayFrom(archive, timeline, options.target, {
      reset: () => live.clear(),
      add,
    });
    const jobs = new JobFates();
    const payloads = new Set(live.allKeys().flatMap((key) => jobKeyOf(key)?.payload ?? []));
    const onDeleted = (key: string, revision: Revision): void => {
      const job = jobKeyOf(key);
      if (job === undefined || payloads.has(job.payload)) jobs.onDeleted(key, revision);
    };
    if (payloads.size > 0) await readDeletions(archive, timeline.name, mark.revision, onDeleted);
    return {
      jobs,
      onDeleted,
      revision: mark.revision,
      timeMs: mark.timeMs,
      mayBeEarlier,
      kvs: live
        .allKeys()
        .sort()
        .map((key) => live.get(key) as KeyValue),
      ttlOf(lease) {
        const key = leaseRowKey(lease as LeaseId);
        const row = rows.get(keyStringOf(key));
        return row === undefined ? undefined : decodeLeaseRow(key, row).ttlSeconds;
      },
    };
  });
}

/** Stops at damage. The jobs whose end it then misses count as finished. */
async function readDeletions(
  archive: Archive,
  name: string,
  after: Revision,
  onDeleted: (key: string, revision: Revision) => void,
): Promise<void> {
  const later = (await readTimeline(archive, name))?.objects.filter(({ kind, revision }) => kind === "changes" && revision > after) ?? [];
  const onBlock = (block: Uint8Array): void => {
    for (const [position, value] of revisionsIn(block)) {
      if (isTombstoneKey(position) && mainOf(position) > after) onDeleted(keyIn(value), mainOf(position));
    }
  };
  try {
    for await (const [{ path }, chunks] of downloads(archive, later)) await decodeObject(path, chunks, { ...archive.coding, onBlock });
  } catch (error) {
    if (!(error instanceof DamagedObjectError)) throw error;
    archive.onWarning(error.message);
  }
}
