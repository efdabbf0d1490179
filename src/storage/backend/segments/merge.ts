/**
 * Chooses the adjacent sealed segments that a merge replaces, and copies their remaining rows.
 *
 * A segment is rewritten when at most half of it is still needed, which copies at most one byte for
 * each byte that it frees. If more than a quarter of the whole store would still be garbage, fuller
 * segments are rewritten too, at up to three bytes for each one freed.
 *
 * Invariants:
 * 1. After a reclaim with enough free disk space, the segments take at most 4/3 of what their rows
 *    need, plus {@link ACTIVE_GARBAGE_BYTES_MAX}.
 * 2. The number of segments, each an open file, depends on the size of the store and not on the
 *    number of merges ({@link hasSpareFiles}).
 */
import type { BackendOperation } from "../backend.ts";
import { type MergePacer, STEP_BYTES_MIN } from "./merge-pacer.ts";
import type { Segment } from "./segment.ts";
import { addFrames, type SegmentWriter } from "./segment-writer.ts";
import { ROW_COST_BYTES, readInSteps, rowsOf, type Span } from "./span.ts";

/** The share of a segment that must be needed for it to stay. */
export const KEPT_SHARE = 0.5;
/** The same share while the store as a whole is below it. */
const DENSE_SHARE = 0.75;
/** The active segment is not sealed early for less. */
export const ACTIVE_GARBAGE_BYTES_MAX = 1 << 20;
/** Keeps the offsets in a row table within 32 bits, however well the values compress. */
export const PLAIN_BYTES_MAX = 1 << 30;
/** Lets small segments collect, so that a large one is not copied again for each of them. */
const SPARE_SEGMENTS = 16;
/** Each window (`merge-plan.ts`) may take a file, and the copies of a dictionary. */
const WINDOW_BYTES_MIN = 4 << 20;
const WINDOWS_PER_STORE = 48;

/** The uncompressed size of the rows that are not deleted. */
export function liveBytesOf(segments: readonly Segment[]): number {
  return segments.reduce((sum, { table }) => sum + table.liveBytes, 0);
}

export function windowBytesOf(segments: readonly Segment[]): number {
  return Math.max(WINDOW_BYTES_MIN, liveBytesOf(segments) / WINDOWS_PER_STORE);
}

/** An estimate of the size that the segment would have after being rewritten. */
export function neededBytes({ table, sizeBytes }: Segment): number {
  if (table.liveRows === 0) return 0;
  // A row's entries are stored twice: in its frame's row table, and in the footer.
  return Math.min(sizeBytes, table.liveBlockBytes + (2 * table.encodedBytes(table.blocks) * table.liveRows) / table.rows);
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
 * small, up to `bytesMax` of needed data. Empty if no segment is sparse. Either all or none of a
 * run have Brotli blocks, so that a merge never undoes a conversion.
 */
export function chooseRun(sealed: readonly Segment[], isSparse: (segment: Segment) => boolean, bytesMax: number): Segment[] {
  let from = sealed.findIndex(isSparse);
  if (from < 0) return [];
  let to = from + 1;
  const { hasBrotli } = sealed[from] as Segment;
  let bytes = neededBytes(sealed[from] as Segment);
  let plainBytes = (sealed[from] as Segment).table.liveBytes;
  const joins = (segment: Segment | undefined): boolean => {
    if (segment?.hasBrotli !== hasBrotli) return false;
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
 * False if there are more segments than half-full ones would make, plus {@link SPARE_SEGMENTS}, plus
 * one for each window.
 */
export function hasSpareFiles(sealed: readonly Segment[], segmentBytes: number): boolean {
  const storeBytes = sealed.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const windows = liveBytesOf(sealed) / windowBytesOf(sealed);
  return sealed.length <= SPARE_SEGMENTS + (2 * storeBytes) / segmentBytes + windows;
}

/** The two smallest neighbours, if there are too many segments. Otherwise empty. */
export function choosePair(sealed: readonly Segment[], segmentBytes: number): Segment[] {
  if (hasSpareFiles(sealed, segmentBytes)) return [];
  let pair: Segment[] = [];
  let leastBytes = segmentBytes;
  for (let i = 1; i < sealed.length; i += 1) {
    const [first, second] = [sealed[i - 1] as Segment, sealed[i] as Segment];
    if (first.hasBrotli !== second.hasBrotli) continue;
    const bytes = neededBytes(first) + neededBytes(second);
    if (bytes > leastBytes || first.table.liveBytes + second.table.liveBytes > PLAIN_BYTES_MAX) continue;
    pair = [first, second];
    leastBytes = bytes;
  }
  return pair;
}

/** Copies the rows, and seals the target. `check` runs after each step, and may throw. */
export async function copyRows(
  spans: readonly Span[],
  target: SegmentWriter,
  pacer: MergePacer,
  check: () => Promise<void>,
): Promise<void> {
  let operations: BackendOperation[] = [];
  let bytes = 0;
  const flush = async (): Promise<void> => {
    addFrames(target.segment, await target.append(operations));
    operations = [];
    bytes = 0;
  };
  for (const span of spans) {
    for await (const rows of readInSteps(span.segment, rowsOf(span), pacer)) {
      let stepBytes = 0;
      for (const [key, value] of rows) {
        operations.push({ type: "put", key, value });
        stepBytes += value.length;
      }
      bytes += stepBytes;
      // The values are views of blocks that may be mostly deleted, so few are held at a time.
      if (Math.max(bytes, operations.length * ROW_COST_BYTES) >= STEP_BYTES_MIN) await flush();
      await pacer.pause({ kind: "copy", bytes: stepBytes });
      await check();
    }
  }
  if (operations.length > 0) await flush();
  await target.seal();
}
