/**
 * Finds, in the index alone, the changes that a compaction removes. A leaf without histories and
 * deleted keys has none, and is skipped without looking at its keys.
 */
import type { KeyString } from "../../base/bytes/bytes.ts";
import { changeAt, countRemoved } from "./key-changes.ts";
import { keyAt, type Leaf, type Node, ownKeyAt } from "./tree-node.ts";
import { walkLeaves } from "./tree-walks.ts";

/** Each limits a slice to a millisecond or two. */
const LEAVES_MAX = 8192;
const KEYS_MAX = 65_536;
const KEY_BYTES_MAX = 1 << 20;

export interface Garbage {
  /** The oldest changes of each key, in order. */
  readonly rows: { readonly main: number; readonly sub: number; readonly isDeletion: boolean }[];
  /** The keys of which `rows` has everything that is to be removed. */
  readonly keys: KeyString[];
  keyBytes: number;
  /** The last key, if `rows` has only its `count` oldest changes. */
  partial: { readonly key: KeyString; readonly count: number } | undefined;
  /** The key to resume from. Undefined at the end. */
  next: KeyString | undefined;
}

/** One slice of at most `rowsMax` rows, for a compaction at `revision`. Changes nothing. */
export function findGarbage(root: Node, from: KeyString, revision: number, rowsMax: number): Garbage {
  const garbage: Garbage = { rows: [], keys: [], keyBytes: 0, partial: undefined, next: undefined };
  let examined = 0;
  const rest = walkLeaves(root, from, undefined, LEAVES_MAX, (leaf, begin, end) => {
    if (leaf.histories === undefined && leaf.live === leaf.size) return false;
    for (let slot = begin; slot < end; slot += 1) {
      examined += 1;
      const fits = garbage.rows.length < rowsMax && examined <= KEYS_MAX && garbage.keyBytes < KEY_BYTES_MAX;
      if (fits && addGarbage(leaf, slot, revision, rowsMax, garbage)) continue;
      garbage.next = keyAt(leaf, slot);
      return true;
    }
    return false;
  });
  garbage.next ??= rest;
  return garbage;
}

/** False if the key has more than fits. */
function addGarbage(leaf: Leaf, slot: number, revision: number, rowsMax: number, garbage: Garbage): boolean {
  const total = countRemoved(leaf, slot, revision);
  if (total === 0) return true;
  const { rows } = garbage;
  const count = Math.min(total, rowsMax - rows.length);
  for (let n = 0; n < count; n += 1) {
    const { main, sub, version } = changeAt(leaf, slot, n);
    rows.push({ main, sub, isDeletion: version === 0 });
  }
  if (count < total) {
    garbage.partial = { key: keyAt(leaf, slot), count };
    return false;
  }
  // A slice of the leaf's text would keep all of that text alive.
  const key = ownKeyAt(leaf, slot);
  garbage.keys.push(key);
  garbage.keyBytes += key.length;
  return true;
}
