/** The keys under a prefix at a point of an archive, for `restore-prefix`. */
import { KeyValue } from "../../api/index.ts";
import { copyBytes, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { hashOfText, LargeMap } from "../../base/collections/large-map.ts";
import type { LeaseId, Revision } from "../../base/ids.ts";
import { decodeLeaseRow, leaseRowKey } from "../../lease/index.ts";
import { EtcdRows } from "../../mvcc/index.ts";
import { CHECKSUM_BYTES, keyIn } from "../../mvcc/row.ts";
import { replay } from "../restore/replay.ts";
import { revisionsIn } from "../restore/spool.ts";
import { type PointOptions, timelineFor, withArchive } from "./open-archive.ts";

export interface ArchivedPrefix {
  readonly revision: Revision;
  readonly timeMs: number;
  /** True if changes from before the requested time may be missing. */
  readonly mayBeEarlier: boolean;
  /** In key order. */
  readonly kvs: readonly KeyValue[];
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
    const { mark, rows, mayBeEarlier } = await replay(archive, timelineFor(timelines, options), options.target, {
      reset: () => live.clear(),
      add,
    });
    return {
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
