/** Descending pages, recent keys and one key's history, which all skip what they do not return. */
import { expect, onTestFinished, test, vi } from "vitest";
import { SortOrder } from "../../../src/api/index.ts";
import type { KeyString } from "../../../src/base/bytes/bytes.ts";
import { seededRandom } from "../../../src/base/random.ts";
import { PositionList } from "../../../src/mvcc/key-index/position-list.ts";
import { seeds } from "../../support/amounts.ts";
import { MvccHarness, putOp, rangeOf, rangeOp } from "../../support/mvcc-harness.ts";

const KEYS = 20_000;
const keyOf = (n: number): string => `k${String(n).padStart(5, "0")}`;

async function filled(): Promise<MvccHarness> {
  const harness = await MvccHarness.open();
  for (let from = 0; from < KEYS; from += 100) harness.txn({ success: Array.from({ length: 100 }, (_, n) => putOp(keyOf(from + n), "v")) });
  return harness;
}

test.each(seeds(20))("a descending page equals that of the general path at any revision, seed %i", async (seed) => {
  const random = seededRandom(seed);
  const harness = await filled();
  const first = harness.store.revision;
  for (let step = 0; step < 40; step += 1) {
    // These change more leaves than one slice examines.
    harness.txn({ success: Array.from({ length: 100 }, (_, n) => putOp(keyOf(200 * n + random.below(200)), `${step}`)) });
    const deleted = random.below(KEYS);
    harness.delete(keyOf(deleted), keyOf(deleted + random.below(600)));
    const from = random.below(2) * random.below(KEYS);
    const [key, end] = [keyOf(from), ["\0", keyOf(deleted + 300), keyOf(from + random.below(30))][random.below(3)]];
    const revision = random.below(2) * (first + random.below(2 * step + 1));
    const page = { sortOrder: SortOrder.DESCEND, limit: [1, 20, 1500][random.below(3)] as number, keysOnly: step % 2 === 0, revision };
    // A filter that every key passes selects the general path.
    const general = { ...page, minModRevision: 1 };
    expect(await harness.range(key, end, page)).toEqual(await harness.range(key, end, general));
    const { responses } = harness.txn({
      success: [putOp(keyOf(deleted), "own"), rangeOp(key, end, page), rangeOp(key, end, general)],
    }).response;
    expect(responses[1]).toEqual(responses[2]);
  }
});

test.each(seeds(10))("a read of recent keys equals a filtered read of all keys at any revision, seed %i", async (seed) => {
  const random = seededRandom(seed);
  const harness = await filled();
  const first = harness.store.revision;
  for (let step = 0; step < 20; step += 1) {
    for (let puts = 0; puts < 3; puts += 1) harness.put(`${keyOf(random.below(KEYS))}${"+".repeat(random.below(2))}`);
    const deleted = random.below(KEYS);
    harness.delete(keyOf(deleted), keyOf(deleted + 1 + random.below(600)));
    const from = random.below(2) * random.below(KEYS);
    const [key, end] = [keyOf(from), ["\0", keyOf(deleted + 300), keyOf(from + random.below(300))][random.below(3)]];
    const anyRevision = (): number => first - 20 + random.below(harness.store.revision - first + 21);
    const [revision, minModRevision] = [random.below(2) * anyRevision(), anyRevision() + random.below(2)];
    const all = await harness.range(key, end, { revision, keysOnly: true });
    const recent = { revision, keysOnly: true, minModRevision };
    const expected = { count: all.count, kvs: all.kvs.filter(({ modRevision }) => modRevision >= minModRevision) };
    const { count, kvs } = await harness.range(key, end, recent);
    expect({ count, kvs }).toEqual(expected);
    const inWrite = harness.txn({ success: [putOp("a", "own"), rangeOp(key, end, recent)] }).response.responses[1]?.responseRange;
    expect({ count: inWrite?.count, kvs: inWrite?.kvs }).toEqual(expected);
  }
});

test("a read of recent keys visits only their leaves", async () => {
  const harness = await filled();
  harness.put(keyOf(7000));
  const visits = vi.spyOn(PositionList.prototype, "push");
  onTestFinished(() => visits.mockRestore());
  const { kvs, count } = await harness.range("k", "l", { minModRevision: harness.store.revision });
  expect([kvs.length, count]).toEqual([1, KEYS]);
  expect(visits.mock.calls.length).toBeLessThan(1000);
});

test("a descending page examines as many keys as an ascending one", async () => {
  const { store } = await filled();
  const keys = [SortOrder.ASCEND, SortOrder.DESCEND].map((sortOrder) =>
    store.estimates.scannedKeys(rangeOf("k", "l", { sortOrder, limit: 20 })),
  );
  expect(keys).toEqual([21, 21]);
});

test("one read finds a key's history among many other changes", async () => {
  const harness = await filled();
  harness.delete(keyOf(7));
  for (let n = 0; n < 50; n += 1) harness.put(n === 30 ? keyOf(7) : "other");
  await harness.restart();
  const { store } = harness;
  const { events, next } = await store.history(1, store.revision, { revisionsMax: 5, bytesMax: 1 << 20, key: keyOf(7) as KeyString });
  expect(events.map(({ type, kv }) => `${type} ${kv.modRevision}`)).toEqual(["put 2", "delete 202", "put 233"]);
  expect(next).toBe(store.revision + 1);
});
