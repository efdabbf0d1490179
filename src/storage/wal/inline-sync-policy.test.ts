import { expect, onTestFinished, test } from "vitest";
import { ManualClock, settle } from "../../../test/support/manual-clock.ts";
import { ModelDisk } from "../../../test/support/model-disk.ts";
import { appended, entry, TEST_METADATA } from "../../../test/support/wal-model.ts";
import { Wal } from "./index.ts";

/** A log on a disk whose syncs take as long as the test says. */
async function walWithTimedSyncs(inlineSyncMs: number) {
  const clock = new ManualClock();
  const disk = new ModelDisk();
  const syncs = { ms: 0.1, inline: 0, failure: undefined as Error | undefined };
  const open = disk.open.bind(disk);
  disk.open = async (path, options) => {
    const file = await open(path, options);
    const sync = (): Promise<void> => {
      clock.nowMs += syncs.ms;
      return file.sync();
    };
    const syncNow = (): void => {
      if (syncs.failure !== undefined) throw syncs.failure;
      clock.nowMs += syncs.ms;
      syncs.inline += 1;
      file.syncNow();
    };
    return { ...file, sync, syncNow };
  };
  const wal = await Wal.create({ disk, directory: "wal", segmentBytes: 1 << 20, clock, inlineSyncMs, metadata: TEST_METADATA });
  onTestFinished(() => wal.close());
  let index = 0;
  /** Appends one after the other, and tells how many were synced inline. */
  const append = async (count: number, bytes = 10): Promise<number> => {
    syncs.inline = 0;
    for (let n = 0; n < count; n += 1) {
      index += 1;
      await appended(wal, { entries: [{ ...entry(index, 1), data: new Uint8Array(bytes) }] });
      await settle();
    }
    return syncs.inline;
  };
  return { syncs, append };
}

test("small groups are fsynced inline once the disk has shown that it is quick", async () => {
  const { append } = await walWithTimedSyncs(1);
  expect(await append(10)).toBe(0);
  await append(20);
  expect(await append(10)).toBe(10);
  expect(await append(1, 100_000)).toBe(0);
});

test.each([
  ["nobody asked for it", 0, 0],
  ["the disk is slow", 1, 1.5],
])("no fsync runs inline where %s", async (_, limitMs, syncMs) => {
  const { syncs, append } = await walWithTimedSyncs(limitMs);
  syncs.ms = syncMs;
  expect(await append(100)).toBe(0);
});

test("a stalling disk blocks the thread once, and inline fsyncs resume after enough fast ones", async () => {
  const { syncs, append } = await walWithTimedSyncs(1);
  await append(300);
  syncs.ms = 50;
  expect(await append(3)).toBe(1);
  syncs.ms = 0.1;
  expect(await append(100)).toBe(0);
  expect(await append(100)).toBeGreaterThan(0);
});

test("a long time of slow fsyncs is soon forgotten", async () => {
  const { syncs, append } = await walWithTimedSyncs(1);
  syncs.ms = 5;
  await append(300);
  syncs.ms = 0.1;
  expect(await append(30)).toBeGreaterThan(0);
});

test("if only some fsyncs are fast, blocking is limited to the budget that they earned", async () => {
  const { syncs, append } = await walWithTimedSyncs(1);
  let waitedMs = 0;
  for (let n = 0; n < 400; n += 1) {
    syncs.ms = n % 2 === 0 ? 0.1 : 4;
    waitedMs += syncs.ms * (await append(1));
  }
  expect(waitedMs).toBeGreaterThan(100);
  expect(waitedMs).toBeLessThanOrEqual(400);
});

test("BW19: an inline fsync that fails is not acknowledged, and not tried again", async () => {
  const { syncs, append } = await walWithTimedSyncs(1);
  await append(30);
  syncs.failure = new Error("EIO");
  await expect(append(1)).rejects.toMatchObject({ cause: syncs.failure });
  syncs.failure = undefined;
  await expect(append(1)).rejects.toThrow();
});
