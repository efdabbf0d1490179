/**
 * The structure of the key index's B+tree: it finds, inserts and removes slots, and splits and joins
 * nodes. `tree-index.ts` gives the slots their meaning.
 *
 * Nodes have no parent links. `descend` records its path, and `changed` and `cut` follow that path
 * upwards, so they apply only to the leaf of the last descent.
 */
import type { KeyString } from "../../base/bytes/bytes.ts";
import { QUAD } from "./key-index.ts";
import type { BuiltTree } from "./tree-builder.ts";
import {
  beginAt,
  type ColumnStore,
  childSlot,
  cutKey,
  endAt,
  fitTogether,
  forgetEmptyHistories,
  hasPrefix,
  headArrived,
  INNER_CHILDREN_JOINED,
  INNER_CHILDREN_LOW,
  INNER_CHILDREN_MAX,
  Inner,
  insertBeside,
  insertKey,
  isFound,
  keyBytesOf,
  LEAF_BYTES_MAX,
  LEAF_KEYS_LOW,
  LEAF_KEYS_MAX,
  Leaf,
  LIVE,
  lowerBound,
  MAIN,
  moveSlots,
  type Node,
  ownKeyAt,
  PLACE,
  searchLeaf,
  setHeads,
  sum,
} from "./tree-node.ts";

export class TreeShape {
  readonly memory: ColumnStore;
  root: Node;
  /** All keys, also the deleted ones. */
  size: number;
  /** Their total length. */
  keyBytes = 0;
  /** The leaf that `slotFor` found or made space in. */
  leafFound!: Leaf;
  /** The path of the last descent: `#nodes[i].children[#slots[i]]` is the next node. */
  readonly #nodes: Inner[] = [];
  readonly #slots: number[] = [];
  #depth = 0;

  constructor(built: BuiltTree) {
    this.memory = built.memory;
    this.root = built.root;
    this.size = built.size;
    for (let leaf: Leaf | undefined = this.leafOf("" as KeyString); leaf !== undefined; leaf = leaf.next) this.keyBytes += keyBytesOf(leaf);
  }

  leafOf(key: KeyString): Leaf {
    let node: Node = this.root;
    while (!node.isLeaf) node = node.children[childSlot(node, key)] as Node;
    return node;
  }

  /** As `leafOf`, and records the path. */
  descend(key: KeyString): Leaf {
    let node: Node = this.root;
    let depth = 0;
    while (!node.isLeaf) {
      const slot = childSlot(node, key);
      this.#nodes[depth] = node;
      this.#slots[depth] = slot;
      depth += 1;
      node = node.children[slot] as Node;
    }
    this.#depth = depth;
    return node;
  }

  /** Propagates a change in `leaf` up the path of the last descent. */
  changed(leaf: Leaf, main: number, living: number): void {
    leaf.live += living;
    leaf.lastMain = main;
    for (let i = this.#depth - 1; i >= 0; i -= 1) {
      const node = this.#nodes[i] as Inner;
      node.live += living;
      node.lastMain = main;
      const slot = this.#slots[i] as number;
      node.columns[LIVE + slot] = (node.columns[LIVE + slot] as number) + living;
    }
  }

  /** The slot of `key` in `leafFound`. Inserts a zeroed slot for a new key. Records the path. */
  slotFor(key: KeyString): number {
    let leaf = this.descend(key);
    let slot = searchLeaf(leaf, key);
    if (!isFound(leaf, key)) {
      if (!hasPrefix(key, leaf.prefix)) slot = key < leaf.prefix ? 0 : leaf.size;
      while (leaf.size === LEAF_KEYS_MAX || (leaf.size > 1 && keyBytesOf(leaf) + key.length > LEAF_BYTES_MAX)) {
        this.#splitLeaf(leaf, slot);
        leaf = this.descend(key);
        slot = lowerBound(leaf, key);
      }
      const { columns, base, size, histories } = leaf;
      insertKey(leaf, slot, size, key);
      const quads = base + MAIN;
      columns.copyWithin(base + slot + 1, base + slot, base + size);
      columns.copyWithin(quads + (slot + 1) * QUAD, quads + slot * QUAD, quads + size * QUAD);
      columns.fill(0, quads + slot * QUAD, quads + (slot + 1) * QUAD);
      const places = base + PLACE;
      columns.copyWithin(places + slot + 1, places + slot, places + size);
      columns[places + slot] = 0;
      headArrived(leaf, slot, size + 1, key);
      histories?.insertSlot(slot, size);
      leaf.size = size + 1;
      this.size += 1;
      this.keyBytes += key.length;
    }
    this.leafFound = leaf;
    return slot;
  }

  /**
   * Splits a leaf that has several keys, found by the last descent, in which a key will go to
   * `slot`.
   */
  #splitLeaf(leaf: Leaf, slot: number): void {
    const right = new Leaf(this.memory.take());
    // Ascending insertion fills leaves to the brim: nothing moves, the new key starts the new leaf.
    const from = slot === leaf.size ? leaf.size - 1 : leaf.size >>> 1;
    moveSlots(leaf, from, right);
    right.lastMain = leaf.lastMain;
    right.next = leaf.next;
    right.previous = leaf;
    if (leaf.next !== undefined) leaf.next.previous = right;
    leaf.next = right;
    this.#insertChild(this.#depth - 1, leaf, ownKeyAt(right, 0), right);
  }

  /**
   * `right` was split off `left`, a child of the path's node at `depth` (-1 if `left` was the
   * root).
   */
  #insertChild(depth: number, left: Node, separator: KeyString, right: Node): void {
    if (depth < 0) {
      const root = new Inner();
      root.children.push(left, right);
      root.keys.push(separator);
      setHeads(root, 1);
      root.columns[LIVE + 0] = left.live;
      root.columns[LIVE + 1] = right.live;
      root.live = left.live + right.live;
      root.lastMain = left.lastMain;
      this.root = root;
      return;
    }
    const parent = this.#nodes[depth] as Inner;
    const slot = this.#slots[depth] as number;
    const count = parent.children.length;
    if (count === INNER_CHILDREN_MAX) {
      const sibling = new Inner();
      const from = slot === count - 1 ? count - 1 : INNER_CHILDREN_MAX / 2;
      const middle = parent.keys[from - 1] as KeyString;
      sibling.children.push(...parent.children.splice(from));
      sibling.keys.push(...parent.keys.splice(from));
      parent.keys.pop();
      for (let i = from; i < count; i += 1) sibling.columns[LIVE + i - from] = parent.columns[LIVE + i] as number;
      parent.columns.fill(0, LIVE + from);
      setHeads(sibling, sibling.keys.length);
      setHeads(parent, parent.keys.length);
      sum(sibling);
      sum(parent);
      sibling.lastMain = parent.lastMain;
      this.#insertChild(depth - 1, parent, middle, sibling);
      if (slot >= from) insertBeside(sibling, slot - from, left, separator, right);
      else insertBeside(parent, slot, left, separator, right);
      return;
    }
    insertBeside(parent, slot, left, separator, right);
  }

  /** Takes a deleted key out of `leaf`, found by the last descent, and keeps the tree in shape. */
  cut(leaf: Leaf, slot: number): void {
    const { columns, base, histories } = leaf;
    const quads = base + MAIN;
    const size = leaf.size - 1;
    this.keyBytes -= endAt(leaf, slot) - beginAt(leaf, slot);
    cutKey(leaf, slot, size + 1);
    columns.copyWithin(base + slot, base + slot + 1, base + size + 1);
    columns.copyWithin(quads + slot * QUAD, quads + (slot + 1) * QUAD, quads + (size + 1) * QUAD);
    columns.fill(0, quads + size * QUAD, quads + (size + 1) * QUAD);
    const places = base + PLACE;
    columns.copyWithin(places + slot, places + slot + 1, places + size + 1);
    columns[places + size] = 0;
    histories?.removeSlot(slot, size + 1);
    forgetEmptyHistories(leaf);
    leaf.size = size;
    this.size -= 1;
    if (size < LEAF_KEYS_LOW && this.#depth > 0) this.#shrinkLeaf(leaf);
  }

  #shrinkLeaf(leaf: Leaf): void {
    const depth = this.#depth - 1;
    const parent = this.#nodes[depth] as Inner;
    const slot = this.#slots[depth] as number;
    if (leaf.size === 0 && leaf !== this.root) {
      if (leaf.previous !== undefined) leaf.previous.next = leaf.next;
      if (leaf.next !== undefined) leaf.next.previous = leaf.previous;
      this.memory.give(leaf);
      this.#removeChild(depth, slot);
      return;
    }
    const right = parent.children[slot + 1] as Leaf | undefined;
    if (right !== undefined && fitTogether(leaf, right)) {
      this.#joinLeaves(depth, slot, leaf, right);
      return;
    }
    const left = slot === 0 ? undefined : (parent.children[slot - 1] as Leaf);
    if (left !== undefined && fitTogether(left, leaf)) this.#joinLeaves(depth, slot - 1, left, leaf);
  }

  /**
   * Moves everything of `right`, the child after `left` at `slot` of the node at `depth`, into
   * `left`.
   */
  #joinLeaves(depth: number, slot: number, left: Leaf, right: Leaf): void {
    const parent = this.#nodes[depth] as Inner;
    moveSlots(right, 0, left);
    left.lastMain = Math.max(left.lastMain, right.lastMain);
    left.next = right.next;
    if (right.next !== undefined) right.next.previous = left;
    parent.columns[LIVE + slot] = left.live;
    this.memory.give(right);
    this.#removeChild(depth, slot + 1);
  }

  /** Removes an empty child from the path's node at `depth`. Any keys have moved to a neighbour. */
  #removeChild(depth: number, slot: number): void {
    const node = this.#nodes[depth] as Inner;
    const count = node.children.length;
    node.children.splice(slot, 1);
    const gone = slot === 0 ? 0 : slot - 1;
    node.keys.splice(gone, 1);
    node.columns.copyWithin(gone, gone + 1, count - 1);
    node.columns.copyWithin(LIVE + slot, LIVE + slot + 1, LIVE + count);
    node.columns[LIVE + count - 1] = 0;
    if (depth === 0) {
      // One child left: it becomes the root, and so may its only child. None: an empty tree again.
      let root: Node = node;
      while (!root.isLeaf && root.children.length === 1) root = root.children[0] as Node;
      if (!root.isLeaf && root.children.length === 0) root = new Leaf(this.memory.take());
      this.root = root;
      return;
    }
    const parent = this.#nodes[depth - 1] as Inner;
    const at = this.#slots[depth - 1] as number;
    if (node.children.length === 0) {
      this.#removeChild(depth - 1, at);
      return;
    }
    if (node.children.length >= INNER_CHILDREN_LOW) return;
    const right = parent.children[at + 1] as Inner | undefined;
    if (right !== undefined && node.children.length + right.children.length <= INNER_CHILDREN_JOINED) {
      this.#joinInner(depth - 1, at, node, right);
      return;
    }
    const left = at === 0 ? undefined : (parent.children[at - 1] as Inner);
    if (left !== undefined && left.children.length + node.children.length <= INNER_CHILDREN_JOINED)
      this.#joinInner(depth - 1, at - 1, left, node);
  }

  #joinInner(depth: number, slot: number, left: Inner, right: Inner): void {
    const parent = this.#nodes[depth] as Inner;
    const count = left.children.length;
    for (let i = 0; i < right.children.length; i += 1) left.columns[LIVE + count + i] = right.columns[LIVE + i] as number;
    left.children.push(...right.children);
    left.keys.push(parent.keys[slot] as KeyString, ...right.keys);
    setHeads(left, left.keys.length);
    left.live += right.live;
    left.lastMain = Math.max(left.lastMain, right.lastMain);
    parent.columns[LIVE + slot] = left.live;
    this.#removeChild(depth, slot + 1);
  }
}
