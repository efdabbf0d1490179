/**
 * Returns the disk space of deleted rows, by copying the remaining rows of adjacent sealed segments
 * into one new segment.
 *
 * A segment is rewritten when at most half of it is still needed, which copies at most one byte for
 * each byte that it frees. If more than a quarter of the whole store would still be garbage, fuller
 * segments are rewritten too, at up to three bytes for each one freed.
 *
 * Invariants:
 * 1. After a reclaim with enough free disk space, the segments take at most 4/3 of what their rows
 *    need, plus {@link ACTIVE_GARBAGE_BYTES_MAX}.
 * 2. The number of segments, each an open file, depends on the size of the store and not on the
 *    number of merges ({@link choosePair}).
 * 3. A merge stops before it fills the disk, however wrong the estimate of its size was.
 */
import type { BackendOperation } from "../backend.ts";
import type { Segment } from "./segment.ts";
import { addFrames, type SegmentWriter } from "./segment-writer.ts";

/** The share of a segment that must be needed for it to stay. */
export const KEPT_SHARE = 0.5;
/** The same share while the store as a whole is below it. */
const DENSE_SHARE = 0.75;
/** The active segment is not sealed early for less. */
export const ACTIVE_GARBAGE_BYTES_MAX = 1 << 20;
/** What a row costs in a segment besides its value and one copy of its key. */
const ROW_OVERHEAD_BYTES = 30;
/** Keeps the offsets in a row table within 32 bits, however well the values compress. */
export const PLAIN_BYTES_MAX = 1 << 30;
/** Lets small segments collect, so that a large one is not copied again for each of them. */
const SPARE_SEGMENTS = 16;
const STEP_BYTES = 512 << 10;
const STEP_ROWS = 2048;

/** An estimate of the size that the segment would have after being rewritten. */
export function neededBytes({ table, sizeBytes }: Segment): number {
  if (table.liveRows === 0) return 0;
  const { rows, liveRows, liveBlockBytes } = table;
  return Math.min(sizeBytes, liveBlockBytes + liveRows * (table.keys.bytes / rows + ROW_OVERHEAD_BYTES));
}

/** The share up to which a reclaim rewrites these segments. */
export function sparseShare(segments: readonly Segment[]): number {
  let needed = 0;
  let kept = 0;
  for (const segment of segments) {
    const bytes = neededBytes(segment);
    needed += bytes;
    kept += bytes <= segment.sizeBytes * KEPT_SHARE ? bytes : segment.sizeBytes;
  }
  return needed < kept * DENSE_SHARE ? DENSE_SHARE : KEPT_SHARE;
}

/**
 * The first run of segments to merge: a sparse one, and those of its neighbours that are sparse or
 * small, up to `bytesMax` of needed data. Empty if no segment is sparse.
 */
export function chooseRun(sealed: readonly Segment[], isSparse: (segment: Segment) => boolean, bytesMax: number): Segment[] {
  let from = sealed.findIndex(isSparse);
  if (from < 0) return [];
  let to = from + 1;
  let bytes = neededBytes(sealed[from] as Segment);
  let plainBytes = (sealed[from] as Segment).table.liveBytes;
  const joins = (segment: Segment | undefined): boolean => {
    if (segment === undefined) return false;
    const more = neededBytes(segment);
    // A dense neighbour joins only if it is tiny, so that it is not copied again and again.
    if (!isSparse(segment) && more > bytesMax / 16) return false;
    if (bytes + more > bytesMax || plainBytes + segment.table.liveBytes > PLAIN_BYTES_MAX) return false;
    bytes += more;
    plainBytes += segment.table.liveBytes;
    return true;
  };
  while (joins(sealed[from - 1])) from -= 1;
  while (joins(sealed[to])) to += 1;
  return sealed.slice(from, to);
}

/**
 * The two smallest neighbours, if there are more segments than half-full ones would make, plus
 * {@link SPARE_SEGMENTS}. Otherwise empty.
 */
export function choosePair(sealed: readonly Segment[], segmentBytes: number): Segment[] {
  const storeBytes = sealed.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  if (sealed.length <= SPARE_SEGMENTS + (2 * storeBytes) / segmentBytes) return [];
  let pair: Segment[] = [];
  let leastBytes = segmentBytes;
  for (let i = 1; i < sealed.length; i += 1) {
    const [first, second] = [sealed[i - 1] as Segment, sealed[i] as Segment];
    const bytes = neededBytes(first) + neededBytes(second);
    if (bytes > leastBytes || first.table.liveBytes + second.table.liveBytes > PLAIN_BYTES_MAX) continue;
    pair = [first, second];
    leastBytes = bytes;
  }
  return pair;
}

/**
 * Copies the rows that are not deleted, and seals the target. `pause` runs before each step, with
 * the bytes that the previous one copied. If it returns false, so does this, without sealing.
 */
export async function copyRows(
  sources: readonly Segment[],
  target: SegmentWriter,
  pause: (bytes: number) => Promise<boolean>,
): Promise<boolean> {
  let operations: BackendOperation[] = [];
  let bytes = 0;
  let stepBytes = 0;
  const flush = async (): Promise<void> => {
    addFrames(target.segment, await target.append(operations));
    operations = [];
    bytes = 0;
  };
  for (const source of sources) {
    for (let row = 0; row < source.table.rows && source.table.liveRows > 0; ) {
      if (!(await pause(stepBytes))) return false;
      stepBytes = 0;
      const { rows, next } = await source.rows(row, source.table.rows, STEP_ROWS, STEP_BYTES);
      row = next;
      for (const [key, value] of rows) {
        operations.push({ type: "put", key, value });
        stepBytes += value.length;
      }
      bytes += stepBytes;
      // The values are views of blocks that may be mostly deleted, so few are held at a time.
      if (bytes >= STEP_BYTES / 16 || operations.length >= STEP_ROWS / 16) await flush();
    }
  }
  if (operations.length > 0) await flush();
  await target.seal();
  return true;
}
