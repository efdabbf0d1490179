import { expect, test } from "vitest";
import { memoryReceiver, sourceOf } from "../../../test/support/copied-rows.ts";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { ModelDisk } from "../../../test/support/model-disk.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { ClusterId, LogIndex, MemberId } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import type { PeerTransport, SnapshotSource } from "../../net/peer/index.ts";
import type { SnapshotMetadata, SnapshotRequest } from "../../raft/index.ts";
import { createBatch, MemoryBackend, RowSpace } from "../../storage/backend/index.ts";
import type { ServerConfig, ServerDependencies } from "../config/config.ts";
import { snapshotDirectory } from "../config/directories.ts";
import type { RaftDriver } from "../consensus/raft-driver.ts";
import { ServerStorage } from "../consensus/raft-storage.ts";
import { MemoryWal } from "../directory/memory-wal.ts";
import { State, type StateOptions } from "../state/state.ts";
import { Snapshots } from "./snapshots.ts";

const CLUSTER = 5n as ClusterId;
const ME = 1n as MemberId;
const OTHER = 2n as MemberId;
const clock: Clock = { monotonicMs: () => 0, wallMs: () => 0, timer: () => ({ cancel: () => undefined }) };
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

const STATE_OPTIONS: Omit<StateOptions, "backend"> = {
  valueCacheBytes: 0,
  learnersMax: 1,
  yieldNow: turn,
  nowMs: () => 0,
  onBackendFailed: () => undefined,
};

/** A member that has applied five entries, and another one that checks what it gets. */
async function stage(settings: Partial<ServerConfig> = {}) {
  const timers = new ManualClock();
  const disk = new ModelDisk();
  const config = { dataDirectory: "data", inMemory: false, snapshotCatchUpEntries: 0, maxWals: 1, ...settings } as ServerConfig;
  const backend = new MemoryBackend();
  const state = await State.open({ ...STATE_OPTIONS, backend });
  state.setClusterVersion("3.7.0");
  state.writer.advance(5, 1);
  await state.writer.idle();
  const receiver = memoryReceiver(CLUSTER, { clock });
  const transport = {
    sendSnapshot: async ({ snapshot }, source) => {
      const received = await receiver.receive(source.info, source.read(0), snapshot.metadata);
      await received.discard();
    },
  } as Partial<PeerTransport> as PeerTransport;
  const outcomes: string[] = [];
  /** Takes what is newer than what it has, once it is heard. */
  const raft = {
    pendingSnapshot: 0,
    deaf: false,
    status: () => ({ progress: [] }),
    reportSnapshot: (_to: MemberId, outcome: string) => outcomes.push(outcome),
    step: ({ snapshot }: SnapshotRequest) => {
      if (!raft.deaf) raft.pendingSnapshot = snapshot.metadata.index;
    },
  };
  const storage = new ServerStorage();
  let lastIndex = 0;
  const append = (data = EMPTY_BYTES): LogIndex => {
    lastIndex += 1;
    storage.append([{ type: "normal", index: lastIndex, term: 1, data }]);
    return lastIndex;
  };
  while (lastIndex < 5) append();
  const wal = new MemoryWal(setImmediate);
  const snapshots = new Snapshots({
    config,
    ports: {
      clock: timers,
      disk,
      logger: silentLogger,
      defer: setImmediate,
      openBackend: async (path: string) => {
        await disk.makeDirectory(path);
        await (await disk.open(`${path}/rows`, { create: true })).close();
        return new MemoryBackend();
      },
    } as Partial<ServerDependencies> as ServerDependencies,
    wal,
    clusterId: CLUSTER,
    storage,
    transport,
    state: () => state,
    reading: (_signal, read) => read(state),
    driver: () => raft as unknown as RaftDriver,
    onFatal: (error) => outcomes.push(String(error)),
  });
  /** One more entry, and everything up to it made durable. */
  const advance = async (): Promise<void> => {
    state.writer.advance(append(), 1);
    await snapshots.checkpoint();
  };
  const offered = async (from: LogIndex): Promise<SnapshotMetadata> => {
    for (let turns = 0; turns < 1000; turns++) {
      const metadata = snapshots.offer(from);
      if (metadata !== undefined) return metadata;
      await turn();
    }
    throw new Error("no snapshot is offered");
  };
  /** How raft hears that it went. */
  const sent = async (metadata: SnapshotMetadata): Promise<string> => {
    const before = outcomes.length;
    snapshots.send({ type: "snapshot", from: ME, to: OTHER, term: 1, snapshot: { metadata } });
    while (outcomes.length === before) await turn();
    return outcomes[before] as string;
  };
  const close = async (): Promise<void> => {
    await snapshots.close();
    await receiver.close();
    await state.close();
  };
  return {
    disk,
    directory: snapshotDirectory(config),
    backend,
    state,
    storage,
    wal,
    outcomes,
    raft,
    snapshots,
    timers,
    append,
    advance,
    offered,
    sent,
    close,
  };
}

/** The state of a leader that is further. */
async function leadersState(index: LogIndex): Promise<{ message: SnapshotRequest; source: SnapshotSource }> {
  const backend = new MemoryBackend();
  const confState = { voters: [ME, OTHER], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
  const metadata: SnapshotMetadata = { index, term: 2, confState };
  const source = await sourceOf(backend, { clusterId: CLUSTER, ...metadata }, { clock });
  return { message: { type: "snapshot", from: OTHER, to: ME, term: 2, snapshot: { metadata } }, source };
}

test("a snapshot that Raft accepted is kept if another leader sends one before it is installed", async () => {
  const { snapshots, close } = await stage();
  const first = await leadersState(10);
  const second = await leadersState(20);
  await snapshots.receive(first.message, first.source.read(0), first.source.info);
  await expect(snapshots.receive(second.message, second.source.read(0), second.source.info)).rejects.toMatchObject({
    reason: "snapshot-busy",
  });
  await snapshots.decide(10);
  await close();
});

test("a snapshot that Raft ignores is deleted, and the next one can be received", async () => {
  const { snapshots, raft, disk, directory, close } = await stage();
  const { message, source } = await leadersState(10);
  raft.deaf = true;
  await snapshots.receive(message, source.read(0), source.info);
  expect(disk.filesBelow(directory)).toEqual([]);
  raft.deaf = false;
  await snapshots.receive(message, source.read(0), source.info);
  await snapshots.decide(10);
  await close();
});

test.each([
  ["lease", RowSpace.lease],
  ["member", RowSpace.member],
  ["revision", RowSpace.revision],
])("a leader that finds a damaged row (%s) while sending a snapshot stops to be healed", async (_what, space) => {
  const { snapshots, backend, outcomes, sent, close } = await stage();
  const batch = createBatch();
  const key = new Uint8Array(18);
  key[0] = space;
  batch.put(key, new Uint8Array(20).fill(7));
  await backend.write(batch);
  for (let turns = 0; turns < 1000 && outcomes.length === 0; turns++) {
    const metadata = snapshots.offer(5);
    if (metadata !== undefined) await sent(metadata);
    await turn();
  }
  expect(outcomes).not.toContain("received");
  expect(outcomes[0]).toMatch(/damaged|checksum|row/);
  await close();
});

test("a single node drops large applied entries unless a snapshot needs them; a cluster member keeps a tail", async () => {
  const alone = { voters: [ME], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
  for (const [confState, isOffered, first] of [
    [alone, false, 20],
    [alone, true, 6],
    [{ ...alone, learners: [OTHER] }, false, 18],
  ] as const) {
    const { snapshots, state, storage, offered, close } = await stage({ snapshotCount: 10_000 });
    state.setConfState(confState);
    if (isOffered) expect((await offered(5)).index).toBe(5);
    const data = new Uint8Array(1024 * 1024);
    for (let index = 6; index <= 20; index += 1) {
      storage.append([{ type: "normal", index, term: 1, data }]);
      // The store has what was applied before.
      state.writer.advance(index - 1, 1);
      await state.writer.idle();
      snapshots.onApplied(index - 1);
      await new Promise(setImmediate);
    }
    expect(storage.firstIndex()).toBe(first);
    expect(storage.lastIndex()).toBe(20);
    await close();
  }
});

test("a snapshot that is slow to prepare stays usable, however much is written meanwhile", async () => {
  const { snapshots, storage, advance, sent, close } = await stage();
  let metadata: SnapshotMetadata | undefined;
  for (let i = 0; i < 100 && metadata === undefined; i++) {
    metadata = snapshots.offer(1);
    await advance();
  }
  // Raft, too, takes it only if the log goes on from it.
  expect(metadata?.index).toBeGreaterThanOrEqual(storage.firstIndex() - 1);
  expect(await sent(metadata as SnapshotMetadata)).toBe("received");
  await close();
});

test("a member that keeps all segments of its log (max-wals 0) removes none", async () => {
  const keeping = await stage({ maxWals: 0 });
  const purging = await stage({ maxWals: 5 });
  for (const [{ wal, advance, close }, expected] of [[keeping, []] as const, [purging, [[6, 5]]] as const]) {
    const purges: unknown[] = [];
    wal.purge = async (...asked: unknown[]) => void purges.push(asked);
    await advance();
    expect(purges).toEqual(expected);
    await close();
  }
});

test("close waits for a snapshot installation, and starts no new one", async () => {
  const { snapshots, backend, close } = await stage({ inMemory: true });
  const { message, source } = await leadersState(10);
  await snapshots.receive(message, source.read(0), source.info);
  await snapshots.decide(10);
  const events: string[] = [];
  // The old store takes its time to close; the next life of the member must not find its place half
  // exchanged.
  let release: () => void = () => undefined;
  const closeStore = backend.close.bind(backend);
  backend.close = async () => {
    await new Promise<void>((resolve) => {
      release = resolve;
    });
    await closeStore();
  };
  const installed = snapshots.install(10, STATE_OPTIONS).then(async (state) => {
    events.push("installed");
    await state.close();
  });
  const closed = snapshots.close().then(() => events.push("closed"));
  for (let turns = 0; turns < 100; turns++) await turn();
  expect(events).toEqual([]);
  release();
  await Promise.all([installed, closed]);
  expect(events).toEqual(["installed", "closed"]);
  await expect(snapshots.install(10, STATE_OPTIONS)).rejects.toMatchObject({ reason: "server-stopped" });
  await expect(snapshots.decide(10)).rejects.toMatchObject({ reason: "server-stopped" });
  backend.close = closeStore;
  await close();
});

test("a few large entries call for a checkpoint as many small ones do", async () => {
  const { snapshots, storage, wal, close } = await stage({ snapshotCount: 10_000 });
  Object.assign(wal, { bytesWritten: 100e6 });
  snapshots.onApplied(5);
  await expect.poll(() => storage.firstIndex()).toBe(6);
  await close();
});

const SMALL_LOG = { snapshotCount: 5000, snapshotCatchUpEntries: 5000, limits: { logBytesMax: 10_000 } } as Partial<ServerConfig>;

test("checkpoints that compact nothing do not let the log exceed its bytes", async () => {
  const { state, storage, snapshots, append, close } = await stage(SMALL_LOG);
  for (let i = 0; i < 10; i++) {
    const index = append(new Uint8Array(6000));
    state.writer.advance(index, 1);
    await snapshots.checkpoint();
    snapshots.onApplied(index);
    expect(storage.payloadBytesUpTo(index)).toBeLessThanOrEqual(10_000);
  }
  await close();
});

test("entries that reach the store late leave the log even if no write follows", async () => {
  const { state, storage, snapshots, timers, append, close } = await stage(SMALL_LOG);
  const index = append(new Uint8Array(20_000));
  snapshots.onApplied(index);
  await timers.advanceAsync(5000);
  expect(storage.firstIndex()).toBe(index);
  state.writer.advance(index, 1);
  await state.writer.idle();
  await timers.advanceAsync(5000);
  expect(storage.firstIndex()).toBe(index + 1);
  await close();
});
