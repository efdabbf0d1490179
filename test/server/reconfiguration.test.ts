/** Membership changes while a member is healing. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import * as api from "../../src/api/index.ts";
import type { MemberId } from "../../src/base/ids.ts";
import type { EtcdServer } from "../../src/embed/start-etcd.ts";
import { inFull } from "../support/amounts.ts";
import { put, startCluster, type TestCluster } from "../support/cluster.ts";
import { eventually, sleep } from "../support/waiting.ts";

let cluster: TestCluster;
afterEach(() => cluster.close());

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

test("a healthy voter cannot be removed until the healing one votes again, even without the strict check", async () => {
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

inFull("the strict check does not count a healing voter, and lets it be removed", async () => {
  cluster = await startCluster(["a", "b", "c"], { electionTimeout: 600 });
  const { leader, other, healing } = await startHealing();
  // The check requires connections that are five seconds old.
  await sleep(5500);
  const added = leader.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: ["http://d.test:2380"] }), {});
  await expect(added).rejects.toMatchObject({ reason: "unhealthy-cluster" });
  expect((await remove(other, healing.server.memberId)).members).toHaveLength(2);
  await put(other, "x", "2");
});
