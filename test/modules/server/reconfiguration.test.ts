/** Membership changes while a member is healing, or its disk hangs. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, expect, it } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { put, startCluster, type TestCluster } from "../../support/cluster.ts";
import { FailingDisk } from "../../support/failing-disk.ts";
import { eventually, sleep } from "../../support/waiting.ts";

let cluster: TestCluster;
let release = (): void => undefined;
afterEach(() => {
  // A member cannot close while its disk hangs.
  release();
  return cluster.close();
});

/** Restarts a follower without its log. It cannot finish healing until the route is reset. */
async function startHealing(): Promise<{ leader: EtcdServer; other: EtcdServer; healing: EtcdServer }> {
  const leader = await cluster.leader();
  await put(leader, "x", "1");
  const [name, other] = cluster.names.filter((one) => one !== leader.name) as [string, string];
  await cluster.stop(name);
  await rm(join(cluster.directory(name), "member", "wal"), { recursive: true });
  cluster.network.setRoute(({ type }) => (type === "snapshot-chunk" ? [] : [0]));
  const healing = await cluster.start(name);
  await eventually("the leader has admitted it", () => healing.server.raftStatus().leader === leader.server.memberId);
  return { leader, other: cluster.member(other), healing };
}

function remove(by: EtcdServer, id: MemberId): Promise<api.MemberRemoveResponse> {
  return by.services.cluster.memberRemove(api.MemberRemoveRequest.create({ id }), {});
}

it("a healthy voter cannot be removed until the healing one votes again, even without the strict check", async () => {
  cluster = await startCluster(["a", "b", "c"], { strictReconfigCheck: false, electionTimeout: 600 });
  const { leader, other, healing } = await startHealing();
  for (const by of [leader, other]) {
    for (const victim of [leader, other])
      await expect(remove(by, victim.server.memberId)).rejects.toMatchObject({ reason: "unhealthy-cluster" });
  }
  cluster.network.setRoute(() => [0]);
  await healing.ready;
  await remove(leader, other.server.memberId);
  await put(healing, "x", "2");
});

it("the strict check does not count a healing voter, and lets it be removed", async () => {
  cluster = await startCluster(["a", "b", "c"], { electionTimeout: 600 });
  const { leader, other, healing } = await startHealing();
  // The check requires connections that are five seconds old.
  await sleep(5500);
  const added = leader.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: ["http://d.test:2380"] }), {});
  await expect(added).rejects.toMatchObject({ reason: "unhealthy-cluster" });
  expect((await remove(other, healing.server.memberId)).members).toHaveLength(2);
  await put(other, "x", "2");
});

async function hang(member: EtcdServer, disk: FailingDisk, leader: EtcdServer): Promise<void> {
  disk.held = new Promise((resolve) => {
    release = resolve;
  });
  await put(leader, "x", "hung");
  await eventually("it reports the hang", async () => {
    const { errors } = await member.services.maintenance.status(api.StatusRequest.create({}), {});
    return errors.some((error) => error.includes("no WAL fsync has completed"));
  });
}

it("a learner is not promoted while its disk hangs", async () => {
  cluster = await startCluster(["a"]);
  const leader = cluster.member("a");
  await leader.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: ["http://b.test:2380"], isLearner: true }), {});
  const disk = new FailingDisk();
  const initialCluster = "a=http://a.test:2380,b=http://b.test:2380";
  const learner = await cluster.start("b", { initialCluster, initialClusterState: "existing", disk });
  await learner.ready;
  // The learner keeps more than 90 % of this log.
  for (let i = 0; i < 30; i++) await put(leader, "x", "1");
  await eventually("it has caught up", () => learner.server.appliedIndex >= leader.server.appliedIndex);
  await hang(learner, disk, leader);
  const promote = () => leader.services.cluster.memberPromote(api.MemberPromoteRequest.create({ id: learner.server.memberId }), {});
  await expect(promote()).rejects.toMatchObject({ reason: "learner-not-ready" });
  await put(leader, "x", "2");
  release();
  await eventually("it is promoted", () => promote().catch(() => undefined));
});

it("the strict check does not count a voter whose disk hangs, and lets it be replaced", async () => {
  const disks = new Map(["a", "b", "c"].map((name) => [name, new FailingDisk()]));
  cluster = await startCluster([...disks.keys()], { electionTimeout: 600 }, (name) => ({ disk: disks.get(name) }));
  // The check requires connections that are five seconds old.
  await sleep(5500);
  const leader = await cluster.leader();
  const [hung, other] = [...cluster.members.values()].filter((member) => member !== leader) as [EtcdServer, EtcdServer];
  await hang(hung, disks.get(hung.name) as FailingDisk, leader);
  for (const by of [leader, hung]) await expect(remove(by, other.server.memberId)).rejects.toMatchObject({ reason: "unhealthy-cluster" });
  const add = (isLearner: boolean) =>
    leader.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: ["http://d.test:2380"], isLearner }), {});
  await expect(add(false)).rejects.toMatchObject({ reason: "unhealthy-cluster" });
  await add(true);
  await remove(other, hung.server.memberId);
  await put(other, "x", "2");
});
