/** Works out what a request's puts and deletions add to each limited prefix. */
import type * as api from "../../api/index.ts";
import { type KeyInterval, KeyIntervals, pointInterval } from "../../auth/index.ts";
import { type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { endOf, endOfPrefix } from "../../base/bytes/range-end.ts";
import { QUEUE_KEYS } from "../../base/job-folders.ts";
import { LIMITS_FOLDER } from "../../base/prefix-limit.ts";
import type { MvccStore } from "../../mvcc/index.ts";
import type { Demand, Limit } from "./limit.ts";
import type { PrefixLimits } from "./prefix-limits.ts";

/** A row takes less than this besides its key and value. */
export const ROW_BYTES_MAX = 88;
/** Kubernetes marks an object as deleted, and then removes each of its finalizers. */
const CLEANUP_UPDATES = 3;
/** kube-apiserver writes it before each compaction. */
const KUBERNETES_COMPACTION_KEY = "compact_rev_key";
/** Any key of a queue or schedule but a job's payload, which only a new job writes. */
const JOB_STATE = new RegExp(`holdfast/(?:queues|schedules)/[^/]+/(?!${QUEUE_KEYS.jobs})`);

export interface Changes {
  readonly puts: readonly api.PutRequest[];
  readonly deletions: readonly api.DeleteRangeRequest[];
}

export interface KeyedDemand extends Demand {
  /** The keys that use up one of their updates. */
  readonly updated: KeyString[];
}

/** No limit may block its own change, or the compaction that frees its history. */
export function isUnlimited(key: KeyString): boolean {
  return key === KUBERNETES_COMPACTION_KEY || key.startsWith(LIMITS_FOLDER);
}

/** Cleanup may add a little, such as a timestamp. */
const GROWTH = { bytes: 256, factor: 1.1 } as const;

class Tally {
  readonly since: number;
  readonly updated: KeyString[] = [];
  bytes = 0;
  keys = 0;
  /** The parts that are no cleanup by themselves. */
  otherBytes = 0;
  otherKeys = 0;
  deletedBytes = 0;
  deletedKeys = 0;

  constructor(limit: Limit, store: MvccStore) {
    this.since = Math.max(limit.fullSince(store.revision), store.compactRevision);
  }

  get demand(): KeyedDemand {
    return {
      bytes: this.bytes,
      keys: this.keys - this.deletedKeys,
      hasOnlyCleanupBytes: this.otherBytes <= (this.deletedKeys > 0 ? this.deletedBytes + GROWTH.bytes : 0),
      hasOnlyCleanupKeys: this.otherKeys <= this.deletedKeys,
      updated: this.updated,
    };
  }
}

export function demandsOf({ puts, deletions }: Changes, limits: PrefixLimits, store: MvccStore): Map<Limit, KeyedDemand> {
  const tallies = new Map<Limit, Tally>();
  for (const put of puts) {
    const key = keyStringOf(put.key);
    if (isUnlimited(key)) continue;
    const isJobState = JOB_STATE.test(key);
    limits.each(key, (limit) => {
      const tally = tallies.get(limit) ?? new Tally(limit, store);
      tallies.set(limit, tally);
      const existing = store.meters.describe(key, tally.since);
      const bytes = put.ignoreValue ? (existing?.bytes ?? 0) : ROW_BYTES_MAX + put.key.length + put.value.length;
      tally.bytes += bytes;
      if (existing === undefined) tally.keys += 1;
      if (isJobState) return;
      if (existing === undefined) tally.otherKeys += 1;
      if (existing !== undefined && existing.changes < CLEANUP_UPDATES && bytes <= GROWTH.factor * existing.bytes + GROWTH.bytes)
        tally.updated.push(key);
      else tally.otherBytes += bytes;
    });
  }
  const deleted = new KeyIntervals(deletions.map(intervalOf));
  for (const [{ meter }, tally] of tallies) {
    for (const [from, to] of deleted.within(meter.prefix, endOfPrefix(meter.prefix))) {
      const count = store.countNow(from, to);
      tally.deletedKeys += count;
      // The size of a range would take a walk, so it is estimated. The ceiling bounds the error.
      const single = count === 1 ? store.meters.describe(from, store.revision) : undefined;
      if (count > 0) tally.deletedBytes += single?.bytes ?? (count * meter.currentBytes) / meter.keys;
    }
  }
  return new Map([...tallies].map(([limit, { demand }]) => [limit, demand]));
}

export function intervalOf({ key, rangeEnd }: api.DeleteRangeRequest | api.Compare): KeyInterval {
  const start = keyStringOf(key);
  return rangeEnd.length === 0 ? pointInterval(start) : { start, end: endOf(rangeEnd) };
}
