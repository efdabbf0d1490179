/** The rows that a merge copies: those that were not deleted when it began. */
import type { BackendRow } from "../backend.ts";
import type { MergePacer } from "./merge-pacer.ts";
import type { Segment } from "./segment.ts";

/** A row costs as much as so many bytes, however small it is. */
export const ROW_COST_BYTES = 256;

/** The rows [from, to) of a segment, without those in `deletions`. */
export interface Span {
  readonly segment: Segment;
  /** See `RowTable.deletions`. */
  readonly deletions: Uint8Array;
  readonly from: number;
  readonly to: number;
}

/** Later deletions do not change the result. */
export function spanOf(segment: Segment): Span {
  return { segment, deletions: segment.table.deletions(), from: 0, to: segment.table.rows };
}

export function* rowsOf({ deletions, from, to }: Span): Generator<number, void, undefined> {
  for (let row = from; row < to; row += 1) {
    if (row >>> 3 >= deletions.length || ((deletions[row >>> 3] as number) & (1 << (row & 7))) === 0) yield row;
  }
}

/** The keys of the span's rows that have been deleted since it was made. */
export function* deletedSince(span: Span): Generator<Uint8Array, void, undefined> {
  const { table } = span.segment;
  const now = table.deletions();
  for (let at = 0; at < now.length; at += 1) {
    if (now[at] === (span.deletions[at] ?? 0)) continue;
    for (const row of rowsOf({ ...span, from: Math.max(span.from, 8 * at), to: Math.min(span.to, 8 * at + 8) })) {
      if (table.isDeleted(row)) yield table.keys.at(row);
    }
  }
}

/** Reads these rows, which must ascend. The values are views of shared buffers. */
export async function* readInSteps(
  segment: Segment,
  rows: Iterable<number>,
  pacer: MergePacer,
): AsyncGenerator<BackendRow[], void, undefined> {
  const { table } = segment;
  let step: number[] = [];
  let bytes = 0;
  let blockEnd = 0;
  for (const row of rows) {
    if (row >= blockEnd) {
      if (Math.max(bytes, step.length * ROW_COST_BYTES) >= pacer.stepBytes) {
        yield await segment.rowsAt(step);
        step = [];
        bytes = 0;
      }
      const block = table.blockOf(row);
      blockEnd = table.firstRow(block + 1);
      bytes += table.plainBytes(block);
    }
    step.push(row);
  }
  if (step.length > 0) yield await segment.rowsAt(step);
}
