/** A full member whose last change is a large deletion, which no compaction can remove yet. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, type MockInstance, test, vi } from "vitest";
import { SystemMemoryGauge } from "../../../src/base/system/memory-gauge.ts";
import { op } from "../../../src/client/index.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { MvccStore } from "../../../src/mvcc/index.ts";
import { eventually } from "../../support/waiting.ts";

/** One long key is 1 % of the memory limit. */
const PERCENT = 100_000;
const LONG_KEYS = 30;
let dataDir: string;
let server: EtcdServer;
let opened: MockInstance<typeof MvccStore.open>;
/** The memory in use besides the keys. */
let otherPercent: number;

const store = (): MvccStore => opened.mock.settledResults.at(-1)?.value as MvccStore;
const compact = async (): Promise<unknown> => server.client.compact(await server.client.revision(), { physical: true });
const write = (): Promise<unknown> => server.client.put("key", "value");
const hasAlarm = async (): Promise<boolean> => (await server.client.maintenance.alarms()).length > 0;

async function start(options: { autopilot?: boolean; quotaBackendBytes?: number } = {}): Promise<void> {
  server = await startEtcd({ dataDir, listenClientUrls: [], listenPeerUrls: [], unsafeNoFsync: true, autopilot: false, ...options });
  await server.ready;
}

async function fill(prefix: string, lease?: bigint): Promise<void> {
  for (let i = 0; i < LONG_KEYS; i++) await server.client.put(`${prefix}${i}`.padEnd(PERCENT, "k"), "", { lease });
}

async function addShortKeys(): Promise<void> {
  for (let txn = 0; txn < 10; txn++) {
    await server.client
      .txn()
      .do(...Array.from({ length: 100 }, (_, i) => op.put(`short/${txn}/${i}`, "")))
      .commit();
  }
}

async function untilAlarm(): Promise<void> {
  await eventually("the alarm is raised", () => write().then(hasAlarm, hasAlarm));
}

beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), "holdfast-retained-"));
  otherPercent = -100;
  opened = vi.spyOn(MvccStore, "open");
  let collections = 0;
  vi.spyOn(SystemMemoryGauge.prototype, "collect").mockResolvedValue();
  vi.spyOn(SystemMemoryGauge.prototype, "read").mockImplementation(() => ({
    kind: "process",
    usedBytes: otherPercent * PERCENT + store().indexSize.keyBytes,
    limitBytes: 100 * PERCENT,
    collections: collections++,
  }));
});

afterEach(async () => {
  await server.close();
  vi.restoreAllMocks();
  rmSync(dataDir, { recursive: true, force: true });
});

test("writes resume after a deletion and a compaction, although the deleted keys still take memory", async () => {
  await start();
  await fill("kept/");
  await fill("old/");
  otherPercent = 45;
  await untilAlarm();
  await server.client.delete("old/", { prefix: true });
  await expect(write()).rejects.toMatchObject({ reason: "no-space" });
  await compact();
  await eventually("writes resume", write);
});

test("autopilot frees the memory of a revoked lease's keys, even if they alone exceed the limit", async () => {
  await start({ autopilot: true });
  const { id } = await server.client.leases.grant({ ttlSeconds: 3600 });
  await fill("old/", id);
  otherPercent = 95;
  await untilAlarm();
  await server.client.leases.revoke(id);
  await eventually("the keys are gone", () => write().then(() => store().indexSize.size === 1));
});

test("autopilot compacts a few long deleted keys among many short live ones", async () => {
  await start({ autopilot: true });
  await addShortKeys();
  await fill("old/");
  otherPercent = 75;
  await untilAlarm();
  await server.client.delete("old/", { prefix: true });
  await eventually("the keys are gone", () => write().then(() => store().indexSize.keyBytes < PERCENT));
});

test("a few long keys are deleted in slices, by range and by lease", async () => {
  await start();
  const sliced = [vi.spyOn(store(), "prepareDeleteRange"), vi.spyOn(store(), "prepareDeleteKeys")];
  const { id } = await server.client.leases.grant({ ttlSeconds: 3600 });
  await fill("old/", id);
  await server.client.delete("old/1", { prefix: true });
  await server.client.leases.revoke(id);
  for (const spy of sliced) expect(spy).toHaveBeenCalledOnce();
  expect(store().keyCount).toBe(0);
});

test("autopilot frees a quota that deleted keys fill", async () => {
  await start();
  await fill("old/");
  await server.close();
  await start({ autopilot: true, quotaBackendBytes: (LONG_KEYS - 1) * PERCENT });
  await untilAlarm();
  await server.client.delete("old/", { prefix: true });
  await eventually("writes resume", write);
  expect(server.server.pressure.quota.level).toBe("ok");
});

test("deleted keys that a compaction has kept take no quota, also after further writes", async () => {
  await start();
  // With the mean key length, the deleted keys would seem small.
  await addShortKeys();
  await fill("old/");
  await server.client.delete("old/", { prefix: true });
  await compact();
  await server.close();
  await start({ quotaBackendBytes: 5 * PERCENT });
  await expect(server.client.leases.grant({ ttlSeconds: 3600 })).resolves.toBeDefined();
  for (let n = 0; n < 3; n += 1) await write();
  expect([server.server.pressure.quota.level, store().bytesInUse > LONG_KEYS * PERCENT]).toEqual(["ok", true]);
  await compact();
  expect(store().bytesInUse).toBeLessThan(PERCENT);
});

test("an emptied store has the size of a new one", async () => {
  await start();
  const { dbSize } = await server.client.maintenance.status();
  // The mean length of the keys is no integer.
  await addShortKeys();
  await server.client.delete("short/", { prefix: true });
  await compact();
  expect((await server.client.maintenance.status()).dbSize).toBe(dbSize);
});
