/** The end of etcd's rules. With real etcd: test/released/migration.test.ts. */
import { expect, onTestFinished, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { MemoryNetwork } from "../../../src/net/peer/index.ts";
import type { Message } from "../../../src/raft/index.ts";
import { decodeRaftRequest } from "../../../src/server/consensus/raft-request.ts";
import { put, startCluster, text } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";

const ROOT = { name: "root", password: "secret" };
const INVALID_TOKEN = { reason: "invalid-auth-token" };

interface Wire {
  speaksEtcd: boolean;
  holds: (message: Message) => boolean;
  readonly held: { readonly message: Message; readonly arrive: () => void }[];
}

/** Three members that have used etcd's protocol, and no longer do. */
async function migrated(config: EtcdConfig = {}) {
  const wire: Wire = { speaksEtcd: true, holds: () => false, held: [] };
  const network = new MemoryNetwork({
    clock: systemClock(),
    speaksEtcd: () => wire.speaksEtcd,
    carry: (parcel, _delayMs, arrive) => {
      if (parcel.type === "message" && wire.holds(parcel.message)) wire.held.push({ message: parcel.message, arrive });
      else setImmediate(arrive);
    },
  });
  const cluster = await startCluster(["a", "b", "c"], {
    electionTimeout: 1000,
    bcryptCost: 4,
    transport: () => network.transport(),
    ...config,
  });
  onTestFinished(() => cluster.close());
  const all = (): EtcdServer[] => [...cluster.members.values()];
  await eventually("the cluster has a version", () => all().every(({ server }) => server.state.clusterVersion !== undefined));
  wire.speaksEtcd = false;
  const leader = await cluster.leader();
  const [follower, other] = all().filter((one) => one !== leader) as [EtcdServer, EtcdServer];
  /** The number of members that follow the rules, once all have caught up. */
  const following = async (): Promise<number> => {
    const index = Math.max(...all().map(({ server }) => server.appliedIndex));
    await eventually("all members have caught up", () => all().every(({ server }) => server.appliedIndex >= index));
    return all().filter(({ server }) => server.state.etcdRules).length;
  };
  const release = (): void => {
    wire.holds = () => false;
    for (const { arrive } of wire.held.splice(0)) arrive();
  };
  return { cluster, network, wire, leader, follower, other, all, following, release };
}

function enable({ services }: EtcdServer, version: string, token?: string): Promise<unknown> {
  return services.maintenance.downgrade(api.DowngradeRequest.create({ action: api.DowngradeAction.ENABLE, version }), { token });
}

async function logIn({ services }: EtcdServer): Promise<string> {
  return (await services.auth.authenticate(api.AuthenticateRequest.create(ROOT), {})).token;
}

/** Returns root's token. */
async function enableAuth(member: EtcdServer): Promise<string> {
  const { auth } = member.services;
  await auth.userAdd(api.AuthUserAddRequest.create(ROOT), {});
  await auth.userGrantRole(api.AuthUserGrantRoleRequest.create({ user: "root", role: "root" }), {});
  await auth.authEnable(api.AuthEnableRequest.create(), {});
  return logIn(member);
}

async function write({ services }: EtcdServer, token: string): Promise<unknown> {
  return services.kv.put(api.PutRequest.create({ key: text("key") }), { token });
}

test("C8: only the newest version ends the rules, and etcd's return brings them back", async () => {
  const { wire, leader, follower, following } = await migrated();
  for (const version of ["3.6", "3.5", "3.6"]) await enable(leader, version);
  expect(await following()).toBe(3);
  await enable(follower, "3.7");
  expect(await following()).toBe(0);
  await expect(enable(leader, "3.7")).rejects.toMatchObject({ reason: "invalid-downgrade-target-version" });

  wire.speaksEtcd = true;
  await put(follower, "from", "etcd");
  await expect(enable(leader, "3.7")).rejects.toMatchObject({ reason: "invalid-downgrade-target-version" });
  expect(await following()).toBe(3);
});

test("C8: the end needs every member, and outlasts a restart and a request that was in flight", async () => {
  const { cluster, wire, leader, follower, other, following, release } = await migrated();
  await cluster.stop(other.name);
  await expect(enable(leader, "3.7")).rejects.toMatchObject({ reason: "unhealthy-cluster" });
  await (await cluster.start(other.name)).ready;

  wire.holds = ({ type, from }) => type === "propose" && from === follower.server.memberId;
  const late = put(follower, "in", "flight");
  await enable(leader, "3.7");
  expect(await following()).toBe(0);
  await cluster.stop(other.name);
  await (await cluster.start(other.name)).ready;
  release();
  await late;
  expect(await following()).toBe(0);
});

test("C8: no token in the log is valid after the end, and a login in flight gets a new one", async () => {
  const { wire, leader, follower, all, following, release } = await migrated();
  const before = await enableAuth(leader);
  wire.holds = ({ type }) => type === "propose";
  const login = logIn(follower);
  const entry = await eventually(
    "the login is sent",
    () => (wire.held[0]?.message as (Message & { type: "propose" }) | undefined)?.entries[0],
  );
  const { simpleToken } = decodeRaftRequest(entry.data).body as api.InternalAuthenticateRequest;
  await enable(leader, "3.7", before);
  const end = leader.server.appliedIndex;
  release();
  const after = await login;
  expect(await following()).toBe(0);
  const logged = Array.from({ length: leader.server.appliedIndex - end }, (_, at) => `${simpleToken}.${end + at}`);
  for (const member of all()) {
    await write(member, after);
    for (const token of [before, ...logged]) await expect(write(member, token)).rejects.toMatchObject(INVALID_TOKEN);
  }
});

test("C8: after the end, a new watch ends a stream that has an earlier token, so that its client logs in again", async () => {
  const { leader, follower, following } = await migrated();
  const token = await enableAuth(follower);
  const create = api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ key: text("key") }) });
  const stream = follower.services.watch.watch({ token });
  stream.send(create);
  expect(await stream.next()).toMatchObject([{ created: true, canceled: false }]);
  await enable(leader, "3.7", token);
  expect(await following()).toBe(0);

  await write(leader, await logIn(leader));
  expect((await stream.next())?.[0]?.events).toHaveLength(1);
  stream.send(create);
  await expect(stream.next()).rejects.toMatchObject({ grpcCode: 14 });
  // A client that reconnects without a login must not reconnect forever.
  const again = follower.services.watch.watch({ token });
  again.send(create);
  expect(await again.next()).toMatchObject([{ canceled: true, cancelReason: expect.stringContaining("invalid auth token") }]);
});

test("C8: a member that learns of the end from a snapshot rejects the tokens in the log", async () => {
  const { network, wire, leader, follower, following } = await migrated({ snapshotCount: 5, snapshotCatchupEntries: 1 });
  const before = await enableAuth(follower);
  const { state } = follower.server;
  wire.holds = ({ to, type }) => to === follower.server.memberId && type === "append-request";
  await enable(leader, "3.7", before);
  // A broken connection makes the leader return to the follower's last acknowledged entry.
  network.cut(leader.server.memberId, follower.server.memberId);
  const after = await logIn(leader);
  network.heal(leader.server.memberId, follower.server.memberId);
  await eventually("the follower has installed a snapshot", async () => (await write(leader, after)) && follower.server.state !== state);
  wire.holds = () => false;
  expect(await following()).toBe(0);
  await expect(write(follower, before)).rejects.toMatchObject(INVALID_TOKEN);
});
