/**
 * The earlier changes of one key, as a flat array of quads, oldest first:
 *
 *     main, sub, create revision, version
 *
 * Version 0 marks a deletion. The newest change is stored in the tree's leaf (`tree-index.ts`), so
 * a key that was put only once has no history. `leaf-histories.ts` stores the arrays.
 *
 * Example: key "k" is put at 4 and 6, deleted at 9 (third change of that revision) and put at 12.
 *
 *     history  [4, 0, 4, 1,   6, 0, 4, 2,   9, 2, 0, 0]     newest (in the leaf)  12, 0, 12, 1
 *
 *     read at 3   nothing at or below 3            absent
 *     read at 5   4/0                              created 4, version 1
 *     read at 8   6/0                              created 4, version 2
 *     read at 9   9/2, a deletion                  absent
 *     read at 20  the newest                       created 12, version 1
 *
 *     compacted at 5    4/0 stays, because a read at 5 sees it
 *     compacted at 8    4/0 goes, 6/0 stays
 *     compacted at 9    4/0 and 6/0 go; the deletion stays, because a watch from 9 must see it
 *     compacted at 10   the deletion goes too, and the empty history is dropped
 *     compacted at 12   only the newest stays
 */
export type KeyHistory = Readonly<Float64Array>;

/** Numbers per change. */
export const QUAD = 4;

/** Offset of the newest change at or below `revision`, or -1. */
export function findChange(history: KeyHistory, revision: number): number {
  let low = 0;
  let high = history.length / QUAD;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((history[middle * QUAD] as number) <= revision) low = middle + 1;
    else high = middle;
  }
  return (low - 1) * QUAD;
}

/**
 * True if a compaction at `revision` keeps the change at `main`, given that it is the newest of its
 * key at or below `revision`.
 */
export function staysAtCompaction(main: number, version: number, revision: number): boolean {
  return version !== 0 || main === revision;
}

/**
 * The number of changes that a compaction at `revision` removes from the history of a key whose
 * newest change is at `newest`.
 */
export function countRemoved(history: KeyHistory | undefined, newest: number, revision: number): number {
  if (history === undefined) return 0;
  if (newest <= revision) return history.length / QUAD;
  const at = findChange(history, revision);
  if (at < 0) return 0;
  return at / QUAD + (staysAtCompaction(history[at] as number, history[at + 3] as number, revision) ? 0 : 1);
}
