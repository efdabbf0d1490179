/**
 * Evaluates a transaction's compares in slices. All later writes wait for that, so compares share
 * their scans.
 *
 * Invariant: a row is read at most twice, however many compares cover it: once for the transaction's
 * own compares, and once for those of all nested transactions.
 */
import { type Compare, CompareTarget, type TxnRequest } from "../../api/index.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import { compareBytes, EMPTY_BYTES, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import type { HistoryParts } from "../history/history.ts";
import { PositionList } from "../key-index/position-list.ts";
import type { StoredPair } from "../rows/row.ts";
import { LOAD_CHUNK_ROWS } from "../rows/rows.ts";
import { decide, holdsForNone, needsRow, order, relation } from "./compare.ts";
import { endOf } from "./range.ts";

/** The values that a scan loads at a time. */
const COMPARED_BYTES_MAX = 4 << 20;
/** Sorting a chunk's values costs about as much as so many compares over it. */
const UNSORTED_COMPARES_MAX = 8;

/** The compares of one transaction, which must all hold. */
type Guard = readonly Compare[];

interface Check {
  readonly guard: Guard;
  readonly compare: Compare;
  readonly from: KeyString;
  readonly to: KeyString | undefined;
  hasKeys: boolean;
}

/** Checks whose ranges overlap, and the union of those ranges. */
interface Span {
  readonly from: KeyString;
  to: KeyString | undefined;
  readonly checks: Check[];
}

/** As `decide`. The revision must be pinned. @throws RowCorruptError */
export async function decideInSlices(parts: HistoryParts, request: TxnRequest, revision: number, slicer: Slicer): Promise<boolean[]> {
  const scan = new CompareScan(parts, revision, slicer);
  await scan.evaluate([request.compare]);
  await scan.evaluate([...nestedGuards(scan.failed.has(request.compare) ? request.failure : request.success)]);
  return decide(request, (guard) => !scan.failed.has(guard));
}

/** Of both branches, because a scan for each level of nesting could cost far more. */
function* nestedGuards(ops: TxnRequest["success"]): Generator<Guard, void, undefined> {
  for (const { requestTxn } of ops) {
    if (requestTxn === undefined) continue;
    yield requestTxn.compare;
    yield* nestedGuards([...requestTxn.success, ...requestTxn.failure]);
  }
}

class CompareScan {
  readonly failed = new Set<Guard>();
  readonly #parts: HistoryParts;
  readonly #revision: number;
  readonly #slicer: Slicer;

  constructor(parts: HistoryParts, revision: number, slicer: Slicer) {
    this.#parts = parts;
    this.#revision = revision;
    this.#slicer = slicer;
  }

  /** Adds the guards that do not hold to `failed`. It first tries the compares that need no row. */
  async evaluate(guards: readonly Guard[]): Promise<void> {
    const checks = guards.flatMap((guard) => guard.map((compare) => checkOf(guard, compare)));
    for (const byRow of [false, true]) {
      const due = checks.filter((check) => needsRow(check.compare) === byRow && this.#isOpen(check));
      for (const span of spansOf(due)) await this.#scan(span, byRow);
    }
  }

  readonly #isOpen = ({ guard }: Check): boolean => !this.failed.has(guard);

  async #scan({ from, to, checks }: Span, byRow: boolean): Promise<void> {
    for (let next: KeyString | undefined = from; next !== undefined && checks.some(this.#isOpen);) {
      const positions = new PositionList();
      const length: number = byRow ? this.#rowsFitting(next, to) : LOAD_CHUNK_ROWS;
      next = this.#parts.index.collectSlice(next, to, this.#revision, positions, length, LOAD_CHUNK_ROWS);
      const chunk = new Chunk(positions, byRow ? await this.#load(positions) : []);
      for (const check of checks) {
        if (this.#isOpen(check) && !chunk.satisfies(check)) this.failed.add(check.guard);
        if (this.#slicer.due) await this.#slicer.pause();
      }
    }
    for (const { guard, compare, hasKeys } of checks) if (!hasKeys && !holdsForNone(compare)) this.failed.add(guard);
  }

  #load(positions: PositionList): Promise<StoredPair[]> {
    const [mains, subs, places]: [number[], number[], number[]] = [[], [], []];
    positions.appendTo(mains, subs, places);
    return this.#parts.rows.loadMany(mains, subs, false, places);
  }

  /** How many rows from `from` on may be in memory together. At least one. */
  #rowsFitting(from: KeyString, to: KeyString | undefined): number {
    const { index, rows } = this.#parts;
    const positions = new PositionList();
    index.collectSlice(from, to, this.#revision, positions, LOAD_CHUNK_ROWS, LOAD_CHUNK_ROWS);
    for (let i = 0, bytes = 0; i < positions.length; i += 1) {
      bytes += rows.bytesAt(positions.mainAt(i), positions.subAt(i));
      if (bytes > COMPARED_BYTES_MAX) return Math.max(1, i);
    }
    return LOAD_CHUNK_ROWS;
  }
}

/** Consecutive keys, with their rows if the checks need them. */
class Chunk {
  readonly #positions: PositionList;
  readonly #pairs: readonly StoredPair[];
  #valueCompares = 0;
  #sortedValues: Uint8Array[] | undefined;

  constructor(positions: PositionList, pairs: readonly StoredPair[]) {
    this.#positions = positions;
    this.#pairs = pairs;
  }

  /** Whether the compare holds for those of these keys that are in its range. */
  satisfies(check: Check): boolean {
    const positions = this.#positions;
    const { compare, from, to } = check;
    const [first, end] = [this.#keysBefore(from), to === undefined ? positions.length : this.#keysBefore(to)];
    if (first >= end) return true;
    check.hasKeys = true;
    if (compare.target === CompareTarget.VALUE && end - first === positions.length) {
      this.#valueCompares += 1;
      if (this.#valueCompares > UNSORTED_COMPARES_MAX) return this.#allValuesSatisfy(compare);
    }
    for (let i = first; i < end; i += 1) {
      const found = order(compare, positions.mainAt(i), positions.createAt(i), positions.versionAt(i), this.#pairs[i]);
      if (!relation(compare.result, found)) return false;
    }
    return true;
  }

  #keysBefore(key: KeyString): number {
    return leadingCount(this.#positions.length, (i) => this.#positions.keyAt(i) < key);
  }

  /** Three values decide: the lowest, the highest, and the one that could equal the given one. */
  #allValuesSatisfy({ result, value = EMPTY_BYTES }: Compare): boolean {
    this.#sortedValues ??= this.#pairs.map(({ valueBytes }) => valueBytes).sort(compareBytes);
    const values = this.#sortedValues;
    const orderAt = (i: number): number => compareBytes(values[i] as Uint8Array, value);
    const last = values.length - 1;
    return [0, last, leadingCount(last, (i) => orderAt(i) < 0)].every((i) => relation(result, orderAt(i)));
  }
}

/** Binary search for the first index below `length` that is not `isBefore`. */
function leadingCount(length: number, isBefore: (index: number) => boolean): number {
  let [low, high] = [0, length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

function checkOf(guard: Guard, compare: Compare): Check {
  const from = keyStringOf(compare.key);
  return { guard, compare, from, to: endOf(compare.rangeEnd, from), hasKeys: false };
}

/** Sorts `checks`. */
function spansOf(checks: Check[]): Span[] {
  const spans: Span[] = [];
  for (const check of checks.sort((a, b) => Number(a.from > b.from) - Number(a.from < b.from))) {
    const { from, to } = check;
    const last = spans.at(-1);
    if (last === undefined || (last.to !== undefined && last.to <= from)) spans.push({ from, to, checks: [check] });
    else {
      last.checks.push(check);
      if (last.to !== undefined && (to === undefined || to > last.to)) last.to = to;
    }
  }
  return spans;
}
