/** Looking for a part of keys: a leaf has its keys in one text, so that most of those without it are passed together. */
import { beginAt, endAt, type Leaf } from "./tree-node.ts";

/** What is looked for. */
export interface Part {
  /** Where it stands in `text`, from `from` on; below 0: nowhere. */
  readonly find: (text: string, from: number) => number;
  readonly length: number;
  /** So many bytes at the beginning of each key are not looked at. Default: none. */
  readonly behind?: number;
  /** For what is looked for again and again: the same for the same part, `behind` included. A leaf remembers the last one that it does not have. */
  readonly name?: string;
}

type Visit = (leaf: Leaf, slot: number) => boolean;

/** Shows the slots of [begin, end) whose keys have the part, until `visit` says true. Nothing is allocated: a search passes thousands of leaves. */
export function eachWith(leaf: Leaf, begin: number, end: number, part: Part, visit: Visit): void {
  if (part.name !== undefined && leaf.lacks === part.name) return;
  const isThere = scan(leaf, begin, end, part, visit);
  if (part.name !== undefined && !isThere && begin === 0 && end === leaf.size) leaf.lacks = part.name;
}

/** Whether any has it. */
function scan(leaf: Leaf, begin: number, end: number, { find, length, behind = 0 }: Part, visit: Visit): boolean {
  let isThere = false;
  let slot = begin;
  let from = beginAt(leaf, slot) + behind;
  while (slot < end) {
    const found = find(leaf.text, from);
    if (found < 0) break;
    while (slot < end && endAt(leaf, slot) <= found) slot += 1;
    if (slot === end) break;
    const first = beginAt(leaf, slot) + behind;
    if (found < first) from = first;
    // One key's end and the next one's beginning are no part of either.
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
