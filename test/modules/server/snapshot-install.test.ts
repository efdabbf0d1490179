/** A member that takes whole states from the leader while other things are done to it. */
import { afterEach, expect, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { EtcdError } from "../../../src/base/errors.ts";
import { type Logger, silentLogger } from "../../../src/base/logger.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { get, hashOf, put, startCluster, type TestCluster } from "../../support/cluster.ts";
import { FailingDisk } from "../../support/failing-disk.ts";
import { eventually, sleep } from "../../support/waiting.ts";

let cluster: TestCluster | undefined;
afterEach(async () => {
  await cluster?.close();
  cluster = undefined;
});

const SMALL = { snapshotCount: 10, snapshotCatchupEntries: 5 };

/** Until this ends, `act` is done again and again. */
async function whileDoing(act: () => Promise<unknown>, work: () => Promise<void>): Promise<void> {
  let done = false;
  const acting = (async () => {
    while (!done) {
      await act();
      await new Promise((resolve) => setImmediate(resolve));
    }
  })();
  try {
    await work();
  } finally {
    done = true;
    await acting;
  }
}

async function expectEqual(all: TestCluster, member: EtcdServer): Promise<void> {
  const leader = await all.leader();
  await put(leader, "settled", "1");
  const { revision } = leader.server.store;
  await eventually("it has everything", () => member.server.store.revision >= revision);
  expect(await hashOf(member, revision)).toBe(await hashOf(leader, revision));
  expect(member.server.store.compactRevision).toBe(leader.server.store.compactRevision);
  expect(member.server.state.lessor.ids()).toEqual(leader.server.state.lessor.ids());
}

test("a snapshot installation is safe against defragmentation, compaction, another snapshot and shutdown (BS1, BS2, BS4, BS6)", async () => {
  cluster = await startCluster(["a", "b", "c"], SMALL);
  const all = cluster;
  const leader = await all.leader();
  const name = all.names.find((one) => one !== leader.name) as string;
  const ids = new Map([...all.members].map(([one, member]) => [one, member.server.memberId]));
  const own = ids.get(name) as EtcdServer["server"]["memberId"];
  const others = [...ids.values()].filter((id) => id !== own);
  let installed = 0;
  /** Writes so much behind the member's back that the log does not suffice, and lets it hear the others again. */
  const behind = async (round: number): Promise<void> => {
    all.network.partition([others, [own]]);
    // What it still has in memory must not get into what it receives.
    for (let i = 0; i < 40; i++) await put(leader, `key/${i % 10}`, `${round}/${i}`);
    await leader.services.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 600 }), {});
    all.network.partition([]);
  };
  const caughtUp = (): Promise<unknown> =>
    eventually("it has caught up", () => all.member(name).server.store.revision >= leader.server.store.revision);

  const { services } = all.member(name);
  const before = all.member(name).server.state;
  await whileDoing(
    // It has no leader while it is cut off.
    () => services.maintenance.defragment({}, {}).catch((error: unknown) => expect(error).toMatchObject({ reason: "not-erased" })),
    async () => {
      for (let round = 0; round < 2; round++) {
        await behind(round);
        await caughtUp();
      }
    },
  );
  if (all.member(name).server.state !== before) installed += 1;
  await expectEqual(all, all.member(name));

  // Compaction on all of them, the newest revision again and again.
  await whileDoing(
    () => leader.services.kv.compact(api.CompactionRequest.create({ revision: leader.server.store.revision }), {}).catch(() => undefined),
    async () => {
      await behind(2);
      await caughtUp();
    },
  );
  await expectEqual(all, all.member(name));

  // Cut off again in the middle of it, so that another state follows the first.
  for (let round = 3; round < 4; round++) {
    await behind(round);
    await sleep(10);
    await behind(round);
    await caughtUp();
  }
  await expectEqual(all, all.member(name));

  // Ended, as by a kill, at some moment of it.
  for (let round = 5; round < 7; round++) {
    const member = all.member(name);
    const state = member.server.state;
    await behind(round);
    await sleep(15 * (round - 5));
    await member.server.close({ transfer: false });
    if (member.server.state !== state) installed += 1;
    await all.stop(name);
    const again = await all.start(name);
    await again.ready;
    await caughtUp();
    await expectEqual(all, again);
  }
  expect(installed).toBeGreaterThan(0);
}, 120_000);

/** Puts a received store into its place only when it is told to. */
class HoldingDisk extends FailingDisk {
  holds = false;
  release: () => void = () => undefined;
  readonly #released = new Promise<void>((resolve) => {
    this.release = resolve;
  });

  override async rename(from: string, to: string): Promise<void> {
    if (to.endsWith("/snap/db")) {
      this.holds = true;
      await this.#released;
    }
    await super.rename(from, to);
  }
}

test("a member responds to its leader throughout a slow snapshot installation", async () => {
  cluster = await startCluster(["a", "b", "c"], SMALL);
  const all = cluster;
  const leader = await all.leader();
  const [slow, other] = all.names.filter((one) => one !== leader.name) as [string, string];
  await all.stop(slow);
  for (let i = 0; i < 40; i++) await put(leader, `key/${i}`, "x");
  const disk = new HoldingDisk();
  const member = await all.start(slow, { disk });
  await eventually("it installs", () => disk.holds);
  const { term } = leader.server;
  // From now on its answers are needed: to read, and to go on leading.
  await all.stop(other);
  try {
    for (let i = 0; i < 5; i++) {
      expect(await get(leader, "key/39")).toBe("x");
      await sleep(100);
    }
  } finally {
    disk.release();
  }
  await member.ready;
  await expectEqual(all, member);
  expect(leader.server.term).toBe(term);
}, 60_000);

test("a member whose installation outlasts many checkpoints and compactions catches up from the log", async () => {
  const sent: string[] = [];
  const logger: Logger = { ...silentLogger, info: (_fields, message) => void sent.push(message), child: () => logger };
  cluster = await startCluster(["a", "b", "c"], { ...SMALL, logger });
  const all = cluster;
  const leader = await all.leader();
  const slow = all.names.find((one) => one !== leader.name) as string;
  await all.stop(slow);
  for (let i = 0; i < 40; i++) await put(leader, `key/${i}`, "x");
  const disk = new HoldingDisk();
  const member = await all.start(slow, { disk });
  try {
    await eventually("it installs", () => disk.holds);
    sent.length = 0;
    for (let i = 0; sent.filter((message) => message === "saved snapshot").length < 8; i++) {
      const { header } = await put(leader, `key/${i % 40}`, String(i).repeat(2000));
      if (i % 10 === 0) await leader.services.kv.compact(api.CompactionRequest.create({ revision: header?.revision ?? 0 }), {});
    }
  } finally {
    disk.release();
  }
  await member.ready;
  await expectEqual(all, member);
  expect(sent).not.toContain("sending database snapshot");
}, 60_000);

test("a read during a snapshot installation is served from the new store", async () => {
  cluster = await startCluster(["a", "b", "c"], { ...SMALL, valueCacheBytes: 0, rangeCacheBytes: 1 });
  const all = cluster;
  const leader = await all.leader();
  const member = all.member(all.names.find((one) => one !== leader.name) as string);
  const others = [...all.members.values()].filter((one) => one !== member).map((one) => one.server.memberId);
  const { kv, maintenance } = member.services;
  const everything = api.RangeRequest.create({ key: new Uint8Array(1), rangeEnd: new Uint8Array(1), serializable: true });
  const reads: readonly (() => Promise<unknown>)[] = [
    () => kv.range(everything, {}),
    async () => {
      for await (const { rangeResponse } of kv.rangeStream(everything, {})) expect(rangeResponse).toBeDefined();
    },
    () => kv.txn(api.TxnRequest.create({ success: [api.RequestOp.create({ requestRange: everything })] }), {}),
    () => maintenance.hash(api.HashRequest.create({}), {}),
    () => maintenance.hashKv(api.HashKVRequest.create({}), {}),
    async () => {
      for await (const { blob } of maintenance.snapshot(api.SnapshotRequest.create({}), {})) expect(blob.byteLength).toBeGreaterThan(0);
    },
  ];
  all.network.partition([others, [member.server.memberId]]);
  for (let i = 0; i < 200; i++) await put(leader, `key/${i}`, "x".repeat(1000));
  const { state } = member.server;
  all.network.partition([]);
  const caughtUp = eventually("it has caught up", () => member.server.store.revision >= leader.server.store.revision);
  // Each again and again, so that the exchange meets all of them half-way.
  await Promise.all(reads.map((read) => whileDoing(read, () => caughtUp.then(() => undefined))));
  expect(member.server.state).not.toBe(state);
  await expectEqual(all, member);
}, 120_000);

test("a read authorized by the old store is not served from a snapshot with other users", async () => {
  /** Of each member: up to where its log has been given up. */
  const logBegins = new Map<string, number>();
  const hearing = (name: string): Logger => ({
    ...silentLogger,
    info: (fields) => {
      const index = fields["compact-index"];
      if (typeof index === "number") logBegins.set(name, index);
    },
    child: () => hearing(name),
  });
  const config = { ...SMALL, valueCacheBytes: 0, rangeCacheBytes: 1, bcryptCost: 4 };
  cluster = await startCluster(["a", "b", "c"], config, (name) => ({ logger: hearing(name) }));
  const all = cluster;
  const leader = await all.leader();
  const member = all.member(all.names.find((one) => one !== leader.name) as string);
  for (let i = 0; i < 200; i++) await put(leader, `key/${i}`, "x".repeat(1000));
  await eventually("it has them", () => member.server.store.revision >= leader.server.store.revision);
  const others = [...all.members.values()].filter((one) => one !== member).map((one) => one.server.memberId);
  const everything = api.RangeRequest.create({ key: new Uint8Array(1), rangeEnd: new Uint8Array(1), serializable: true });
  const refusals = new Set<string>();
  let leaked = 0;
  const read = async (): Promise<void> => {
    try {
      const { kvs } = await member.services.kv.range(everything, {});
      if (kvs.some(({ key }) => key[0] === "s".charCodeAt(0))) leaked += 1;
    } catch (error) {
      refusals.add((error as EtcdError).reason);
    }
  };
  all.network.partition([others, [member.server.memberId]]);
  const { auth } = leader.services;
  await auth.userAdd(api.AuthUserAddRequest.create({ name: "root", password: "x" }), {});
  await auth.roleAdd(api.AuthRoleAddRequest.create({ name: "root" }), {});
  await auth.userGrantRole(api.AuthUserGrantRoleRequest.create({ user: "root", role: "root" }), {});
  // Until the log does not reach back to what the member has.
  await eventually("it needs the leader's state", async () => {
    for (let i = 0; i < 40; i++) await put(leader, `secret/${i}`, "y");
    return (logBegins.get(leader.name) ?? 0) > member.server.commitIndex + 1;
  });
  await auth.authEnable(api.AuthEnableRequest.create({}), {});
  const { state } = member.server;
  all.network.partition([]);
  const replaced = eventually("it has the leader's state", () => member.server.state !== state).then(() => undefined);
  // Many at once, so that some are in the middle of it.
  await Promise.all(Array.from({ length: 20 }, () => whileDoing(read, () => replaced)));
  expect(leaked).toBe(0);
  expect([...refusals]).toContain("auth-old-revision");
}, 120_000);

test("membership changes, partitions and the end of members together lose nothing that was acknowledged (BM13, BR25)", async () => {
  const names = ["a", "b", "c"];
  cluster = await startCluster(names, { ...SMALL, strictReconfigCheck: false });
  const all = cluster;
  const acknowledged: string[] = [];
  let stopped = false;
  const writing = names.map(async (_, writer) => {
    for (let i = 0; !stopped; i++) {
      const [member] = [...all.members.values()].slice(writer % all.members.size);
      if (member === undefined) return;
      const key = `w${writer}/${i}`;
      const signal = AbortSignal.timeout(1000);
      try {
        await member.services.kv.put(api.PutRequest.create({ key: new TextEncoder().encode(key) }), { signal });
        acknowledged.push(key);
      } catch {
        await sleep(10);
      }
    }
  });
  const old = await all.leader();
  const own = old.server.memberId;
  const rest = [...all.members.values()].filter((member) => member !== old);
  // The leader is cut off just as it appends a removal, which must never take effect.
  let isAppended = false;
  all.network.setRoute((parcel) => {
    const entries = parcel.type === "message" && parcel.message.type === "append-request" ? parcel.message.entries : [];
    isAppended ||= entries.some(({ type }) => type === "conf-change");
    return isAppended && parcel.from === own ? [] : [0];
  });
  const victim = rest[0] as EtcdServer;
  const isolated = old.services.cluster.memberRemove(api.MemberRemoveRequest.create({ id: victim.server.memberId }), {});
  const outcome = isolated.then(
    () => "done",
    () => "refused",
  );
  await eventually("the removal is appended", () => isAppended);
  all.network.partition([rest.map((member) => member.server.memberId), [own]]);
  all.network.setRoute(() => [0]);
  const leader = await eventually("another leader", () => rest.find((member) => member.isLeader));
  await leader.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: ["http://d.test:2380"] }), {});
  all.network.partition([]);
  expect(await outcome).toBe("refused");
  const joined = await all.start("d", {
    initialCluster: [...names, "d"].map((name) => `${name}=http://${name}.test:2380`).join(","),
    initialClusterState: "existing",
  });
  await joined.ready;
  // The old leader ends as by a kill and goes; the others are enough.
  await old.server.close({ transfer: false });
  await all.stop(old.name);
  await joined.services.cluster.memberRemove(api.MemberRemoveRequest.create({ id: own }), {});
  expect(new Set(joined.server.state.membership.list().map((member) => member.name))).toEqual(
    new Set([...names.filter((name) => name !== old.name), "d"]),
  );
  stopped = true;
  await Promise.all(writing);
  expect(acknowledged.length).toBeGreaterThan(50);
  const last = await all.leader();
  for (const key of acknowledged) expect(await get(last, key), key).toBeDefined();
  for (const member of all.members.values()) await expectEqual(all, member);
}, 120_000);
