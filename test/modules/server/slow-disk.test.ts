/**
 * The rules of docs/internals/adr/0007-leases-and-slow-disks.md, with real members in this process.
 */
import { afterEach, expect, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { LeaseId } from "../../../src/base/ids.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { startTestCluster } from "../../../src/testing/index.ts";
import { VirtualClock } from "../../../src/testing/virtual-clock.ts";
import { get, put, startCluster, text } from "../../support/cluster.ts";
import { FailingDisk } from "../../support/failing-disk.ts";
import { holdApply } from "../../support/held-apply.ts";
import { eventually, sleep } from "../../support/waiting.ts";

/** Run in reverse order: a member cannot close while its disk hangs. */
const cleanUps: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

async function start(size: number, config: EtcdConfig = {}) {
  const names = ["a", "b", "c"].slice(0, size);
  const disks = new Map(names.map((name) => [name, new FailingDisk()]));
  const cluster = await startCluster(names, config, (name) => ({ disk: disks.get(name) }));
  cleanUps.push(() => cluster.close());
  const leader = await cluster.leader();
  const followers = [...cluster.members.values()].filter((member) => member !== leader);
  /** Returns the function that ends the hang. */
  const hang = (member: EtcdServer): (() => void) => {
    let release = (): void => undefined;
    (disks.get(member.name) as FailingDisk).held = new Promise((resolve) => {
      release = resolve;
    });
    cleanUps.push(release);
    return release;
  };
  return { network: cluster.network, leader, followers, follower: followers[0] as EtcdServer, disks, hang };
}

function stopApplying(member: EtcdServer): () => void {
  const resume = holdApply(member);
  cleanUps.push(resume);
  return resume;
}

async function grant({ services }: EtcdServer, ttl: number, key?: string): Promise<bigint> {
  const { id } = await services.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl }), {});
  if (key !== undefined) await services.kv.put(api.PutRequest.create({ key: text(key), lease: id }), {});
  return id;
}

async function revoke({ services }: EtcdServer, id: bigint): Promise<void> {
  await services.lease.leaseRevoke(api.LeaseRevokeRequest.create({ id }), {});
}

async function keepAlive({ services }: EtcdServer, id: bigint): Promise<number> {
  return (await services.lease.leaseKeepAlive(api.LeaseKeepAliveRequest.create({ id }), {})).ttl;
}

async function timeToLive({ services }: EtcdServer, id: bigint): Promise<number> {
  return (await services.lease.leaseTimeToLive(api.LeaseTimeToLiveRequest.create({ id }), {})).ttl;
}

/** Why the read behind `/readyz` fails; empty when it succeeds. */
function whyNotReady({ services }: EtcdServer): Promise<string> {
  return services.health.probeRead({ serializable: false }).then(
    () => "",
    (error: Error) => error.message,
  );
}

async function untilSlow(member: EtcdServer): Promise<void> {
  await eventually("it reports a slow disk", () => member.metrics.slowDisk.value === 1);
  expect(await whyNotReady(member)).toMatch(/^slow disk: /);
}

async function untilReady(member: EtcdServer): Promise<void> {
  await eventually("it is ready again", async () => (await whyNotReady(member)) === "");
  expect(member.metrics.slowDisk.value).toBe(0);
}

test("a leader whose disk hangs hands over, is not ready, and still forwards keep-alives", async () => {
  // A single-node cluster would fsync on the event loop after these puts, and not notice the hang.
  const { leader, follower, hang } = await start(3, { walInlineSyncDuration: 1000 });
  for (let i = 0; i < 20; i++) await put(leader, "warm", "up");
  const [kept, revoked] = [await grant(leader, 60), await grant(leader, 60)];
  const release = hang(leader);
  await revoke(follower, revoked);
  const fresh = await grant(follower, 60);
  const responses = [leader, follower].flatMap((member) => [
    keepAlive(member, kept),
    keepAlive(member, fresh),
    keepAlive(member, revoked),
    timeToLive(member, revoked),
  ]);
  expect(await Promise.all(responses)).toEqual([60, 60, 0, -1, 60, 60, 0, -1]);
  expect(leader.isLeader).toBe(false);
  await put(follower, "k", "v");
  await untilSlow(leader);
  await leader.services.health.probeRead({ serializable: true });
  const { errors } = await leader.services.maintenance.status(api.StatusRequest.create({}), {});
  expect(errors).toContainEqual(expect.stringMatching(/^slow disk: /));
  await untilReady(follower);

  release();
  await untilReady(leader);
  expect(await get(leader, "k")).toBe("v");
});

test("keep-alives that wait for a quorum go to the next leader when a leader with a hung disk is deposed", async () => {
  const { network, leader, followers, hang } = await start(3);
  const id = await grant(leader, 60);
  hang(leader);
  network.partition([[leader.server.memberId], followers.map(({ server }) => server.memberId)]);
  // The second one waits for the next confirmation round, which this member can never send.
  const responses = Promise.all([keepAlive(leader, id), keepAlive(leader, id)]);
  await eventually("another member leads", () => followers.some(({ isLeader }) => isLeader));
  network.partition([]);
  expect(await responses).toEqual([60, 60]);
});

test("a leader whose store hangs hands over", async () => {
  const { leader, follower } = await start(3);
  const resume = stopApplying(leader);
  expect(await keepAlive(follower, await grant(follower, 60))).toBe(60);
  expect(leader.isLeader).toBe(false);
  resume();
  await untilReady(leader);
});

test("a keep-alive waits for an unapplied grant or revocation of its own lease, and for no other entry", async () => {
  // With two voters there is no transfer, so the leader that lags has to respond.
  const { leader, follower } = await start(2, { electionTimeout: 400 });
  const [kept, revoked] = [await grant(leader, 60), await grant(leader, 60)];
  const resume = stopApplying(leader);
  await revoke(follower, revoked);
  const fresh = await grant(follower, 60);
  const waiting = [keepAlive(follower, revoked), keepAlive(leader, revoked), timeToLive(follower, revoked), keepAlive(follower, fresh)];
  expect([await keepAlive(follower, kept), await keepAlive(leader, kept), await keepAlive(follower, 12_345n)]).toEqual([60, 60, 0]);
  expect(await timeToLive(follower, kept)).toBeGreaterThan(0);
  resume();
  expect(await Promise.all(waiting)).toEqual([0, 0, -1, 60]);
});

test("an expiry does not hit a new lease with the same id that the leader has not applied yet", async () => {
  const clock = new VirtualClock();
  const { leader, follower } = await start(2, { clock, electionTimeout: 1000 });
  const id = await grant(leader, 3);
  const resume = stopApplying(leader);
  await revoke(follower, id);
  await follower.services.lease.leaseGrant(api.LeaseGrantRequest.create({ id, ttl: 600 }), {});
  await eventually("the old lease is over on the leader", async () => {
    await clock.advance(1000);
    return leader.server.state.lessor.remainingMs(id as LeaseId, 0) === 0;
  });
  await clock.advance(1000);
  resume();
  await put(leader, "k", "v");
  expect(await keepAlive(follower, id)).toBe(600);
});

test("a keep-alive counts before a quorum has confirmed the leader", async () => {
  const clock = new VirtualClock();
  const { leader } = await start(2, { clock, electionTimeout: 400 });
  const id = (await grant(leader, 60)) as LeaseId;
  const { lessor } = leader.server.state;
  const remainingMs = (): number => lessor.remainingMs(id, 0) ?? 0;
  // Less than an election timeout, because real messages may lag behind the virtual clock.
  await clock.advance(100);
  await timeToLive(leader, id);
  expect(remainingMs()).toBeLessThan(60_000);
  const response = keepAlive(leader, id);
  expect(remainingMs()).toBeCloseTo(60_000);
  expect(await response).toBe(60);
});

test("a keep-alive that was forwarded to a leader that stands still goes to the next leader", async () => {
  await using cluster = await startTestCluster();
  const old = await cluster.leader();
  const follower = cluster.member(cluster.names.find((name) => name !== old) as string);
  const id = await grant(follower, 60);
  cluster.pause(old);
  expect(await keepAlive(follower, id)).toBe(60);
});

test("a lease expires when a test clock is put forward in large steps", async () => {
  const clock = new VirtualClock();
  const { leader } = await start(1, { clock });
  await grant(leader, 80_000, "k");
  await clock.advance(86_400_000);
  await eventually("the lease has expired", async () => (await get(leader, "k")) === undefined);
});

test("a single node with a hung disk expires no lease meanwhile, and abandoned ones afterwards", async () => {
  const { leader, hang } = await start(1);
  const id = await grant(leader, 2, "k");
  const release = hang(leader);
  const written = put(leader, "stuck", "v");
  await untilSlow(leader);
  await eventually("the stall has outlasted the lease", () => leader.metrics.leasesPausedSeconds.value > 2.5);
  release();
  await written;
  expect(await keepAlive(leader, id)).toBe(2);
  await untilReady(leader);
  await eventually("the abandoned lease has expired", async () => (await get(leader, "k")) === undefined);
});

test("a single node whose event loop is blocked for longer than a lease's TTL keeps the lease", async () => {
  const { leader } = await start(1);
  const id = await grant(leader, 2);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2500);
  expect(await keepAlive(leader, id)).toBe(2);
});

test("a follower whose disk hangs is not ready, and a leader that shuts down hands over to the other one", async () => {
  const { leader, followers, hang } = await start(3, { electionTimeout: 1000 });
  for (const [hung, healthy] of [followers, followers.toReversed()] as [EtcdServer, EtcdServer][]) {
    const release = hang(hung);
    await put(healthy, "k", hung.name);
    await untilSlow(hung);
    expect([await whyNotReady(leader), await whyNotReady(healthy)]).toEqual(["", ""]);
    if (hung === followers[1]) break;
    release();
    await untilReady(hung);
  }
  await leader.close();
  await eventually(
    "the healthy follower campaigns or leads",
    () => (followers[0]?.server.raftStatus().vote ?? 0n) === followers[0]?.server.memberId,
  );
});

test("when all disks are slow leadership stays, all members are ready, and abandoned leases expire", async () => {
  const { leader, followers, follower, disks } = await start(3, { electionTimeout: 1000, heartbeatInterval: 100 });
  for (const disk of disks.values()) Object.defineProperty(disk, "held", { get: () => sleep(400) });
  await grant(follower, 4, "k");
  const members = [leader, ...followers];
  let slowDisks = 0;
  await eventually("the abandoned lease has expired", async () => {
    await Promise.all(members.map((member) => put(member, "load", "v")));
    for (const { metrics } of members) slowDisks += metrics.slowDisk.value;
    return (await get(follower, "k")) === undefined;
  });
  expect(slowDisks).toBe(0);
  expect(leader.metrics.slowDiskTransfers.value).toBe(0);
});
