/** The segments of a store in the order of their keys, and reads across them. */
import { assert } from "../../../base/assert.ts";
import { concatBytes } from "../../../base/bytes/bytes.ts";
import type { BackendRow, RowVisitor } from "../backend.ts";
import { rankOf } from "./row-keys.ts";
import type { ReadLimits, Segment } from "./segment.ts";

/** Rows that `visit` shows between two yields. */
const VISIT_ROWS = 8192;

export interface RowPlace {
  readonly segment: Segment;
  readonly row: number;
}

export class SegmentList {
  /** Those that have rows. Their key ranges do not overlap. */
  #segments: Segment[] = [];

  get all(): readonly Segment[] {
    return this.#segments;
  }

  /** The greatest key, even if its row is deleted. */
  get lastKey(): Uint8Array | undefined {
    const table = this.#segments.at(-1)?.table;
    return table?.keys.at(table.rows - 1);
  }

  /** Does nothing for a segment that is listed already, or has no rows. */
  add(segment: Segment): void {
    const { table } = segment;
    if (table.rows === 0 || this.#segments.at(-1) === segment) return;
    const at = this.#from(table.keys.at(0));
    const next = this.#segments[at];
    assert(next === undefined || next.table.keys.compare(0, table.keys.at(table.rows - 1)) > 0, "segments overlap", { id: segment.id });
    this.#segments.splice(at, 0, segment);
  }

  remove(segments: readonly Segment[]): void {
    this.#segments = this.#segments.filter((segment) => !segments.includes(segment));
  }

  find(key: Uint8Array): RowPlace | undefined {
    const segment = this.#segments[this.#from(key)];
    const row = segment?.table.find(key) ?? -1;
    return row < 0 ? undefined : { segment: segment as Segment, row };
  }

  /**
   * Reads the first rows of [gte, lt) in one segment. `rest` is the key to continue from, which
   * stays valid when segments are replaced. Undefined at the end.
   */
  async read(gte: Uint8Array, lt: Uint8Array, limits: ReadLimits): Promise<{ rows: BackendRow[]; rest: Uint8Array } | undefined> {
    const span = this.#span(gte, lt);
    if (span === undefined) return undefined;
    const { rows, next } = await span.segment.rows(span.from, span.to, limits);
    return { rows, rest: keyAfter(span.segment, next - 1) };
  }

  /** See `Backend.visitRows`. */
  *visit(gte: Uint8Array, lt: Uint8Array, visitor: RowVisitor): Generator<void, void, undefined> {
    for (let span = this.#span(gte, lt); span !== undefined;) {
      const { segment, from } = span;
      const { table } = segment;
      const to = Math.min(span.to, from + VISIT_ROWS);
      for (let row = from; row < to; row += 1) {
        if (!table.isDeleted(row)) table.keys.visit(row, visitor, table.valueBytes(row));
      }
      yield;
      span = this.#span(keyAfter(segment, to - 1), lt);
    }
  }

  /** The rows of [gte, lt) in the first segment that has any. */
  #span(gte: Uint8Array, lt: Uint8Array): { segment: Segment; from: number; to: number } | undefined {
    const segment = this.#segments[this.#from(gte)];
    if (segment === undefined) return undefined;
    const from = segment.table.keys.lowerBound(gte);
    const to = segment.table.keys.lowerBound(lt);
    return from < to ? { segment, from, to } : undefined;
  }

  /** The index of the first segment whose last key is not less than `key`. */
  #from(key: Uint8Array): number {
    const rank = rankOf(key, 0, key.length);
    let low = 0;
    let high = this.#segments.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const { keys, rows } = (this.#segments[middle] as Segment).table;
      if ((keys.lastRank - rank || keys.compare(rows - 1, key)) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** The least key that is greater than the row's. */
function keyAfter({ table }: Segment, row: number): Uint8Array {
  return concatBytes([table.keys.at(row), Uint8Array.of(0)]);
}
