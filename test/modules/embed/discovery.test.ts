/**
 * Clusters whose members are not named: they find each other by a registry in another etcd, or by
 * SRV records.
 */
import { getServers, setServers } from "node:dns/promises";
import { afterEach, describe, expect, it } from "vitest";
import { hexId } from "../../../src/base/ids.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { memberIdOf } from "../../../src/server/index.ts";
import { startDnsServer } from "../../support/dns-server.ts";
import { freePorts } from "../../support/free-ports.ts";
import { failureOf } from "../client/support.ts";

const running: { close(): unknown }[] = [];
afterEach(async () => {
  await Promise.all(running.splice(0).map((one) => one.close()));
});

async function start(config: EtcdConfig, signal?: AbortSignal): Promise<EtcdServer> {
  const server = await startEtcd({ inMemory: true, listenClientUrls: [], ...config }, signal === undefined ? {} : { signal });
  running.push(server);
  return server;
}

const loopback = { listenPeerUrls: ["http://127.0.0.1:0"] };

async function isOneCluster(servers: readonly EtcdServer[]): Promise<void> {
  await Promise.all(servers.map((server) => server.ready));
  await servers[0]?.client.put("from", "the first");
  for (const server of servers) {
    expect((await server.client.get("from"))?.value).toBe("the first");
    expect((await server.client.cluster.members()).map((member) => hexId(member.id)).sort()).toEqual(servers.map((one) => one.id).sort());
  }
}

describe("members that use a discovery service", () => {
  async function registry(size?: string, port = 0): Promise<{ server: EtcdServer; endpoint: string }> {
    const server = await start({ listenClientUrls: [`http://127.0.0.1:${port}`], listenPeerUrls: [] });
    await server.ready;
    if (size !== undefined) await server.client.put("/_etcd/registry/token/_config/size", size);
    return { server, endpoint: server.clientUrls[0] as string };
  }
  const founder = (name: string, endpoint: string): EtcdConfig => ({
    ...loopback,
    name,
    discoveryToken: "token",
    discoveryEndpoints: [endpoint],
  });

  it("form a cluster once enough have registered, and a later one is rejected as full", async () => {
    const { server, endpoint } = await registry("3");
    const founders = await Promise.all(["a", "b", "c"].map((name) => start(founder(name, endpoint))));
    await isOneCluster(founders);
    // The keys are those of etcd's own members, so that both can share a registry.
    const entries = await server.client.range("/_etcd/registry/token/members/", { prefix: true });
    expect(entries.kvs.map(({ key, value }) => `${key.split("/").at(-1)} ${value}`).sort()).toEqual(
      founders.map(({ id, name, peerUrls }) => `${id} ${name}=${peerUrls[0]}`).sort(),
    );
    expect(memberIdOf(["http://127.0.0.1:25021"], "t2")).toBe(0x8eb4868e028d1f10n);
    const late = await failureOf(start(founder("d", endpoint)));
    expect([late.reason, late.message]).toEqual(["discovery", "failed to join discovery cluster (discovery: cluster is full)"]);
  });

  it.each([
    [undefined, "size key not found"],
    ["zero", "size key is bad"],
    ["0", "size key is bad"],
  ])("do not start without a size (%s)", async (size, why) => {
    const { endpoint } = await registry(size);
    expect((await failureOf(start(founder("a", endpoint)))).message).toBe(`failed to join discovery cluster (discovery: ${why})`);
  });

  it("wait for a registry that is not there yet, and give up when aborted", async () => {
    const port = await freePorts(1);
    const warned: string[] = [];
    const logger = {
      debug() {},
      info() {},
      error() {},
      warn: (_: unknown, message: string) => void warned.push(message),
      child: () => logger,
    };
    const controller = new AbortController();
    const lone = start({ ...founder("a", `http://127.0.0.1:${port}`), logger });
    const impatient = start({ ...founder("b", `http://127.0.0.1:${port}`), logger }, controller.signal);
    const reason = new Error("enough");
    await expect
      .poll(() => warned.filter((message) => message === "failed to query the discovery service").length, { timeout: 20_000 })
      .toBeGreaterThan(1);
    controller.abort(reason);
    await expect(impatient).rejects.toBe(reason);
    await registry("1", port);
    await isOneCluster([await lone]);
  }, 60_000);

  it("are not for joining a running cluster", async () => {
    const { endpoint } = await registry("1");
    const error = await failureOf(start({ ...founder("a", endpoint), initialClusterState: "existing" }));
    expect(error.message).toBe("discovery URL should not be set when joining existing initial cluster");
  });
});

describe("members that find each other by SRV records", () => {
  it("found a cluster with those that the records name; others fail to start", async () => {
    const first = await freePorts(4);
    const ports = [first, first + 1, first + 2];
    const dns = await startDnsServer({ "_etcd-server-x._tcp.example.test": ports.map((port) => ({ target: "localhost", port })) });
    running.push(dns);
    const before = getServers();
    setServers([dns.address]);
    try {
      const config = (port: number): EtcdConfig => ({
        name: `on-${port}`,
        listenPeerUrls: [`http://127.0.0.1:${port}`],
        initialAdvertisePeerUrls: [`http://localhost:${port}`],
        discoverySrv: "example.test",
        discoverySrvName: "x",
      });
      await isOneCluster(await Promise.all(ports.map((port) => start(config(port)))));
      const free = first + 3;
      expect((await failureOf(start(config(free)))).message).toBe(`cannot find local etcd member "on-${free}" in SRV records`);
      const nowhere = await failureOf(start({ ...config(free), discoverySrvName: "" }));
      expect(nowhere.message).toBe(
        "error querying DNS SRV records for _etcd-server-ssl lookup _etcd-server-ssl._tcp.example.test: no such host; " +
          "error querying DNS SRV records for _etcd-server lookup _etcd-server._tcp.example.test: no such host",
      );
    } finally {
      setServers(before);
    }
  });
});
