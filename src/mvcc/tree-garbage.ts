/**
 * Finds, in the index alone, the changes that a compaction removes. A leaf without histories and
 * deleted keys has none, and is skipped without looking at its keys.
 */
import type { KeyString } from "../base/bytes/bytes.ts";
import { countRemoved, QUAD, staysAtCompaction } from "./key-index.ts";
import { keyAt, type Leaf, MAIN, type Node, ownKeyAt, SUB, VERSION } from "./tree-node.ts";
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
  const { columns } = leaf;
  const at = leaf.base + slot * QUAD;
  const history = leaf.histories?.at(slot);
  const main = columns[at + MAIN] as number;
  const dropsNewest = main <= revision && !staysAtCompaction(main, columns[at + VERSION] as number, revision);
  const earlier = countRemoved(history, main, revision);
  const total = earlier + (dropsNewest ? 1 : 0);
  if (total === 0) return true;
  const { rows } = garbage;
  const room = rowsMax - rows.length;
  const count = Math.min(earlier, room);
  for (let i = 0; history !== undefined && i < count * QUAD; i += QUAD) {
    rows.push({ main: history[i] as number, sub: history[i + 1] as number, isDeletion: history[i + 3] === 0 });
  }
  if (total > room) {
    garbage.partial = { key: keyAt(leaf, slot), count };
    return false;
  }
  if (dropsNewest) rows.push({ main, sub: columns[at + SUB] as number, isDeletion: true });
  // A slice of the leaf's text would keep all of that text alive.
  const key = ownKeyAt(leaf, slot);
  garbage.keys.push(key);
  garbage.keyBytes += key.length;
  return true;
}
