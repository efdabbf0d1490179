/** Leadership transfers while a disk is slow, and the choice of the successor. */
import { afterEach, expect, test } from "vitest";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { put, startCluster } from "../../support/cluster.ts";
import { FailingDisk } from "../../support/failing-disk.ts";
import { holdApply } from "../../support/held-apply.ts";
import { eventually, sleep } from "../../support/waiting.ts";

/** Run in reverse order: a member cannot close while its disk hangs. */
const cleanUps: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

/** The leader's connection to `oldest` is the oldest, so that follower wins a tie. */
async function start(size: number) {
  const names = ["a", "b", "c", "d", "e"].slice(0, size);
  const disks = new Map(names.map((name) => [name, new FailingDisk()]));
  const cluster = await startCluster(names, { heartbeatInterval: 100, electionTimeout: 1000 }, (name) => ({
    disk: disks.get(name),
  }));
  cleanUps.push(() => cluster.close());
  const leader = await cluster.leader();
  const followers = [...cluster.members.values()].filter((member) => member !== leader);
  const [oldest, ...others] = followers as [EtcdServer, EtcdServer, ...EtcdServer[]];
  await sleep(2);
  cluster.network.partition([[leader.server.memberId], others.map(({ server }) => server.memberId)]);
  cluster.network.partition([]);
  let heartbeats = 0;
  cluster.network.setRoute((parcel) => {
    if (parcel.type === "message" && parcel.message.type === "heartbeat" && parcel.to === oldest.server.memberId) heartbeats += 1;
    return [0];
  });

  /** Returns when every follower has the write in its log, and has had time to apply it. */
  const write = async (through: EtcdServer): Promise<void> => {
    await put(through, "k", "v");
    await eventually("every follower has the write in its log", () =>
      leader.server.raftStatus().progress.every(({ id, match }) => id === leader.server.memberId || match >= through.server.appliedIndex),
    );
    const after = heartbeats + 4;
    await eventually("the write is due", () => heartbeats >= after);
  };
  const successor = async (): Promise<string> =>
    (await eventually("a follower leads", () => followers.find(({ isLeader }) => isLeader))).name;
  const hangWal = ({ name }: EtcdServer): void => {
    (disks.get(name) as FailingDisk).held = new Promise((resolve) => cleanUps.push(resolve));
  };
  return { network: cluster.network, leader, oldest, others, hangWal, write, successor };
}

function stopApplying(member: EtcdServer): () => void {
  const resume = holdApply(member);
  cleanUps.push(resume);
  return resume;
}

test("a leader that shuts down hands over to the longest connected follower if all keep up", async () => {
  const { leader, oldest, write, successor } = await start(5);
  await write(leader);
  await leader.close();
  expect(await successor()).toBe(oldest.name);
});

test("a leader that shuts down does not hand over to a follower whose store hangs", async () => {
  const { leader, oldest, others, write, successor } = await start(3);
  stopApplying(oldest);
  await write(leader);
  await leader.close();
  expect(await successor()).toBe(others[0].name);
});

test("a leader whose WAL hangs does not hand over to a follower whose store hangs", async () => {
  const { leader, oldest, others, hangWal, write, successor } = await start(3);
  stopApplying(oldest);
  await write(leader);
  hangWal(leader);
  await put(others[0], "k", "v");
  expect(await successor()).toBe(others[0].name);
});

test("a leader whose store hangs does not hand over to a follower whose store hung a little later", async () => {
  const { leader, oldest, others, write, successor } = await start(5);
  const [healthy, ...waiting] = others;
  // Without these two, no quorum is ahead of the leader, so it does not transfer yet.
  const resumes = waiting.map(stopApplying);
  stopApplying(leader);
  await put(oldest, "k", "v");
  stopApplying(oldest);
  await write(healthy);
  for (const resume of resumes) resume();
  expect(others.map(({ name }) => name)).toContain(await successor());
});

test("a leader that shuts down does not hand over to a follower that has stopped responding", async () => {
  const { network, leader, oldest, others, write, successor } = await start(5);
  await write(leader);
  network.setRoute(({ to }) => (to === oldest.server.memberId ? [] : [0]));
  const changes = leader.metrics.leaderChanges.value;
  await leader.close();
  expect(others.map(({ name }) => name)).toContain(await successor());
  // After a failed transfer, the election would have followed the close.
  expect(leader.metrics.leaderChanges.value).toBe(changes + 1);
});

test("a leader whose store hangs hands over when it shuts down, although a write waits for that store", async () => {
  // With two voters, the leader does not transfer by itself.
  const { leader, oldest, write, successor } = await start(2);
  const resume = stopApplying(leader);
  put(leader, "waiting", "").catch(() => undefined);
  await write(oldest);
  const changes = oldest.metrics.leaderChanges.value;
  const closed = leader.close();
  expect(await successor()).toBe(oldest.name);
  expect(oldest.metrics.leaderChanges.value).toBe(changes + 1);
  resume();
  await closed;
});
