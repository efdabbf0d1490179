/**
 * `joinCluster` with all replicas in one process. `test/suites/examples/service.test.ts` has real
 * processes, host names and DNS.
 */
import { cpSync, rmSync } from "node:fs";
import { beforeAll, expect, it } from "vitest";
import type { JoinConfig, Replica } from "../../../src/index.ts";
import { prepareBuild } from "../../support/built.ts";
import { eventually } from "../../support/waiting.ts";
import { Deployment, LONG, read } from "./deployment.ts";

// A member in a thread runs from the build.
beforeAll(prepareBuild, 600_000);

it("replicas with one data directory share a member, and one takes over when its host closes", async () => {
  const deployment = await Deployment.create();
  const replicas = await Promise.all([0, 1, 2].map(() => deployment.join({})));
  const hosts = replicas.filter(({ isHost }) => isHost);
  const [first, second] = replicas.filter(({ isHost }) => !isHost) as [Replica, Replica];
  expect(hosts).toHaveLength(1);
  expect(first).toMatchObject({ id: hosts[0]?.id, clusterId: hosts[0]?.clusterId, leader: hosts[0]?.id, isLeader: false, status: "ready" });
  expect(() => first.metrics).toThrow("check isHost");

  const views = [first, second].map(({ client }) => client.view("k/"));
  const lease = await first.client.leases.grant({ ttlSeconds: 60 });
  await first.client.put("k/before", "1", { lease: lease.id });
  await hosts[0]?.close();
  const { revision } = await second.client.put("k/after", "2");
  for (const view of views) await view.atLeast(revision);
  expect(views.map((view) => [view.get("k/before")?.value, view.get("k/after")?.value].join())).toEqual(["1,2", "1,2"]);
  expect([first.isHost, second.isHost].sort()).toEqual([false, true]);
  await expect(hosts[0]?.client.get("k/after")).rejects.toMatchObject({ reason: "client-closed" });
});

it("a process whose data directory was deleted does not continue with an empty store", async () => {
  const deployment = await Deployment.create();
  const host = await deployment.join({});
  const other = await deployment.join({});
  rmSync(deployment.dataDir(0), { recursive: true });
  expect((await other.failed).message).toContain(`this process has used cluster ${host.clusterId}`);
  await expect(other.client.put("a", "1", { timeoutMs: 200 })).rejects.toThrow();
});

it("a replica that waits names the missing peer, also to other workers", async () => {
  const deployment = await Deployment.create();
  const statuses: string[] = [];
  const waiting = deployment.start(0, [0, 1], {}, { onStatus: (status) => statuses.push(status) });
  await eventually("it waits", () => statuses.at(-1)?.includes(deployment.address(1)));
  await expect(deployment.start(0, [0, 1], {}, { readyTimeoutMs: 100 })).rejects.toMatchObject({ reason: "not-ready" });
  await expect(deployment.reasonToWait(0, [0, 1], deployment.address(1))).resolves.toContain(`process ${process.pid}`);
  await expect(deployment.start(1, [0, 1], { dataDir: deployment.dataDir(0) })).rejects.toThrow("give each replica its own dataDir");
  const [first, second] = await Promise.all([waiting, deployment.start(1, [0, 1])]);
  await second.client.put("a", "1");
  expect(await read(first, "a")).toBe("1");
});

it("a store grows from one machine to five replicas, and shrinks to three and one", LONG, async () => {
  const deployment = await Deployment.create();
  const local = await deployment.join({});
  await local.client.put("from", "one");
  await local.close();

  // A name that all replicas share must not confuse them.
  const start = (at: number, config?: JoinConfig): Promise<Replica> => deployment.start(at, [0, 1, 2], { name: "app", ...config });
  const three = await Promise.all([start(0), start(1, { thread: true }), start(2, { leaveOnClose: true })]);
  const more = await Promise.all([3, 4].map((at) => start(at)));
  const [first] = three;
  expect(await Promise.all([...three, ...more].map((replica) => read(replica, "from")))).toEqual(Array(5).fill("one"));
  await deployment.untilVoters(first, [0, 1, 2, 3, 4]);

  expect(await Promise.all(more.map((replica) => replica.leave()))).toEqual([true, true]);
  await deployment.untilVoters(first, [0, 1, 2]);
  await Promise.all([three[1].leave(), three[2].close()]);
  await deployment.untilVoters(first, [0]);
  expect(await first.leave()).toBe(false);

  // A replica that has left never creates a cluster, even if it is now its own only peer.
  await expect(deployment.reasonToWait(1, [1], " no ")).resolves.toMatch(/no quorum|no member of its cluster/);
  expect(await read(await start(0), "from")).toBe("one");
  rmSync(deployment.dataDir(1), { recursive: true });
  // Without its directory, it learns of the cluster from the member that contacts it.
  expect(await read(await deployment.start(1, [1]), "from")).toBe("one");
});

it("with lasting disks on two of three replicas, the first two to close can start again", LONG, async () => {
  const deployment = await Deployment.create();
  const start = (at: number): Promise<Replica> => deployment.start(at, [0, 1, 2], { ephemeral: at === 2 });
  const replicas = await Promise.all([start(0), start(1), start(2)]);
  await deployment.untilVoters(replicas[0], [0, 1, 2]);
  await replicas[0].client.put("k", "kept");
  for (const replica of replicas) await replica.close();
  const [first, second] = await Promise.all([start(0), start(1)]);
  expect(await read(second, "k")).toBe("kept");
  await deployment.untilVoters(first, [0, 1, 2]);
});

it("a cluster reports that it has shrunk to one voter, until a second one returns", LONG, async () => {
  const deployment = await Deployment.create();
  const errorsOf = async ({ client }: Replica): Promise<readonly string[]> => (await client.maintenance.status()).errors;
  const first = await deployment.start(0, [0], { ephemeral: true });
  expect(await errorsOf(first)).toEqual([]);
  await (await deployment.start(1, [0, 1], { ephemeral: true })).close();
  expect(await errorsOf(first)).toEqual([expect.stringContaining("shrunk to one voter")]);
  const second = await deployment.start(1, [0, 1], { ephemeral: true });
  await eventually("both vote", async () => (await errorsOf(first)).length === 0);
  // Its settings say that one replica is intended.
  await second.leave();
  await eventually("it is alone on purpose", async () => (await errorsOf(first)).length === 0);
});

it("a replica returns after it was wiped or removed, and its client survives the removal", LONG, async () => {
  const deployment = await Deployment.create();
  const start = (at: number): Promise<Replica> => deployment.start(at, [0, 1, 2]);
  const [wiped, removed, third] = await Promise.all([start(0), start(1), start(2)]);
  await third.client.put("k/1", "kept");
  await wiped.close();
  rmSync(deployment.dataDir(0), { recursive: true });
  const returned = await start(0);
  expect([returned.clusterId, await read(returned, "k/1")]).toEqual([third.clusterId, "kept"]);
  expect(returned.id).not.toBe(wiped.id);

  const view = removed.client.view("k/");
  await view.ready;
  const { id } = removed;
  await eventually("the removal", () => third.client.cluster.removeMember(BigInt(`0x${id}`)));
  await eventually("it has joined again", () => removed.id !== id && removed.status === "ready");
  await view.atLeast((await removed.client.put("k/2", "new")).revision);
  await deployment.untilVoters(third, [0, 1, 2]);
});

it("replicas find each other after all addresses have changed", LONG, async () => {
  const deployment = await Deployment.create();
  const before = await Promise.all([0, 1, 2].map((at) => deployment.start(at, [0, 1, 2])));
  await before[0]?.client.put("a", "kept");
  await Promise.all(before.map((replica) => replica.close()));

  // Two swap their addresses, and the third gets a new one.
  const places = [1, 0, 3];
  const after = await Promise.all(
    places.map((place, at) => deployment.start(place, places, { dataDir: deployment.dataDir(at), name: `m${at}` })),
  );
  const [first, , third] = after as [Replica, Replica, Replica];
  expect(after.map(({ id }) => id)).toEqual(before.map(({ id }) => id));
  expect(await read(third, "a")).toBe("kept");
  await deployment.untilVoters(first, places);
});

it("a removed replica joins again although all the peers that it knows have moved", LONG, async () => {
  const deployment = await Deployment.create();
  const [first, second] = await Promise.all([deployment.start(0, [0, 1]), deployment.start(1, [0, 1])]);
  await second.close();
  cpSync(deployment.dataDir(1), deployment.dataDir(7), { recursive: true });
  const again = await deployment.start(1, [0, 1]);
  expect(await again.leave()).toBe(true);
  await first.close();
  const moved = await deployment.start(2, [2, 7], { dataDir: deployment.dataDir(0) });
  expect((await deployment.start(7, [2, 7])).clusterId).toBe(moved.clusterId);
});

it("a copy of a running replica does not take its place", LONG, async () => {
  const deployment = await Deployment.create();
  const start = (at: number): Promise<Replica> => deployment.start(at, [0, 1, 2]);
  const [first, , third] = await Promise.all([start(0), start(1), start(2)]);
  await third.close();
  cpSync(deployment.dataDir(2), deployment.dataDir(7), { recursive: true });
  const original = await start(2);
  await expect(start(7)).rejects.toMatchObject({ failure: "duplicate" });
  await original.client.put("a", "1");
  await deployment.untilVoters(first, [0, 1, 2]);
});

it("a new replica joins neither of two clusters", LONG, async () => {
  const deployment = await Deployment.create();
  await Promise.all([0, 1].map((at) => deployment.start(at, [at])));
  await expect(deployment.reasonToWait(2, [0, 1, 2], "different clusters")).resolves.toContain(deployment.address(1));
});

it("replicas join a cluster that has authentication enabled", LONG, async () => {
  const deployment = await Deployment.create();
  const config = { credentials: { username: "root", password: "secret" }, bcryptCost: 4 };
  const { auth } = (await deployment.start(0, [0], config)).client;
  await auth.addUser("root", "secret");
  await auth.addRole("root");
  await auth.grantRole("root", "root");
  await auth.enable();
  const second = await deployment.start(1, [0, 1], config);
  await second.client.put("a", "1");
  await second.close();
  // With data, a list of one other peer only causes a warning.
  const warnings: string[] = [];
  expect(await read(await deployment.start(1, [0], config, { onWarning: (code) => warnings.push(code) }), "a")).toBe("1");
  expect(warnings).toContain("HOLDFAST_SINGLE_PEER");
});
