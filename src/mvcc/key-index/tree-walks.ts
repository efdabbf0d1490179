/**
 * Read-only traversals of the tree index: finding a key by rank, and visiting a range including its
 * deleted keys. Both work in slices at one revision. The index may change between slices.
 */
import type { KeyString } from "../../base/bytes/bytes.ts";
import { visibleChange } from "./key-changes.ts";
import { childSlot, firstKey, keyAt, type Leaf, LIVE, liveIn, lowerBound, type Node } from "./tree-node.ts";

/** The state of a search by rank, kept between slices. */
export interface Seek {
  /** Visible keys still to pass. */
  rank: number;
  /** Leaves that may be looked into before the next pause. */
  leavesLeft: number;
  found: KeyString | undefined;
  /** The key to resume from after a pause. */
  next: KeyString | undefined;
}

/**
 * Finds the key of [from, to) that has `seek.rank` visible keys before it. Returns true if it is
 * found or the slice ends, and false if there are too few keys. Subtrees unchanged since `revision`
 * are skipped by their counts.
 */
export function seekKey(node: Node, from: KeyString, to: KeyString | undefined, revision: number, seek: Seek): boolean {
  if (node.isLeaf) return seekInLeaf(node, from, to, revision, seek);
  const first = childSlot(node, from);
  const last = to === undefined ? node.children.length - 1 : childSlot(node, to);
  for (let slot = first; slot <= last; slot += 1) {
    const child = node.children[slot] as Node;
    const live = node.columns[LIVE + slot] as number;
    const whole = slot > first && (slot < last || to === undefined);
    if (whole && child.lastMain <= revision && live <= seek.rank) seek.rank -= live;
    else if (seekKey(child, from, to, revision, seek)) return true;
  }
  return false;
}

function seekInLeaf(leaf: Leaf, from: KeyString, to: KeyString | undefined, revision: number, seek: Seek): boolean {
  if (leaf.size === 0) return false;
  if (seek.leavesLeft <= 0) {
    seek.next = firstKey(leaf);
    return true;
  }
  seek.leavesLeft -= 1;
  const begin = lowerBound(leaf, from);
  const end = to === undefined ? leaf.size : lowerBound(leaf, to);
  const live = leaf.lastMain <= revision ? liveIn(leaf, begin, end) : 0;
  if (leaf.lastMain <= revision && live <= seek.rank) {
    seek.rank -= live;
    return false;
  }
  for (let slot = begin; slot < end; slot += 1) {
    if (visibleChange(leaf, slot, revision) === undefined) continue;
    if (seek.rank === 0) {
      seek.found = keyAt(leaf, slot);
      return true;
    }
    seek.rank -= 1;
  }
  return false;
}

/**
 * A key of [from, to) before which nothing in that range has changed after `revision`: the start of
 * the first leaf that may have. Undefined if there is no such leaf.
 */
export function firstChangedAfter(node: Node, from: KeyString, to: KeyString | undefined, revision: number): KeyString | undefined {
  if (node.lastMain <= revision) return undefined;
  if (node.isLeaf) {
    const slot = lowerBound(node, from);
    const key = slot < node.size ? keyAt(node, slot) : undefined;
    return key === undefined || to === undefined || key < to ? key : undefined;
  }
  const last = to === undefined ? node.children.length - 1 : childSlot(node, to);
  for (let slot = childSlot(node, from); slot <= last; slot += 1) {
    const key = firstChangedAfter(node.children[slot] as Node, from, to, revision);
    if (key !== undefined) return key;
  }
  return undefined;
}

/**
 * Visits up to `leavesMax` leaves of [from, to) with their slot ranges, until `visit` returns true.
 * Returns the key to resume from, or undefined if the range is finished or `visit` stopped.
 */
export function walkLeaves(
  root: Node,
  from: KeyString,
  to: KeyString | undefined,
  leavesMax: number,
  visit: (leaf: Leaf, begin: number, end: number) => boolean | undefined,
): KeyString | undefined {
  if (to !== undefined && to <= from) return undefined;
  let node = root;
  while (!node.isLeaf) node = node.children[childSlot(node, from)] as Node;
  let leaf: Leaf | undefined = node;
  let begin = lowerBound(leaf, from);
  for (let looked = 0; looked < leavesMax; looked += 1) {
    const end: number = to === undefined ? leaf.size : lowerBound(leaf, to);
    if (begin < end && visit(leaf, begin, end) === true) return undefined;
    if (end < leaf.size) return undefined;
    leaf = leaf.next;
    if (leaf === undefined || leaf.size === 0) return undefined;
    begin = 0;
  }
  const next = keyAt(leaf, 0);
  return to !== undefined && next >= to ? undefined : next;
}
