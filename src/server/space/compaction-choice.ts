/** Chooses how much history autopilot compacts (docs/operations/autopilot.md). */
import type { HistorySize } from "../../mvcc/index.ts";

/** Compaction brings usage down to this share of the quota, if the live data allows it. */
const TARGET_SHARE = 0.6;
/** Above this share of the quota, keeping some history matters less than accepting writes. */
const CRITICAL_SHARE = 0.95;
/** Less of the index is not worth a compaction for memory's sake. */
const INDEX_SHARE_MIN = 0.1;
/** Each row takes the same memory, whatever its value. */
const ROW_MEMORY_BYTES = 64;

type IndexSize = Pick<HistorySize, "rows" | "keyBytes">;

/**
 * The oldest revision that frees enough of the quota, or undefined if compacting is not worthwhile
 * yet. `history` is in ascending order. `neededBytes` is the size in use plus any waiting write.
 *
 * With much live data the target is out of reach. Half of the history then goes whenever it is as
 * large as the free space, so that watchers always have recent revisions to resume from.
 */
export function chooseForQuota(history: readonly HistorySize[], neededBytes: number, quotaBytes: number): HistorySize | undefined {
  const all = history.at(-1);
  if (all === undefined) return undefined;
  const half = Math.max(all.bytes / 2, neededBytes - quotaBytes * CRITICAL_SHARE);
  const wanted = Math.min(neededBytes - quotaBytes * TARGET_SHARE, half, all.bytes);
  return wanted < (quotaBytes - neededBytes) / 2 ? undefined : history.find(({ bytes }) => bytes >= wanted);
}

/** Removes the older half of the history, measured by the memory that it takes. */
export function chooseForMemory(history: readonly HistorySize[], index: IndexSize): HistorySize | undefined {
  const all = history.at(-1);
  if (all === undefined) return undefined;
  if (all.rows < index.rows * INDEX_SHARE_MIN && memoryOf(all) < memoryOf(index) * INDEX_SHARE_MIN) return undefined;
  return history.find((size) => memoryOf(size) >= memoryOf(all) / 2);
}

function memoryOf({ rows, keyBytes }: IndexSize): number {
  return rows * ROW_MEMORY_BYTES + keyBytes;
}
