/** What compactions remove stays removed on a real store, whatever is copied meanwhile. */
import { randomBytes } from "node:crypto";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { ClusterId, LeaseId } from "../../../src/base/ids.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { systemDisk } from "../../../src/base/system/disk.ts";
import type { PeerTransport } from "../../../src/net/peer/index.ts";
import { CompactionRunner } from "../../../src/server/background/compactor.ts";
import type { ServerConfig, ServerDependencies } from "../../../src/server/config/config.ts";
import type { RaftDriver } from "../../../src/server/consensus/raft-driver.ts";
import { ServerStorage } from "../../../src/server/consensus/raft-storage.ts";
import { MemoryWal } from "../../../src/server/directory/memory-wal.ts";
import { Snapshots } from "../../../src/server/snapshots/snapshots.ts";
import { State } from "../../../src/server/state/state.ts";
import { type Backend, openStoreDirectory } from "../../../src/storage/backend/index.ts";
import { BoltFile } from "../../../src/storage/etcd-compat/bolt/index.ts";

/** Several segments. */
const KEYS = 5000;
const LATER_KEYS = 3000;
const VALUE_BYTES = 4020;

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), "holdfast-removal-"));
});
afterEach(async () => {
  await rm(directory, { recursive: true, force: true });
});

const clock = systemClock();
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
const noLeases = { exists: () => false, leaseOf: () => 0n as LeaseId };
const fail = (error: Error): never => {
  throw error;
};

async function open(backend?: Backend): Promise<State> {
  return State.open({
    backend: backend ?? (await openStoreDirectory(join(directory, "db"))),
    valueCacheBytes: 0,
    learnersMax: 1,
    yieldNow: turn,
    nowMs: () => clock.monotonicMs(),
    onBackendFailed: fail,
  });
}

function runnerOf(state: State, batchRevisions: number): CompactionRunner {
  return new CompactionRunner({ clock, logger: silentLogger, state: () => state, batchRevisions, sleepMs: 0, onFatal: fail });
}

function snapshotsOf(state: State): Snapshots {
  return new Snapshots({
    config: { dataDirectory: directory, inMemory: false, heartbeatMs: 100 } as ServerConfig,
    ports: { clock, disk: systemDisk(), logger: silentLogger, defer: setImmediate } as Partial<ServerDependencies> as ServerDependencies,
    wal: new MemoryWal(setImmediate),
    clusterId: 1n as ClusterId,
    storage: new ServerStorage(),
    transport: {} as PeerTransport,
    state: () => state,
    reading: (_signal, read) => read(state),
    driver: () => ({}) as RaftDriver,
    onFatal: fail,
  });
}

test("rows that a compaction removes while the state is copied are gone for good", async () => {
  const state = await open();
  const { store, writer } = state;
  let index = 0;
  const apply = (change: () => void): void => {
    change();
    index += 1;
    writer.advance(index, 1);
    state.appliedIndex = index;
  };
  const put = async (from: number, to: number): Promise<void> => {
    for (let key = from; key < to; key++) {
      const value = randomBytes(VALUE_BYTES + (key % 12));
      apply(() => store.put(api.PutRequest.create({ key: Buffer.from(`k${key}`), value }), noLeases, writer.batch));
      if (key % 250 === 0) await writer.idle();
    }
    await writer.idle();
  };
  await put(0, KEYS);
  apply(() => store.deleteRange(api.DeleteRangeRequest.create({ key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) }), writer.batch));
  await put(KEYS, KEYS + 1);
  apply(() => store.compact({ revision: store.revision }, writer.batch));
  await writer.idle();

  const snapshots = snapshotsOf(state);
  const compaction = runnerOf(state, 1000);
  const backup = (async () => {
    const blobs: Uint8Array[] = [];
    for await (const { blob } of snapshots.backup(undefined)) blobs.push(blob);
    return new Uint8Array(Buffer.concat(blobs));
  })();
  expect(snapshots.offer(index)).toBeUndefined();
  const hash = store.hashByRevision(0);
  compaction.kick();
  await compaction.finished(undefined);
  await state.defragment();
  // What the compaction leaves, however far it had come.
  const file = await backup;
  const pairs = await (await BoltFile.open({ sizeBytes: file.length, read: async (at, length) => file.slice(at, at + length) })).pairs(
    "key",
    file.length,
  );
  expect(pairs).toHaveLength(1);
  await hash;

  await put(KEYS + 1, KEYS + LATER_KEYS);
  const { keyCount, bytesInUse } = store;
  expect(keyCount).toBe(LATER_KEYS);
  await snapshots.close();
  await state.close();
  const again = await open();
  expect([again.store.keyCount, again.store.bytesInUse]).toEqual([keyCount, bytesInUse]);
  await again.close();
}, 180_000);

test("a compaction that waits for a stalled store does not queue a batch for each entry", async () => {
  const backend = await openStoreDirectory(join(directory, "db"));
  const write = backend.write.bind(backend);
  let resume = (): void => undefined;
  const stall = new Promise<void>((resolve) => (resume = resolve));
  let writes = 0;
  const state = await open(backend);
  backend.write = async (batch) => {
    writes += 1;
    await stall;
    return write(batch);
  };
  const { store, writer } = state;
  const compaction = runnerOf(state, 1000);
  for (let index = 1; index <= 30; index++) {
    if (index === 3) store.compact({ revision: store.revision }, writer.batch);
    else store.put(api.PutRequest.create({ key: Buffer.from("k") }), noLeases, writer.batch);
    writer.advance(index, 1);
    compaction.kick();
    await new Promise((resolve) => clock.timer(1, () => resolve(undefined)));
  }
  resume();
  await compaction.finished(undefined);
  expect(writes).toBeLessThan(6);
  await state.close();
});

test("a compaction's slices grow with the rows written between them, up to the batch limit", async () => {
  const state = await open();
  const { store, writer } = state;
  let index = 0;
  const write = (rows: number): void => {
    for (let n = 0; n < rows; n++) store.put(api.PutRequest.create({ key: Buffer.from("k") }), noLeases, writer.batch);
    writer.advance(++index, 1);
  };
  write(3000);
  store.compact({ revision: store.revision }, writer.batch);
  await writer.idle();
  const writes = [200, 500];
  const limits: number[] = [];
  const compactSlice = store.compactSlice.bind(store);
  store.compactSlice = (batch, rows) => {
    limits.push(rows);
    return compactSlice(batch, rows).finally(() => write(writes.shift() ?? 0));
  };
  const compaction = runnerOf(state, 1000);
  compaction.kick();
  await compaction.finished(undefined);
  expect(limits.slice(0, 4)).toEqual([250, 600, 1000, 250]);
  await state.close();
});

test("a compaction with the smallest batch limit leaves fewer batches behind than it removes", async () => {
  const state = await open();
  const { store, writer } = state;
  const batches = 40;
  for (let index = 1; index <= batches; index++) {
    store.put(api.PutRequest.create({ key: Buffer.from(`k${index}`) }), noLeases, writer.batch);
    writer.advance(index, 1);
    await writer.idle();
  }
  await writer.checkpoint();
  store.put(api.PutRequest.create({ key: Buffer.from("last") }), noLeases, writer.batch);
  store.compact({ revision: store.revision }, writer.batch);
  writer.advance(batches + 1, 1);
  const before = writer.written.sequence;
  const compaction = runnerOf(state, 1);
  compaction.kick();
  await compaction.finished(undefined);
  expect(writer.written.sequence - before).toBeLessThan(batches);
  await state.close();
});
