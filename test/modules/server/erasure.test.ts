/** After a compaction and a defragmentation, no file of the store holds what was removed. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { defragmentOffline } from "../../../src/add-ons/offline/tools/store-tools.ts";
import * as api from "../../../src/api/index.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { seededRandom } from "../../../src/base/random.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { seeds } from "../../support/amounts.ts";
import { startCluster } from "../../support/cluster.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { holdApply } from "../../support/held-apply.ts";
import { objectBursts, randomHex } from "../../support/object-bursts.ts";
import { SmallFileSystem } from "../../support/small-file-system.ts";
import { rewriteMemberAsFormat2 } from "../../support/store-formats.ts";
import { findMarkers } from "../../support/store-search.ts";
import { eventually } from "../../support/waiting.ts";

const SECRET = "secret-7f3c9e1d0b85a246";
const LONG = { timeout: 120_000 };

function newDirectory(): string {
  const dataDir = mkdtempSync(join(tmpdir(), "holdfast-erasure-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  return dataDir;
}

const storeIn = (dataDir: string): string => join(dataDir, "member/snap/db");

async function start(dataDir: string, starter = startEtcd, walDir?: string): Promise<EtcdServer> {
  const member = await starter({ dataDir, walDir, listenClientUrls: [], listenPeerUrls: [], logger: silentLogger });
  await member.ready;
  return member;
}

const defragment = ({ services }: EtcdServer) => services.maintenance.defragment(api.DefragmentRequest.create(), {});

/** The write comes first, because a compaction keeps the deletions of its own revision. */
async function compact({ client, services, server }: EtcdServer): Promise<void> {
  await client.put("next", "write");
  await services.kv.compact(api.CompactionRequest.create({ revision: server.store.revision }), {});
}

/** Returns the markers that outlive a defragmentation. */
async function runSeed(seed: number, starter: typeof startEtcd): Promise<string[]> {
  const random = seededRandom(seed);
  const dataDir = newDirectory();
  // The store has format 3, waits for the disk space for its conversion, or is converted.
  const small = seed % 3 === 1 ? SmallFileSystem.mount(dataDir, 100) : undefined;
  onTestFinished(() => small?.unmount());
  const walDir = small && newDirectory();
  let member = await start(dataDir, starter, walDir);
  onTestFinished(() => member.close());
  const removed: string[] = [];
  const planted: { markers: string[]; remove(): Promise<unknown> }[] = [];
  const marker = (kind: string): string => `${kind}-${randomHex(random, 24)}`;
  const base64 = (text: string): string => Buffer.from(text).toString("base64");
  const putObjects = (key: string, value: string, count: number): Promise<unknown> =>
    Promise.all(objectBursts(random, 1, count).map((object, i) => member.client.put(`${key}/${i}`, `${value}${object}`)));

  const plants: (() => Promise<(typeof planted)[number]>)[] = [
    async () => {
      const [key, value] = [marker("key"), marker("value")];
      await putObjects(key, value, random.below(2) === 0 ? 1 : 200);
      const range = { key: Buffer.from(`${key}/`), rangeEnd: Buffer.from(`${key}0`) };
      return { markers: [key, value], remove: () => member.services.kv.deleteRange(api.DeleteRangeRequest.create(range), {}) };
    },
    async () => {
      const [key, value] = [marker("kept"), marker("overwritten")];
      await member.client.put(key, value);
      return { markers: [value], remove: () => member.client.put(key, "new") };
    },
    async () => {
      const [name, hash] = [marker("user"), marker("hash")];
      await member.services.auth.userAdd(api.AuthUserAddRequest.create({ name, hashedPassword: base64(hash) }), {});
      const change = api.AuthUserChangePasswordRequest.create({ name, hashedPassword: base64("new") });
      return random.below(2) === 0
        ? { markers: [hash], remove: () => member.services.auth.userChangePassword(change, {}) }
        : { markers: [name, hash], remove: () => member.services.auth.userDelete(api.AuthUserDeleteRequest.create({ name }), {}) };
    },
    async () => {
      const [name, key] = [marker("role"), marker("permission")];
      await member.services.auth.roleAdd(api.AuthRoleAddRequest.create({ name }), {});
      const perm = api.Permission.create({ key: Buffer.from(key) });
      await member.services.auth.roleGrantPermission(api.AuthRoleGrantPermissionRequest.create({ name, perm }), {});
      return { markers: [name, key], remove: () => member.services.auth.roleDelete(api.AuthRoleDeleteRequest.create({ role: name }), {}) };
    },
  ];
  const restart = async (): Promise<void> => {
    await member.close();
    if (seed % 3 !== 0) await rewriteMemberAsFormat2(dataDir);
    member = await start(dataDir, starter, walDir);
  };
  const others: (() => Promise<unknown>)[] = [
    () => putObjects(marker("filler"), "", 100),
    () => compact(member),
    () => member.server.state.backend.reclaim?.() ?? Promise.resolve(),
    restart,
  ];

  const found: string[] = [];
  for (let round = 0; round < 3; round += 1) {
    for (const plant of plants) {
      planted.push(await plant(), await plant());
      await others[random.below(others.length)]?.();
    }
    if (seed % 3 !== 0) await restart();
    // A seal moves the users and roles from the active segment to the catalog.
    await (round === 1 ? member.server.state.writer.flushed() : defragment(member));
    for (const { markers, remove } of planted.splice(random.below(3))) {
      await remove();
      removed.push(...markers);
      if (random.below(4) === 0) await others[random.below(others.length)]?.();
    }
    await compact(member);
    await defragment(member);
    found.push(...findMarkers(storeIn(dataDir), removed));
    // The search must find what has not been removed.
    for (const kept of planted.flatMap(({ markers }) => markers)) expect(findMarkers(storeIn(dataDir), [kept])).not.toEqual([]);
  }
  await member.close();
  return [...found, ...findMarkers(storeIn(dataDir), removed)];
}

test.for([...new Set([0, 1, 2, ...seeds(30)])])("no marker outlives its removal and a defragmentation (seed %i)", LONG, async (seed) => {
  expect(await runSeed(seed, startEtcd)).toEqual([]);
});

test("the search finds the markers that a faulty defragmentation leaves", LONG, async () => {
  const faulty = await importFaulty<{ startEtcd: typeof startEtcd }>(["defrag-keeps-dense-segments"], "src/embed/start-etcd.ts");
  expect((await runSeed(0, faulty.startEtcd)).join()).toMatch(/ in \d+\.seg/);
});

test("a defragmentation erases a user from the catalog", async () => {
  const dataDir = newDirectory();
  await using member = await start(dataDir);
  await member.services.auth.userAdd(api.AuthUserAddRequest.create({ name: SECRET, options: { noPassword: true } }), {});
  await defragment(member);
  expect(findMarkers(storeIn(dataDir), [SECRET])).toContainEqual(expect.stringMatching(/\.ldb$/));
  await member.services.auth.userDelete(api.AuthUserDeleteRequest.create({ name: SECRET }), {});
  // LevelDB logs the key at which a compaction stops.
  writeFileSync(join(storeIn(dataDir), "format-2/catalog/LOG.old"), SECRET);
  await defragment(member);
  expect(findMarkers(storeIn(dataDir), [SECRET])).toEqual([]);
});

/** Large enough for its index to be saved at a shutdown. The member has stopped. */
async function storeWithSavedIndex(): Promise<string> {
  const dataDir = newDirectory();
  await using member = await start(dataDir);
  await member.client.put(SECRET, "value");
  for (let n = 0; n < 21; n += 1) await member.client.put(`large/${n}`, Buffer.alloc(1_000_000));
  return dataDir;
}

test("a defragmentation replaces the saved index, and removes an unfinished one", LONG, async () => {
  const dataDir = await storeWithSavedIndex();
  writeFileSync(join(storeIn(dataDir), "saved-index.new"), SECRET);
  await using member = await start(dataDir);
  expect(findMarkers(storeIn(dataDir), [SECRET])).toContain(`${SECRET} in saved-index`);
  await member.client.delete(SECRET);
  await compact(member);
  await defragment(member);
  expect(findMarkers(storeIn(dataDir), [SECRET])).toEqual([]);
  await eventually("the index is saved again", () => member.server.state.savedIndex !== undefined);
  expect(findMarkers(storeIn(dataDir), [SECRET])).toEqual([]);
});

test("an offline defragmentation finishes a compaction, and removes the saved index", LONG, async () => {
  const dataDir = await storeWithSavedIndex();
  const member = await start(dataDir);
  member.server.store.pin(member.server.store.revision);
  await member.client.delete(SECRET);
  await compact(member);
  await member.close();
  expect(findMarkers(storeIn(dataDir), [SECRET])).toContain(`${SECRET} in saved-index`);
  await defragmentOffline(dataDir, { lockTimeoutMs: 1000 });
  expect(findMarkers(storeIn(dataDir), [SECRET])).toEqual([]);
  await using restarted = await start(dataDir);
  expect(restarted.server.store.keyCount).toBe(22);
});

test("a defragmentation waits for a compaction that a reader holds up, and fails if that lasts", async () => {
  const dataDir = newDirectory();
  await using member = await start(dataDir);
  const { store, serviceCore } = member.server;
  await member.client.put(SECRET, "value");
  const release = store.pin(store.revision);
  await member.client.delete(SECRET);
  await compact(member);
  const checks = vi.spyOn(store, "hasRemovedUpTo");
  const failing = defragment(member).catch((error: Error) => error.message);
  await eventually("the defragmentation waits", () => checks.mock.calls.length > 1);
  const waiting = defragment(member);
  const { clock } = serviceCore;
  const nowMs = clock.monotonicMs.bind(clock);
  // Only the next check of the deadline sees the later time.
  checks.mockImplementationOnce(() => {
    vi.spyOn(clock, "monotonicMs").mockImplementationOnce(() => nowMs() + 31_000);
    return false;
  });
  onTestFinished(() => void vi.restoreAllMocks());
  expect(await failing).toMatch(/has held up the compaction at revision 4 for 30 s/);
  release();
  await waiting;
  expect(findMarkers(storeIn(dataDir), [SECRET])).toEqual([]);
});

test("a defragmentation does not share a run that began before its compaction", async () => {
  const dataDir = newDirectory();
  await using member = await start(dataDir);
  const { state } = member.server;
  await member.client.put(SECRET, "value");
  const original = state.defragment.bind(state);
  let second: Promise<unknown> | undefined;
  vi.spyOn(state, "defragment").mockImplementationOnce(async () => {
    await original();
    await member.client.delete(SECRET);
    await compact(member);
    second = defragment(member);
    await member.client.put("another", "write");
  });
  await defragment(member);
  await second;
  expect(findMarkers(storeIn(dataDir), [SECRET])).toEqual([]);
});

test("a follower first applies a compaction that went through the leader, and reports the lack of a leader", LONG, async () => {
  const cluster = await startCluster(["a", "b", "c"]);
  onTestFinished(() => cluster.close());
  const leader = await cluster.leader();
  const name = cluster.names.find((one) => cluster.member(one) !== leader) as string;
  const follower = cluster.member(name);
  await follower.client.put(SECRET, "value");
  const resume = holdApply(follower);
  await leader.client.delete(SECRET);
  await compact(leader);
  const runs = vi.spyOn(follower.server.state, "defragment");
  const defragmenting = defragment(follower);
  for (let n = 0; n < 20; n += 1) await leader.client.put("another", "write");
  expect(runs).not.toHaveBeenCalled();
  resume();
  await defragmenting;
  expect(findMarkers(storeIn(cluster.directory(name)), [SECRET])).toEqual([]);
  for (const other of cluster.names) if (other !== name) await cluster.stop(other);
  await eventually("it has no leader", () => follower.services.health.leader() === 0n);
  await expect(defragment(follower)).rejects.toThrow("has defragmented its store, but has no leader");
  expect(runs).toHaveBeenCalledTimes(2);
});
