/**
 * Compares of transactions (docs/reference/semantics.md). All are evaluated on one state, before
 * anything of the request is executed.
 */

import { type Compare, CompareResult, CompareTarget, type TxnRequest } from "../../api/index.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import { compareBytes, EMPTY_BYTES, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { TextMap } from "../../base/collections/text-map.ts";
import { NO_LEASE } from "../../base/ids.ts";
import { PositionList } from "../key-index/position-list.ts";
import type { TreeIndex } from "../key-index/tree-index.ts";
import type { StoredPair } from "../rows/row.ts";
import { LOAD_CHUNK_ROWS, type Rows } from "../rows/rows.ts";
import { endOf, RANGE_NOW_PAIRS_MAX } from "./range.ts";

/** The values that a compare over a range loads at a time. */
const COMPARED_BYTES_MAX = 4 << 20;

/** True if the target is stored in the row rather than in the index. */
function needsRow(compare: Compare): boolean {
  return compare.target === CompareTarget.VALUE || compare.target === CompareTarget.LEASE;
}

function relation(result: number, order: number): boolean {
  switch (result) {
    case CompareResult.EQUAL:
      return order === 0;
    case CompareResult.GREATER:
      return order > 0;
    case CompareResult.LESS:
      return order < 0;
    case CompareResult.NOT_EQUAL:
      return order !== 0;
    default:
      // As in etcd, an unknown relation holds.
      return true;
  }
}

/**
 * Orders the stored value against the given one. An unset oneof field counts as 0 or empty, and an
 * unknown target as equal. `pair` is needed only for VALUE and LEASE.
 */
function order(compare: Compare, main: number, create: number, version: number, pair: StoredPair | undefined): number {
  switch (compare.target) {
    case CompareTarget.VERSION:
      return version - (compare.version ?? 0);
    case CompareTarget.CREATE:
      return create - (compare.createRevision ?? 0);
    case CompareTarget.MOD:
      return main - (compare.modRevision ?? 0);
    case CompareTarget.VALUE:
      return compareBytes(pair?.valueBytes ?? EMPTY_BYTES, compare.value ?? EMPTY_BYTES);
    case CompareTarget.LEASE: {
      const stored = pair?.lease ?? NO_LEASE;
      const given = compare.lease ?? NO_LEASE;
      return stored < given ? -1 : stored > given ? 1 : 0;
    }
    default:
      return 0;
  }
}

/** With no key in its range, a compare of values is false. Any other is evaluated against zeros. */
function holdsForNone(compare: Compare): boolean {
  return compare.target !== CompareTarget.VALUE && relation(compare.result, order(compare, 0, 0, 0, undefined));
}

/**
 * Whether one compare holds at `revision`. Undefined if evaluating it needs the disk or would be
 * slow, unless `load` is set.
 */
function holdsNow(index: TreeIndex, rows: Rows, compare: Compare, revision: number, load: boolean): boolean | undefined {
  const from = keyStringOf(compare.key);
  const byRow = needsRow(compare);
  if (compare.rangeEnd.length === 0) {
    if (!index.findAt(from, revision)) return holdsForNone(compare);
    const { main, sub, create, version, place } = index;
    const pair = byRow ? (load ? rows.loadNow(main, sub, place) : rows.peek(main, sub, place)) : undefined;
    if (byRow && pair === undefined) return undefined;
    return relation(compare.result, order(compare, main, create, version, pair));
  }
  const to = endOf(compare.rangeEnd, from);
  let seen = false;
  let next: KeyString | undefined = from;
  while (next !== undefined) {
    const positions = new PositionList();
    next = index.collectSlice(next, to, revision, positions, RANGE_NOW_PAIRS_MAX, RANGE_NOW_PAIRS_MAX);
    for (let i = 0; i < positions.length; i += 1) {
      seen = true;
      const main = positions.mainAt(i);
      const sub = positions.subAt(i);
      const place = positions.placeAt(i);
      const pair = byRow ? (load ? rows.loadNow(main, sub, place) : rows.peek(main, sub, place)) : undefined;
      if (byRow && pair === undefined) return undefined;
      if (!relation(compare.result, order(compare, main, positions.createAt(i), positions.versionAt(i), pair))) return false;
    }
    if (next !== undefined && !load) return undefined;
  }
  return seen || holdsForNone(compare);
}

/**
 * Whether all compares hold at `revision`. Undefined if evaluating them needs the disk or would be
 * slow, unless `load` is set.
 */
export function allHoldNow(
  index: TreeIndex,
  rows: Rows,
  compares: readonly Compare[],
  revision: number,
  load: boolean,
): boolean | undefined {
  for (const compare of compares) {
    const holds = holdsNow(index, rows, compare, revision, load);
    if (holds !== true) return holds;
  }
  return true;
}

/**
 * `allHoldNow` in slices. The revision must be pinned. Compares over the same range share one scan,
 * because a hundred full scans would block all writes for that long.
 */
export async function allHold(
  index: TreeIndex,
  rows: Rows,
  compares: readonly Compare[],
  revision: number,
  slicer: Slicer,
): Promise<boolean> {
  const byRange = new TextMap<string, Compare[]>();
  for (const compare of compares) {
    const range = `${compare.key.length} ${keyStringOf(compare.key)}${keyStringOf(compare.rangeEnd)}`;
    const same = byRange.get(range);
    if (same === undefined) byRange.set(range, [compare]);
    else if (!same.some((one) => isSame(one, compare))) same.push(compare);
  }
  for (const some of byRange.values()) if (!(await allHoldInRange(index, rows, some, revision, slicer))) return false;
  return true;
}

function isSame(a: Compare, b: Compare): boolean {
  return (
    a.target === b.target &&
    a.result === b.result &&
    a.version === b.version &&
    a.createRevision === b.createRevision &&
    a.modRevision === b.modRevision &&
    a.lease === b.lease &&
    compareBytes(a.value ?? EMPTY_BYTES, b.value ?? EMPTY_BYTES) === 0
  );
}

/** All are of the same range. */
async function allHoldInRange(
  index: TreeIndex,
  rows: Rows,
  compares: readonly Compare[],
  revision: number,
  slicer: Slicer,
): Promise<boolean> {
  const { key, rangeEnd } = compares[0] as Compare;
  const from = keyStringOf(key);
  const to = endOf(rangeEnd, from);
  const byRow = compares.some(needsRow);
  let seen = false;
  let next: KeyString | undefined = from;
  while (next !== undefined) {
    const positions = new PositionList();
    next = index.collectSlice(
      next,
      to,
      revision,
      positions,
      byRow ? rowsFitting(index, rows, next, to, revision) : LOAD_CHUNK_ROWS,
      LOAD_CHUNK_ROWS,
    );
    let pairs: StoredPair[] | undefined;
    if (byRow) {
      const mains: number[] = [];
      const subs: number[] = [];
      const places: number[] = [];
      positions.appendTo(mains, subs, places);
      pairs = await rows.loadMany(mains, subs, false, places);
    }
    seen ||= positions.length > 0;
    for (const compare of compares) {
      for (let i = 0; i < positions.length; i += 1) {
        const holds = order(compare, positions.mainAt(i), positions.createAt(i), positions.versionAt(i), pairs?.[i]);
        if (!relation(compare.result, holds)) return false;
      }
      if (slicer.due) await slicer.pause();
    }
  }
  return seen || compares.every(holdsForNone);
}

/** How many rows from `from` on may be in memory together. At least one. */
function rowsFitting(index: TreeIndex, rows: Rows, from: KeyString, to: KeyString | undefined, revision: number): number {
  const positions = new PositionList();
  index.collectSlice(from, to, revision, positions, LOAD_CHUNK_ROWS, LOAD_CHUNK_ROWS);
  for (let i = 0, bytes = 0; i < positions.length; i += 1) {
    bytes += rows.bytesAt(positions.mainAt(i), positions.subAt(i));
    if (bytes > COMPARED_BYTES_MAX) return Math.max(1, i);
  }
  return LOAD_CHUNK_ROWS;
}

/** Rows that the evaluation would read: what a prefetch must have. */
export function compareNeeds(
  index: TreeIndex,
  compare: Compare,
  revision: number,
  mains: number[],
  subs: number[],
  places: number[],
): void {
  if (!needsRow(compare)) return;
  const from = keyStringOf(compare.key);
  const positions = new PositionList();
  index.collectSlice(from, endOf(compare.rangeEnd, from), revision, positions, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY);
  positions.appendTo(mains, subs, places);
}

/**
 * Which branch each transaction of the tree takes, in the order in which execution meets them: the
 * whole decision is made before the first operation runs, so nested compares see none of them.
 */
export function decide(request: TxnRequest, holds: (compares: readonly Compare[]) => boolean): boolean[] {
  const path: boolean[] = [];
  const visit = (txn: TxnRequest): void => {
    const taken = holds(txn.compare);
    path.push(taken);
    for (const { requestTxn } of taken ? txn.success : txn.failure) if (requestTxn !== undefined) visit(requestTxn);
  };
  visit(request);
  return path;
}

/** `decide` for compares that are evaluated in slices. */
export async function decideLater(request: TxnRequest, holds: (compares: readonly Compare[]) => Promise<boolean>): Promise<boolean[]> {
  const path: boolean[] = [];
  const visit = async (txn: TxnRequest): Promise<void> => {
    const taken = await holds(txn.compare);
    path.push(taken);
    for (const { requestTxn } of taken ? txn.success : txn.failure) if (requestTxn !== undefined) await visit(requestTxn);
  };
  await visit(request);
  return path;
}
