/** How the votes follow the replicas of `joinCluster`. */
import { fastify } from "fastify";
import { expect, it } from "vitest";
import { holdfast } from "../../../src/fastify/index.ts";
import { type JoinConfig, joinCluster, type Replica, startEtcd } from "../../../src/index.ts";
import { eventually } from "../../support/waiting.ts";
import { Deployment, LONG, read } from "./deployment.ts";

const PEERS = [0, 1, 2];

function startThree(deployment: Deployment, config: JoinConfig = {}): Promise<[Replica, Replica, Replica]> {
  return Promise.all([deployment.start(0, PEERS, config), deployment.start(1, PEERS, config), deployment.start(2, PEERS, config)]);
}

async function votersOf({ client }: Replica): Promise<string[]> {
  return (await client.cluster.members()).flatMap(({ id, isLearner }) => (isLearner ? [] : id.toString(16))).sort();
}

const idsOf = (replicas: readonly Replica[]): string[] => replicas.map(({ id }) => id).sort();

it.each([
  [{ maxVoters: 4 }, "maxVoters must be 3, 5, 7 or 9"],
  [{ bootstrap: "false" }, "bootstrap must be a boolean"],
  [{ service: [] }, "service must be a name"],
])("joinCluster rejects %j", async (config, text) => {
  await expect(joinCluster(config as JoinConfig)).rejects.toThrow(text);
});

it("replicas beyond maxVoters serve, and take the votes of those that close together", LONG, async () => {
  const deployment = await Deployment.create();
  const old = await startThree(deployment, { maxVoters: 3 });
  const next = await Promise.all([3, 4, 5].map((at) => deployment.start(at, PEERS, { maxVoters: 3 })));
  const [spare] = next as [Replica];
  await eventually(async () => (await votersOf(spare)).length === 3);
  const lease = await spare.client.leases.grant({ ttlSeconds: 600 });
  await spare.client.put("a", "1", { lease: lease.id });
  expect((await fetch(`${spare.clientUrls[0]}/readyz`)).status).toBe(200);
  await Promise.all(old.map((replica) => replica.close()));
  await eventually(async () => String(await votersOf(spare)) === String(idsOf(next)));
  expect(await read(spare, "a")).toBe("1");
});

it("with ephemeral disks, the last replica keeps serving, and the others wait for it after a full stop", LONG, async () => {
  const deployment = await Deployment.create();
  const before = await startThree(deployment, { ephemeral: true });
  const [first, second, last] = before;
  await first.close();
  expect(await votersOf(last)).toEqual(idsOf(before));
  await second.close();
  expect(await votersOf(last)).toEqual([last.id]);
  await last.client.put("a", "alone");
  await last.close();

  const waiting = deployment.start(0, PEERS);
  await expect(deployment.reasonToWait(1, PEERS, "there is no quorum")).resolves.toContain(deployment.address(2));
  const after = await Promise.all([waiting, deployment.start(1, PEERS), deployment.start(2, PEERS)]);
  expect(await read(after[0], "a")).toBe("alone");
  expect(await votersOf(after[0])).toEqual(idsOf(before));
});

it("forceNewCluster recovers from a replica that has handed its vote over", LONG, async () => {
  const deployment = await Deployment.create();
  const [first, second] = await Promise.all([deployment.start(0, [0, 1]), deployment.start(1, [0, 1])]);
  await second.client.put("a", "1");
  await second.close();
  await first.close();
  const forced = await startEtcd({ dataDir: deployment.dataDir(1), forceNewCluster: true, listenClientUrls: [], listenPeerUrls: [] });
  await forced.ready.finally(() => forced.close());
  const recovered = await deployment.start(1, [0, 1]);
  expect([await read(recovered, "a"), await votersOf(recovered)]).toEqual(["1", [second.id]]);
});

it("status and the health route report a lost quorum, and its return", LONG, async () => {
  const deployment = await Deployment.create();
  const [first, second] = await Promise.all([deployment.start(0, [0, 1]), deployment.start(1, [0, 1])]);
  const app = fastify();
  await app.register(holdfast, { member: first, health: true });
  second.server.fail(new Error("a crash"));
  await second.failed;
  await second.close();
  await eventually(() => first.status === "waiting" && first.waitingFor?.includes("there is no quorum: 1 of 2"));
  expect((await app.inject("/holdfast/health")).json()).toEqual({ health: "false", reason: "no-quorum" });
  await deployment.start(1, [0, 1]);
  await eventually(() => first.status === "ready" && first.waitingFor === undefined);
  await eventually(async () => (await app.inject("/holdfast/health")).statusCode === 200);
});
