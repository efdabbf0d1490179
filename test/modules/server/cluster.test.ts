import { cp, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import { get, hashOf, plain, put, startCluster, type TestCluster, text } from "../../support/cluster.ts";
import { FailingDisk } from "../../support/failing-disk.ts";
import { eventually } from "../../support/waiting.ts";

let cluster: TestCluster | undefined;
afterEach(async () => {
  await cluster?.close();
  cluster = undefined;
});

test("three members agree on what is written through any of them", async () => {
  cluster = await startCluster(["a", "b", "c"]);
  for (const name of cluster.names) await put(cluster.member(name), `from/${name}`, name);
  for (const name of cluster.names) {
    for (const other of cluster.names) expect(await get(cluster.member(name), `from/${other}`)).toBe(other);
  }
  const { store } = cluster.member("a").server;
  const hashes = await Promise.all(cluster.names.map((name) => hashOf(cluster?.member(name) as never, store.revision)));
  expect(new Set(hashes).size).toBe(1);
});

test("a member that missed more than the log keeps comes back through a snapshot", async () => {
  cluster = await startCluster(["a", "b", "c"], { snapshotCount: 20, snapshotCatchupEntries: 10 });
  await put(await cluster.leader(), "before", "1");
  const lost = cluster.names.find((name) => !cluster?.member(name).isLeader) as string;
  await cluster.stop(lost);
  const leader = await cluster.leader();
  const lease = await leader.services.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 600 }), {});
  await leader.services.kv.put(api.PutRequest.create({ key: text("leased"), value: text("x"), lease: lease.id }), {});
  for (let i = 0; i < 200; i++) await put(leader, `key/${i % 50}`, `value ${i}`);
  const returned = await cluster.start(lost, { snapshotCount: 20, snapshotCatchupEntries: 10 });
  await returned.ready;
  await eventually("the returned member has everything", () => returned.server.store.revision === leader.server.store.revision);
  expect(await get(returned, "key/49", { serializable: true })).toBe("value 199");
  expect(await get(returned, "key/0")).toBe("value 150");
  expect(returned.server.state.lessor.keysOf(lease.id as never)).toHaveLength(1);
  const { revision } = leader.server.store;
  expect(await hashOf(returned, revision)).toBe(await hashOf(leader, revision));
  // It goes on as an ordinary member: the next writes arrive by the log, and it survives a restart.
  await put(returned, "after", "2");
  await cluster.stop(lost);
  const again = await cluster.start(lost);
  await again.ready;
  expect(await get(again, "after")).toBe("2");
});

test("watchers on the returning member see every event once, in order, across the snapshot", async () => {
  cluster = await startCluster(["a", "b", "c"], { snapshotCount: 20, snapshotCatchupEntries: 10 });
  const leader = await cluster.leader();
  const other = [...cluster.members.values()].find((member) => member !== leader) as typeof leader;
  const session = other.services.watch.watch({});
  session.send(
    api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ key: text("k"), rangeEnd: text("l"), startRevision: 1 }) }),
  );
  const seen: number[] = [];
  const reading = (async () => {
    for (;;) {
      const responses = await session.next();
      if (responses === undefined) return;
      for (const response of responses) for (const event of response.events) seen.push(event.kv?.modRevision ?? 0);
    }
  })();
  for (let i = 0; i < 20; i++) await put(leader, "k", String(i));
  const ids = [...cluster.members.values()].map((member) => member.server.memberId);
  cluster.network.partition([ids.filter((id) => id !== other.server.memberId), [other.server.memberId]]);
  for (let i = 0; i < 200; i++) await put(leader, "k", String(i));
  cluster.network.partition([]);
  await eventually("all events", () => seen.length === 220);
  session.close();
  await reading;
  expect(seen).toEqual(Array.from({ length: 220 }, (_, i) => i + 2));
});

test("the remaining members elect a new leader and keep serving", async () => {
  cluster = await startCluster(["a", "b", "c"]);
  const leader = await cluster.leader();
  await put(leader, "k", "1");
  await cluster.stop(leader.name);
  const next = await cluster.leader();
  await put(next, "k", "2");
  expect(await get(next, "k")).toBe("2");
  const back = await cluster.start(leader.name);
  await back.ready;
  expect(await get(back, "k")).toBe("2");
});

test("writes in flight at any member are applied exactly once when the leader is lost", async () => {
  cluster = await startCluster(["a", "b", "c"]);
  const leader = await cluster.leader();
  const { memberId } = leader.server;
  const passedOn = new Set<MemberId>();
  // The leader takes everything and replicates nothing.
  cluster.network.setRoute((parcel) => {
    if (parcel.type !== "message") return [0];
    if (parcel.message.type === "propose") passedOn.add(parcel.from);
    return parcel.from === memberId && parcel.message.type === "append-request" ? [] : [0];
  });
  const writes = cluster.names.map((name) => put((cluster as TestCluster).member(name), `from/${name}`, name));
  await eventually("the others have passed theirs on", () => passedOn.size === 2);
  const others = [...cluster.members.values()].filter((member) => member !== leader);
  cluster.network.partition([[memberId], others.map(({ server }) => server.memberId)]);
  cluster.network.setRoute(() => [0]);
  await eventually("another leader", () => others.some((member) => member.isLeader));
  cluster.network.partition([]);
  await Promise.all(writes);
  const { kvs } = await leader.services.kv.range(api.RangeRequest.create({ key: text("from/"), rangeEnd: text("from0") }), {});
  expect(kvs.map(({ key, version }) => [plain(key), version])).toEqual(cluster.names.map((name) => [`from/${name}`, 1]));
});

test("members come and go: a learner joins, is promoted, and an original member is removed", async () => {
  cluster = await startCluster(["a", "b", "c"], { strictReconfigCheck: false });
  const leader = await cluster.leader();
  await put(leader, "k", "1");
  const added = await leader.services.cluster.memberAdd(
    api.MemberAddRequest.create({ peerUrls: ["http://d.test:2380"], isLearner: true }),
    {},
  );
  const learner = await cluster.start("d", {
    initialCluster: ["a", "b", "c", "d"].map((name) => `${name}=http://${name}.test:2380`).join(","),
    initialClusterState: "existing",
  });
  await learner.ready;
  expect(learner.server.memberId).toBe(added.member?.id);
  await expect(put(learner, "k", "2")).rejects.toThrow("etcdserver: rpc not supported for learner");
  await eventually("promoted", async () => {
    await leader.services.cluster.memberPromote(api.MemberPromoteRequest.create({ id: learner.server.memberId }), {});
    return true;
  });
  await eventually("votes", () => !learner.server.isLearner);
  await put(learner, "k", "2");
  const victim = [...cluster.members.values()].find((member) => member !== leader && member !== learner) as typeof leader;
  await leader.services.cluster.memberRemove(api.MemberRemoveRequest.create({ id: victim.server.memberId }), {});
  expect((await victim.failed).failure).toBe("removed");
  await put(leader, "k", "3");
  expect(await get(learner, "k")).toBe("3");
});

/**
 * The others get the leader's next change of the members, and nothing after it: they do not hear
 * that it is committed.
 */
function hideCommitOfChange({ network }: TestCluster, leader: MemberId): void {
  let changeSent = false;
  network.setRoute((parcel) => {
    if (parcel.type !== "message" || parcel.from !== leader) return [0];
    if (changeSent) return [];
    const { message } = parcel;
    changeSent = message.type === "append-request" && message.entries.some(({ type }) => type === "conf-change");
    return [0];
  });
}

test("a removed leader keeps running until the remaining member knows of the removal", async () => {
  cluster = await startCluster(["a", "b"], { strictReconfigCheck: false });
  const leader = await cluster.leader();
  const other = [...cluster.members.values()].find((member) => member !== leader) as typeof leader;
  hideCommitOfChange(cluster, leader.server.memberId);
  const removed = leader.services.cluster.memberRemove(api.MemberRemoveRequest.create({ id: leader.server.memberId }), {});
  await removed.catch((error: Error) => expect(error.message).toBe("etcdserver: server stopped"));
  // It would have gone by then.
  const gone = await Promise.race([leader.failed, new Promise((resolve) => setTimeout(resolve, 1500, "stays"))]);
  expect(gone).toBe("stays");
  cluster.network.setRoute(() => [0]);
  await eventually("the one that is left leads alone", () => other.isLeader && other.server.state.confState.voters.length === 1);
  await put(other, "k", "1");
  expect((await leader.failed).failure).toBe("removed");
});

test.each([
  ["from its store", false],
  ["from its log alone", true],
])("a removed leader that died before announcing it helps the others after a restart, knowing %s", async (_, isBehind) => {
  cluster = await startCluster(["a", "b"], { strictReconfigCheck: false });
  const all = cluster;
  const store = join(all.directory("a"), "member/snap/db");
  const copy = join(all.directory("a"), "copy");
  await all.stop("a");
  if (isBehind) await cp(store, copy, { recursive: true });
  await all.start("a");
  const [a, b] = [all.member("a"), all.member("b")];
  await eventually("a leads", async () => {
    const leader = await all.leader();
    if (leader === a) return true;
    await b.services.maintenance.moveLeader(api.MoveLeaderRequest.create({ targetId: a.server.memberId }), {}).catch(() => undefined);
    return false;
  });
  hideCommitOfChange(all, a.server.memberId);
  const removed = a.services.cluster.memberRemove(api.MemberRemoveRequest.create({ id: a.server.memberId }), {});
  removed.catch(() => undefined);
  await eventually("it knows", () => a.server.state.confState.voters.length === 1);
  await a.server.close({ transfer: false });
  await all.stop("a");
  if (isBehind) {
    await rm(store, { recursive: true });
    await rename(copy, store);
  }
  all.network.setRoute(() => []);
  const again = await all.start("a");
  await eventually("it knows again", () => again.server.state.confState.voters.length === 1);
  // It would have gone by then.
  expect(await Promise.race([again.failed, new Promise((resolve) => setTimeout(resolve, 1500, "stays"))])).toBe("stays");
  expect(b.server.state.confState.voters).toHaveLength(2);
  all.network.setRoute(() => [0]);
  await eventually("the one that is left leads alone", () => b.isLeader && b.server.state.confState.voters.length === 1);
  await put(b, "k", "1");
  expect((await again.failed).failure).toBe("removed");
});

test("writes through a new member wait until it has applied its own addition", async () => {
  cluster = await startCluster(["a"]);
  const a = cluster.member("a");
  const value = "x".repeat(50_000);
  // More than one message carries, so that it stands in the middle of it for a while.
  await Promise.all(Array.from({ length: 100 }, (_, i) => put(a, `old/${i}`, value)));
  await a.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: ["http://b.test:2380"] }), {});
  const b = await cluster.start("b", {
    initialCluster: "a=http://a.test:2380,b=http://b.test:2380",
    initialClusterState: "existing",
  });
  const isStranger = (): boolean => {
    const { voters } = b.server.state.confState;
    return voters.length > 0 && !voters.includes(b.server.memberId);
  };
  await eventually("it knows the others, but not itself", async () => {
    await new Promise((resolve) => setImmediate(resolve));
    return isStranger();
  });
  const early = [put(b, "early/1", "1"), put(b, "early/2", "2")];
  await b.ready;
  await Promise.all(early);
  expect(await get(a, "early/1")).toBe("1");
  expect(await get(a, "early/2")).toBe("2");
});

test("leases are renewed and looked up through a member whose leader has just died: it waits for the next one", async () => {
  cluster = await startCluster(["a", "b", "c"]);
  const leader = await cluster.leader();
  const { id } = await leader.services.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 600 }), {});
  const others = [...cluster.members.values()].filter((member) => member !== leader);
  await eventually("all know the lease", () => others.every(({ server }) => server.state.lessor.exists(id as never)));
  await leader.server.close({ transfer: false });
  const answers = others.map(async ({ services }) => {
    const renewal = services.lease.leaseKeepAlive(api.LeaseKeepAliveRequest.create({ id }), {});
    const look = services.lease.leaseTimeToLive(api.LeaseTimeToLiveRequest.create({ id }), {});
    return [(await renewal).ttl, (await look).grantedTtl];
  });
  expect(await Promise.all(answers)).toEqual([
    [600, 600],
    [600, 600],
  ]);
});

test("a lease that was revoked is renewed no more, also while the leader's disk is slower than the others' and it has not applied that yet", async () => {
  const disks = new Map(["a", "b", "c"].map((name) => [name, new FailingDisk()]));
  cluster = await startCluster([...disks.keys()], {}, (name) => ({ disk: disks.get(name) }));
  const leader = await cluster.leader();
  const follower = [...cluster.members.values()].find((member) => member !== leader) as typeof leader;
  const { id } = await leader.services.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 600 }), {});
  const disk = disks.get(leader.server.config.name) as FailingDisk;
  let release = (): void => undefined;
  disk.held = new Promise((resolve) => {
    release = resolve;
  });
  await follower.services.lease.leaseRevoke(api.LeaseRevokeRequest.create({ id }), {});
  expect(leader.server.state.lessor.exists(id as never)).toBe(true);
  const renewals = [leader, follower].map(({ services }) => services.lease.leaseKeepAlive(api.LeaseKeepAliveRequest.create({ id }), {}));
  // Whoever needs no more than an answer of the others has it by then.
  await follower.services.kv.range(api.RangeRequest.create({ key: text("k") }), {});
  release();
  expect((await Promise.all(renewals)).map(({ ttl }) => ttl)).toEqual([0, 0]);
});

test("members with other settings than the rest apply the same: learners and short leases", async () => {
  // As in the middle of a rolling restart with new flags.
  cluster = await startCluster(["a", "b", "c"], { strictReconfigCheck: false }, (name) =>
    name === "a" ? { maxLearners: 1, electionTimeout: 200 } : { maxLearners: 2, electionTimeout: 3000 },
  );
  const { a, b, c } = { a: cluster.member("a"), b: cluster.member("b"), c: cluster.member("c") };
  for (const name of ["d", "e"]) {
    await b.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: [`http://${name}.test:2380`], isLearner: true }), {});
  }
  await expect(
    a.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: ["http://f.test:2380"], isLearner: true }), {}),
  ).rejects.toThrow("etcdserver: too many learner members in cluster");
  const short = await a.services.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 1 }), {});
  const raised = await b.services.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 1 }), {});
  expect([short.ttl, raised.ttl]).toEqual([1, 5]);
  await eventually("all have applied it", () => [a, b, c].every(({ server }) => server.appliedIndex === a.server.commitIndex));
  const stateOf = ({ server: { state } }: typeof a): unknown => [
    state.confState,
    state.membership.list(),
    state.lessor.ids().map((id) => [id, state.lessor.grantedTtl(id)]),
  ];
  expect(stateOf(a)).toEqual(stateOf(b));
  expect(stateOf(c)).toEqual(stateOf(b));
});
