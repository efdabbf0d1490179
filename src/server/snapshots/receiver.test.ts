import { describe, expect, test } from "vitest";
import { amount } from "../../../test/support/amounts.ts";
import { copiedRows, estimatedSourceOf, memoryReceiver, sourceOf } from "../../../test/support/copied-rows.ts";
import { ModelDisk } from "../../../test/support/model-disk.ts";
import { compareBytes } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { ClusterId, MemberId } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import { seededRandom } from "../../base/random.ts";
import { systemClock } from "../../base/system/clock.ts";
import type { SnapshotSource } from "../../net/peer/transport.ts";
import type { SnapshotMetadata } from "../../raft/index.ts";
import {
  type Backend,
  type BackendRow,
  createBatch,
  isLinkKey,
  linkKey,
  MemoryBackend,
  MemoryStorage,
  RowSpace,
} from "../../storage/backend/index.ts";
import type { SnapshotHeader } from "./format.ts";
import { IncomingStore, type IncomingStoreOptions } from "./incoming-store.ts";
import { StateReceiver } from "./receiver.ts";
import { StateSource } from "./state-source.ts";

const header: SnapshotHeader = {
  clusterId: 5n as ClusterId,
  index: 100,
  term: 3,
  confState: { voters: [1n as MemberId, 2n as MemberId], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
};
const metadata: SnapshotMetadata = { index: header.index, term: header.term, confState: header.confState };

let turns = 0;
const defer = (fn: () => void): void => {
  turns++;
  setImmediate(fn);
};

/** Rows of every space, large and small, in no particular order. */
async function filled(seed: number, rows = 3000): Promise<Backend> {
  const backend = new MemoryBackend();
  const random = seededRandom(seed);
  const spaces = Object.values(RowSpace);
  const batch = createBatch();
  for (let i = 0; i < rows; i++) {
    const key = new Uint8Array(2 + random.below(30));
    for (let at = 0; at < key.byteLength; at++) key[at] = random.below(256);
    key[0] = spaces[random.below(spaces.length)] as number;
    batch.put(
      i % 20 === 0 ? linkKey(random.below(1000), i) : key,
      new Uint8Array(random.chance({ of: 1, outOf: 100 }) ? 100_000 : random.below(200)).fill(i),
    );
  }
  await backend.write(batch);
  return backend;
}

async function rowsOf(backend: Backend): Promise<BackendRow[]> {
  const rows: BackendRow[] = [];
  const iterator = backend.iterate({ gte: new Uint8Array(0) });
  for (let slice = await iterator.next(1000); slice.length > 0; slice = await iterator.next(1000)) rows.push(...slice);
  await iterator.close();
  return rows;
}

const hex = (rows: readonly BackendRow[]): string[] =>
  rows.map(([key, value]) => `${Buffer.from(key).toString("hex")}=${Buffer.from(value).toString("base64")}`);

async function* stream(
  source: SnapshotSource,
  from: number,
  options: { until?: number; pieceBytes?: number; alter?: number } = {},
): AsyncGenerator<Uint8Array> {
  const { until = Number.POSITIVE_INFINITY, pieceBytes = 10_000, alter } = options;
  let at = from;
  for await (const chunk of source.read(from)) {
    for (let i = 0; i < chunk.byteLength; i += pieceBytes) {
      const piece = Uint8Array.from(chunk.subarray(i, i + pieceBytes));
      if (at + piece.byteLength > until) {
        yield piece.subarray(0, until - at);
        throw new Error("broken off");
      }
      if (alter !== undefined && alter >= at && alter < at + piece.byteLength) piece[alter - at] = (piece[alter - at] as number) ^ 4;
      at += piece.byteLength;
      yield piece;
    }
  }
}

async function wholeOf(source: SnapshotSource, from: number): Promise<Buffer> {
  const pieces: Uint8Array[] = [];
  for await (const piece of source.read(from)) pieces.push(piece);
  return Buffer.concat(pieces);
}

/** Where a store on a disk is made: one file in a directory of its own. */
function placeOn(disk: ModelDisk): IncomingStoreOptions {
  return {
    disk,
    directory: "snap",
    openBackend: async (path) => {
      await disk.makeDirectory(path);
      const file = await disk.open(`${path}/rows`, { create: true });
      await file.write(0, new Uint8Array(1));
      await file.close();
      return new MemoryBackend();
    },
  };
}

function newReceiver(place: IncomingStoreOptions): StateReceiver {
  return new StateReceiver({
    clusterId: header.clusterId,
    clock: systemClock(),
    logger: silentLogger,
    defer,
    openStore: (index, sizeBytes) => IncomingStore.open(place, index, sizeBytes),
  });
}

test("a snapshot copies all rows except batch links into a new store, in slices", async () => {
  const backend = await filled(1);
  const expected = hex((await rowsOf(backend)).filter(([key]) => !isLinkKey(key)));
  turns = 0;
  const source = await sourceOf(backend, header, { defer });
  expect(turns).toBeGreaterThan(10);
  const disk = new ModelDisk();
  const receiver = newReceiver(placeOn(disk));
  expect(receiver.bytesHeld(source.info)).toBe(0);
  const received = await receiver.receive(source.info, stream(source, 0), metadata);
  expect(hex(await rowsOf(received.store.backend))).toEqual(expected);
  expect(disk.filesBelow("snap")).toEqual(["snap/db.incoming-0000000000000064/rows"]);
  await received.discard();
  await received.discard();
  await source.close();
  expect(disk.filesBelow("snap")).toEqual([]);
});

test("an empty snapshot is valid", async () => {
  const source = await sourceOf(new MemoryBackend(), header);
  const received = await memoryReceiver(header.clusterId).receive(source.info, stream(source, 0), metadata);
  expect(await rowsOf(received.store.backend)).toEqual([]);
});

test("any part can be read again, from any place", async () => {
  const source = await sourceOf(await filled(14, 6000), header);
  const whole = await wholeOf(source, 0);
  expect(whole.byteLength).toBe(source.info.sizeBytes);
  const random = seededRandom(14);
  for (const at of [
    0,
    1,
    whole.byteLength - 1,
    whole.byteLength,
    ...Array.from({ length: amount(50) }, () => random.below(whole.byteLength)),
  ]) {
    expect(compareBytes(await wholeOf(source, at), whole.subarray(at))).toBe(0);
  }
});

test("a large snapshot can be read from any offset although not every block is indexed", async () => {
  const backend = new MemoryBackend();
  // Each row fills a block.
  const value = new Uint8Array(70_000);
  for (let i = 0; i < 5000; i += 1000) {
    const batch = createBatch();
    for (let j = i; j < i + 1000; j++) batch.put(Uint8Array.of(RowSpace.revision, j >> 8, j & 255), value);
    await backend.write(batch);
  }
  const source = await sourceOf(backend, header);
  const random = seededRandom(15);
  for (let round = 0; round < amount(5); round++) {
    const at = random.below(source.info.sizeBytes);
    let bytes = 0;
    for await (const piece of source.read(at)) bytes += piece.byteLength;
    expect(at + bytes).toBe(source.info.sizeBytes);
  }
});

test("an abort stops the verification of a snapshot", async () => {
  const given = new AbortController();
  const source = estimatedSourceOf(await filled(12), header, {
    defer: (fn) => {
      given.abort(new Error("no longer wanted"));
      setImmediate(fn);
    },
  });
  await expect(source.verify(given.signal)).rejects.toThrow("no longer wanted");
  await source.close();
});

test("a state with an estimated size is read once, also if its transfer is interrupted again and again", async () => {
  const backend = await filled(16);
  const expected = (await rowsOf(backend)).filter(([key]) => !isLinkKey(key));
  const { sizeBytes } = (await sourceOf(backend, header)).info;
  const rows = copiedRows(backend);
  let rowsRead = 0;
  const slices: typeof rows.slices = async function* (options) {
    for await (const slice of rows.slices(options)) {
      rowsRead += slice.length;
      yield slice;
    }
  };
  const source = new StateSource({ ...rows, slices }, header, { clock: systemClock(), defer, estimatedBytes: 1000 });
  const receiver = memoryReceiver(header.clusterId);
  let held = 0;
  for (const until of [3, Math.floor(sizeBytes / 2), sizeBytes - 100_000, sizeBytes - 1]) {
    await expect(receiver.receive(source.info, stream(source, held, { until }), metadata)).rejects.toThrow("broken off");
    held = receiver.bytesHeld(source.info);
    expect(held).toBe(until);
  }
  const received = await receiver.receive(source.info, stream(source, held), metadata);
  expect(received.sizeBytes).toBe(sizeBytes);
  expect(hex(await rowsOf(received.store.backend))).toEqual(hex(expected));
  expect(rowsRead).toBeLessThan(1.5 * expected.length);
  await source.close();
});

test("a state with an estimated size is rejected if it ends early, is altered, or continues another one", async () => {
  const source = estimatedSourceOf(await filled(17, 400), header);
  const whole = await wholeOf(source, 0);
  const receiver = memoryReceiver(header.clusterId);
  const rejected = (bytes: AsyncIterable<Uint8Array>): Promise<void> =>
    expect(receiver.receive(source.info, bytes, metadata)).rejects.toMatchObject({ reason: "snapshot-corrupt" });
  async function* only(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
    yield bytes;
  }
  // All rows, without the trailer.
  await rejected(only(whole.subarray(0, whole.length - 57)));
  await rejected(stream(source, 0, { alter: whole.length >> 1 }));
  // The same blocks but for the last row's value: only the digest can tell.
  const backend = await filled(17, 400);
  const batch = createBatch();
  const [key, value] = (await rowsOf(backend)).findLast(([one, bytes]) => !isLinkKey(one) && bytes.length > 0) as BackendRow;
  batch.put(
    key,
    value.map((byte) => byte ^ 1),
  );
  await backend.write(batch);
  const other = estimatedSourceOf(backend, header);
  const until = whole.length - 57;
  await expect(receiver.receive(source.info, stream(source, 0, { until }), metadata)).rejects.toThrow("broken off");
  await rejected(stream(other, until));
  await Promise.all([source.close(), other.close()]);
});

test("BS7: a stream broken at any place is continued from there", async () => {
  const backend = await filled(4, 400);
  const expected = hex((await rowsOf(backend)).filter(([key]) => !isLinkKey(key)));
  const source = await sourceOf(backend, header);
  const random = seededRandom(4);
  for (let round = 0; round < amount(40); round++) {
    const disk = new ModelDisk();
    const receiver = newReceiver(placeOn(disk));
    const until = random.below(source.info.sizeBytes);
    await expect(
      receiver.receive(source.info, stream(source, 0, { until, pieceBytes: 1 + random.below(50_000) }), metadata),
    ).rejects.toThrow("broken off");
    expect(receiver.bytesHeld(source.info)).toBe(until);
    expect(receiver.bytesHeld({ ...source.info, sizeBytes: 1 })).toBe(0);
    const received = await receiver.receive(source.info, stream(source, until), metadata);
    expect(hex(await rowsOf(received.store.backend))).toEqual(expected);
    await received.discard();
    expect(disk.filesBelow("snap")).toEqual([]);
  }
});

test("a partial snapshot is discarded if its transfer is not resumed", async () => {
  const source = await sourceOf(await filled(4, 50), header);
  const disk = new ModelDisk();
  let later: (() => void) | undefined;
  const clock: Clock = {
    ...systemClock(),
    timer: (_ms, fn) => {
      later = fn;
      return { cancel: () => undefined };
    },
  };
  const receiver = new StateReceiver({
    clusterId: header.clusterId,
    clock,
    logger: silentLogger,
    defer,
    openStore: (index, sizeBytes) => IncomingStore.open(placeOn(disk), index, sizeBytes),
  });
  await expect(receiver.receive(source.info, stream(source, 0, { until: 2000 }), metadata)).rejects.toThrow("broken off");
  expect(disk.filesBelow("snap")).toHaveLength(1);
  later?.();
  for (let i = 0; i < 100 && disk.filesBelow("snap").length > 0; i++) await new Promise((resolve) => setImmediate(resolve));
  expect(disk.filesBelow("snap")).toEqual([]);
  expect(receiver.bytesHeld(source.info)).toBe(0);
});

test("an altered byte anywhere is rejected and nothing of it stays", async () => {
  const source = await sourceOf(await filled(5, 50), header);
  const random = seededRandom(5);
  for (let round = 0; round < amount(100); round++) {
    const disk = new ModelDisk();
    const receiver = newReceiver(placeOn(disk));
    const alter = random.below(source.info.sizeBytes);
    await expect(receiver.receive(source.info, stream(source, 0, { alter }), metadata), `byte ${alter}`).rejects.toMatchObject({
      reason: "snapshot-corrupt",
    });
    expect(receiver.bytesHeld(source.info)).toBe(0);
    expect(disk.filesBelow("snap")).toEqual([]);
    const received = await receiver.receive(source.info, stream(source, 0), metadata);
    await received.discard();
  }
});

test("a snapshot that differs from the announced one is rejected", async () => {
  const source = await sourceOf(await filled(6, 50), header);
  const { info } = source;
  const disk = new ModelDisk();
  const receiver = newReceiver(placeOn(disk));
  const refused = async (as: typeof info, expected: SnapshotMetadata, bytes: AsyncIterable<Uint8Array>): Promise<void> => {
    await expect(receiver.receive(as, bytes, expected)).rejects.toMatchObject({ reason: "snapshot-corrupt" });
    expect(disk.filesBelow("snap")).toEqual([]);
  };
  await refused(info, { ...metadata, index: 101 }, stream(source, 0));
  await refused(info, { ...metadata, term: 4 }, stream(source, 0));
  await refused(info, { ...metadata, confState: { ...metadata.confState, voters: [1n as MemberId] } }, stream(source, 0));
  const foreign = await sourceOf(await filled(6, 50), { ...header, clusterId: 6n as ClusterId });
  await refused(foreign.info, metadata, stream(foreign, 0));
  // A stream that ends early without an error.
  await refused(info, metadata, (async function* () {})());
  await (await receiver.receive(info, stream(source, 0), metadata)).discard();
});

test("BS1: a second snapshot is rejected until the first is installed or abandoned", async () => {
  const first = await sourceOf(await filled(7, 50), header);
  const second = await sourceOf(await filled(8, 50), header);
  const receiver = memoryReceiver(header.clusterId);
  let go: (() => void) | undefined;
  const gate = new Promise<void>((resolve) => {
    go = resolve;
  });
  const slow = (async function* () {
    await gate;
    yield* stream(first, 0);
  })();
  const receiving = receiver.receive(first.info, slow, metadata);
  await expect(receiver.receive(second.info, stream(second, 0), metadata)).rejects.toMatchObject({ reason: "snapshot-busy" });
  go?.();
  const received = await receiving;
  expect(receiver.bytesHeld(first.info)).toBe(0);
  await expect(receiver.receive(second.info, stream(second, 0), metadata)).rejects.toMatchObject({ reason: "snapshot-busy" });
  received.release();
  const next = await receiver.receive(second.info, stream(second, 0), metadata);
  // The first is its owner's, who takes nothing away from the second.
  await received.discard();
  expect((await rowsOf(received.store.backend)).length).toBeGreaterThan(0);
  await expect(receiver.receive(first.info, stream(first, 0), metadata)).rejects.toMatchObject({ reason: "snapshot-busy" });
  await next.discard();
});

test("a new snapshot replaces an interrupted one", async () => {
  const first = await sourceOf(await filled(9, 50), header);
  const second = await sourceOf(await filled(10, 50), header);
  const disk = new ModelDisk();
  const receiver = newReceiver(placeOn(disk));
  await expect(receiver.receive(first.info, stream(first, 0, { until: 2000 }), metadata)).rejects.toThrow("broken off");
  await (await receiver.receive(second.info, stream(second, 0), metadata)).discard();
  expect(receiver.bytesHeld(first.info)).toBe(0);
  await expect(receiver.receive(first.info, stream(first, 0, { until: 2000 }), metadata)).rejects.toThrow("broken off");
  await receiver.close();
  expect(disk.filesBelow("snap")).toEqual([]);
});

test("closing while a stream runs leaves nothing once the stream has ended", async () => {
  const source = await sourceOf(await filled(15, 50), header);
  const disk = new ModelDisk();
  const receiver = newReceiver(placeOn(disk));
  let fail: ((error: Error) => void) | undefined;
  const pieces = stream(source, 0, { pieceBytes: 1000 });
  const waiting = (async function* () {
    yield (await pieces.next()).value as Uint8Array;
    await new Promise<void>((_resolve, reject) => {
      fail = reject;
    });
  })();
  const receiving = receiver.receive(source.info, waiting, metadata);
  const outcome = receiving.catch((error: Error) => error.message);
  for (let i = 0; i < 100 && fail === undefined; i++) await new Promise((resolve) => setImmediate(resolve));
  await receiver.close();
  expect(disk.filesBelow("snap")).toHaveLength(1);
  fail?.(new Error("the transport closed"));
  expect(await outcome).toBe("the transport closed");
  expect(disk.filesBelow("snap")).toEqual([]);
  await expect(receiver.receive(source.info, stream(source, 0), metadata)).rejects.toMatchObject({ reason: "snapshot-busy" });
});

describe("a receiver without disk space for a snapshot", () => {
  test("rejects it before the transfer, and reports the sizes", async () => {
    const disk = new ModelDisk();
    disk.faults.freeBytes = 9_000_000;
    const source = await sourceOf(await filled(11, 3000), header);
    const receiver = newReceiver(placeOn(disk));
    const info = { ...source.info, sizeBytes: 1_000_000 };
    await expect(receiver.receive(info, stream(source, 0), metadata)).rejects.toMatchObject({
      reason: "no-room-for-snapshot",
      message: "not enough disk space for a snapshot: 9408608 bytes are needed, 9000000 are free",
    });
    expect(disk.filesBelow("snap")).toEqual([]);
  });

  test("deletes the partial snapshot if space runs low, before the disk is completely full", async () => {
    const backend = new MemoryBackend();
    const batch = createBatch();
    for (let i = 0; i < 40; i++) batch.put(Uint8Array.of(RowSpace.revision, i), new Uint8Array(500_000));
    await backend.write(batch);
    const source = await sourceOf(backend, header);
    const disk = new ModelDisk();
    const receiver = newReceiver(placeOn(disk));
    const filling = (async function* () {
      for await (const piece of stream(source, 0, { pieceBytes: 100_000 })) {
        yield piece;
        disk.faults.freeBytes = 1_000_000;
      }
    })();
    await expect(receiver.receive(source.info, filling, metadata)).rejects.toMatchObject({ reason: "no-room-for-snapshot" });
    expect(receiver.bytesHeld(source.info)).toBe(0);
    expect(disk.filesBelow("snap")).toEqual([]);
    disk.faults.freeBytes = undefined;
    await (await receiver.receive(source.info, stream(source, 0), metadata)).discard();
  });

  test("reports the same error from the store if free space cannot be measured", async () => {
    const source = await sourceOf(await filled(11, 300), header);
    const storage = new MemoryStorage();
    const place: IncomingStoreOptions = { ...placeOn(new ModelDisk()), openBackend: async () => new MemoryBackend(storage) };
    storage.failNextWrite = Object.assign(new Error("ENOSPC: no space left on device, write"), { code: "ENOSPC", syscall: "write" });
    await expect(newReceiver(place).receive(source.info, stream(source, 0), metadata)).rejects.toMatchObject({
      reason: "no-room-for-snapshot",
    });
  });
});
