/** Programs for `joinCluster`, the Fastify plugin and the hooks that release 0.3.0 added. */
import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { join } from "node:path";
import { fastify } from "fastify";
import { ConfigError, type DiskFile, type JoinConfig, type JoinOptions, joinCluster, startEtcd } from "holdfast";
import { type LocalServices, localClient } from "holdfast/client";
import { type HoldfastOptions, holdfast } from "holdfast/fastify";
import { freePorts } from "../../support/free-ports.ts";

export async function oneMachine(dataDir: string): Promise<void> {
  const options: JoinOptions = { reuse: false, lockTimeoutMs: 30_000, readyTimeoutMs: 60_000, onWarning: () => undefined };
  const host = await joinCluster({ dataDir }, options);
  const worker = await joinCluster({ dataDir }, options);
  deepEqual([host.isHost, worker.isHost, worker.id, host.status, host.clientUrls], [true, false, host.id, "ready", []]);
  await worker.client.put("shared", "1");
  equal((await host.client.get("shared"))?.value, "1");
  await worker.close();
  equal(await host.leave(), false);
  await rejects(joinCluster({ dataDir, peers: "localhost", dns: "localhost" }), ConfigError);
}

export async function plugin(dataDir: string): Promise<void> {
  const app = fastify();
  const options: HoldfastOptions = { join: { dataDir }, prefix: "/store", health: true, console: { password: "pw" } };
  await app.register(holdfast, options);
  await app.holdfastMember?.ready;
  await app.holdfast.put("plugin", "1");
  equal((await app.inject("/store/health")).json().health, "true");
  equal((await app.inject("/store/console/")).statusCode, 401);

  const withMember = fastify();
  await withMember.register(holdfast, { member: app.holdfastMember, console: { authorize: () => false } });
  equal((await withMember.inject("/holdfast/console/")).statusCode, 403);
  const withClient = fastify();
  await withClient.register(holdfast, { client: app.holdfast });
  equal((await withClient.holdfast.get("plugin"))?.value, "1");
  for (const one of [withClient, withMember, app]) await one.close();
  equal(app.holdfastMember?.status, "closed");
}

export async function hooks(): Promise<void> {
  const optional: Pick<DiskFile, "readNow"> = { readNow: (_position, into) => into.byteLength };
  ok(optional);
  await using server = await startEtcd({ inMemory: true, listenClientUrls: [], listenPeerUrls: [] });
  await server.ready;
  const services: LocalServices = server.services;
  ok(services.diagnostics);
  const explained: unknown[] = [];
  const explain = (error: unknown): never => {
    explained.push(error);
    throw error;
  };
  await using client = localClient({ members: [{ name: server.name, services: () => services, explain }] });
  await rejects(client.put("large", "x".repeat(1_700_000)));
  equal(explained.length, 1);
}

export async function listOfPeers(directory: string): Promise<void> {
  const port = await freePorts(2);
  const peers = [`127.0.0.1:${port}`, `127.0.0.1:${port + 1}`];
  const configOf = (at: number): JoinConfig => ({ peers, address: peers[at], dataDir: join(directory, String(at)) });
  const alone = new AbortController();
  await rejects(joinCluster(configOf(0), { signal: alone.signal, onStatus: () => alone.abort(new Error("waits")) }), /waits/);

  const [first, second] = await Promise.all([
    joinCluster(configOf(0)),
    joinCluster({ ...configOf(1), peers: peers.join(), leaveOnClose: () => true }),
  ]);
  equal(second.clusterId, first.clusterId);
  await second.client.put("shared", "1");
  await second.close();
  equal((await first.client.get("shared"))?.value, "1");
  equal((await first.client.cluster.members()).length, 1);
  await first.close();
}

export async function dnsName(dataDir: string): Promise<void> {
  const config: JoinConfig = { dns: `127.0.0.1:${await freePorts(1)}`, bootstrapExpect: 1, dataDir, bcryptCost: 4 };
  const founder = await joinCluster(config);
  await founder.client.auth.addUser("root", "pw");
  await founder.client.auth.grantRole("root", "root");
  await founder.client.auth.enable();
  await founder.close();
  const again = await joinCluster({ ...config, credentials: { username: "root", password: "pw" } });
  equal(again.clusterId, founder.clusterId);
  ok((await again.client.auth.users()).includes("root"));
  await again.close();
}
