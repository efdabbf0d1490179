/** Recomputes every count and bound of the tree index. */
import { assert } from "../../src/base/assert.ts";
import type { KeyString } from "../../src/base/bytes/bytes.ts";
import { changeAt, changeCount } from "../../src/mvcc/key-index/key-changes.ts";
import { QUAD } from "../../src/mvcc/key-index/key-index.ts";
import type { TreeIndex } from "../../src/mvcc/key-index/tree-index.ts";
import {
  endAt,
  headOf,
  INNER_CHILDREN_MAX,
  isLive,
  keyAt,
  keyBytesOf,
  LEAF_BYTES_MAX,
  LEAF_KEYS_MAX,
  type Leaf,
  LIVE,
  liveKeyBytesOf,
  MAIN,
  type Node,
} from "../../src/mvcc/key-index/tree-node.ts";
import type { MvccStore } from "../../src/mvcc/store.ts";

export function checkIndex({ indexSize: index }: Pick<MvccStore, "indexSize">): void {
  // It is the whole index. `instanceof` would fail for a mutant, which has its own class.
  checkTree(index as TreeIndex);
}

export function checkTree(index: TreeIndex): void {
  const { root } = index;
  let leaf: Leaf | undefined;
  let size = 0;
  let keyCapacity = 0;
  let historySlotBytes = 0;
  const walk = (node: Node, low: KeyString | undefined, high: KeyString | undefined): number => {
    if (node.isLeaf) {
      assert(node.previous === leaf, "leaf chain is out of order");
      if (leaf !== undefined) assert(leaf.next === node, "leaf chain is out of order");
      leaf = node;
      let live = 0;
      for (let slot = 0; slot < node.size; slot += 1) {
        const key = keyAt(node, slot);
        assert(slot === 0 || keyAt(node, slot - 1) < key, "leaf keys are out of order");
        assert(
          key.startsWith(node.prefix) && node.columns[node.base + slot] === headOf(key, node.prefix.length),
          "leaf has a wrong key head",
        );
        assert((low === undefined || key >= low) && (high === undefined || key < high), "key is outside its separators");
        assert((node.columns[node.base + slot * QUAD + MAIN] as number) <= node.lastMain, "change is newer than its leaf's lastMain");
        if (isLive(node, slot)) live += 1;
        for (let n = 1; n < changeCount(node, slot); n += 1) {
          const { main } = changeAt(node, slot, n - 1);
          assert(main <= changeAt(node, slot, n).main, "key history is out of order");
        }
      }
      for (let slot = node.size; slot < LEAF_KEYS_MAX; slot += 1) {
        assert(endAt(node, slot) === 0 && (node.histories?.countAt(slot) ?? 0) === 0, "unused slot is not empty");
      }
      assert(node.keys.length >= keyBytesOf(node), "leaf lacks the bytes of its keys");
      assert(keyBytesOf(node) <= LEAF_BYTES_MAX || node.size <= 2, "keys of a leaf exceed their limit");
      assert(node.histories?.isEmpty !== true, "leaf has kept its empty histories");
      assert(live === node.live, "leaf has a wrong live key count");
      assert(node.size > 0 || node === root, "leaf is empty");
      size += node.size;
      keyCapacity += node.keys.length;
      historySlotBytes += node.histories?.bytes ?? 0;
      return live;
    }
    assert(
      node.children.length === node.keys.length + 1 && node.children.length <= INNER_CHILDREN_MAX,
      "inner node has a wrong number of children",
    );
    assert(node.children.length > 1 || node !== root, "inner root has only one child");
    node.keys.forEach((key, slot) => {
      assert(
        key.startsWith(node.prefix) && node.columns[slot] === headOf(key, node.prefix.length),
        "inner node has a wrong separator head",
      );
    });
    let live = 0;
    node.children.forEach((child, slot) => {
      const below = walk(child, slot === 0 ? low : node.keys[slot - 1], node.keys[slot] ?? high);
      assert(below === node.columns[LIVE + slot], "inner node has a wrong live key count for a child");
      assert(child.lastMain <= node.lastMain, "child is newer than its parent's lastMain");
      live += below;
    });
    assert(live === node.live, "inner node has a wrong live key count");
    return live;
  };
  walk(root, undefined, undefined);
  assert((leaf as Leaf | undefined)?.next === undefined, "last leaf has a successor");
  assert(size === index.size, "tree has a wrong key count");
  const { memory } = leaf as Leaf;
  assert(keyCapacity === memory.keyCapacity && historySlotBytes === memory.historySlotBytes, "tree has a wrong count of its memory");
  assert(index.liveKeyBytes === liveKeyBytesOf(root), "tree has a wrong length of its live keys");
}
