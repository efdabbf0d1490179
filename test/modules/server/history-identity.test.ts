/**
 * Members that were restored, wiped or rolled back (docs/internals/adr/0006-history-identity.md).
 */
import { cpSync, existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { restoreSnapshot } from "../../../src/add-ons/offline/tools/store-tools.ts";
import * as api from "../../../src/api/index.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import { type Logger, silentLogger } from "../../../src/base/logger.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { systemDisk } from "../../../src/base/system/disk.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { MemoryNetwork } from "../../../src/net/peer/index.ts";
import { IdentityFile, readIdentity } from "../../../src/server/directory/identity-file.ts";
import { get, put, startCluster, type TestCluster } from "../../support/cluster.ts";
import { freePorts } from "../../support/free-ports.ts";
import { eventually } from "../../support/waiting.ts";

const ABC = ["a", "b", "c"];
const urlOf = (name: string): string => `http://${name}.test:2380`;
const flagFor = (names: readonly string[]): string => names.map((name) => `${name}=${urlOf(name)}`).join();

let cluster: TestCluster;
afterEach(() => cluster.close());

/** Without client URLs, which leaves the least evidence that a member has run. */
async function begin(names = ABC): Promise<void> {
  cluster = await startCluster(names, { advertiseClientUrls: [] });
  await write("old");
}

/** Resolves when every running member has applied it. */
async function write(value: string): Promise<void> {
  await eventually("a put", async () => put(await cluster.leader(), "key", value));
  for (const member of cluster.members.values()) await eventually("a read", async () => (await get(member, "key")) === value);
}

/** As if no peer were reachable during the start, so that the checks at the start see nothing. */
function startUnseen(name: string, more: EtcdConfig = {}): Promise<EtcdServer> {
  return cluster.start(name, { ...more, transport: () => Object.assign(cluster.network.transport(), { fetchMembers: () => undefined }) });
}

async function startReady(names: readonly string[]): Promise<void> {
  const members = await Promise.all(names.map((name) => startUnseen(name)));
  await Promise.all(members.map((member) => member.ready));
}

async function stop(names: readonly string[]): Promise<void> {
  await Promise.all(names.map((name) => cluster.stop(name)));
}

async function wipe(name: string): Promise<void> {
  await cluster.stop(name);
  rmSync(cluster.directory(name), { recursive: true, force: true });
}

async function saveBackup(file: string): Promise<string> {
  const parts: Uint8Array[] = [];
  const { services } = await cluster.leader();
  for await (const { blob } of services.maintenance.snapshot(api.SnapshotRequest.create(), {})) parts.push(Buffer.from(blob));
  writeFileSync(cluster.directory(file), Buffer.concat(parts));
  return cluster.directory(file);
}

async function restore(name: string, backup: string, names = ABC): Promise<void> {
  await wipe(name);
  const settings = {
    name,
    dataDir: cluster.directory(name),
    initialCluster: flagFor(names),
    initialClusterToken: "etcd-cluster",
    initialAdvertisePeerUrls: [urlOf(name)],
    ...{ skipHashCheck: false, bumpRevision: 0, markCompacted: false, logger: silentLogger },
  };
  await restoreSnapshot(backup, settings, { lockTimeoutMs: 0 });
}

/** Returns how to roll that member back to now. Both restart it. */
async function takeDiskSnapshot(name: string): Promise<() => Promise<void>> {
  const directory = cluster.directory(name);
  await cluster.stop(name);
  cpSync(directory, `${directory}.old`, { recursive: true });
  await startReady([name]);
  return async () => {
    await wipe(name);
    cpSync(`${directory}.old`, directory, { recursive: true });
  };
}

/** As an earlier release leaves the directory. */
async function dropIdentity(name: string): Promise<void> {
  const [disk, directory] = [systemDisk(), join(cluster.directory(name), "member")];
  const identity = await readIdentity(disk, directory, silentLogger);
  if (identity?.history === undefined) throw new Error(`${name} has stored no history`);
  const file = new IdentityFile(disk, directory, silentLogger, identity, identity);
  file.setHistoryIdentity(undefined);
  await file.settled();
}

async function expectOtherHistory(name: string, value: string): Promise<void> {
  const member = await startUnseen(name);
  expect(await member.failed).toMatchObject({ failure: "other-history", message: expect.stringContaining("member remove") });
  await cluster.stop(name);
  // The advice for keeping its data, out of the others' reach.
  const forced = await cluster.start(name, { forceNewCluster: true, transport: new MemoryNetwork({ clock: systemClock() }).transport() });
  await forced.ready;
  expect(await get(forced, "key")).toBe(value);
  await cluster.stop(name);
}

function recordingLogger(): { logger: Logger; warnings: string[] } {
  const warnings: string[] = [];
  const logger: Logger = { ...silentLogger, warn: (_, message) => void warnings.push(message), child: () => logger };
  return { logger, warnings };
}

const followerOf = async (): Promise<string> => {
  const leader = await cluster.leader();
  return cluster.names.find((name) => name !== leader.name) as string;
};
const histories = (): string[] => [...cluster.members.values()].map(({ server }) => JSON.stringify(server.historyIdentity));

describe("two histories", () => {
  test("a restored store is rejected with the log from before the restore", async () => {
    cluster = await startCluster([]);
    const settings = { initialCluster: flagFor(["a"]), walDir: cluster.directory("wal") };
    await (await cluster.start("a", settings)).ready;
    await write("old");
    const backup = await saveBackup("backup.db");
    await write("mistake");
    await restore("a", backup, ["a"]);
    await expect(cluster.start("a", settings).then(({ status }) => status)).rejects.toThrow(
      /^history mismatch: .* is from before the restore.*--wal-dir/,
    );
    await (await cluster.start("a", { ...settings, walDir: undefined })).ready;
    expect(await get(cluster.member("a"), "key")).toBe("old");
  });

  test("one restored member stops, and the others keep serving", async () => {
    await begin();
    const backup = await saveBackup("backup");
    await write("new");
    await restore("c", backup);
    await expectOtherHistory("c", "old");
    await write("newer");
  });

  test("one restored member of five forms a cluster with empty ones", async () => {
    await begin(["a"]);
    const names = [..."abcde"];
    await restore("a", await saveBackup("backup"), names);
    for (const name of names)
      await cluster.start(name, {
        initialCluster: flagFor(names),
        initialClusterState: "existing",
        advertiseClientUrls: `http://${name}.test:2379`,
      });
    for (const member of cluster.members.values()) expect(await eventually("a read", () => get(member, "key"))).toBe("old");
    await eventually("all have one history", () => new Set(histories()).size === 1);
  });

  test("the survivor of two wiped members keeps its data", async () => {
    await begin();
    await cluster.stop("c");
    await Promise.all(["a", "b"].map(wipe));
    await startReady(["a", "b"]);
    for (const value of ["1", "2", "3"]) await write(value);
    await expectOtherHistory("c", "old");
    await write("4");
  });

  test("a survivor that has replaced a founder stops too, although the others dial the founder's id", async () => {
    const port = await freePorts(3);
    const socketOf = (name: string): string => `http://127.0.0.1:${port + ABC.indexOf(name)}`;
    const initialCluster = ABC.map((name) => `${name}=${socketOf(name)}`).join();
    cluster = await startCluster(ABC, { strictReconfigCheck: false, transport: undefined, initialCluster }, (name) => ({
      listenPeerUrls: [socketOf(name)],
      initialAdvertisePeerUrls: socketOf(name),
    }));
    const id = cluster.member("c").server.memberId;
    await wipe("c");
    await write("old");
    const { cluster: members } = cluster.member("a").services;
    await members.memberRemove(api.MemberRemoveRequest.create({ id }), {});
    await members.memberAdd(api.MemberAddRequest.create({ peerUrls: [socketOf("c")] }), {});
    await (await cluster.start("c", { initialClusterState: "existing" })).ready;
    await cluster.stop("c");
    await Promise.all(["a", "b"].map(wipe));
    await Promise.all(["a", "b"].map(async (name) => (await cluster.start(name)).ready));
    expect(await (await cluster.start("c")).failed).toMatchObject({ failure: "other-history" });
  });

  test("members restored from one backup form a cluster; one from another backup, or from an earlier restore, stops", async () => {
    await begin();
    const first = await saveBackup("first");
    await write("new");
    const second = await saveBackup("second");
    await stop(ABC);
    await Promise.all([restore("a", first), restore("b", first), restore("c", second)]);
    await startReady(["a", "b"]);
    await expectOtherHistory("c", "new");
    await restore("c", first);
    await startReady(["c"]);
    await write("after the first restore");

    await stop(ABC);
    await Promise.all([restore("a", first), restore("b", first)]);
    await startReady(["a", "b"]);
    await write("after the second restore");
    await expectOtherHistory("c", "after the first restore");
  });

  test("the one member that was not rolled back keeps its data", async () => {
    await begin();
    const rollBacks = [await takeDiskSnapshot("a"), await takeDiskSnapshot("b")];
    await write("new");
    await stop(ABC);
    for (const rollBack of rollBacks) await rollBack();
    await startReady(["a", "b"]);
    await write("forked");
    await expectOtherHistory("c", "new");
  });

  test("a cluster without an identity gets one when all members are there", async () => {
    await begin();
    const backup = await saveBackup("backup");
    await stop(ABC);
    await Promise.all(ABC.map(dropIdentity));
    await startReady(["a", "b"]);
    await write("new");
    expect(histories()).toEqual([undefined, undefined]);
    await startReady(["c"]);
    await eventually("all have the same", () => new Set(histories()).size === 1 && histories()[0] !== undefined);
    const [made] = histories();

    await cluster.stop("a");
    await dropIdentity("a");
    await startReady(["a"]);
    expect(histories()).toEqual([made, made, made]);
    await restore("c", backup);
    await expectOtherHistory("c", "old");
  });

  test("a survivor without an identity recognizes another history by its log", async () => {
    await begin();
    await cluster.stop("c");
    await dropIdentity("c");
    await Promise.all(["a", "b"].map(wipe));
    await startReady(["a", "b"]);
    await expectOtherHistory("c", "old");
  });

  test("each use of --force-new-cluster begins another history", async () => {
    await begin();
    const before = histories()[0];
    await stop(ABC);
    for (const name of ["a", "b"]) await (await cluster.start(name, { forceNewCluster: true })).ready;
    expect(new Set([before, ...histories()]).size).toBe(3);
  });
});

describe("the founder of a cluster that has grown", () => {
  /** `a` keeps the flags of a single-node cluster, as the first node does with kubeadm. */
  async function grow(): Promise<void> {
    for (const [at, name] of ["b", "c"].entries()) {
      const request = api.MemberAddRequest.create({ peerUrls: [urlOf(name)] });
      await cluster.member("a").services.cluster.memberAdd(request, {});
      const initialCluster = flagFor(ABC.slice(0, at + 2));
      await (await cluster.start(name, { initialCluster, initialClusterState: "existing" })).ready;
    }
    await write("new");
  }

  /** Delays the start, and so the first election, until a heartbeat has arrived. */
  function startAfterHeartbeat(name: string): Promise<EtcdServer> {
    const transport = cluster.network.transport();
    const start = transport.start.bind(transport);
    transport.start = async (handlers) => {
      let hasHeartbeat = false;
      await start({
        ...handlers,
        onMessage: (message, stamp) => {
          hasHeartbeat ||= message.type === "heartbeat";
          handlers.onMessage(message, stamp);
        },
      });
      await eventually("a heartbeat", () => hasHeartbeat);
    };
    return cluster.start(name, { transport });
  }

  async function expectStopsForGood(start: typeof startUnseen): Promise<void> {
    await write("newer");
    const founder = await start("a");
    await eventually("the founder stops", () => founder.status !== "starting" && founder.status !== "ready");
    expect(await founder.failed).toMatchObject({ failure: "other-history", message: expect.stringContaining("only voter") });
    await cluster.stop("a");
    await expect(cluster.start("a")).rejects.toThrow(/^history mismatch: .*only voter/);
    await write("newest");
    await stop(ABC);
    await (await cluster.start("a", { forceNewCluster: true })).ready;
    await cluster.stop("a");
    await startReady(["a"]);
  }

  /** The peers redial only after the founder has elected itself. */
  async function expectForkEnds(start = startUnseen): Promise<void> {
    await stop(["b", "c"]);
    await startReady(["a"]);
    await cluster.stop("a");
    await startReady(["b", "c"]);
    await expectStopsForGood(start);
  }

  test("stops when it was wiped and has founded the cluster again", async () => {
    cluster = await startCluster(["a"], { strictReconfigCheck: false });
    await grow();
    await wipe("a");
    await expectForkEnds();
  });

  test("stays stopped when a peer reaches it before it has elected itself", async () => {
    cluster = await startCluster(["a"], { strictReconfigCheck: false });
    await grow();
    await wipe("a");
    const transport = cluster.network.transport();
    const start = transport.start.bind(transport);
    transport.start = async (handlers) => {
      await start(handlers);
      const { memberId, historyIdentity: history } = cluster.member("b").server;
      handlers.onStamp?.(memberId, JSON.stringify({ history, published: "urls" }));
    };
    const { failure, message } = await (await cluster.start("a", { transport })).failed;
    expect(failure).toBe("state-lost");
    expect(message).not.toContain("start it again");
    await cluster.stop("a");
    await expect(cluster.start("a")).rejects.toThrow(/^history mismatch: .*its log is empty/);
  });

  test.each([
    ["at any time", startUnseen],
    ["before its first election", startAfterHeartbeat],
  ])("stops when it was rolled back to the time when it was alone, and the leader reaches it %s", async (_, start) => {
    cluster = await startCluster(["a"], { strictReconfigCheck: false });
    const rollBack = await takeDiskSnapshot("a");
    await grow();
    await rollBack();
    await expectForkEnds(start);
  });

  test("stops when it was rolled back to the time when it had a learner", async () => {
    cluster = await startCluster(["a"], { strictReconfigCheck: false });
    const members = () => cluster.member("a").services.cluster;
    const add = async (name: string, isLearner: boolean): Promise<bigint> => {
      await members().memberAdd(api.MemberAddRequest.create({ peerUrls: [urlOf(name)], isLearner }), {});
      const member = await cluster.start(name, {
        initialCluster: flagFor([...cluster.members.keys(), name]),
        initialClusterState: "existing",
      });
      await member.ready;
      return member.server.memberId;
    };
    const id = await add("b", true);
    const rollBack = await takeDiskSnapshot("a");
    await eventually("a promotion", () => members().memberPromote(api.MemberPromoteRequest.create({ id }), {}));
    await add("c", false);
    await write("new");
    await rollBack();
    await expectForkEnds(startAfterHeartbeat);
  });

  test("starts with all members in its flags when a crash left the additions unapplied", async () => {
    cluster = await startCluster(["a"], { strictReconfigCheck: false });
    const store = join(cluster.directory("a"), "member/snap/db");
    await cluster.stop("a");
    cpSync(store, cluster.directory("store"), { recursive: true });
    await startReady(["a"]);
    await grow();
    await cluster.stop("a");
    rmSync(store, { recursive: true });
    cpSync(cluster.directory("store"), store, { recursive: true });
    await (await cluster.start("a", { initialCluster: flagFor(ABC) })).ready;
    expect(await eventually("a read", () => get(cluster.member("a"), "key"))).toBe("new");
  });
});

describe("lost state", () => {
  test("a member that was rolled back heals without a restart, and counts again", async () => {
    await begin();
    const name = await followerOf();
    const rollBack = await takeDiskSnapshot(name);
    await write("new");
    await rollBack();
    const { logger, warnings } = recordingLogger();
    await (await startUnseen(name, { logger })).ready;
    expect(warnings).not.toContain("failed to publish local member to cluster");
    expect(await get(cluster.member(name), "key", { serializable: true })).toBe("new");
    expect(existsSync(join(cluster.directory(name), "member/healing"))).toBe(false);
    await cluster.stop((await cluster.leader()).name);
    await write("newer");
  });

  test("an emptied member that started first does not help a lagging one to lose a write", async () => {
    await begin();
    await cluster.stop("c");
    await write("new");
    await cluster.stop("a");
    await wipe("b");
    const emptied = await cluster.start("b");
    await cluster.start("c");
    await eventually("b is in quarantine", () => emptied.server.outage !== undefined);
    await startReady(["a"]);
    await emptied.ready;
    for (const member of cluster.members.values()) expect(await eventually("a read", () => get(member, "key"))).toBe("new");
  });

  test("one of two voters stops with advice, and catches up when it is started again", async () => {
    cluster = await startCluster(["a", "b"], { electionTimeout: 2000 });
    const leader = await cluster.leader();
    const name = await followerOf();
    const rollBack = await takeDiskSnapshot(name);
    await write("new");
    await rollBack();
    const failure = await (await cluster.start(name)).failed;
    expect(failure).toMatchObject({ failure: "state-lost", message: expect.stringContaining("start it again") });
    await cluster.stop(name);
    await eventually("the leader steps down", () => !leader.isLeader);
    await startReady([name]);
    expect(await get(cluster.member(name), "key")).toBe("new");
  });
});

describe("a peer that reports a removal", () => {
  /** c is removed. Then b and c are restored, which gives c its id again. a keeps its data. */
  async function restoreRemoved(): Promise<MemberId> {
    await begin();
    const staleId = cluster.member("a").server.serviceCore.memberId;
    const backup = await saveBackup("backup.db");
    const id = cluster.member("c").server.serviceCore.memberId;
    await stop(["c"]);
    await eventually("c is removed", () => cluster.member("a").services.cluster.memberRemove(api.MemberRemoveRequest.create({ id }), {}));
    await write("after the removal");
    await stop(["a", "b"]);
    for (const name of ["b", "c"]) await restore(name, backup);
    return staleId;
  }

  /** Starts c, and counts the reports that it has handled. They may lose their stamps. */
  async function startC(hasStamps: boolean): Promise<{ member: EtcdServer; reports: (count: number) => Promise<unknown> }> {
    let handled = 0;
    const transport = Object.assign(cluster.network.transport(), { fetchMembers: () => undefined });
    const start = transport.start.bind(transport);
    transport.start = (handlers) =>
      start({
        ...handlers,
        onRemoved: (by, stamp) => {
          handlers.onRemoved(by, hasStamps ? stamp : undefined);
          handled += 1;
        },
      });
    const member = await cluster.start("c", { transport });
    return { member, reports: (count) => eventually(`${count} reports`, () => handled >= count) };
  }

  /** At 50 ms each, they take longer than three election timeouts and the grace period. */
  const REPORTS = 60;

  test.each([true, false])("does not stop a restored member that has a leader (stamps: %s)", async (hasStamps) => {
    const staleId = await restoreRemoved();
    const [{ member, reports }] = await Promise.all([startC(hasStamps), startUnseen("b")]);
    await write("restored");
    // Without b's stamp, a is not outnumbered and keeps running.
    cluster.network.cut(cluster.member("b").server.serviceCore.memberId, staleId);
    await startUnseen("a");
    expect(await Promise.race([member.failed, reports(REPORTS)])).toBe(true);
    await put(member, "key", "still serves");
  });

  test("does not stop a restored member that waits for its quorum", async () => {
    await restoreRemoved();
    await startUnseen("a");
    const { member, reports } = await startC(true);
    expect(await Promise.race([member.failed, reports(REPORTS)])).toBe(true);
  });

  test.each([true, false])("stops a member that was removed while it was down (stamps: %s)", async (hasStamps) => {
    await begin();
    const id = cluster.member("c").server.serviceCore.memberId;
    await stop(["c"]);
    await eventually("c is removed", () => cluster.member("a").services.cluster.memberRemove(api.MemberRemoveRequest.create({ id }), {}));
    expect(await (await startC(hasStamps)).member.failed).toMatchObject({ failure: "removed" });
  });
});
