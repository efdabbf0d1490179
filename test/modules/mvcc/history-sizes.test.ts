import { expect, it } from "vitest";
import { scramble } from "../../../src/base/bytes/scramble.ts";
import { MvccHarness } from "../../support/mvcc-harness.ts";

it("predicts exactly what each compaction removes, also for a key with more changes than a step takes", async () => {
  const harness = await MvccHarness.open();
  const { store } = harness;
  for (let i = 0; i < 4600; i++) {
    const dice = scramble(i) >>> 0;
    const key = i % 2 === 0 ? "hot" : `key/${dice % 700}`;
    if (dice % 11 === 0) harness.delete(key);
    else harness.put(key, "x".repeat(dice % 50));
  }
  await harness.compactAll(100, 1000);
  const upTo = store.revision - 10;
  const sizes = await store.historySizes(upTo);
  const before = { rows: store.rowCount, bytes: store.bytesInUse, keyBytes: store.indexSize.keyBytes };
  const removed = () => ({
    rows: before.rows - store.rowCount,
    bytes: before.bytes - store.bytesInUse,
    keyBytes: before.keyBytes - store.indexSize.keyBytes,
  });
  expect(sizes.length).toBeGreaterThan(300);
  for (const { revision, ...size } of sizes.filter((_, i) => i % 40 === 0 && i < sizes.length - 1)) {
    await harness.compactAll(revision, 1000);
    expect(removed()).toEqual(size);
  }
  await harness.compactAll(upTo, 1000);
  expect(sizes.at(-1)).toMatchObject(removed());
});
