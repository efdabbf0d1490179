/**
 * Bulk-loads the index tree from sorted keys. Leaves are filled in order, with no searches or
 * moves.
 */
import { assert } from "../../base/assert.ts";
import type { KeyString } from "../../base/bytes/bytes.ts";
import { setEarlier } from "./key-changes.ts";
import { QUAD } from "./key-index.ts";
import {
  beginAt,
  ColumnStore,
  CREATE,
  INNER_CHILDREN_MAX,
  Inner,
  keyBytesOf,
  LEAF_BYTES_MAX,
  LEAF_KEYS_MAX,
  Leaf,
  LIVE,
  MAIN,
  type Node,
  ownKeyAt,
  setEnd,
  setHeads,
  setKeys,
  VERSION,
} from "./tree-node.ts";

/** Leave free slots, or the next insertion would split the leaf. */
const LEAF_KEYS = (LEAF_KEYS_MAX * 7) / 8;
const INNER_CHILDREN = (INNER_CHILDREN_MAX * 7) / 8;

/** What an index is made of. */
export interface BuiltTree {
  readonly memory: ColumnStore;
  readonly root: Node;
  readonly size: number;
}

/** A node and the lowest key below it. */
interface Placed {
  readonly node: Node;
  readonly lowest: KeyString;
}

export class TreeBuilder {
  readonly #memory = new ColumnStore();
  readonly #leaves: Leaf[] = [];
  #leaf: Leaf | undefined;
  /** The keys of the last leaf. */
  #keys = new Uint8Array(1024);
  #size = 0;

  /**
   * Appends the key `bytes[from, to)`, whose newest change is the quad at `at`. Keys must be strictly
   * ascending.
   */
  add(bytes: Uint8Array, from: number, to: number, quads: Float64Array, at: number): void {
    let leaf = this.#leaf;
    assert(leaf === undefined || this.#followsLast(leaf, bytes, from, to), "keys were added out of order");
    if (leaf === undefined || leaf.size === LEAF_KEYS || keyBytesOf(leaf) + to - from > LEAF_BYTES_MAX) leaf = this.#begin();
    this.#addKey(leaf, bytes, from, to);
    const slot = leaf.size;
    const { columns } = leaf;
    const target = leaf.base + MAIN + slot * QUAD;
    for (let i = 0; i < QUAD; i += 1) columns[target + i] = quads[at + i] as number;
    leaf.size = slot + 1;
    leaf.lastMain = Math.max(leaf.lastMain, quads[at] as number);
    if (quads[at + VERSION - MAIN] !== 0) leaf.live += 1;
    this.#size += 1;
  }

  /** Marks the newest change of the last key as a put with a lease. */
  markLease(): void {
    const { columns, base, size } = this.#leaf as Leaf;
    const at = base + (size - 1) * QUAD + CREATE;
    columns[at] = -(columns[at] as number);
  }

  /** Gives the last key `count` earlier changes, which start at `quads[at]`. */
  addHistory(quads: Float64Array, at: number, count: number): void {
    const leaf = this.#leaf as Leaf;
    setEarlier(leaf, leaf.size - 1, quads, at, count);
  }

  #followsLast(leaf: Leaf, bytes: Uint8Array, from: number, to: number): boolean {
    const keys = this.#keys;
    const end = keyBytesOf(leaf);
    let last = beginAt(leaf, leaf.size - 1);
    let at = from;
    for (; last < end && at < to && keys[last] === bytes[at]; at += 1) last += 1;
    return at < to && (last === end || (bytes[at] as number) > (keys[last] as number));
  }

  #addKey(leaf: Leaf, bytes: Uint8Array, from: number, to: number): void {
    const begin = keyBytesOf(leaf);
    const end = begin + to - from;
    if (end > this.#keys.length) {
      const larger = new Uint8Array(2 * end);
      larger.set(this.#keys);
      this.#keys = larger;
    }
    const keys = this.#keys;
    for (let i = from; i < to; i += 1) keys[begin + i - from] = bytes[i] as number;
    setEnd(leaf, leaf.size, end);
  }

  end(): BuiltTree {
    this.#close();
    let level: Placed[] = this.#leaves.map((node) => ({ node, lowest: ownKeyAt(node, 0) }));
    while (level.length > 1) level = levelAbove(level);
    return { memory: this.#memory, root: level[0]?.node ?? new Leaf(this.#memory.take()), size: this.#size };
  }

  #begin(): Leaf {
    const previous = this.#close();
    const leaf = new Leaf(this.#memory.take());
    leaf.previous = previous;
    if (previous !== undefined) previous.next = leaf;
    this.#leaves.push(leaf);
    this.#leaf = leaf;
    return leaf;
  }

  #close(): Leaf | undefined {
    const leaf = this.#leaf;
    if (leaf !== undefined) {
      setKeys(leaf, this.#keys.slice(0, keyBytesOf(leaf)));
      setHeads(leaf, leaf.size);
    }
    return leaf;
  }
}

/** Nodes over these, about as full as each other. */
function levelAbove(level: readonly Placed[]): Placed[] {
  const count = Math.ceil(level.length / INNER_CHILDREN);
  return Array.from({ length: count }, (_, n) =>
    over(level.slice(Math.floor((n * level.length) / count), Math.floor(((n + 1) * level.length) / count))),
  );
}

function over(children: readonly Placed[]): Placed {
  const inner = new Inner();
  for (const [slot, { node, lowest }] of children.entries()) {
    inner.children.push(node);
    if (slot > 0) inner.keys.push(lowest);
    inner.columns[LIVE + slot] = node.live;
    inner.live += node.live;
    inner.lastMain = Math.max(inner.lastMain, node.lastMain);
  }
  setHeads(inner, inner.keys.length);
  return { node: inner, lowest: (children[0] as Placed).lowest };
}
