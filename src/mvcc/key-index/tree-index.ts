/**
 * The ordered in-memory index of all keys and their changes. It is a B+tree. A
 * leaf holds one byte array with all its keys, and seven numbers per key in a Float64Array: the key's
 * head and end, and the main and sub revision, create revision, version and cache place of its
 * newest change. A million keys of 16 bytes cost about 100 bytes each. Only keys with earlier
 * changes also have a history (see the example in `key-index.ts`).
 *
 * A deleted key remains until compaction prunes it, in no more memory than before
 * (`key-changes.ts`). Every node counts the live keys below it, so counting any range at the
 * current revision takes two descents. Every node also records the newest revision below it, so a
 * read skips the histories of unchanged subtrees.
 *
 * Example, with at most 4 keys per leaf. The keys a, c, e, g were put at 2, 3, 4, 5. Then c was
 * deleted at 6, and f was put at 7, which split the full leaf:
 *
 *     inner   separators [e]     live below [1, 3]     newest below: left 6, right 7
 *             /                 \
 *     leaf  a  2/0  2 1          leaf  e  4/0 4 1
 *           c  6/0  0 0                f  7/0 7 1
 *              and its put:            g  5/0 5 1
 *              [3, 0, 3, 1]
 *
 * - Count [a, g) now: 3 live keys before g, minus 0 before a, is 3 (a, e, f).
 * - Read [a, z) at 5: both leaves have newer changes, so each key is checked. The result is a, c
 *   (3/0, from before its deletion), e and g.
 * - Compact at 6: the put of c goes, and its deletion, exactly at 6, stays. At 7 the key goes too.
 *
 * Results are returned in fields of the index ("registers"), because an object per lookup would
 * cost more than the lookup. They are valid until the next call.
 */
import type { KeyString } from "../../base/bytes/bytes.ts";
import { undoubled } from "../../base/collections/undoubled.ts";
import {
  type Change,
  changeAt,
  changeCount,
  countRemoved,
  dropOldest,
  findChange,
  moveToHistory,
  newestChange,
  recordDeletion,
  visibleChange,
} from "./key-changes.ts";
import { QUAD, staysAtCompaction } from "./key-index.ts";
import { weightOfKeys } from "./key-weight.ts";
import type { PositionList } from "./position-list.ts";
import { type BuiltTree, TreeBuilder } from "./tree-builder.ts";
import {
  beginAt,
  CREATE,
  childSlot,
  endAt,
  firstKey,
  isFound,
  isLive,
  keyAt,
  keyBytesOf,
  type Leaf,
  LIVE,
  liveIn,
  liveKeyBytesOf,
  lowerBound,
  MAIN,
  type Node,
  ownKeyAt,
  PLACE,
  SUB,
  searchLeaf,
  VERSION,
} from "./tree-node.ts";
import { TreeShape } from "./tree-shape.ts";

/** Reads at "the newest, whatever it is". */
export const NEWEST = Number.MAX_SAFE_INTEGER;

/** When fewer keys than this are deleted from a leaf together, each key string is copied. */
const OWN_KEYS = 16;

export class TreeIndex {
  /**
   * Registers: the change found, or, after `put` and `remove`, the newest change before. Version 0:
   * none, or a deletion.
   */
  main = 0;
  sub = 0;
  create = 0;
  version = 0;
  mayHaveLease = false;
  /**
   * Register: the place of the change found, or, after `put`, that of the newest change before; 0
   * for none.
   */
  place = 0;
  /** Registers after `put`: fields of the new change. */
  newCreate = 0;
  newVersion = 0;
  /** Registers after `isPlacedAt`. */
  cellColumns: Float64Array = new Float64Array(0);
  cell = 0;
  /** Register after a sliced walk: what it counted. */
  counted = 0;

  readonly #shape: TreeShape;
  #liveKeyBytes: number;

  /** Empty, or with what was built. */
  constructor(built: BuiltTree = new TreeBuilder().end()) {
    this.#shape = new TreeShape(built);
    this.#liveKeyBytes = liveKeyBytesOf(built.root);
  }

  /** For walks that are no part of the index (`tree-walks.ts`). They change nothing. */
  get root(): Node {
    return this.#shape.root;
  }

  /** Keys alive now. */
  get live(): number {
    return this.#shape.root.live;
  }

  /** The length of all keys, also the deleted ones. */
  get keyBytes(): number {
    return this.#shape.keyBytes;
  }

  /** The length of the keys that are alive now. */
  get liveKeyBytes(): number {
    return this.#liveKeyBytes;
  }

  /** The memory of the leaves' columns and of the histories. */
  get columnBytes(): number {
    return this.#shape.memory.bytes;
  }

  /** The memory of the leaves' keys, with their spare capacity. */
  get keyCapacity(): number {
    return this.#shape.memory.keyCapacity;
  }

  /** Keys alive or deleted but not yet pruned. */
  get size(): number {
    return this.#shape.size;
  }

  /**
   * The newest change of `key`; false if the index does not know it. A deletion counts as found,
   * with version 0.
   */
  find(key: KeyString): boolean {
    const leaf = this.#shape.leafOf(key);
    const slot = searchLeaf(leaf, key);
    if (!isFound(leaf, key)) return false;
    this.#load(leaf, slot);
    return true;
  }

  /** The pair visible at `revision`; false if the key is absent then. */
  findAt(key: KeyString, revision: number): boolean {
    const leaf = this.#shape.leafOf(key);
    const slot = searchLeaf(leaf, key);
    if (!isFound(leaf, key)) return false;
    return this.#loadAt(leaf, slot, revision);
  }

  /**
   * Records a put. The registers then hold what was before and the new create revision and version.
   */
  put(key: KeyString, main: number, sub: number, hasLease = false): void {
    const slot = this.#shape.slotFor(key);
    const leaf = this.#shape.leafFound;
    const at = leaf.base + slot * QUAD;
    const columns = leaf.columns;
    const version = undoubled(columns[at + VERSION] as number);
    if (columns[at + MAIN] === 0) {
      this.main = 0;
      this.sub = 0;
      this.create = 0;
      this.version = 0;
      this.place = 0;
    } else {
      this.#load(leaf, slot);
      moveToHistory(leaf, slot);
    }
    columns[leaf.base + PLACE + slot] = 0;
    this.#slotFound = slot;
    if (version <= 0) {
      this.newCreate = main;
      this.newVersion = 1;
      columns[at + VERSION] = 1;
      this.#shape.changed(leaf, main, 1);
      this.#liveKeyBytes += key.length;
    } else {
      this.newCreate = this.create;
      this.newVersion = version + 1;
      columns[at + VERSION] = version + 1;
      this.#shape.changed(leaf, main, 0);
    }
    columns[at + MAIN] = main;
    columns[at + SUB] = sub;
    columns[at + CREATE] = hasLease ? -this.newCreate : this.newCreate;
  }

  /** Finds a put, if it is the newest change of its key, for `placed`; false if not. */
  seek(key: KeyString, main: number, sub: number): boolean {
    const leaf = this.#shape.leafOf(key);
    const slot = searchLeaf(leaf, key);
    this.#shape.leafFound = leaf;
    this.#slotFound = slot;
    if (!isFound(leaf, key)) return false;
    const at = leaf.base + slot * QUAD;
    return isLive(leaf, slot) && leaf.columns[at + MAIN] === main && leaf.columns[at + SUB] === sub;
  }

  /** Call directly after `put` or `seek`. Records the change's place in the range cache. */
  placed(place: number): void {
    const leaf = this.#shape.leafFound;
    leaf.columns[leaf.base + PLACE + this.#slotFound] = place;
  }

  /** The change's place in the range cache, directly after a successful `seek`. */
  get placeFound(): number {
    const leaf = this.#shape.leafFound;
    return leaf.columns[leaf.base + PLACE + this.#slotFound] as number;
  }

  /**
   * True if the key's newest change is cached at `place`. Sets `cellColumns` and `cell` to where
   * the index stores the place, and changes no other register.
   */
  isPlacedAt(key: KeyString, place: number): boolean {
    const leaf = this.#shape.leafOf(key);
    const slot = searchLeaf(leaf, key);
    if (!isFound(leaf, key)) return false;
    this.cellColumns = leaf.columns;
    this.cell = leaf.base + PLACE + slot;
    return this.cellColumns[this.cell] === place;
  }

  /**
   * Records the deletion of a living key; false, and no change, if it is absent. The registers then
   * hold what was before.
   */
  remove(key: KeyString, main: number, sub: number): boolean {
    const leaf = this.#shape.descend(key);
    const slot = searchLeaf(leaf, key);
    if (!isFound(leaf, key)) return false;
    if (!isLive(leaf, slot)) return false;
    this.#load(leaf, slot);
    this.#bury(leaf, slot, main, sub);
    this.#shape.changed(leaf, main, -1);
    return true;
  }

  /**
   * Deletes every living key in [from, to), ascending, with subs from `sub` on; `before` gets what
   * was before. Returns how many. One pass over the leaves: the counters above are set once per
   * leaf, not once per key.
   */
  removeRange(from: KeyString, to: KeyString | undefined, main: number, sub: number, before: Pick<PositionList, "push">): number {
    if (to !== undefined && to <= from) return 0;
    return this.#removeBelow(this.#shape.root, from, to, main, sub, before);
  }

  /**
   * Rebuilding: the next change of `key` in revision order, as its row says. Version 0 records a
   * deletion. True if there was an earlier one.
   */
  restore(key: KeyString, main: number, sub: number, create: number, version: number, hasLease = false): boolean {
    const slot = this.#shape.slotFor(key);
    const leaf = this.#shape.leafFound;
    const at = leaf.base + slot * QUAD;
    const columns = leaf.columns;
    const wasLive = isLive(leaf, slot);
    const wasKnown = columns[at + MAIN] !== 0;
    this.#slotFound = slot;
    if (wasLive && version === 0) recordDeletion(leaf, slot, main, sub);
    else {
      if (wasKnown) moveToHistory(leaf, slot);
      columns[leaf.base + PLACE + slot] = 0;
      columns[at + MAIN] = main;
      columns[at + SUB] = sub;
      columns[at + CREATE] = hasLease ? -create : create;
      columns[at + VERSION] = version;
    }
    const living = (version !== 0 ? 1 : 0) - (wasLive ? 1 : 0);
    this.#shape.changed(leaf, main, living);
    this.#liveKeyBytes += living * key.length;
    return wasKnown;
  }

  /** Living keys in [from, to) now, in two descents. */
  count(from: KeyString, to: KeyString | undefined): number {
    if (to !== undefined && to <= from) return 0;
    const below = this.#liveBefore(from);
    return (to === undefined ? this.#shape.root.live : this.#liveBefore(to)) - below;
  }

  /**
   * Counts one slice of the live keys in [from, to) at `revision`, adding to `counted` (set it to 0
   * first). Returns the key to resume from, or undefined when done. Scans at most `leavesMax`
   * leaves, and at least one. Subtrees unchanged since `revision` are counted without a scan.
   */
  countSlice(from: KeyString, to: KeyString | undefined, revision: number, leavesMax: number): KeyString | undefined {
    if (to !== undefined && to <= from) return undefined;
    this.#leavesLeft = leavesMax;
    return this.#countBelow(this.#shape.root, from, to, revision);
  }

  /**
   * Appends the key-values of [from, to) visible at `revision` to `into`, until it holds
   * `lengthMax` or about `keysMax` keys have been examined (whole leaves). Returns the key to
   * resume from, or undefined when done. The index may change between slices.
   */
  collectSlice(
    from: KeyString,
    to: KeyString | undefined,
    revision: number,
    into: PositionList,
    lengthMax: number,
    keysMax: number,
  ): KeyString | undefined {
    if (to !== undefined && to <= from) return undefined;
    let leaf: Leaf | undefined = this.#shape.leafOf(from);
    let slot = lowerBound(leaf, from);
    let looked = 0;
    let length = into.length;
    while (leaf !== undefined) {
      const { columns, size } = leaf;
      const simple = leaf.lastMain <= revision;
      const end: number = to === undefined ? size : lowerBound(leaf, to);
      for (; slot < end; slot += 1) {
        if (length === lengthMax) return keyAt(leaf, slot);
        looked += 1;
        const at = leaf.base + slot * QUAD;
        const version = undoubled(columns[at + VERSION] as number);
        if (simple || (columns[at + MAIN] as number) <= revision) {
          if (version <= 0) continue;
          into.push(
            keyAt(leaf, slot),
            undoubled(columns[at + MAIN] as number),
            undoubled(columns[at + SUB] as number),
            undoubled(columns[at + CREATE] as number),
            version,
            columns[leaf.base + PLACE + slot] as number,
          );
          length += 1;
        } else {
          const change = visibleChange(leaf, slot, revision);
          if (change === undefined) continue;
          into.push(keyAt(leaf, slot), change.main, change.sub, change.create, change.version);
          length += 1;
        }
      }
      if (end < size) return undefined;
      leaf = leaf.next;
      slot = 0;
      if (looked >= keysMax && leaf !== undefined) return firstKey(leaf);
    }
    return undefined;
  }

  /**
   * The key about `keysMax` keys after `from` (whole leaves); undefined if there is none before
   * `to`.
   */
  keyAhead(from: KeyString, to: KeyString | undefined, keysMax: number): KeyString | undefined {
    let leaf: Leaf | undefined = this.#shape.leafOf(from);
    for (let passed = 0; leaf !== undefined && passed < keysMax; leaf = leaf.next) passed += weightOfKeys(leaf.size, keyBytesOf(leaf));
    const key = leaf === undefined ? undefined : firstKey(leaf);
    return key === undefined || (to !== undefined && key >= to) ? undefined : key;
  }

  /** Estimates the weight of the keys in [from, to), including deleted ones. Stops at `max`. */
  span(from: KeyString, to: KeyString | undefined, max: number): number {
    if (to !== undefined && to <= from) return 0;
    let leaf: Leaf | undefined = this.#shape.leafOf(from);
    let keys = 0;
    while (leaf !== undefined && leaf.size > 0 && keys < max && (to === undefined || ownKeyAt(leaf, 0) < to)) {
      keys += weightOfKeys(leaf.size, keyBytesOf(leaf));
      leaf = leaf.next;
    }
    return keys;
  }

  /**
   * True if a compaction at `revision` (not below this change) keeps the change of `key` at that
   * position.
   */
  isKept(key: KeyString, main: number, sub: number, revision: number): boolean {
    const leaf = this.#shape.leafOf(key);
    const slot = searchLeaf(leaf, key);
    if (!isFound(leaf, key)) return false;
    if (!this.#loadNewestAt(leaf, slot, revision)) return false;
    return this.main === main && this.sub === sub && staysAtCompaction(main, this.version, revision);
  }

  /** Drops what a compaction at `revision` drops of this key; the whole key if nothing is left. */
  prune(key: KeyString, revision: number): void {
    const leaf = this.#shape.descend(key);
    const slot = searchLeaf(leaf, key);
    if (!isFound(leaf, key)) return;
    const count = countRemoved(leaf, slot, revision);
    if (count === changeCount(leaf, slot)) this.#shape.cut(leaf, slot);
    else dropOldest(leaf, slot, count);
  }

  /** Drops the `count` oldest changes from the key's history, as the first part of a `prune`. */
  dropOldest(key: KeyString, count: number): void {
    const leaf = this.#shape.leafOf(key);
    const slot = searchLeaf(leaf, key);
    if (isFound(leaf, key)) dropOldest(leaf, slot, count);
  }

  // -- finding --

  /** The slot in `leafFound`, after `put`, `restore` and `seek`. */
  #slotFound = 0;
  #leavesLeft = 0;

  #load(leaf: Leaf, slot: number): void {
    this.#loadChange(newestChange(leaf, slot));
    if (this.version !== 0) this.place = undoubled(leaf.columns[leaf.base + PLACE + slot] as number);
  }

  #loadChange({ main, sub, create, version }: Change): void {
    this.main = main;
    this.sub = sub;
    this.create = Math.abs(create);
    this.mayHaveLease = create < 0;
    this.version = version;
    this.place = 0;
  }

  /** Loads the newest change at or below `revision`, deletions included. */
  #loadNewestAt(leaf: Leaf, slot: number, revision: number): boolean {
    if ((leaf.columns[leaf.base + slot * QUAD + MAIN] as number) <= revision) {
      this.#load(leaf, slot);
      return true;
    }
    const found = findChange(leaf, slot, revision);
    if (found >= 0) this.#loadChange(changeAt(leaf, slot, found));
    return found >= 0;
  }

  #loadAt(leaf: Leaf, slot: number, revision: number): boolean {
    return this.#loadNewestAt(leaf, slot, revision) && this.version !== 0;
  }

  // -- counting --

  #liveBefore(key: KeyString): number {
    let before = 0;
    let node: Node = this.#shape.root;
    while (!node.isLeaf) {
      const slot = childSlot(node, key);
      const below = node.columns;
      for (let i = 0; i < slot; i += 1) before += below[LIVE + i] as number;
      node = node.children[slot] as Node;
    }
    const slot = lowerBound(node, key);
    return before + liveIn(node, 0, slot);
  }

  #countBelow(node: Node, from: KeyString, to: KeyString | undefined, revision: number): KeyString | undefined {
    if (node.isLeaf) {
      if (this.#leavesLeft <= 0) return firstKey(node);
      this.#leavesLeft -= 1;
      const end = to === undefined ? node.size : lowerBound(node, to);
      const begin = lowerBound(node, from);
      if (node.lastMain <= revision) {
        this.counted += liveIn(node, begin, end);
      } else {
        for (let slot = begin; slot < end; slot += 1) if (this.#loadAt(node, slot, revision)) this.counted += 1;
      }
      return undefined;
    }
    const first = childSlot(node, from);
    const last = to === undefined ? node.children.length - 1 : childSlot(node, to);
    for (let slot = first; slot <= last; slot += 1) {
      const child = node.children[slot] as Node;
      const whole = slot > first && (slot < last || to === undefined);
      if (whole && child.lastMain <= revision) {
        this.counted += node.columns[LIVE + slot] as number;
        continue;
      }
      const rest = this.#countBelow(child, from, to, revision);
      if (rest !== undefined) return rest < from ? from : rest;
    }
    return undefined;
  }

  // -- changing --

  #bury(leaf: Leaf, slot: number, main: number, sub: number): void {
    recordDeletion(leaf, slot, main, sub);
    this.#liveKeyBytes -= endAt(leaf, slot) - beginAt(leaf, slot);
  }

  #removeBelow(
    node: Node,
    from: KeyString,
    to: KeyString | undefined,
    main: number,
    sub: number,
    before: Pick<PositionList, "push">,
  ): number {
    let removed = 0;
    if (node.isLeaf) {
      const end = to === undefined ? node.size : lowerBound(node, to);
      const begin = lowerBound(node, from);
      // Events retain these keys, and a substring would keep all keys of the leaf alive.
      const removedKey = end - begin < OWN_KEYS ? ownKeyAt : keyAt;
      for (let slot = begin; slot < end; slot += 1) {
        const at = node.base + slot * QUAD;
        const columns = node.columns;
        const version = undoubled(columns[at + VERSION] as number);
        if (version <= 0) continue;
        before.push(
          removedKey(node, slot),
          undoubled(columns[at + MAIN] as number),
          undoubled(columns[at + SUB] as number),
          undoubled(columns[at + CREATE] as number),
          version,
        );
        this.#bury(node, slot, main, sub + removed);
        removed += 1;
      }
    } else {
      const last = to === undefined ? node.children.length - 1 : childSlot(node, to);
      for (let slot = childSlot(node, from); slot <= last; slot += 1) {
        if (node.columns[LIVE + slot] === 0) continue;
        const count = this.#removeBelow(node.children[slot] as Node, from, to, main, sub + removed, before);
        node.columns[LIVE + slot] = (node.columns[LIVE + slot] as number) - count;
        removed += count;
      }
    }
    if (removed > 0) {
      node.live -= removed;
      node.lastMain = main;
    }
    return removed;
  }
}
