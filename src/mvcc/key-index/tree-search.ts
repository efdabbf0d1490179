/**
 * Substring search over keys. A leaf's keys are searched as one string, so one call skips many non-matching
 * keys.
 */
import { beginAt, endAt, type Leaf, textOf } from "./tree-node.ts";

/** The substring to search for. */
export interface Part {
  /** Returns its first offset in `text` at or after `from`; negative if there is none. */
  readonly find: (text: string, from: number) => number;
  readonly length: number;
  /** The number of leading bytes of each key to skip. Default: 0. */
  readonly behind?: number;
  /**
   * Identifies a repeated search, including its `behind`. A leaf remembers the last name that it
   * did not match.
   */
  readonly name?: string;
}

type Visit = (leaf: Leaf, slot: number) => boolean;

/**
 * Visits the slots of [begin, end) whose keys contain the part, until `visit` returns true.
 */
export function eachWith(leaf: Leaf, begin: number, end: number, part: Part, visit: Visit): void {
  if (part.name !== undefined && leaf.lacks === part.name) return;
  const isThere = scan(leaf, begin, end, part, visit);
  if (part.name !== undefined && !isThere && begin === 0 && end === leaf.size) leaf.lacks = part.name;
}

/** True if any key matches. */
function scan(leaf: Leaf, begin: number, end: number, { find, length, behind = 0 }: Part, visit: Visit): boolean {
  const text = textOf(leaf);
  let isThere = false;
  let slot = begin;
  let from = beginAt(leaf, slot) + behind;
  while (slot < end) {
    const found = find(text, from);
    if (found < 0) break;
    while (slot < end && endAt(leaf, slot) <= found) slot += 1;
    if (slot === end) break;
    const first = beginAt(leaf, slot) + behind;
    if (found < first) from = first;
    // A match that spans two keys does not count.
    else if (found + length > endAt(leaf, slot)) from = found + 1;
    else {
      isThere = true;
      if (visit(leaf, slot)) break;
      from = endAt(leaf, slot) + behind;
      slot += 1;
    }
  }
  return isThere;
}
