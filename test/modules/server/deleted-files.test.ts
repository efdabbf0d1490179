/** A running member replaces its deleted files, and the next start has every acknowledged write. */
import { randomBytes } from "node:crypto";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import type { Clock } from "../../../src/base/clock.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { systemDisk } from "../../../src/base/system/disk.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { Wal } from "../../../src/storage/wal/index.ts";
import { get, put, startCluster, type TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";

const system = systemClock();
/** Shortens the pause before a restart and the one between two checks. */
const hurried: Clock = { ...system, timer: (ms, fn) => system.timer(ms === 1000 || ms === 2000 ? 100 : ms, fn) };
const KEYS = Array.from({ length: 30 }, (_, i) => `key/${i}`);

/** The log is cut, so neither it nor the store can be rebuilt from the other. */
async function filled(names: readonly string[], config: EtcdConfig = {}): Promise<TestCluster> {
  const cluster = await startCluster(names, { clock: hurried, snapshotCount: 10, ...config });
  onTestFinished(() => cluster.close());
  const leader = await cluster.leader();
  for (const key of KEYS) {
    await put(leader, key, key);
    if (key === "key/20") await leader.client.maintenance.defragment();
  }
  return cluster;
}

function remove(cluster: TestCluster, pattern: RegExp): void {
  for (const name of cluster.names) {
    const directory = join(cluster.directory(name), "member");
    const paths = readdirSync(directory, { recursive: true, encoding: "utf8" }).filter((path) => pattern.test(path));
    expect(paths).not.toEqual([]);
    for (const path of paths) rmSync(join(directory, path), { recursive: true });
  }
}

async function expectAfterRestart(cluster: TestCluster, keys: readonly string[]): Promise<void> {
  for (const name of cluster.names) await cluster.stop(name);
  for (const member of await Promise.all(cluster.names.map((name) => cluster.start(name)))) {
    await member.ready;
    expect(await Promise.all(keys.map((key) => get(member, key, { serializable: true })))).toEqual(keys);
  }
}

test.for([/\.wal$/, /^wal.(?!lock)/])("the WAL becomes whole without a restart after %s is deleted", async (pattern) => {
  const cluster = await filled(["a"], { snapshotCount: 10_000 });
  const { server } = cluster.member("a");
  remove(cluster, pattern);
  await put(cluster.member("a"), "late", "late");
  await eventually("the WAL opens", () => Wal.read({ disk: systemDisk(), directory: server.config.walDirectory }));
  expect(cluster.member("a").server).toBe(server);
  await expectAfterRestart(cluster, [...KEYS, "late"]);
});

test.for<[RegExp, string]>([
  [/^snap$/, "a"],
  [/1\.seg$/, "a"],
  [/2\.seg$/, "a"],
  [/\.ldb$/, "a"],
  [/MANIFEST/, "a"],
  [/\.wal$|^snap.db$/, "abc"],
])("the store is replaced after %s is deleted on the members %s", async ([pattern, names]) => {
  const cluster = await filled([...names]);
  const members = [...cluster.members.values()];
  const before = members.map(({ server }) => server);
  remove(cluster, pattern);
  await eventually("all serve again", () => members.every(({ server, status }) => !before.includes(server) && status === "ready"));
  await expectAfterRestart(cluster, KEYS);
});

test("a graceful shutdown replaces files that were deleted since the last check", async () => {
  const cluster = await filled(["a"], { clock: system });
  remove(cluster, /\.wal$|^snap.db$/);
  await expectAfterRestart(cluster, KEYS);
});

test("without disk space for a copy, the member keeps its files open and reports the problem", async () => {
  let freeBytes = 1 << 20;
  const cluster = await filled(["a"], { disk: { ...systemDisk(), freeBytes: async () => freeBytes } });
  const member = cluster.member("a");
  const before = member.server;
  remove(cluster, /^snap.db$/);
  await eventually("an error in its status", async () => /was deleted/.test((await member.client.maintenance.status()).errors.join()));
  await expect(member.services.health.probeRead({ serializable: false })).rejects.toThrow("was deleted");
  await expect(member.services.maintenance.defragment({}, {})).rejects.toThrow("was deleted");
  // More than a segment holds.
  for (let i = 0; i < 6; i++) await member.client.put("large", randomBytes(1 << 20));
  await member.client.compact(before.store.revision, { physical: true });
  for await (const _ of member.client.maintenance.snapshot());
  expect(member.server).toBe(before);
  freeBytes = 1 << 30;
  await eventually("it serves again", () => member.server !== before && member.status === "ready");
  await expectAfterRestart(cluster, KEYS);
});

test("a copy that fails before or during the restart is repeated from the open files", async () => {
  const disk = systemDisk();
  const failures = [true, false, true, true];
  const removeTree = (path: string): Promise<void> =>
    path.endsWith("db.copy") && failures.shift() ? Promise.reject(new Error("EMFILE")) : disk.removeTree(path);
  const cluster = await filled(["a"], { disk: { ...disk, removeTree } });
  const member = cluster.member("a");
  const before = member.server;
  remove(cluster, /^snap.db$/);
  await eventually("it serves again", () => member.server !== before && member.status === "ready");
  expect(failures).toEqual([]);
  await expectAfterRestart(cluster, KEYS);
});
