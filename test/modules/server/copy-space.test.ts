/** Backups and states for other members on disks that have no room for a copy of the store. */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { backupHashKv } from "../../../src/add-ons/offline/backup-file.ts";
import * as api from "../../../src/api/index.ts";
import { EtcdError } from "../../../src/base/errors.ts";
import type { LogFields, Logger } from "../../../src/base/logger.ts";
import { systemDisk } from "../../../src/base/system/disk.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { VirtualClock } from "../../../src/testing/virtual-clock.ts";
import { get, hashOf, put, startCluster, type TestCluster } from "../../support/cluster.ts";
import { SmallFileSystem } from "../../support/small-file-system.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import { backupOf, sourceOf } from "../cli/utl/support.ts";

/** Random, so that the store cannot compress it by more than a quarter. */
const VALUE = randomBytes(750_000).toString("base64");
const KEYS = 50;
const STORE_BYTES = KEYS * VALUE.length;

let cluster: TestCluster | undefined;
afterEach(async () => {
  await cluster?.close();
  cluster = undefined;
});

function mount(megabytes: number): SmallFileSystem | undefined {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-space-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const place = SmallFileSystem.mount(join(directory, "disk"), megabytes);
  if (place !== undefined) onTestFinished(() => place.unmount());
  return place;
}

/**
 * Writes one key after the other until it is stopped, and must be answered each time, if not on
 * time where others need the processor.
 */
function writing(member: EtcdServer): { stop(): Promise<number> } {
  let count = 0;
  let stopped = false;
  const done = (async () => {
    while (!stopped) {
      try {
        await put(member, `small/${count % 50}`, String(count));
        count += 1;
      } catch (error) {
        if (!EtcdError.is(error) || error.reason !== "timeout") throw error;
      }
      await sleep(1);
    }
  })();
  // Whoever stops it hears of a failure.
  done.catch(() => undefined);
  return {
    async stop() {
      stopped = true;
      await done;
      return count;
    },
  };
}

/** With their revisions. */
async function keysOf(member: EtcdServer): Promise<readonly api.KeyValue[]> {
  const everything = new Uint8Array(1);
  const request = api.RangeRequest.create({ key: everything, rangeEnd: everything, serializable: true, keysOnly: true });
  return (await member.services.kv.range(request, {})).kvs;
}

/** A logger that keeps messages with their errors. */
function recording(lines: string[]): Logger {
  const line = (fields: LogFields, message: string): void => void lines.push(`${message} ${String(fields.error ?? "")}`);
  const logger: Logger = { debug: () => undefined, info: line, warn: line, error: line, child: () => logger };
  return logger;
}

test("with a fifth of the store's size free, under writes, a backup is made and a member joins", async (context) => {
  const leadersDisk = mount(240);
  const joinersDisk = mount(150);
  if (leadersDisk === undefined || joinersDisk === undefined) {
    context.skip("no file system can be mounted here");
    return;
  }
  const lines: string[] = [];
  const disks: Record<string, SmallFileSystem> = { a: leadersDisk, b: joinersDisk };
  cluster = await startCluster(["a"], { snapshotCount: 25, snapshotCatchupEntries: 10, maxWals: 0, valueCacheBytes: 0 }, (name) => ({
    dataDir: join((disks[name] as SmallFileSystem).path, "data"),
    logger: recording(lines),
  }));
  const all = cluster;
  const leader = all.member("a");
  for (let i = 0; i < KEYS; i++) await put(leader, `large/${i}`, VALUE);
  await leader.server.state.writer.flushed();
  leadersDisk.leave(STORE_BYTES / 5);
  const writer = writing(leader);

  const backup = await backupOf(leader);
  expect(backup.length).toBeGreaterThan(STORE_BYTES);
  const { hash, hashRevision } = await backupHashKv(sourceOf(backup), 0);
  expect(hash).toBe(await hashOf(leader, hashRevision));
  for (let i = 0; i < 2 * KEYS; i++) expect(await get(leader, `large/${i % KEYS}`)).toHaveLength(VALUE.length);

  // Less room than the state needs: it is refused with the numbers, and nothing else happens to
  // anybody.
  joinersDisk.leave(STORE_BYTES / 2);
  await leader.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: ["http://b.test:2380"], isLearner: true }), {});
  const joiner = await all.start("b", {
    initialClusterState: "existing",
    initialCluster: "a=http://a.test:2380,b=http://b.test:2380",
  });
  await eventually(
    "it is refused",
    () => lines.some((line) => /^failed to send database snapshot.*not enough disk space.*bytes are needed/.test(line)),
    60_000,
  );
  expect(joiner.status).not.toBe("failed");
  joinersDisk.free();
  joinersDisk.leave(STORE_BYTES * 1.2);
  await eventually("the state arrives", () => lines.some((line) => line.startsWith("applied snapshot")), 60_000);

  expect(await writer.stop()).toBeGreaterThan(100);
  const { revision } = leader.server.store;
  await eventually("it has everything", () => joiner.server.store.revision >= revision, 60_000);
  expect(await keysOf(joiner)).toEqual(await keysOf(leader));
  for (let i = 0; i < KEYS; i++) expect(await get(joiner, `large/${i}`, { serializable: true })).toBe(VALUE);
  expect([leader.status, leader.isLeader]).toEqual(["ready", true]);
  expect(lines.filter((line) => /^(server error|holdfast: )/.test(line))).toEqual([]);
}, 180_000);

const QUOTA_BYTES = 4 << 20;
const SMALL_VALUE_BYTES = 100_000;

interface StalledBackup {
  readonly member: EtcdServer;
  readBlob(): Promise<void>;
  finish(): Promise<Uint8Array>;
}

/** A member with a small quota and 2 MB of keys, and a backup whose client has stopped reading. */
async function stalledBackup(config: EtcdConfig): Promise<StalledBackup> {
  cluster = await startCluster(["a"], { quotaBackendBytes: QUOTA_BYTES, ...config });
  const member = cluster.member("a");
  for (let i = 0; i < 20; i++) await overwrite(member, i);
  const backup = member.services.maintenance.snapshot(api.SnapshotRequest.create(), {})[Symbol.asyncIterator]();
  const blobs: Uint8Array[] = [(await backup.next()).value.blob];
  const finish = async (): Promise<Uint8Array> => {
    for (let next = await backup.next(); next.done !== true; next = await backup.next()) blobs.push(next.value.blob);
    return Buffer.concat(blobs);
  };
  const readBlob = async (): Promise<void> => void blobs.push((await backup.next()).value.blob);
  return { member, readBlob, finish };
}

function overwrite(member: EtcdServer, n: number): Promise<unknown> {
  return put(member, `key/${n % 20}`, randomBytes(SMALL_VALUE_BYTES / 2).toString("hex"));
}

function compact({ services, server }: EtcdServer): Promise<unknown> {
  return services.kv.compact(api.CompactionRequest.create({ revision: server.store.revision }), {});
}

test.for(["a client", "autopilot"])("writes of four times the quota pass a stalled backup if %s compacts", async (compactor) => {
  const { member, finish } = await stalledBackup({ autopilot: compactor === "autopilot" });
  const { store } = member.server;
  const { revision } = store;
  const hash = await hashOf(member, revision);
  for (let i = 0; i < (4 * QUOTA_BYTES) / SMALL_VALUE_BYTES; i++) {
    await overwrite(member, i);
    if (compactor === "a client" && i % 10 === 9) await compact(member);
  }
  expect(store.bytesInUse).toBeGreaterThan(4 * QUOTA_BYTES);
  const status = await member.services.maintenance.status(api.StatusRequest.create(), {});
  expect([status.errors, status.dbSize < QUOTA_BYTES + SMALL_VALUE_BYTES]).toEqual([[], true]);

  expect(await backupHashKv(sourceOf(await finish()), 0)).toMatchObject({ hash, hashRevision: revision });
  for (let i = 0; i < 5; i++) await overwrite(member, i);
  await compact(member);
  await eventually("the compacted rows are removed", () => !store.compactionPending);
  expect([store.compactedBytes, store.bytesInUse < 21 * SMALL_VALUE_BYTES]).toEqual([0, true]);
});

test("live data still meets the quota during a backup", async () => {
  const { member } = await stalledBackup({});
  for (let i = 0; i < 10; i++) await overwrite(member, i);
  await compact(member);
  const fill = async (): Promise<void> => {
    for (let i = 0; i < 40; i++) await put(member, `more/${i}`, "v".repeat(SMALL_VALUE_BYTES));
  };
  await expect(fill()).rejects.toMatchObject({ reason: "no-space" });
  expect(member.server.store.keyCount).toBeGreaterThan(38);
});

/** A backup that holds 1 MB of compacted rows, on a virtual clock and a disk of the given size. */
async function holdingBackup(space = { free: 1e12, total: 1e12 }): Promise<StalledBackup & { clock: VirtualClock; lines: string[] }> {
  const [clock, lines] = [new VirtualClock(), [] as string[]];
  const disk = { ...systemDisk(), freeBytes: async () => space.free, totalBytes: async () => space.total };
  const backup = await stalledBackup({ clock, disk, logger: recording(lines) });
  for (let i = 0; i < 10; i++) await overwrite(backup.member, i);
  await compact(backup.member);
  await eventually("the held rows are measured", async () => {
    await clock.advance(100);
    return backup.member.server.store.compactedBytes > 0;
  });
  return { ...backup, clock, lines };
}

async function expectAbort({ member, finish, clock }: StalledBackup & { clock: VirtualClock }, why: string): Promise<void> {
  const { store, state } = member.server;
  await eventually("the compaction ends", async () => {
    await clock.advance(100);
    return !store.compactionPending;
  });
  await expect(finish()).rejects.toMatchObject({ reason: "copy-too-slow", message: expect.stringContaining(why) });
  expect([store.readerCount, state.copies.size]).toEqual([0, 0]);
  expect((await backupOf(member)).length).toBeGreaterThan(0);
}

test("a slow backup continues and is reported, until it has had the time to read its buffers", async () => {
  const backup = await holdingBackup();
  const { member, clock, lines } = backup;
  for (let i = 0; i < 4; i++) {
    await backup.readBlob();
    await clock.advance(55_000);
  }
  expect(member.server.state.copies.size).toBe(1);
  expect(lines.filter((line) => line.startsWith("a slow backup or snapshot delays a compaction"))).toHaveLength(1);
  const delay = async (): Promise<unknown> => (await member.server.serviceCore.vitals()).compactionDelay;
  expect(await delay()).toEqual({ seconds: expect.closeTo(220, -1), heldBytes: member.server.store.compactedBytes });

  // A client with a large window takes a burst, and then reads it for long without a sign of progress.
  for (let i = 0; i < 20; i++) await backup.readBlob();
  await clock.advance(120_000);
  expect(member.server.state.copies.size).toBe(1);
  await clock.advance(40_000);
  expect(member.server.state.copies.size).toBe(0);
  await expectAbort(backup, "has accepted no data for");
  expect(await delay()).toBeUndefined();
}, 60_000);

test("a stalled backup that delays no compaction has no time limit", async () => {
  const clock = new VirtualClock();
  const { finish } = await stalledBackup({ clock });
  await clock.advance(180_000);
  expect((await finish()).length).toBeGreaterThan(20 * SMALL_VALUE_BYTES);
}, 60_000);

test.for([
  { when: "the disk would fill", total: 1e12, enough: 100e6, short: 0.5e6 },
  { when: "a kubelet would soon evict the pod", total: 50e6, enough: 11e6, short: 9e6 },
])("a backup is aborted when $when, and nothing stays behind", { timeout: 60_000 }, async ({ total, enough, short }) => {
  const space = { free: enough, total };
  const backup = await holdingBackup(space);
  await backup.clock.advance(5000);
  expect(backup.member.server.state.copies.size).toBe(1);
  space.free = short;
  await expectAbort(backup, "disk space");
});

test("a backup is aborted when it holds more than its limit", async () => {
  const backup = await holdingBackup();
  const held = vi.spyOn(backup.member.server.store, "compactedBytes", "get").mockReturnValue(257 << 20);
  await backup.clock.advance(1000);
  held.mockRestore();
  await expectAbort(backup, "exceed the space quota");
}, 60_000);

test("the gauges for files follow the disk, and the database size stays logical", async () => {
  cluster = await startCluster(["a"]);
  const member = cluster.member("a");
  for (let i = 0; i < 20; i++) await put(member, `key/${i}`, "compressible ".repeat(10_000));
  await member.server.state.writer.flushed();
  const { dataDirectory, walDirectory } = member.server.config;
  const du = (path: string): number => Number.parseInt(execFileSync("du", ["-sB1", path], { encoding: "utf8" }), 10);
  const gauge = async (name: string): Promise<number> => Number(new RegExp(`^${name} (.*)`, "m").exec(await member.metrics.text())?.[1]);
  // du counts the directories too.
  const isNear = async (name: string, path: string): Promise<boolean> => Math.abs((await gauge(name)) - du(path)) <= 4 * 4096;
  await eventually(() => isNear("holdfast_store_files_bytes", join(dataDirectory, "member", "snap")));
  await eventually(() => isNear("holdfast_wal_files_bytes", walDirectory));
  expect(await gauge("etcd_mvcc_db_total_size_in_bytes")).toBeGreaterThan(5 * (await gauge("holdfast_store_files_bytes")));
});

test.for(["its call is canceled", "its member stops"])("an abandoned backup is released when %s", async (ending) => {
  cluster = await startCluster(["a"]);
  const member = cluster.member("a");
  await put(member, "key", VALUE);
  const { store } = member.server.state;
  const call = new AbortController();
  const backup = member.services.maintenance.snapshot(api.SnapshotRequest.create(), { signal: call.signal })[Symbol.asyncIterator]();
  await backup.next();
  expect(store.readerCount).toBe(1);
  if (ending === "its member stops") await member.close();
  else call.abort();
  expect(store.readerCount).toBe(0);
  await expect(backup.next()).rejects.toThrow();
});
