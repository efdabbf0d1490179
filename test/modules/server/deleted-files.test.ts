/**
 * A running member replaces its deleted files, and the next start has every acknowledged write. It
 * never removes or changes files that an operator has put in their place.
 */
import { createHash, randomBytes } from "node:crypto";
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import type { Clock } from "../../../src/base/clock.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { systemDisk } from "../../../src/base/system/disk.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { BackendCorruptError } from "../../../src/storage/backend/index.ts";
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
  // The defragmentation writes segment 3. Without this value, a later merge might rename it.
  await leader.client.put("ballast", randomBytes(20_000));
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
  [/3\.seg$/, "a"],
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

/** The contents of the WAL and store files in `member` that match. */
function filesIn(member: string, pattern: RegExp): Map<string, string> {
  const paths = readdirSync(member, { recursive: true, encoding: "utf8" }).filter((path) => pattern.test(path));
  const files = paths.filter((path) => statSync(join(member, path)).isFile());
  return new Map(
    files.map((path) => [
      path,
      createHash("sha256")
        .update(readFileSync(join(member, path)))
        .digest("hex"),
    ]),
  );
}

/** Returns the member directory of a stopped single node, in which `state` is "restored". */
async function otherMember(): Promise<string> {
  const other = await startCluster(["a"]);
  onTestFinished(() => other.close());
  await put(other.member("a"), "state", "restored");
  await other.stop("a");
  return join(other.directory("a"), "member");
}

function copyIn(source: string, cluster: TestCluster, pattern: RegExp): void {
  for (const path of filesIn(source, pattern).keys()) cpSync(join(source, path), join(cluster.directory("a"), "member", path));
}

/** A store fails if it is deleted while it starts or merges a file, so this ends such work. */
async function settled(cluster: TestCluster): Promise<TestCluster> {
  await cluster.member("a").client.maintenance.defragment();
  return cluster;
}

/** Fills the first WAL segment, so that the member's file names differ from a new member's. */
async function grown(config: EtcdConfig = {}): Promise<TestCluster> {
  const cluster = await filled(["a"], { snapshotCount: 10_000, ...config });
  for (let i = 0; i < 5; i++) await cluster.member("a").client.put("large", randomBytes(1 << 20));
  return settled(cluster);
}

const reportsForeignFile = (cluster: TestCluster): Promise<boolean> =>
  eventually("a report", async () => /did not write/.test((await cluster.member("a").client.maintenance.status()).errors.join()));

test.for([
  { deleted: /\.wal$|^snap$/, copied: /\.wal$|^snap/ },
  { deleted: /\.wal$|^snap$/, copied: /^snap/ },
  { deleted: /\.wal$|^snap$/, copied: /\.wal$/ },
  { deleted: /\.wal$/, copied: /\.wal$/ },
  { deleted: /\.seg$/, copied: /\.seg$/ },
  { deleted: /^snap$/, copied: /catalog/ },
])("nothing is repaired when $deleted is deleted and an operator copies in $copied", async ({ deleted, copied }) => {
  const [source, cluster] = await Promise.all([otherMember(), grown()]);
  remove(cluster, deleted);
  copyIn(source, cluster, copied);
  await reportsForeignFile(cluster);
  await cluster.stop("a");
  expect(filesIn(join(cluster.directory("a"), "member"), copied)).toEqual(filesIn(source, copied));
});

test("a graceful shutdown leaves restored files in place, and the next start serves them", async () => {
  const [source, cluster] = await Promise.all([otherMember(), grown({ clock: system })]);
  remove(cluster, /\.wal$|^snap$|^identity$/);
  copyIn(source, cluster, /\.wal$|^snap/);
  await cluster.stop("a");
  const member = await cluster.start("a");
  await member.ready;
  expect(await get(member, "state")).toBe("restored");
});

test("a failure of the replaced store does not mark the restored one as damaged", async () => {
  const [source, cluster] = await Promise.all([otherMember(), grown({ clock: system })]);
  remove(cluster, /^snap$/);
  copyIn(source, cluster, /^snap/);
  cluster.member("a").server.fail(new BackendCorruptError(new Error("a table is missing")));
  await cluster.stop("a");
  expect(filesIn(join(cluster.directory("a"), "member"), /^snap/)).toEqual(filesIn(source, /^snap/));
});

test("a store that arrives during the copy stays in place", async () => {
  const source = await otherMember();
  const onLog = (_: unknown, message: string): void => {
    if (message.includes("while it is copied")) copyIn(source, cluster, /^snap/);
  };
  const cluster = await filled(["a"], {
    clock: system,
    logger: { ...silentLogger, error: onLog, child: () => ({ ...silentLogger, error: onLog }) },
  }).then(settled);
  remove(cluster, /^snap$/);
  await cluster.stop("a");
  expect(filesIn(join(cluster.directory("a"), "member"), /^snap.db\b(?!\.)/)).toEqual(filesIn(source, /^snap/));
});

test("the repair continues once the foreign file is moved away", async () => {
  const [source, cluster] = await Promise.all([otherMember(), filled(["a"]).then(settled)]);
  const before = cluster.member("a").server;
  remove(cluster, /^snap$/);
  copyIn(source, cluster, /^snap/);
  await reportsForeignFile(cluster);
  remove(cluster, /^snap$/);
  await eventually("it serves again", () => cluster.member("a").server !== before && cluster.member("a").status === "ready");
  await expectAfterRestart(cluster, KEYS);
});

test("the repair keeps an operator's files in and beside the store", async () => {
  const cluster = await filled(["a"], { clock: system }).then(settled);
  const member = join(cluster.directory("a"), "member");
  mkdirSync(join(member, "snap/db.copy"));
  for (const directory of ["db", "db.copy"]) writeFileSync(join(member, "snap", directory, "notes"), directory);
  remove(cluster, /\.seg$/);
  await expectAfterRestart(cluster, KEYS);
  expect(filesIn(member, /notes$/).size).toBe(2);
});

test("a purge of the WAL keeps a file that has taken the name of a deleted segment", async () => {
  const [source, cluster] = await Promise.all([otherMember(), grown({ snapshotCount: 10, maxWals: 1 })]);
  const first = /0{16}-0{16}\.wal$/;
  rmSync(join(cluster.directory("a"), "member/wal", `${"0".repeat(16)}-${"0".repeat(16)}.wal`), { force: true });
  copyIn(source, cluster, first);
  for (const key of KEYS) await put(cluster.member("a"), key, key);
  await cluster.stop("a");
  expect(filesIn(join(cluster.directory("a"), "member"), first)).toEqual(filesIn(source, first));
});
