/**
 * A member whose clients are served by threads. They run the package as it is built: a thread
 * cannot be started from sources.
 */

import type { Worker } from "node:worker_threads";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { LockService } from "../../../src/api/index.ts";
import { utf8Bytes } from "../../../src/base/bytes/bytes.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { type Credentials, createClient, type EtcdClient } from "../../../src/client/index.ts";
import { type EtcdConfig, type EtcdServer, startEtcd } from "../../../src/index.ts";
import { prepareBuild } from "../../support/built.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf } from "../client/support.ts";

beforeAll(prepareBuild, 300_000);

async function start(config: EtcdConfig = {}): Promise<EtcdServer> {
  const server = await startEtcd({ inMemory: true, threads: 1, listenPeerUrls: [], listenClientUrls: "http://127.0.0.1:0", ...config });
  await server.ready;
  return server;
}

describe("threads: 1", () => {
  let server: EtcdServer;
  let client: EtcdClient;
  /** Those that were started for the member, in their order. */
  const workers: Worker[] = [];
  const onWorker = (worker: Worker): void => void workers.push(worker);

  beforeAll(async () => {
    process.on("worker", onWorker);
    server = await start();
    client = createClient({ endpoints: server.clientUrls, transport: grpc() });
  }, 90_000);
  afterAll(async () => {
    process.off("worker", onWorker);
    client.close();
    await server.close();
  });

  it("serves every kind of call", async () => {
    const watch = client.watch("k/", { prefix: true });
    await watch.ready;
    const value = "ä".repeat(300_000);
    await Promise.all(Array.from({ length: 20 }, (_, i) => client.put(`k/${i}`, i === 7 ? value : String(i))));
    const seen = new Set<string>();
    while (seen.size < 20) for (const { key } of (await watch.next()).value?.events ?? []) seen.add(key);
    let length = 0;
    for await (const entry of client.entries("k/", { prefix: true })) length += entry.value.length;
    expect(length).toBe(value.length + 29);
    const lease = await client.lease({ ttlSeconds: 60 });
    await client.put("leased", "", { lease: lease.id });
    await lease.close();
    expect(await client.get("leased")).toBeUndefined();
    expect(await failureOf(client.put("a", "b", { lease: 77n }))).toMatchObject({ reason: "lease-not-found" });
    expect(await failureOf(client.get("a", { revision: 1_000_000 }))).toMatchObject({ reason: "future-revision" });
  });

  it("serves JSON, relays the endpoints, and counts what it has served", async () => {
    const url = server.clientUrls[0] as string;
    expect(await (await fetch(`${url}/health`)).json()).toMatchObject({ health: "true" });
    const long = Buffer.alloc(700_000, "x").toString("base64");
    const put = await fetch(`${url}/v3/kv/put`, { method: "POST", body: JSON.stringify({ key: "anNvbg==", value: long }) });
    expect(put.status).toBe(200);
    const range = await fetch(`${url}/v3/kv/range`, { method: "POST", body: JSON.stringify({ key: "anNvbg==" }) });
    expect(((await range.json()) as { kvs: { value: string }[] }).kvs[0]?.value === long).toBe(true);
    const leases =
      'grpc_server_handled_total{grpc_code="OK",grpc_method="LeaseGrant",grpc_service="etcdserverpb.Lease",grpc_type="unary"} 1';
    const metrics = await (await fetch(`${url}/metrics`)).text();
    expect(metrics).toContain(leases);
    // Twenty-one over gRPC, and the one above.
    expect(metrics).toContain('{grpc_code="OK",grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 22');
  });

  it("has every key-value of a long range in JSON, and streams", async () => {
    await using json = createClient({ endpoints: server.clientUrls });
    const keys = Array.from({ length: 3000 }, (_, i) => `long/${String(i).padStart(4, "0")}`);
    await Promise.all(keys.map((key) => server.client.put(key, key.repeat(100))));
    const range = { key: btoa("long/"), range_end: btoa("long0"), limit: 2999 };
    const answer = await fetch(`${server.clientUrls[0]}/v3/kv/range`, { method: "POST", body: JSON.stringify(range) });
    const { kvs, ...rest } = (await answer.json()) as { kvs: { value: string }[] };
    expect(kvs.map(({ value }) => atob(value))).toEqual(keys.slice(0, -1).map((key) => key.repeat(100)));
    expect(rest).toMatchObject({ more: true, count: "3000", header: { revision: expect.any(String) } });
    const watch = json.watch("json");
    await watch.ready;
    await json.put("json", "watched");
    expect((await watch.next()).value?.events[0]?.key).toBe("json");
  });

  it("has a young generation that a steady load cannot keep enlarging", () => {
    expect(workers[0]?.resourceLimits?.maxYoungGenerationSizeMb).toBeLessThanOrEqual(24);
  });

  it("is replaced when it dies: its callers are notified, and the next ones served", async () => {
    const watch = client.watch("after");
    await watch.ready;
    const channel = grpc().connect(server.clientUrls[0] as string);
    const name = utf8Bytes("lock");
    const [first, second] = await Promise.all([1, 2].map(() => client.lease({ ttlSeconds: 60 })));
    await channel.unary(LockService.lock, { name, lease: first?.id as bigint }, {});
    const waiting = failureOf(channel.unary(LockService.lock, { name, lease: second?.id as bigint }, {}));
    await eventually("two want the lock", async () => (await server.client.count("lock/", { prefix: true })) === 2);
    await workers.splice(0)[0]?.terminate();
    expect(await waiting).toMatchObject({ reason: "unavailable" });
    await eventually("another thread serves", () => client.put("after", "1"));
    expect((await watch.next()).value?.events[0]?.key).toBe("after");
    await eventually("who went away gave up its place", async () => (await server.client.count("lock/", { prefix: true })) === 1);
    expect(workers).not.toHaveLength(0);
    channel.close();
  });

  it("is replaced when an error has ended it, too", async () => {
    const [worker] = workers.splice(0);
    // No message of the member's: the thread throws.
    worker?.postMessage(undefined);
    await eventually("another thread has begun", async () => workers.length > 0);
    await eventually("it serves", () => client.put("after", "2"));
  });

  it("identifies the caller by certificate or token", async () => {
    const authority = new TestAuthority();
    const { cert, key } = authority.issue();
    await using secure = await start({
      ...{
        listenClientUrls: "https://127.0.0.1:0",
        certFile: cert,
        keyFile: key,
        trustedCaFile: authority.ca,
        clientCertAuth: true,
        bcryptCost: 4,
      },
    });
    const { auth } = secure.client;
    for (const [name, role] of [
      ["root", "root"],
      ["alice", "reader"],
    ] as const) {
      await auth.addUser(name, "secret");
      await auth.addRole(role);
      await auth.grantRole(name, role);
    }
    await auth.grantPermission("reader", { key: "a", type: "READ" });
    await auth.enable();
    const issued = authority.issue({ commonName: "alice", uses: ["client"] });
    const tls = { ca: authority.ca, cert: issued.cert, key: issued.key };
    const connect = (credentials?: Credentials): EtcdClient =>
      createClient({ endpoints: secure.clientUrls, transport: grpc({ tls }), credentials });
    await using alice = connect();
    await using root = connect({ username: "root", password: "secret" });
    await root.put("a", "1");
    expect((await alice.get("a"))?.value).toBe("1");
    expect(await failureOf(alice.put("a", "2"))).toMatchObject({ reason: "permission-denied" });
    await using gateway = createClient({ endpoints: secure.clientUrls, tls });
    await eventually("the gateway refuses a certificate with a name", async () =>
      String(await failureOf(gateway.get("a"))).includes("CommonName of client"),
    );
  });

  it("fails to start on a port that is in use", async () => {
    const inUse = startEtcd({ inMemory: true, threads: 1, listenPeerUrls: [], listenClientUrls: server.clientUrls });
    expect(await failureOf(inUse)).toMatchObject({ code: "EADDRINUSE" });
    expect(await failureOf(startEtcd({ inMemory: true, threads: 1000 }))).toMatchObject({ name: "ConfigError", reason: "invalid-config" });
  });
});
