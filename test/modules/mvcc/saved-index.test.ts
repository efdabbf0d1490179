/** Saving the index of a few keys that are written very often. */
import { expect, test } from "vitest";
import { Slicer } from "../../../src/base/async/slicer.ts";
import type { KeyString } from "../../../src/base/bytes/bytes.ts";
import { NO_LEASE } from "../../../src/base/ids.ts";
import { TreeIndex } from "../../../src/mvcc/key-index/tree-index.ts";
import { RowList } from "../../../src/mvcc/rows/row-list.ts";
import type { Rows } from "../../../src/mvcc/rows/rows.ts";
import { restoreIndex, saveIndex } from "../../../src/mvcc/saved-index.ts";
import { checkTree } from "../../support/tree-check.ts";

const slicer = new Slicer({ nowMs: () => 0, yieldNow: () => Promise.resolve() });

/** Each revision from 1 on puts all keys. */
function written(keys: number, revisions: number): { list: RowList; blocks: AsyncGenerator<Uint8Array, void, undefined> } {
  const index = new TreeIndex();
  const list = new RowList();
  const names = Array.from({ length: keys }, (_, i) => `key/${i}` as KeyString);
  for (let main = 1; main <= revisions; main += 1) {
    for (let sub = 0; sub < keys; sub += 1) {
      index.put(names[sub] as KeyString, main, sub);
      list.add(main, sub);
    }
  }
  // No row is read, because no key changes during the save.
  return { list, blocks: saveIndex({ index, rows: {} as Rows }, revisions, () => NO_LEASE, slicer) };
}

test("a long history is not copied to the JavaScript heap", async () => {
  const { blocks } = written(1, 1_000_000);
  const before = process.memoryUsage().heapUsed;
  const { value: block = new Uint8Array(0) } = await blocks.next();
  expect(block.length).toBeGreaterThan(32_000_000);
  expect(process.memoryUsage().heapUsed - before).toBeLessThan(block.length / 2);
});

test("the long histories of one leaf are saved in several blocks, and restored", async () => {
  const { list, blocks } = written(20, 5000);
  const sizes: number[] = [];
  const measured = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
    for await (const block of blocks) {
      sizes.push(block.length);
      yield block;
    }
  };
  const tree = await restoreIndex(
    measured(),
    { list, removedUpTo: -1 },
    slicer,
    () => undefined,
    () => undefined,
  );
  expect(Math.max(...sizes)).toBeLessThan(1 << 20);
  const index = new TreeIndex(tree);
  checkTree(index);
  for (let sub = 0; sub < 20; sub += 1) {
    expect(index.findAt(`key/${sub}` as KeyString, 1234)).toBe(true);
    expect([index.main, index.sub, index.version]).toEqual([1234, sub, 1234]);
  }
});
