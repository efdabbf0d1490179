/**
 * Works out what a branch of a request adds to each limited prefix, and whether that is cleanup: a
 * few updates of each key, the moves of jobs, or no more than the branch deletes. It goes by the
 * applied state, which concurrent writes may change. The ceiling bounds the error.
 */
import type * as api from "../../api/index.ts";
import { type KeyInterval, KeyIntervals, pointInterval } from "../../auth/index.ts";
import { type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { endOf, endOfPrefix } from "../../base/bytes/range-end.ts";
import { QUEUE_KEYS } from "../../layouts/job-folders.ts";
import { LIMIT_KEYS } from "../../layouts/prefix-limit.ts";
import type { MvccStore } from "../../mvcc/index.ts";
import type { Dimension } from "./ceiling.ts";
import type { Growth, Limit } from "./limit.ts";
import type { PrefixLimits } from "./prefix-limits.ts";
import { type Branch, putCost } from "./write-cost.ts";

/** Kubernetes marks an object as deleted, and then removes each of its finalizers. */
const CLEANUP_UPDATES = 3;
/**
 * Cleanup may add a little, such as a timestamp. The factor ends once the keys take that share of
 * the ceiling, so that a compaction still makes space for a rewrite.
 */
const CLEANUP_GROWTH = { bytes: 256, factor: 1.1, untilShare: 3 / 4 } as const;
/** kube-apiserver writes it before each compaction. */
const KUBERNETES_COMPACTION_KEY = "compact_rev_key";
/** Any key of a queue or schedule but a job's payload, which only a new job writes. */
const JOB_STATE = new RegExp(`holdfast/(?:queues|schedules)/[^/]+/(?!${QUEUE_KEYS.jobs})`);

export interface Demand extends Growth {
  readonly limit: Limit;
  readonly rows: { readonly key: KeyString; readonly bytes: number }[];
}

/** Undefined if a limit that may apply has not been read yet. */
export function demandsOf({ puts }: Branch, limits: PrefixLimits, store: MvccStore): Demand[] | undefined {
  const demands: Demand[] = [];
  const byLimit = puts.length > 1 ? new Map<Limit, Demand>() : undefined;
  for (const put of puts) {
    const key = keyStringOf(put.key);
    // No limit may block its own change, or the compaction that frees its history.
    if (key === KUBERNETES_COMPACTION_KEY || key.startsWith(LIMIT_KEYS)) continue;
    if (!limits.isKnownFor(key)) return undefined;
    for (let limit = limits.innermost(key); limit !== undefined; limit = limits.around(limit)) {
      const bytes = putCost(put) + (put.ignoreValue ? (store.meters.describe(key, store.revision)?.bytes ?? 0) : 0);
      const keys = limit.keysMax < Number.POSITIVE_INFINITY && !store.has(key) ? 1 : 0;
      const demand = byLimit?.get(limit);
      if (demand === undefined) {
        const first = { limit, bytes, puts: 1, keys, rows: [{ key, bytes }] };
        demands.push(first);
        byLimit?.set(limit, first);
      } else {
        demand.bytes += bytes;
        demand.puts += 1;
        demand.keys += keys;
        demand.rows.push({ key, bytes });
      }
    }
  }
  return demands;
}

export function deletedBy({ deletions }: Branch): KeyIntervals {
  return new KeyIntervals(deletions.map(intervalOf));
}

/** In which dimensions the demand is cleanup. Subtracts the deleted keys from `demand.keys`. */
export function judgeCleanup(demand: Demand, deleted: KeyIntervals, store: MvccStore): Record<Dimension, boolean> {
  const { meter } = demand.limit;
  const since = demand.limit.fullSince(store.revision);
  const factor = meter.currentBytes < CLEANUP_GROWTH.untilShare * demand.limit.ceiling("bytes") ? CLEANUP_GROWTH.factor : 1;
  const other = { bytes: 0, keys: 0 };
  for (const { key, bytes } of demand.rows) {
    if (JOB_STATE.test(key)) continue;
    const old = store.meters.describe(key, since);
    if (old === undefined) other.keys += 1;
    if (old === undefined || old.changes >= CLEANUP_UPDATES || bytes > factor * old.bytes + CLEANUP_GROWTH.bytes) other.bytes += bytes;
  }
  const freed = { bytes: 0, keys: 0 };
  for (const [from, to] of deleted.within(meter.prefix, endOfPrefix(meter.prefix))) {
    const count = store.countNow(from, to);
    freed.keys += count;
    // The size of a range would take a walk, so it is estimated.
    const single = count === 1 ? store.meters.describe(from, store.revision) : undefined;
    if (count > 0) freed.bytes += single?.bytes ?? (count * meter.currentBytes) / meter.keys;
  }
  demand.keys = Math.max(0, demand.keys - freed.keys);
  return { bytes: other.bytes <= (freed.keys > 0 ? freed.bytes + CLEANUP_GROWTH.bytes : 0), keys: other.keys <= freed.keys };
}

export function intervalOf({ key, rangeEnd }: api.DeleteRangeRequest): KeyInterval {
  const start = keyStringOf(key);
  return rangeEnd.length === 0 ? pointInterval(start) : { start, end: endOf(rangeEnd) };
}
