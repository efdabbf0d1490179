/**
 * All changes of the key at one slot of a leaf, numbered from 0 for the oldest. The newest is in
 * the leaf's columns, and earlier ones are in its histories (`key-index.ts` has an example).
 *
 * Invariant: deleting a key allocates nothing, so a member that is full can delete all its keys.
 * A deletion has no create revision, version or cache place. Its slot uses those columns for the
 * put that it deleted, which is then **folded** into the slot instead of added to the history:
 *
 *                   MAIN       SUB                          CREATE       VERSION        PLACE
 *     put           main       sub                          create       version        place
 *     deletion      main       sub                          0            0              0
 *     with its put  main       sub + put's sub * 2^32       put's create -put's version -put's main
 *
 * So MAIN is always the newest change, a key is live exactly if VERSION is positive, and a negative
 * PLACE never names a cache entry. Read SUB and CREATE directly only for a live key.
 */
import { undoubled } from "../../base/collections/undoubled.ts";
import { QUAD, staysAtCompaction } from "./key-index.ts";
import { CREATE, forgetEmptyHistories, historiesOf, type Leaf, MAIN, PLACE, SUB, VERSION } from "./tree-node.ts";

/** Version 0 is a deletion. `create` is negative for a put that may have a lease. */
export interface Change {
  readonly main: number;
  readonly sub: number;
  readonly create: number;
  readonly version: number;
}

const SUBS = 2 ** 32;
/**
 * Two sub revisions must fit into the 53 bits of a column. Only a put that follows millions of
 * deletions in its own transaction has a greater one, and goes to the history.
 */
const FOLDED_SUB_MAX = 2 ** 21 - 1;

const loaded = { main: 0, sub: 0, create: 0, version: 0 };
const unfolded = new Float64Array(QUAD);

export function changeCount({ columns, base, histories }: Leaf, slot: number): number {
  return (histories?.countAt(slot) ?? 0) + ((columns[base + VERSION + slot * QUAD] as number) < 0 ? 2 : 1);
}

/** Change number `n`. The result is valid until the next call of a function in this file. */
export function changeAt(leaf: Leaf, slot: number, n: number): Change {
  const { columns, base, histories } = leaf;
  const earlier = histories?.countAt(slot) ?? 0;
  if (histories !== undefined && n < earlier) return load(histories.numbersAt(slot), histories.startAt(slot) + n * QUAD);
  const at = base + slot * QUAD;
  const version = columns[at + VERSION] as number;
  if (version >= 0) return load(columns, at + MAIN);
  const subs = columns[at + SUB] as number;
  if (n > earlier) return loadFields(columns[at + MAIN] as number, subs >>> 0, 0, 0);
  return loadFields(-(columns[base + PLACE + slot] as number), Math.floor(subs / SUBS), columns[at + CREATE] as number, -version);
}

/** As `changeAt`, for the last one. */
export function newestChange(leaf: Leaf, slot: number): Change {
  const { columns } = leaf;
  const at = leaf.base + slot * QUAD;
  if ((columns[at + VERSION] as number) >= 0) return load(columns, at + MAIN);
  return loadFields(columns[at + MAIN] as number, (columns[at + SUB] as number) >>> 0, 0, 0);
}

/** The number of the newest change at or below `revision`, or -1. */
export function findChange(leaf: Leaf, slot: number, revision: number): number {
  const { columns, base, histories } = leaf;
  if ((columns[base + MAIN + slot * QUAD] as number) <= revision) return changeCount(leaf, slot) - 1;
  let high = histories?.countAt(slot) ?? 0;
  const place = columns[base + PLACE + slot] as number;
  if (place < 0 && -place <= revision) return high;
  if (histories === undefined || high === 0) return -1;
  const numbers = histories.numbersAt(slot);
  const start = histories.startAt(slot);
  let low = 0;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((numbers[start + middle * QUAD] as number) <= revision) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

/** As `changeAt`, for the put that a read at `revision` sees. Undefined if there is none. */
export function visibleChange(leaf: Leaf, slot: number, revision: number): Change | undefined {
  const n = findChange(leaf, slot, revision);
  const change = n < 0 ? undefined : changeAt(leaf, slot, n);
  return change?.version === 0 ? undefined : change;
}

/** How many of the oldest changes a compaction at `revision` removes. It may be all of them. */
export function countRemoved(leaf: Leaf, slot: number, revision: number): number {
  const n = findChange(leaf, slot, revision);
  if (n < 0) return 0;
  const { main, version } = changeAt(leaf, slot, n);
  return staysAtCompaction(main, version, revision) ? n : n + 1;
}

/** Records the deletion of a live key. The caller updates the counts of the tree. */
export function recordDeletion(leaf: Leaf, slot: number, main: number, sub: number): void {
  const { columns } = leaf;
  const at = leaf.base + slot * QUAD;
  const putSub = columns[at + SUB] as number;
  if (putSub > FOLDED_SUB_MAX) {
    moveToHistory(leaf, slot);
    setDeletion(leaf, slot, sub);
  } else {
    columns[leaf.base + PLACE + slot] = -(columns[at + MAIN] as number);
    columns[at + SUB] = sub + putSub * SUBS;
    columns[at + VERSION] = -(columns[at + VERSION] as number);
  }
  columns[at + MAIN] = main;
}

/** Copies the slot's changes to its history. The caller then overwrites its quad and its place. */
export function moveToHistory(leaf: Leaf, slot: number): void {
  const histories = historiesOf(leaf);
  const at = leaf.base + slot * QUAD;
  if ((leaf.columns[at + VERSION] as number) < 0) {
    copyChange(changeAt(leaf, slot, histories.countAt(slot)), unfolded, 0);
    histories.append(slot, unfolded, 0, 1);
    dropFolded(leaf, slot);
  }
  histories.append(slot, leaf.columns, at + MAIN, 1);
}

/** Gives a key that has one change `count` earlier ones, which start at `quads[from]`. */
export function setEarlier(leaf: Leaf, slot: number, quads: Float64Array, from: number, count: number): void {
  const { main, sub, version } = newestChange(leaf, slot);
  const last = from + (count - 1) * QUAD;
  const deletesLast = version === 0 && quads[last + VERSION - MAIN] !== 0;
  const kept = deletesLast ? count - 1 : count;
  if (kept > 0) historiesOf(leaf).append(slot, quads, from, kept);
  if (!deletesLast) return;
  copyChange(load(quads, last), leaf.columns, leaf.base + MAIN + slot * QUAD);
  recordDeletion(leaf, slot, main, sub);
}

/** The newest change must stay. */
export function dropOldest(leaf: Leaf, slot: number, count: number): void {
  const earlier = leaf.histories?.countAt(slot) ?? 0;
  leaf.histories?.dropOldest(slot, Math.min(count, earlier));
  forgetEmptyHistories(leaf);
  if (count > earlier) dropFolded(leaf, slot);
}

/** Writes the change as a quad. */
export function copyChange({ main, sub, create, version }: Change, quads: Float64Array, at: number): void {
  quads[at] = main;
  quads[at + 1] = sub;
  quads[at + 2] = create;
  quads[at + 3] = version;
}

function dropFolded(leaf: Leaf, slot: number): void {
  setDeletion(leaf, slot, newestChange(leaf, slot).sub);
}

function setDeletion({ columns, base }: Leaf, slot: number, sub: number): void {
  const at = base + slot * QUAD;
  columns[at + SUB] = sub;
  columns[at + CREATE] = 0;
  columns[at + VERSION] = 0;
  columns[base + PLACE + slot] = 0;
}

function load(quads: Float64Array, at: number): Change {
  return loadFields(quads[at] as number, quads[at + 1] as number, quads[at + 2] as number, quads[at + 3] as number);
}

function loadFields(main: number, sub: number, create: number, version: number): Change {
  loaded.main = undoubled(main);
  loaded.sub = undoubled(sub);
  loaded.create = undoubled(create);
  loaded.version = undoubled(version);
  return loaded;
}
