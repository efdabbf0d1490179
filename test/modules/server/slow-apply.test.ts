/**
 * A member whose apply loop lags must not take its own state for what the cluster has acknowledged.
 */
import { afterEach, expect, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { get, put, startCluster, type TestCluster, text } from "../../support/cluster.ts";
import { holdApply } from "../../support/held-apply.ts";
import { eventually, sleep } from "../../support/waiting.ts";

/** No elections on a busy machine. */
const CONFIG = { strictReconfigCheck: false, heartbeatInterval: 20, electionTimeout: 600, bcryptCost: 4 };

let cluster: TestCluster;
let resume = (): void => undefined;
afterEach(async () => {
  resume();
  await cluster.close();
});

/** Gives `call` the chance to respond from the stale state, then resumes the apply loop. */
async function whileHeld<Result>(call: Promise<Result>, heldMs = 50): Promise<Result> {
  call.catch(() => undefined);
  await sleep(heldMs);
  resume();
  return call;
}

async function addLearner(by: EtcdServer, name: string): Promise<bigint> {
  const request = api.MemberAddRequest.create({ peerUrls: [`http://${name}.test:2380`], isLearner: true });
  return (await by.services.cluster.memberAdd(request, {})).member?.id ?? 0n;
}

async function startLearner(name: string): Promise<EtcdServer> {
  const initialCluster = [...cluster.names, name].map((one) => `${one}=http://${one}.test:2380`).join();
  const member = await cluster.start(name, { initialCluster, initialClusterState: "existing" });
  await member.ready;
  return member;
}

function otherThan(one: EtcdServer): EtcdServer {
  return [...cluster.members.values()].find((member) => member !== one) as EtcdServer;
}

async function enableAuthUnseenBy(held: EtcdServer): Promise<void> {
  const { auth } = otherThan(held).services;
  await auth.userAdd(api.AuthUserAddRequest.create({ name: "root", password: "secret" }), {});
  await auth.userGrantRole(api.AuthUserGrantRoleRequest.create({ user: "root", role: "root" }), {});
  resume = holdApply(held);
  await auth.authEnable(api.AuthEnableRequest.create(), {});
}

test("the only voter sees a write that its promoted learner has acknowledged", async () => {
  cluster = await startCluster(["a"], CONFIG);
  const leader = cluster.member("a");
  await put(leader, "x", "old");
  const id = await addLearner(leader, "b");
  const learner = await startLearner("b");
  await put(leader, "y", "");
  await eventually("the learner has caught up", () =>
    leader.server.raftStatus().progress.every(({ match }) => match === leader.server.commitIndex),
  );
  resume = holdApply(leader);
  const promoted = leader.services.cluster.memberPromote(api.MemberPromoteRequest.create({ id }), {});
  await eventually("the promotion", () => !learner.server.isLearner);
  await put(learner, "x", "new");
  expect(await whileHeld(get(leader, "x"))).toBe("new");
  await promoted;
});

test("the only member reads without waiting for a write that it is still applying", async () => {
  cluster = await startCluster(["a"], CONFIG);
  const member = cluster.member("a");
  await put(member, "x", "old");
  resume = holdApply(member);
  const written = put(member, "x", "new");
  await eventually("the commit", () => member.server.commitIndex > member.server.appliedIndex);
  expect(await get(member, "x")).toBe("old");
  resume();
  await written;
});

test("the leader knows a learner whose addition a follower has acknowledged", async () => {
  cluster = await startCluster(["a", "b", "c"], CONFIG);
  const leader = await cluster.leader();
  await put(leader, "x", "");
  resume = holdApply(leader);
  const id = await addLearner(otherThan(leader), "d");
  const promoted = leader.services.cluster.memberPromote(api.MemberPromoteRequest.create({ id }), {});
  await expect(whileHeld(promoted)).rejects.toMatchObject({ reason: "learner-not-ready" });
});

test("a backup from a follower has every acknowledged write", async () => {
  cluster = await startCluster(["a", "b"], CONFIG);
  const leader = await cluster.leader();
  const follower = otherThan(leader);
  resume = holdApply(follower);
  await put(leader, "x", "an acknowledged value");
  const backup = async (): Promise<Buffer> => {
    const parts: Uint8Array[] = [];
    for await (const { blob } of follower.services.maintenance.snapshot(api.SnapshotRequest.create(), {})) parts.push(blob.slice());
    return Buffer.concat(parts);
  };
  expect((await whileHeld(backup())).includes(Buffer.from(text("an acknowledged value")))).toBe(true);
});

test("a follower rejects anonymous administration once authentication is enabled anywhere", async () => {
  cluster = await startCluster(["a", "b"], CONFIG);
  const leader = await cluster.leader();
  const follower = otherThan(leader);
  await enableAuthUnseenBy(follower);
  const { cluster: members, kv, maintenance } = follower.services;
  const id = leader.server.memberId;
  const calls = Promise.allSettled([
    addLearner(follower, "c"),
    members.memberRemove(api.MemberRemoveRequest.create({ id }), {}),
    members.memberUpdate(api.MemberUpdateRequest.create({ id, peerUrls: ["http://other.test:2380"] }), {}),
    kv.compact(api.CompactionRequest.create({ revision: 1 }), {}),
    maintenance.alarm(api.AlarmRequest.create({ action: api.AlarmAction.ACTIVATE, memberId: id, alarm: api.AlarmType.NOSPACE }), {}),
    maintenance.snapshot(api.SnapshotRequest.create(), {})[Symbol.asyncIterator]().next(),
  ]);
  const outcomes = (await whileHeld(calls)).map((one) => (one.status === "rejected" ? one.reason.reason : "accepted"));
  expect(outcomes).toEqual(Array(6).fill("user-empty"));
});

test("a leader rejects a transfer to a member whose removal a follower has acknowledged", async () => {
  cluster = await startCluster(["a", "b", "c"], CONFIG);
  const leader = await cluster.leader();
  const [follower, removed] = [...cluster.members.values()].filter((member) => member !== leader) as [EtcdServer, EtcdServer];
  const { memberId } = removed.server;
  await put(leader, "x", "");
  resume = holdApply(leader);
  await follower.services.cluster.memberRemove(api.MemberRemoveRequest.create({ id: memberId }), {});
  const moved = leader.services.maintenance.moveLeader(api.MoveLeaderRequest.create({ targetId: memberId }), {});
  await expect(whileHeld(moved)).rejects.toMatchObject({ reason: "bad-leader-transferee" });
});

test("a leader rejects an anonymous transfer once authentication is enabled anywhere, however long it lags", async () => {
  cluster = await startCluster(["a", "b"], CONFIG);
  const leader = await cluster.leader();
  const follower = otherThan(leader);
  await enableAuthUnseenBy(leader);
  const moved = leader.services.maintenance.moveLeader(api.MoveLeaderRequest.create({ targetId: follower.server.memberId }), {});
  await expect(whileHeld(moved, 2 * CONFIG.electionTimeout)).rejects.toMatchObject({ reason: "user-empty" });
});
