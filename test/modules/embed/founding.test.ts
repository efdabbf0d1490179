/** When replicas create a cluster, which cluster they join, and what happens to data that they bring. */
import { execFileSync } from "node:child_process";
import { existsSync, renameSync, rmSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { type EtcdConfig, type EtcdServer, type Replica, startEtcd } from "../../../src/index.ts";
import { prepareBuild, ROOT } from "../../support/built.ts";
import { eventually } from "../../support/waiting.ts";
import { Deployment, LONG, read } from "./deployment.ts";

const UTL = join(ROOT, "dist/cli/etcdutl.js");
const PEERS = [0, 1, 2];

/** Restores a backup whose key `a` has that value into the directories. */
async function restore(deployment: Deployment, value: string, places: readonly number[]): Promise<void> {
  prepareBuild();
  const file = join(deployment.root, `${value}.db`);
  const source = await deployment.join({ dataDir: join(deployment.root, value) });
  await source.client.put("a", value);
  await writeFile(file, source.client.maintenance.snapshot());
  await source.close();
  for (const at of places)
    execFileSync(process.execPath, [UTL, "snapshot", "restore", file, "--data-dir", deployment.dataDir(at)], { stdio: "pipe" });
}

/** A member that an operator configures. */
async function startServer(deployment: Deployment, at: number, config: EtcdConfig = {}): Promise<EtcdServer> {
  const listen = { listenPeerUrls: `http://${deployment.address(at)}`, listenClientUrls: "http://127.0.0.1:0" };
  const server = await startEtcd({ name: `m${at}`, dataDir: deployment.dataDir(at), ...listen, ...config });
  onTestFinished(() => server.close());
  return server;
}

it("with bootstrap: false, a replica creates no cluster, but joins one", LONG, async () => {
  const deployment = await Deployment.create();
  await expect(deployment.reasonToWait(0, [0], "bootstrap", { bootstrap: false })).resolves.toContain("bootstrap is disabled");
  const first = await deployment.start(0, [0]);
  expect((await deployment.start(1, [0, 1], { bootstrap: false })).clusterId).toBe(first.clusterId);
});

it("a replica with another token neither joins nor founds beside the cluster", LONG, async () => {
  const deployment = await Deployment.create();
  const first = await deployment.start(0, [0]);
  await expect(deployment.reasonToWait(1, [1, 0], "another service", { initialClusterToken: "blog" })).resolves.toContain("token differs");
  expect(await first.client.cluster.members()).toHaveLength(1);
});

it("a replica that has seen its cluster founds no other, also after a restart", LONG, async () => {
  const deployment = await Deployment.create();
  const [first, second] = await Promise.all([deployment.start(0, [0, 1]), deployment.start(1, [0, 1])]);
  second.server.fail(new Error("a crash"));
  await second.failed;
  await second.close();
  await deployment.reasonToWait(2, PEERS, "there is no quorum");
  await first.close();
  await expect(deployment.reasonToWait(2, [2], "knows cluster")).resolves.toContain(first.clusterId);
});

it("replicas that are restored from one backup form one cluster with its data", LONG, async () => {
  const deployment = await Deployment.create();
  await restore(deployment, "saved", [1, 2]);
  const replicas = await Promise.all(PEERS.map((at) => deployment.start(at, PEERS, { bootstrap: false })));
  expect(await Promise.all(replicas.map((replica) => read(replica, "a")))).toEqual(["saved", "saved", "saved"]);
  for (const replica of replicas) await deployment.untilVoters(replica, PEERS);
  expect(existsSync(join(deployment.dataDir(2), "member/kept-1/wal"))).toBe(true);

  await restore(deployment, "other", [3]);
  await expect(deployment.start(3, PEERS)).rejects.toThrow("a cluster of its service runs with other data");
});

it("a restored replica keeps its data when old disks return on which its id is removed", LONG, async () => {
  const deployment = await Deployment.create();
  const warnings: string[] = [];
  const start = (at: number): Promise<Replica> => deployment.start(at, PEERS, {}, { onWarning: (code) => warnings.push(`${at} ${code}`) });
  // Each restore gives the founder the same member id and cluster id.
  await restore(deployment, "old", [0]);
  const [removed, ...stale] = await Promise.all([start(0), start(1), start(2)]);
  await deployment.untilVoters(removed, PEERS);
  const ids = [removed.id, removed.clusterId];
  expect(await removed.leave()).toBe(true);
  await Promise.all([removed, ...stale].map((replica) => replica.close()));
  for (const at of PEERS) renameSync(deployment.dataDir(at), `${deployment.dataDir(at)}.old`);

  await restore(deployment, "restored", [0]);
  const [restored, ...others] = await Promise.all([start(0), start(1), start(2)]);
  await deployment.untilVoters(restored, PEERS);
  expect([restored.id, restored.clusterId]).toEqual(ids);
  await Promise.all(others.map((replica) => replica.close()));

  const swap = (at: number, from: string, to: string): void => {
    renameSync(deployment.dataDir(at), `${deployment.dataDir(at)}.${to}`);
    renameSync(`${deployment.dataDir(at)}.${from}`, deployment.dataDir(at));
  };
  for (const at of [1, 2]) swap(at, "old", "new");
  const returned = await Promise.all([start(1), start(2)]);
  expect(await read(returned[0], "a")).toBe("old");
  await eventually("the restored replica reports them", () => warnings.includes("0 HOLDFAST_TWO_CLUSTERS"));
  await Promise.all(returned.map((replica) => replica.close()));

  for (const at of [1, 2]) swap(at, "new", "old");
  await Promise.all([start(1), start(2)]);
  expect(await eventually(() => read(restored, "a"))).toBe("restored");
  expect(restored.id).toBe(ids[0]);
});

it("replicas that are restored from different backups wait", LONG, async () => {
  const deployment = await Deployment.create();
  await restore(deployment, "monday", [0]);
  await restore(deployment, "tuesday", [1]);
  deployment.start(1, [0, 1]).catch(() => undefined);
  await expect(deployment.reasonToWait(0, [0, 1], "backups")).resolves.toContain("restored from different backups");
});

it("when two single-machine stores become peers, neither serves", LONG, async () => {
  const deployment = await Deployment.create();
  for (const at of [0, 1]) await (await deployment.join({ dataDir: deployment.dataDir(at) })).close();
  await using _first = await deployment.waiting(0, [0, 1], "has only served alone");
  await expect(deployment.reasonToWait(1, [0, 1], "another cluster")).resolves.toContain(deployment.address(0));
});

it("a replica joins an operator's cluster that its list names", LONG, async () => {
  const deployment = await Deployment.create();
  const server = await startServer(deployment, 0);
  await server.ready;
  await server.client.put("a", "1");
  const replica = await deployment.start(1, [0, 1]);
  expect(await read(replica, "a")).toBe("1");
  expect(await replica.leave()).toBe(true);
  expect(await server.client.cluster.members()).toHaveLength(1);
});

it("without autopilot, a replica needs root's credentials to join a cluster with authentication", LONG, async () => {
  const deployment = await Deployment.create();
  const config = { autopilot: false, credentials: { username: "root", password: "secret" }, bcryptCost: 4 };
  const first = await deployment.start(0, [0], config);
  const { auth } = first.client;
  await auth.addUser("root", "secret");
  await auth.addRole("root");
  await auth.grantRole("root", "root");
  await auth.enable();
  await expect(deployment.reasonToWait(1, [0, 1], "rejected", { autopilot: false })).resolves.toContain("user name is empty");
  await deployment.start(1, [0, 1], config);
  await deployment.untilVoters(first, [0, 1]);
});

it("the wiped founder of a cluster that an operator has grown stops before it serves", LONG, async () => {
  const deployment = await Deployment.create();
  // This form of a loopback address counts as one on the network.
  const url = (at: number): string => `http://${deployment.address(at).replace("127.0.0.1", "[::ffff:127.0.0.1]")}`;
  const flags = { initialAdvertisePeerUrls: url(0), initialCluster: `m0=${url(0)}` };
  const founder = await startServer(deployment, 0, flags);
  await founder.ready;
  await founder.client.cluster.addMember({ peerUrls: [url(1)] });
  const initialCluster = `m0=${url(0)},m1=${url(1)}`;
  await (await startServer(deployment, 1, { initialAdvertisePeerUrls: url(1), initialCluster, initialClusterState: "existing" })).ready;
  await eventually(() => founder.client.put("a", "1"));
  await founder.close();
  rmSync(deployment.dataDir(0), { recursive: true });
  await expect((await startServer(deployment, 0, flags)).ready).rejects.toThrow("has lost data");
});
