/**
 * The earlier changes of one key, as a flat array of quads, oldest first:
 *
 *     main, sub, create revision, version
 *
 * Version 0 marks a deletion. The newest change is stored in the tree's leaf (`tree-index.ts`), so
 * a key that was put only once has no history. Neither has a key that was put once and deleted.
 * `leaf-histories.ts` stores the arrays, and `key-changes.ts` reads and changes all of them.
 *
 * A negative create revision marks a put that may have a lease (`requests/key-leases.ts`).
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

/** Numbers per change. */
export const QUAD = 4;

/**
 * True if a compaction at `revision` keeps the change at `main`, given that it is the newest of its
 * key at or below `revision`.
 */
export function staysAtCompaction(main: number, version: number, revision: number): boolean {
  return version !== 0 || main === revision;
}
