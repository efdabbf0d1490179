/** Reports and meters against a model, while writes and compactions interleave with their walks. */
import { expect, test } from "vitest";
import { TxnRequest } from "../../../src/api/index.ts";
import { Slicer } from "../../../src/base/async/slicer.ts";
import type { KeyString } from "../../../src/base/bytes/bytes.ts";
import { endOfPrefix } from "../../../src/base/bytes/range-end.ts";
import { seededRandom } from "../../../src/base/random.ts";
import type { MvccEvent, MvccStore, Usage } from "../../../src/mvcc/index.ts";
import { seeds } from "../../support/amounts.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { deleteOp, MvccHarness, putOp } from "../../support/mvcc-harness.ts";
import { UsageModel } from "../../support/usage-model.ts";

const PREFIXES = ["", "a", "a/", "a/b/", "a/b/1", "b:", "c", "\xff"] as KeyString[];
const STEMS = ["a/", "a/b/", "a/c/d/", "ab", "b:", "c", "\xff\xff"];
const bytesOf = ({ currentBytes, historyBytes }: Omit<Usage, "key" | "keys">): number => currentBytes + historyBytes;

function usageOf(store: MvccStore, prefix: string, limit = 1000): ReturnType<MvccStore["usage"]> {
  const key = prefix as KeyString;
  return store.usage({ prefix: key, ranges: [[key, endOfPrefix(key)]], limit }, store.slicer({}));
}

async function settle(store: MvccStore): Promise<void> {
  while (!store.meters.isSettled) await store.meters.settleNext(store.slicer({}));
}

async function compareWithModel(seed: number, Harness = MvccHarness): Promise<void> {
  const random = seededRandom(seed);
  const pick = <T>(items: readonly T[]): T => items[random.below(items.length)] as T;
  const anyKey = (): string => pick(STEMS) + random.below(pick([3, 300]));
  const anyValue = (): string => "v".repeat(random.below(pick([5, 300])));
  const harness = await Harness.open({ leases: [7n] });
  const model = new UsageModel();
  const record = ({ events }: { events: Iterable<MvccEvent> }): void => {
    for (const { kv } of events) model.add(kv);
  };
  // A deletion without an end may follow a put of its key, so one revision can have both.
  const anyTxn = (): Partial<TxnRequest> => ({
    success: [...new Set([anyKey(), anyKey()])]
      .map((key) => putOp(key, anyValue(), { lease: pick([0n, 7n]) }))
      .concat(random.below(8) === 0 ? deleteOp(anyKey(), "\0") : []),
  });
  const steps: (() => unknown)[] = [
    () => record(harness.put(anyKey(), anyValue())),
    () => record(harness.store.txn(TxnRequest.create(anyTxn()), harness.leases, harness.batch)),
    () => record(harness.delete(anyKey())),
    () => record(harness.delete(`${pick(STEMS)}1`, `${pick(STEMS)}2`)),
    () => record(harness.store.deleteKeys([anyKey() as KeyString], harness.batch)),
    async () => {
      await harness.flush();
      const options = { isAnswered: true };
      const prepared = await (random.below(2) === 0
        ? harness.store.prepareTxn(TxnRequest.create(anyTxn()), harness.leases, options)
        : harness.store.prepareDeleteKeys(model.keys.filter(() => random.below(9) === 0) as KeyString[], options));
      record(prepared.commit());
      await harness.backend.write(prepared.batch);
      harness.store.written(prepared.batch);
    },
    () => {
      const revision = harness.store.revision - random.below(pick([2, 3000]));
      if (revision <= Math.max(0, harness.store.compactRevision)) return;
      harness.compact(revision);
      model.compact(revision);
    },
    async () => {
      await harness.flush();
      if (!harness.store.isRemovalHeldUp) await harness.compactSlice(pick([3, 3000]));
    },
  ];

  for (let round = 0; round < 6; round += 1) {
    // More rows of one key than a step of a walk takes.
    for (let n = pick([50, 2500]), hot = anyKey(); n > 0; n -= 1) record(harness.put(random.below(9) === 0 ? anyKey() : hot, anyValue()));
    if (random.below(3) === 0) await harness.restart();
    const { store } = harness;
    for (const meter of store.meters.all.filter(() => random.below(4) === 0)) store.meters.remove(meter);
    for (const one of PREFIXES)
      if (random.below(4) > 0 && !store.meters.all.some(({ prefix }) => prefix === one)) store.meters.add(one, random.below(3) === 0);
    const prefix = pick(PREFIXES);
    const expected = model.ofPrefix(prefix);
    const walks = Promise.all([usageOf(store, prefix), settle(store)]);
    for (let step = 0; step < 60; step += 1) {
      await pick(steps)();
      if (random.below(10) === 0) await new Promise(setImmediate);
    }
    expect((await walks)[0].total).toMatchObject(expected);
    await settle(store);
    for (const { prefix, keys, currentBytes, bytes } of store.meters.all) {
      const separate = store.meters.all.filter((one) => one.isSeparate && one.prefix.length > prefix.length);
      const counts = (key: string): boolean => key.startsWith(prefix) && !separate.some((one) => key.startsWith(one.prefix));
      expect({ keys, currentBytes, historyBytes: bytes - currentBytes }, prefix).toEqual(model.of(counts));
    }

    const { total, folders, loose, keys } = await usageOf(store, prefix);
    for (const { key, ...usage } of folders) expect(usage, key).toEqual(model.ofPrefix(key));
    for (const { key, ...usage } of keys.slice(0, 5)) expect(usage, key).toEqual(model.of((one) => one === key));
    expect([...folders, loose].reduce((sum, usage) => sum + bytesOf(usage), 0)).toBe(bytesOf(total));
    expect((await usageOf(store, prefix, 2)).keys).toEqual(keys.slice(0, 2));
  }
  // The usage leaves out the deletions that a compaction at their revision keeps.
  harness.put("last", "");
  harness.compact(harness.store.revision);
  await settle(harness.store);
  await harness.flush();
  await harness.finishCompaction(3000);
  expect([bytesOf((await usageOf(harness.store, "")).total), harness.store.readerCount]).toEqual([harness.store.bytesInUse, 0]);
}

test.for(seeds(60))("usage equals the model's: seed %i", { timeout: 60_000 }, (seed) => compareWithModel(seed));

test.for(["meter-ignores-long-deletions", "meter-pins-nothing"])("the model finds %s", { timeout: 120_000 }, async (mutant) => {
  const faulty = await importFaulty<{ MvccHarness: typeof MvccHarness }>([mutant], "test/support/mvcc-harness.ts");
  const search = async (): Promise<void> => {
    for (let seed = 1; seed <= 20; seed += 1) await compareWithModel(seed, faulty.MvccHarness);
  };
  await expect(search()).rejects.toThrow("to deeply equal");
});

test("a meter subtracts the history of compactions that were merged during its walk", async () => {
  const harness = await MvccHarness.open();
  const { store } = harness;
  const rewrite = (): void => {
    for (let n = 0; n < 6000; n += 1) harness.put(`a/${n % 3000}`, "x");
  };
  const meter = store.meters.add("a/" as KeyString);
  await settle(store);
  rewrite();
  harness.compact(store.revision);
  const gate = Promise.withResolvers<void>();
  let nowMs = 0;
  const walk = store.meters.settleNext(new Slicer({ nowMs: () => (nowMs += 1000), yieldNow: () => gate.promise }));
  rewrite();
  for (let behind = 20; behind >= 0; behind -= 1) harness.compact(store.revision - behind);
  await harness.flush();
  const removal = harness.compactSlice(100_000);
  gate.resolve();
  await walk;
  // The removal gets the time to run too early.
  for (let turn = 0; turn < 200; turn += 1) await new Promise(setImmediate);
  await settle(store);
  await removal;
  await harness.finishCompaction(100_000);
  expect(meter.bytes).toBe(bytesOf((await usageOf(store, "a/")).total));
});

test("ranks folders of both separators by size, and names the deepest folder with the same keys", async () => {
  const harness = await MvccHarness.open();
  for (let n = 0; n < 150; n += 1) harness.put(`tenant-${n}/name`, "x");
  for (let n = 0; n < 3; n += 1) harness.put(`session:${n}`, "x".repeat(2000));
  for (let n = 0; n < 9; n += 1) harness.put("/registry/pods/a", "x".repeat(1000));
  harness.put("/registry/nodes/a");
  harness.put("plain", "x".repeat(500));
  const { folders, folderCount, loose, keys } = await usageOf(harness.store, "", 2);
  expect([folders.map(({ key }) => key), folderCount, loose.keys]).toEqual([["/registry/", "session:"], 152, 1]);
  expect(keys.map(({ key }) => key)).toEqual(["/registry/pods/a", "session:0"]);
});
