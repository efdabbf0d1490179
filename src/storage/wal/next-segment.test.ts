import { expect, test } from "vitest";
import { type DiskEvent, ModelDisk } from "../../../test/support/model-disk.ts";
import { eventually } from "../../../test/support/waiting.ts";
import { appended, confState, entries, TEST_METADATA } from "../../../test/support/wal-model.ts";
import { Wal } from "./index.ts";
import { BLOCK_BYTES } from "./record.ts";

const DIRECTORY = "data/member/wal";
const SEGMENT_BYTES = 2 << 20;

test("the next segment preallocates blocks only while there is disk space, and releases them", async () => {
  const prepared: string[] = [];
  const disk = new ModelDisk({
    onEvent: ({ path, kind, bytes }: DiskEvent) => {
      if (path.endsWith(".tmp") && kind !== "sync") prepared.push(`${kind} ${bytes}`);
    },
  });
  const wal = await Wal.create({ disk, directory: DIRECTORY, segmentBytes: SEGMENT_BYTES, metadata: TEST_METADATA });
  let last = 0;
  const append = (bytes: number): Promise<void> => {
    last += 1;
    return appended(wal, { entries: entries(last, last, 1, bytes) });
  };
  const done = async (...events: string[]): Promise<void> => {
    await eventually(String(events), () => prepared.length >= events.length);
    expect(prepared.splice(0)).toEqual(events);
  };
  await eventually("it is prepared", () => prepared.at(-1) === "truncate 0");
  prepared.length = 0;
  await append(100);
  await done("write 262144");
  disk.faults.freeBytes = 2 * SEGMENT_BYTES - 1;
  for (let i = 0; i < 100; i++) await append(3000);
  await done("truncate 0", "truncate 0");
  disk.faults.freeBytes = undefined;
  for (let i = 0; i < 6; i++) await append(250_000);
  expect(prepared).toEqual([]);
  // The one after it is judged by the room that there is then.
  await append(250_000);
  await eventually("blocks are taken again", async () => {
    await append(1000);
    return prepared.includes("write 262144");
  });
  await wal.close();
  const { contents, wal: again } = await Wal.open({ disk, directory: DIRECTORY, segmentBytes: SEGMENT_BYTES });
  expect(contents.entries).toHaveLength(last);
  await again.close();
});

test.each([
  ["large entries", 1, 6000, false],
  ["large groups of small entries", 200, 200, false],
  ["small groups", 4, 1500, true],
])("%s: the next segment is filled only for small writes", async (_what, count, bytes, isFilled) => {
  let zeroBytes = 0;
  const disk = new ModelDisk({
    onEvent: (event: DiskEvent) => {
      if (event.path.endsWith(".tmp") && event.kind === "write" && event.bytes > BLOCK_BYTES) zeroBytes += event.bytes;
    },
  });
  const options = { disk, directory: DIRECTORY, segmentBytes: 1 << 19 };
  const wal = await Wal.create({ ...options, metadata: TEST_METADATA });
  let last = 0;
  for (; wal.bytesWritten < 3 * options.segmentBytes; last += count) {
    await appended(wal, { entries: entries(last + 1, last + count, 1, bytes) });
  }
  await wal.close();
  if (isFilled) expect(zeroBytes).toBeGreaterThanOrEqual(3 * options.segmentBytes);
  else expect(zeroBytes).toBe(0);
  expect((await Wal.read(options)).entries).toHaveLength(last);
});

test("one that cannot be filled for want of space gives back what it has taken", async () => {
  const disk = new ModelDisk();
  const wal = await Wal.create({ disk, directory: DIRECTORY, segmentBytes: SEGMENT_BYTES, metadata: TEST_METADATA });
  const next = async (): Promise<boolean> => ((await disk.list(DIRECTORY)) ?? []).some((name) => name.endsWith(".tmp"));
  await eventually("it is prepared", next);
  // As if others had taken the space since it was measured.
  disk.freeBytes = async () => Number.MAX_SAFE_INTEGER;
  disk.faults.only = (path) => path.endsWith(".tmp");
  disk.faults.freeBytes = 1000;
  await appended(wal, { entries: entries(1, 1, 1, 100) });
  await eventually("it is gone", async () => !(await next()));
  disk.faults.freeBytes = undefined;
  for (let i = 2; i < 12; i++) await appended(wal, { entries: entries(i, i, 1, 250_000) });
  await wal.close();
  const { contents, wal: again } = await Wal.open({ disk, directory: DIRECTORY, segmentBytes: SEGMENT_BYTES });
  expect(contents.entries).toHaveLength(11);
  await again.close();
});

test("unneeded segments are deleted when disk space is low", async () => {
  const disk = new ModelDisk();
  const wal = await Wal.create({ disk, directory: DIRECTORY, segmentBytes: 1024, metadata: TEST_METADATA });
  for (let i = 1; i <= 20; i++) await appended(wal, { entries: entries(i, i, 1, 200) });
  await appended(wal, { snapshot: { index: 20, term: 1, confState: confState(1) } });
  const segments = async (): Promise<number> => ((await disk.list(DIRECTORY)) ?? []).filter((name) => name.endsWith(".wal")).length;
  expect(await segments()).toBeGreaterThan(5);
  await wal.purge(20, 5);
  expect(await segments()).toBe(5);
  disk.faults.freeBytes = 2047;
  await wal.purge(20, 5);
  expect(await segments()).toBeLessThanOrEqual(2);
  disk.faults.freeBytes = undefined;
  await wal.close();
  const { contents, wal: again } = await Wal.open({ disk, directory: DIRECTORY, segmentBytes: 1024 });
  expect(contents.snapshot.index).toBe(20);
  await again.close();
});

test("the first write to a block fills it, so the kernel need not read it", async () => {
  const ends: number[] = [];
  const disk = new ModelDisk({
    onEvent: ({ path, kind, position = 0, bytes }: DiskEvent) => {
      if (path.endsWith(".wal") && kind === "write") ends.push(position + bytes);
    },
  });
  const segmentBytes = 100_000;
  const wal = await Wal.create({ disk, directory: DIRECTORY, segmentBytes, metadata: TEST_METADATA });
  for (let i = 1; i <= 60; i++) await appended(wal, { entries: entries(i, i, 1, i % 10 === 0 ? 9000 : 500) });
  await wal.close();
  // The first has the segment's head.
  let reached = 4096;
  for (const end of ends) {
    if (end > reached) expect(end).toBe(Math.min(4096 * Math.ceil(end / 4096), segmentBytes));
    reached = Math.max(reached, end);
  }
  expect(reached).toBeGreaterThan(80_000);
});
