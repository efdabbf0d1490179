import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { eventually } from "../../../test/support/waiting.ts";
import type { Disk, DiskFile } from "../../base/disk.ts";
import type { LogIndex, MemberId } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import { systemDisk } from "../../base/system/disk.ts";
import { EMPTY_CONF, type Entry } from "../../raft/index.ts";
import { ServerStorage } from "../consensus/raft-storage.ts";
import { HELD_MEMORY_BYTES_MAX, LogRetention, STALL_MS } from "./log-retention.ts";

const RECEIVER = 2n as MemberId;

/** A leader with a real directory. `receiver.match` is undefined if it is no follower of it. */
function leader() {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-retention-"));
  const real = systemDisk();
  const files: DiskFile[] = [];
  const space = { freeBytes: 1e12 };
  const disk: Disk = {
    ...real,
    freeBytes: async () => space.freeBytes,
    open: async (path, options) => {
      files.push(Object.assign(await real.open(path, options), { readNow: () => expect.unreachable("a blocking read") }));
      return files.at(-1) as DiskFile;
    },
  };
  const clock = new ManualClock();
  const storage = new ServerStorage();
  const receiver: { match: LogIndex | undefined } = { match: 0 };
  const retention = new LogRetention({
    storage,
    clock,
    logger: silentLogger,
    disk,
    directory,
    progress: () =>
      receiver.match === undefined
        ? []
        : [{ id: RECEIVER, match: receiver.match, next: receiver.match + 1, state: "probe", learner: true, recentActive: true }],
    preparedIndex: () => Number.POSITIVE_INFINITY,
  });
  onTestFinished(async () => {
    await retention.close();
    rmSync(directory, { recursive: true });
  });
  const written: Entry[] = [];
  /** Appends entries, and compacts as a checkpoint does that keeps the last five. */
  const checkpoint = async (count: number, data?: Uint8Array): Promise<void> => {
    for (let i = 0; i < count; i++) {
      const index = written.length + 1;
      const type = index % 13 === 0 ? "conf-change" : "normal";
      written.push({ type, index, term: 1 + Math.floor(index / 70), data: data ?? new Uint8Array((index * 37) % 200).fill(index) });
      storage.append(written.slice(-1));
    }
    await retention.compact(written.length - 5);
  };
  return { directory, files, space, clock, storage, receiver, retention, written, checkpoint };
}

/** Reads entries as Raft does, which tries again when the storage reports a load. */
async function loaded(storage: ServerStorage, from: LogIndex, to: LogIndex, bytesMax: number): Promise<readonly Entry[]> {
  const entries = storage.entries(from, to, bytesMax);
  if (entries.length > 0) return entries;
  await new Promise<void>((resolve) => {
    storage.onLoaded = resolve;
  });
  return storage.entries(from, to, bytesMax);
}

test("the entries after a snapshot outlast a long transfer, installation and catch-up, outside memory", async () => {
  const { directory, files, clock, storage, receiver, retention, written, checkpoint } = leader();
  await checkpoint(20);
  const end = retention.hold(RECEIVER, 20);
  for (let round = 0; round < 6; round++) {
    if (round === 3) end("received");
    clock.advance(round < 3 ? 2 * STALL_MS : STALL_MS / 4);
    await checkpoint(50);
    expect(storage.firstIndex()).toBe(21);
    expect(storage.payloadBytesUpTo(written.length - 5)).toBe(0);
  }
  expect(readdirSync(directory)).toEqual([]);
  expect(storage.term(19)).toBeUndefined();
  // The receiver gains on the leader, slowly.
  for (receiver.match = 20; receiver.match < written.length;) {
    const from: LogIndex = receiver.match + 1;
    expect(storage.term(from - 1)).toBe(written[from - 2]?.term);
    const entries = await loaded(storage, from, written.length + 1, 1500);
    expect(entries).toEqual(written.slice(from - 1, from - 1 + entries.length));
    expect(entries.reduce((sum, { data }) => sum + data.length, 0)).toBeLessThanOrEqual(1500);
    receiver.match += entries.length;
    clock.advance(STALL_MS / 4);
    await checkpoint(receiver.match < 200 ? 3 : 0);
  }
  expect(storage.firstIndex()).toBe(written.length - 4);
  for (const file of files) await expect(file.sizeBytes()).rejects.toThrow("closed");
});

test.each(["failed", "stalled", "no follower"])("a hold ends without another checkpoint: %s", async (reason) => {
  const { clock, storage, receiver, retention, checkpoint } = leader();
  await checkpoint(20);
  const end = retention.hold(RECEIVER, 20);
  retention.hold(RECEIVER, 20)("failed");
  await checkpoint(50);
  expect(storage.firstIndex()).toBe(21);
  end(reason === "failed" ? "failed" : "received");
  if (reason === "no follower") receiver.match = undefined;
  clock.advance(reason === "stalled" ? STALL_MS + 1 : 10_000);
  await eventually("the entries are dropped", () => storage.firstIndex() === 66);
  expect(storage.spilledBytes).toBeUndefined();
});

test.each(["is nearly full", "fails"])("if the disk %s, entries are held in memory up to a limit", async (problem) => {
  const { files, space, storage, retention, checkpoint } = leader();
  await checkpoint(20);
  retention.hold(RECEIVER, 20);
  await checkpoint(10);
  if (problem === "fails") (files[0] as DiskFile).write = () => Promise.reject(new Error("EIO"));
  else space.freeBytes = 1e6;
  const data = new Uint8Array(HELD_MEMORY_BYTES_MAX / 256);
  await checkpoint(250, data);
  expect(storage.firstIndex()).toBe(21);
  expect(await loaded(storage, 21, 22, 1)).toHaveLength(1);
  await checkpoint(20, data);
  expect(storage.firstIndex()).toBe(296);
});

test("a damaged entry in the file is not replicated", async () => {
  const { files, storage, retention, checkpoint } = leader();
  await checkpoint(20);
  retention.hold(RECEIVER, 20);
  await checkpoint(20);
  await files[0]?.write(200, Uint8Array.of(0xff));
  await expect(loaded(storage, 21, 30, 1e6)).rejects.toThrow("is damaged");
});

test("a snapshot that replaces the log while entries are being moved leaves none of them", async () => {
  const { files, storage, retention, checkpoint } = leader();
  await checkpoint(20);
  retention.hold(RECEIVER, 20);
  await checkpoint(20);
  const file = files[0] as DiskFile;
  file.write = async () => storage.applySnapshot({ index: 100, term: 9, confState: EMPTY_CONF });
  await checkpoint(20);
  expect([storage.firstIndex(), storage.term(30), storage.spilledBytes]).toEqual([101, undefined, undefined]);
});

test("large entries are kept up to a byte limit for a lagging follower, and otherwise only a tail", async () => {
  const { storage, receiver, retention } = leader();
  const data = new Uint8Array(2 ** 20);
  for (let index = 1; index <= 1100; index++) storage.append([{ type: "normal", index, term: 1, data }]);
  const keptAfter = async (match: number | undefined, storeBytes: number): Promise<number> => {
    receiver.match = match;
    await retention.trim(1000, storeBytes);
    return storage.payloadBytesUpTo(1000) / data.length;
  };
  expect(await keptAfter(0, 0)).toBe(HELD_MEMORY_BYTES_MAX / data.length);
  expect(await keptAfter(900, 0)).toBe(100);
  expect(await keptAfter(1100, 2 ** 30)).toBe(16);
  expect(await keptAfter(undefined, 0)).toBe(2);
});
