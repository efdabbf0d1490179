/** A thin slice of `npm run sweep`, and proof that it would notice. */
import { describe, expect, test, vi } from "vitest";
import * as api from "../../../src/api/index.ts";
import { utf8Bytes } from "../../../src/base/bytes/bytes.ts";
import { MemoryNetwork } from "../../../src/net/peer/index.ts";
import { amount, IS_FULL, STRIDE, someOf } from "../../support/amounts.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { type SweepOptions, sweepCrashPoints } from "./crash-points.ts";
import { sweepDamage } from "./damage.ts";
import { Loop } from "./loop.ts";
import { bootMember, DATA, Image } from "./machine.ts";

// Much computing, which takes its time on a busy machine.
vi.setConfig({ testTimeout: 120_000 });

const thin: SweepOptions = { operations: 60, members: 1, powerLosses: 1, every: 7, againEvery: 10 };

/** The sweep finds something wrong with members that have this fault. */
async function expectNoticed(mutant: string, workload: Partial<SweepOptions> = {}): Promise<void> {
  const mutated = await importFaulty<typeof import("./crash-points.ts")>([mutant], "test/chaos/sweep/crash-points.ts");
  const report = await mutated.sweepCrashPoints({ ...thin, powerLosses: 2, ...workload, stopAtFirst: true });
  expect(report.violations.length).toBeGreaterThan(0);
}

describe("a crash and a power loss at points of a workload", () => {
  test("K5, K6, BW1, BW2, BW10, BS10: one member boots with everything that was acknowledged, and continues", async () => {
    const report = await sweepCrashPoints(thin);
    expect(report.violations).toEqual([]);
    expect(report.checked).toBeGreaterThan(50);
    for (const kind of ["write", "sync", "rename", "create", "truncate", "sync-directory", "remove", "batch", "checkpoint"]) {
      expect(report.kinds[kind], kind).toBeGreaterThan(0);
    }
  });

  test("one member boots with everything that was acknowledged, before and during the conversion of its store", async () => {
    const report = await sweepCrashPoints({ ...thin, converts: true, every: IS_FULL ? 3 : 17 });
    expect(report.violations).toEqual([]);
    expect(report.checked).toBeGreaterThan(25);
  });

  test("K5, K11, BW11, BS4, BS5: three members recover from a simultaneous crash, even during a snapshot install", async () => {
    // The follower misses a third of the operations, which must span a checkpoint.
    const report = await sweepCrashPoints({ ...thin, operations: 90, members: 3, every: IS_FULL ? 97 : 211 });
    expect(report.violations).toEqual([]);
    expect(report.checked).toBeGreaterThan(10);
    expect(report.snapshotsInstalled).toBeGreaterThan(0);
  });

  test.each(someOf(["wal-skip-entry-sync", "wal-drop-directory-sync"]))("a log with %s does not pass", (mutant) => expectNoticed(mutant));

  test("an index that was saved before a compaction does not pass", () =>
    // In the thin workload no saved index outlives a compaction.
    expectNoticed("saved-index-survives-compaction", { operations: 200, seed: 6, every: 5, powerLosses: 1 }));
});

test("BW16, BW20, BW21, BS7: damage to the log, store, snapshot or backup is rejected or harmless", async () => {
  const report = await sweepDamage({ operations: 30, checkpoints: true, every: IS_FULL ? 61 : 97, oneOf: STRIDE, bootEvery: 10 });
  expect(report.violations).toEqual([]);
  expect(report.kinds.length).toBeGreaterThan(15);
  expect(report.kinds.find(({ what }) => what.endsWith("saved-index"))?.whole).toBeGreaterThan(0);
  for (const kind of ["a bit flipped in a state snapshot", "a bit flipped in a backup", "a bit flipped in a row of the store (m)"]) {
    const count = report.kinds.find(({ what }) => what === kind);
    expect(count?.refused, kind).toBe(count?.images);
  }
});

test("BW20: without a store, too, a damaged log is rejected, and what it held before the damage is salvaged", async () => {
  const report = await sweepDamage({
    operations: 30,
    checkpoints: false,
    withoutStore: true,
    every: IS_FULL ? 97 : 211,
    oneOf: STRIDE,
    bootEvery: 10,
  });
  expect(report.violations).toEqual([]);
  expect(report.kinds.reduce((sum, { refused }) => sum + refused, 0)).toBeGreaterThan(amount(100));
});

test("a store without checksums would let damage pass", async () => {
  const mutated = await importFaulty<typeof import("./damage.ts")>(
    ["skip-row-checksum", "skip-block-checksum"],
    "test/chaos/sweep/damage.ts",
  );
  const report = await mutated.sweepDamage({
    operations: 40,
    checkpoints: true,
    every: 1,
    bootEvery: 1,
    onlyStore: true,
    stopAtFirst: true,
  });
  expect(report.violations).toHaveLength(1);
});

test("a member whose store predates a member addition waits for its log without busy polling", async () => {
  const image = new Image();
  const first = new Loop();
  const boot = (loop: Loop, on: Image) => {
    const network = new MemoryNetwork({ clock: loop.clock, defer: loop.defer });
    return loop.finish(bootMember({ loop, network, image: on, name: "a", names: ["a"], snapshotCount: 10_000 }));
  };
  const { services, ready } = await boot(first, image);
  await first.finish(ready);
  const key = utf8Bytes("k");
  const put = api.PutRequest.create({ key, value: key });
  await first.finish(services.kv.put(put, {}));
  await first.finish(first.after(100));
  const behind = image.clone();
  const compare = [api.Compare.create({ key, target: api.CompareTarget.VALUE, value: key })];
  // All in one piece of the log, which it commits alone. The puts are as many as are applied in one
  // go.
  const work: Promise<unknown>[] = [services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: ["http://b.test:2380"] }), {})];
  await new Promise((resolve) => setImmediate(resolve));
  const other = api.PutRequest.create({ key: utf8Bytes("other"), value: key });
  for (let i = 0; i < 256; i++) work.push(services.kv.put(other, {}));
  work.push(services.kv.txn(api.TxnRequest.create({ compare, success: [api.RequestOp.create({ requestPut: put })] }), {}));
  await first.finish(Promise.all(work));

  const left = new Image(image.disk.clone(), behind.stores);
  left.crash("kill", { below: () => 0, chance: () => false, bits64: () => 0n });
  const isSegment = (path: string): boolean => path.endsWith(".seg");
  for (const path of left.disk.filesBelow(DATA).filter(isSegment)) await left.disk.remove(path);
  for (const path of behind.disk.filesBelow(DATA).filter(isSegment)) {
    await (await left.disk.open(path, { create: true })).write(0, behind.disk.peek(path));
  }
  const loop = new Loop();
  // The comparison has to read what it compares with, and the disk is slow.
  let reads = 0;
  const open = left.stores.open.bind(left.stores);
  left.stores.open = async (...words) => {
    const backend = await open(...words);
    const getMany = backend.getMany.bind(backend);
    backend.getMany = async (keys) => {
      reads += 1;
      await loop.after(50);
      return getMany(keys);
    };
    return backend;
  };
  const server = await boot(loop, left);
  let steps = 0;
  const between = async (): Promise<void> => {
    steps += 1;
  };
  await loop.run(() => server.appliedIndex === server.commitIndex, { between });
  expect(reads).toBe(1);
  expect(steps).toBeLessThan(100);
});

test("K12: an entry from before a restart never completes a new request, even if the clock repeats", async () => {
  const put = (value: string): api.PutRequest => api.PutRequest.create({ key: utf8Bytes("k"), value: utf8Bytes(value) });
  const image = new Image();
  const boot = async (on: Image) => {
    const loop = new Loop();
    const network = new MemoryNetwork({ clock: loop.clock, defer: loop.defer });
    return { loop, server: await loop.finish(bootMember({ loop, network, image: on, name: "a", names: ["a"] })) };
  };
  const first = await boot(image);
  await first.loop.finish(first.server.ready);
  const revisions: (number | undefined)[] = [];
  for (let i = 0; i < 20; i++) revisions.push((await first.loop.finish(first.server.services.kv.put(put(`${i}`), {}))).header?.revision);
  expect(revisions[19]).toBe(21);
  const left = image.clone();
  // The store is behind, so that the whole log is applied again while the first request waits.
  await left.disk.removeTree("/data/member/snap");
  left.crash("kill", { below: () => 0, chance: () => false, bits64: () => 0n });
  const second = await boot(left);
  const answers = await second.loop.finish(
    Promise.all(Array.from({ length: 5 }, (_, i) => second.server.services.kv.put(put(`new ${i}`), {}))),
  );
  expect(answers.map(({ header }) => header?.revision)).toEqual([22, 23, 24, 25, 26]);
});
