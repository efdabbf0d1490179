/** No event reaches a watcher whose user may no longer read it, whichever way the watcher came. */
import { describe, expect, onTestFinished, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, type EtcdClient, type Watcher } from "../../../src/client/index.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { raftRequest } from "../../../src/server/consensus/raft-request.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { plain, startCluster, text } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";
import { proxyTo } from "../proxy/support.ts";

type Auth = EtcdClient["auth"];

const SECRETS = { key: "secret/", prefix: true } as const;

/** ann and bob may read `secret/` through a role each, and `open/` through a shared one. */
async function addUsers(auth: Auth): Promise<void> {
  await auth.addRole("open");
  await auth.grantPermission("open", { type: "READ", key: "open/", prefix: true });
  for (const name of ["root", "ann", "bob"]) {
    await auth.addUser(name, "pw");
    await auth.addRole(name);
    for (const role of [name, "open"]) await auth.grantRole(name, role);
    if (name !== "root") await auth.grantPermission(name, { type: "READ", ...SECRETS });
  }
}

async function watching(client: EtcdClient, prefix: string): Promise<Watcher> {
  const watcher = client.watch(prefix, { prefix: true });
  await watcher.ready;
  return watcher;
}

/** The key of the next event, or the reason why the watch ends. */
function outcomeOf(watcher: Watcher): Promise<string | undefined> {
  return watcher.next().then(
    ({ value }) => value?.events[0]?.key,
    (error: api.RpcError) => error.reason,
  );
}

const REDUCTIONS: Readonly<Record<string, (auth: Auth) => Promise<unknown>>> = {
  "a revoked role": (auth) => auth.revokeRole("ann", "ann"),
  "a deleted role": (auth) => auth.deleteRole("ann"),
  "a revoked permission": (auth) => auth.revokePermission("ann", SECRETS),
  "a permission that became write-only": (auth) => auth.grantPermission("ann", { type: "WRITE", ...SECRETS }),
};

describe.each(["HTTP", "gRPC", "the proxy"])("over %s", (way) => {
  async function begin(): Promise<{ root: EtcdClient; as(username?: string): EtcdClient }> {
    const etcd = await startTestEtcd({ listen: true, config: { bcryptCost: 4 } });
    const proxy = way === "the proxy" ? await proxyTo(etcd.endpoints) : undefined;
    const clients: EtcdClient[] = [];
    onTestFinished(async () => {
      for (const client of clients) client.close();
      await proxy?.[Symbol.asyncDispose]();
      await etcd.close();
    });
    const as = (username?: string): EtcdClient => {
      const credentials = username === undefined ? undefined : { username, password: "pw" };
      const endpoints = proxy === undefined ? etcd.endpoints : [proxy.url];
      clients.push(createClient({ endpoints, credentials, transport: way === "HTTP" ? undefined : grpc() }));
      return clients.at(-1) as EtcdClient;
    };
    await addUsers(etcd.client.auth);
    return { root: as("root"), as };
  }

  test.each(Object.entries(REDUCTIONS))("%s ends only the affected watcher", async (_, reduce) => {
    const { root, as } = await begin();
    await root.auth.enable();
    const [ann, bob] = [as("ann"), as("bob")];
    // bob is first, so that a proxy could serve ann from his watch.
    const watchers = [await watching(bob, "secret/"), await watching(ann, "secret/"), await watching(ann, "open/")];
    await reduce(root.auth);
    for (const key of ["secret/a", "open/a"]) await root.put(key, "");
    expect(await Promise.all(watchers.map(outcomeOf))).toEqual(["secret/a", "permission-denied", "open/a"]);
  });

  test("a deleted user's watcher ends, and one whose token is void continues", async () => {
    const { root, as } = await begin();
    await root.auth.enable();
    const watchers = [await watching(as("bob"), "secret/"), await watching(as("ann"), "secret/")];
    await root.auth.changePassword("bob", "other");
    await root.auth.deleteUser("ann");
    await root.put("secret/a", "");
    expect(await Promise.all(watchers.map(outcomeOf))).toEqual(["secret/a", "permission-denied"]);
  });

  test("at auth enable, a client with credentials resumes without a gap, and others end", async () => {
    const { root, as } = await begin();
    const watchers = [await watching(as(), "secret/"), await watching(as("ann"), "secret/"), await watching(as("ann"), "private/")];
    await root.auth.enable();
    for (const key of ["secret/a", "private/a"]) await root.put(key, "");
    expect(await Promise.all(watchers.map(outcomeOf))).toEqual(["user-empty", "secret/a", "permission-denied"]);
  });
});

describe("in a member", () => {
  const tokenOf = async (member: EtcdServer, name: string): Promise<{ token: string }> => ({
    token: (await member.services.auth.authenticate(api.AuthenticateRequest.create({ name, password: "pw" }), {})).token,
  });
  const putOf = (key: string): api.PutRequest => api.PutRequest.create({ key: text(key) });
  const revocation = api.AuthUserRevokeRoleRequest.create({ name: "ann", role: "ann" });

  async function begin(names = ["a"]) {
    const cluster = await startCluster(names, { bcryptCost: 4, snapshotCount: 10, snapshotCatchupEntries: 5 });
    onTestFinished(() => cluster.close());
    const leader = await cluster.leader();
    const member = [...cluster.members.values()].find((one) => one !== leader) ?? leader;
    await addUsers(leader.client.auth);
    await leader.client.auth.enable();
    const [root, ann] = [await tokenOf(leader, "root"), await tokenOf(member, "ann")];
    const session = member.services.watch.watch(ann);
    const createRequest = api.WatchCreateRequest.create({ key: text("secret/"), rangeEnd: text("secret0") });
    session.send(api.WatchRequest.create({ createRequest }));
    expect(await session.next()).toMatchObject([{ created: true, canceled: false }]);
    return { cluster, leader, member, root, ann, session };
  }

  const DENIED = { canceled: true, events: [], cancelReason: "rpc error: code = PermissionDenied desc = etcdserver: permission denied" };

  test("a change in the same batch as the revocation reaches no watcher or observer", async () => {
    const { member, root, ann, session } = await begin();
    const { id } = await member.services.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 600 }), root);
    await member.services.kv.put({ ...putOf("secret/leader"), lease: id }, root);
    await session.next();
    const observer = member.services.election.observe(api.LeaderRequest.create({ name: text("secret") }), ann)[Symbol.asyncIterator]();
    await observer.next();
    const observed = observer.next().catch((error: Error) => error.message);
    await eventually("all have begun", () => member.server.hub.stats.watchers === 2);
    const core = member.server.serviceCore;
    // Unlike a put, this change of a key is valid at any auth revision.
    await Promise.all([
      core.propose(raftRequest("auth-user-revoke-role", revocation), root),
      core.propose(raftRequest("lease-revoke", api.LeaseRevokeRequest.create({ id })), root),
    ]);
    expect(await session.next()).toMatchObject([DENIED]);
    expect(await observed).toBe("etcdserver: permission denied");
  });

  test("a grant that replaces duplicate permissions, by revoking them first, ends nothing", async () => {
    const { member, root, session } = await begin();
    const grant = (permType: api.PermissionType, end: string): Promise<unknown> => {
      const perm = { permType, key: text("secret/"), rangeEnd: text(end) };
      return member.services.auth.roleGrantPermission(api.AuthRoleGrantPermissionRequest.create({ name: "twice", perm }), root);
    };
    await member.services.auth.roleAdd(api.AuthRoleAddRequest.create({ name: "twice" }), root);
    await grant(api.PermissionType.READ, "");
    await grant(api.PermissionType.READWRITE, "secret0");
    await member.services.auth.userGrantRole(api.AuthUserGrantRoleRequest.create({ user: "ann", role: "twice" }), root);
    await member.services.auth.userRevokeRole(revocation, root);
    await grant(api.PermissionType.READ, "secret0");
    await member.services.kv.put(putOf("secret/a"), root);
    expect((await session.next())?.map(({ events }) => plain(events[0]?.kv?.key ?? text("")))).toEqual(["secret/a"]);
  });

  test("a revocation that a follower gets in a snapshot ends its watcher", async () => {
    const { cluster, leader, member, root, session } = await begin(["a", "b", "c"]);
    const ids = [...cluster.members.values()].map(({ server }) => server.memberId);
    const own = member.server.memberId;
    cluster.network.partition([ids.filter((id) => id !== own), [own]]);
    await leader.services.auth.userRevokeRole(revocation, root);
    for (let i = 0; i < 100; i++) await leader.services.kv.put(putOf("secret/a"), root);
    const before = member.server.state;
    cluster.network.partition([ids]);
    expect(await session.next()).toMatchObject([DENIED]);
    expect(member.server.state).not.toBe(before);
  });
});
