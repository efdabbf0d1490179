/**
 * Compares of transactions (docs/reference/semantics.md). All are evaluated on one state, before
 * anything of the request is executed.
 */
import { type Compare, CompareResult, CompareTarget, type TxnRequest } from "../../api/index.ts";
import { compareBytes, EMPTY_BYTES, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { NO_LEASE } from "../../base/ids.ts";
import { PositionList } from "../key-index/position-list.ts";
import type { TreeIndex } from "../key-index/tree-index.ts";
import type { StoredPair } from "../rows/row.ts";
import type { Rows } from "../rows/rows.ts";
import { endOf, RANGE_NOW_PAIRS_MAX } from "./range.ts";

/** More compares over the rows of ranges are evaluated in slices, where they share a scan. */
const ROW_SCANS_NOW_MAX = 2;

/** True if the target is stored in the row rather than in the index. */
export function needsRow(compare: Compare): boolean {
  return compare.target === CompareTarget.VALUE || compare.target === CompareTarget.LEASE;
}

export function relation(result: number, order: number): boolean {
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
export function order(compare: Compare, main: number, create: number, version: number, pair: StoredPair | undefined): number {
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
export function holdsForNone(compare: Compare): boolean {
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
  let scans = 0;
  for (const compare of compares) {
    if (!load && compare.rangeEnd.length > 0 && needsRow(compare)) scans += 1;
    if (scans > ROW_SCANS_NOW_MAX) return undefined;
    const holds = holdsNow(index, rows, compare, revision, load);
    if (holds !== true) return holds;
  }
  return true;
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
