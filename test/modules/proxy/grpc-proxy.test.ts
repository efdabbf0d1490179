/**
 * The gRPC proxy before members of this process: what is joined, what is kept, and that nobody
 * notices.
 */

import { afterAll, beforeAll, describe, expect, it } from "vitest";
import * as api from "../../../src/api/index.ts";
import { utf8Bytes, utf8Text } from "../../../src/base/bytes/bytes.ts";
import { mayHaveHappened } from "../../../src/client/index.ts";
import { startTestCluster, useTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf } from "../client/support.ts";
import { type LoggedLine, recordingLogger } from "../tls/support.ts";
import { metricOf, proxyTo } from "./support.ts";

const WATCHERS = "etcd_debugging_mvcc_watcher_total";
const STREAMS = "etcd_debugging_mvcc_watch_stream_total";
const RENEWAL_STREAMS = 'grpc_server_started_total{grpc_method="LeaseKeepAlive",grpc_service="etcdserverpb.Lease",grpc_type="bidi_stream"}';

describe("the gRPC proxy", () => {
  const etcd = useTestEtcd({ before: beforeAll, after: afterAll }, { listen: true });

  it("has one watch at the cluster for all watchers of a range, and each gets every event once", async () => {
    await using way = await proxyTo(etcd().endpoints);
    const watches = Array.from({ length: 12 }, () => way.connect().watch("joined/", { prefix: true }));
    await Promise.all(watches.map(({ ready }) => ready));
    expect([await metricOf(etcd().server, WATCHERS), await metricOf(etcd().server, STREAMS)]).toEqual([1, 1]);
    const writer = way.connect();
    for (let i = 0; i < 5; i += 1) await writer.put(`joined/${i}`, "x");
    for (const watch of watches) {
      const keys: string[] = [];
      while (keys.length < 5) keys.push(...((await watch.next()).value?.events.map(({ key }) => key) ?? []));
      expect(keys).toEqual([0, 1, 2, 3, 4].map((i) => `joined/${i}`));
    }
    expect(await metricOf(way.proxy, "etcd_grpc_proxy_watchers_coalescing_total")).toBe(11);
    for (const watch of watches) await watch.close();
    await eventually(async () => (await metricOf(etcd().server, WATCHERS)) === 0);
  });

  it("does not deny a write whose response exceeds --max-recv-bytes", async () => {
    const { endpoints, client } = etcd();
    const upstream = { endpoints, tls: undefined, connectTimeoutMs: 5000, requestBytesMax: 1000, messageBytesMax: 1000 };
    await using way = await proxyTo(endpoints, { upstream });
    await client.put("large", "x".repeat(2000));
    const error = await failureOf(way.connect().delete("large", { previous: true }));
    expect([String(error), mayHaveHappened(error)]).toEqual([expect.stringContaining("larger than max"), true]);
    expect(await client.get("large")).toBeUndefined();
  });

  it("merges watchers from past revisions into the shared watch once they catch up", async () => {
    const first = (await etcd().client.put("past/0", "x")).revision;
    for (let i = 1; i < 10; i += 1) await etcd().client.put(`past/${i}`, "x");
    await using way = await proxyTo(etcd().endpoints);
    const watches = Array.from({ length: 10 }, (_, i) => way.connect().watch("past/", { prefix: true, fromRevision: first + i }));
    for (const [at, watch] of watches.entries()) {
      const keys: string[] = [];
      while (keys.length < 10 - at) keys.push(...((await watch.next()).value?.events.map(({ key }) => key) ?? []));
      expect(keys).toEqual(Array.from({ length: 10 - at }, (_, i) => `past/${at + i}`));
    }
    await eventually(async () => (await metricOf(etcd().server, WATCHERS)) === 1);
    await way.connect().put("past/new", "x");
    for (const watch of watches) expect((await watch.next()).value?.events.map(({ key }) => key)).toEqual(["past/new"]);
  });

  it("neither blocks others nor drops events because one watcher does not read", async () => {
    await using way = await proxyTo(etcd().endpoints, { watchStreamBytesMax: 20_000 });
    const create = api.WatchCreateRequest.create({ key: utf8Bytes("slow/"), rangeEnd: utf8Bytes("slow0") });
    const slow = way.proxy.services.watch.watch({});
    slow.send(api.WatchRequest.create({ createRequest: create }));
    expect((await slow.next())?.[0]?.created).toBe(true);
    const quick = way.connect().watch("slow/", { prefix: true });
    await quick.ready;
    const writer = way.connect();
    for (let i = 0; i < 100; i += 1) {
      await writer.put(`slow/${i}`, "x".repeat(1000));
      expect((await quick.next()).value?.events.map(({ key }) => key)).toEqual([`slow/${i}`]);
    }
    const keys: string[] = [];
    let most = 0;
    while (keys.length < 100) {
      for (const { events } of (await slow.next(1)) ?? []) {
        most = Math.max(most, events.length);
        keys.push(...events.map(({ kv }) => utf8Text(kv?.key ?? new Uint8Array(0))));
      }
    }
    expect(keys).toEqual(Array.from({ length: 100 }, (_, i) => `slow/${i}`));
    slow.close();
  });

  it("renews the leases of all clients over one stream", async () => {
    const before = await metricOf(etcd().server, RENEWAL_STREAMS);
    await using way = await proxyTo(etcd().endpoints);
    const leases = await Promise.all(Array.from({ length: 20 }, () => way.connect().lease({ ttlSeconds: 60 })));
    await Promise.all([...leases, ...leases].map((lease) => lease.renew()));
    expect((await metricOf(etcd().server, RENEWAL_STREAMS)) - (before || 0)).toBe(1);
    const gone = leases[0]?.id ?? 0n;
    await way.connect().call(api.LeaseService.leaseRevoke, { id: gone });
    expect((await way.proxy.services.lease.leaseKeepAlive({ id: gone }, {})).ttl).toBe(0);
  });

  it("caches serializable reads, and never returns data older than a write through it", async () => {
    await using way = await proxyTo(etcd().endpoints);
    const client = way.connect();
    const read = async (): Promise<string | undefined> => (await client.get("cached", { serializable: true }))?.value;
    await client.put("cached", "1");
    const before = await metricOf(etcd().server, "etcd_mvcc_range_total");
    for (let i = 0; i < 20; i += 1) expect(await read()).toBe("1");
    expect((await metricOf(etcd().server, "etcd_mvcc_range_total")) - before).toBeLessThan(10);
    for (let i = 2; i < 30; i += 1) {
      await client.put("cached", String(i));
      expect(await read()).toBe(String(i));
    }
    await client.delete("cached");
    expect(await read()).toBeUndefined();
    // Somebody else writes.
    await etcd().client.put("cached", "others'");
    await eventually(async () => (await read()) === "others'");
  });

  it("reports the usage below its namespace, and no other", async () => {
    await using way = await proxyTo(etcd().endpoints, { namespace: "measured/" });
    const { client } = etcd();
    for (const key of ["measured/a/1", "measured/b", "a/outside"]) await client.put(key, "x");
    const limited = ["measure", "measured/a/"];
    for (const prefix of limited) await client.maintenance.setLimit(prefix, { keys: 9 });
    await eventually(async () => (await client.maintenance.usage()).limits.length === 2);
    const folder = { key: "a/", keys: 1, limit: { keys: 9 } };
    const report = { total: { key: "", keys: 2 }, folders: [folder], keys: [{ key: "a/1" }, { key: "b" }], limits: [folder] };
    expect(await way.connect().maintenance.usage()).toMatchObject(report);
    for (const prefix of limited) await client.maintenance.removeLimit(prefix);
  });

  it("rejects a limit, which would have no effect below its namespace", async () => {
    await using way = await proxyTo(etcd().endpoints, { namespace: "unlimited/" });
    await expect(way.connect().maintenance.setLimit("a/", { keys: 1 })).rejects.toThrow("--namespace");
    expect(await etcd().client.count("unlimited/", { prefix: true })).toBe(0);
  });

  it("shows clients the keys below its namespace, and no others", async () => {
    await using way = await proxyTo(etcd().endpoints, { namespace: "ns/" });
    const client = way.connect();
    const watch = client.watch("", { prefix: true });
    await watch.ready;
    const lease = await client.lease({ ttlSeconds: 60 });
    await client.put("a", "1", { lease: lease.id });
    await etcd().client.put("outside", "x", { lease: lease.id });
    const all = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
    expect((await client.call(api.KvService.range, all)).kvs.map(({ key }) => utf8Text(key))).toEqual(["a"]);
    expect((await etcd().client.get("ns/a"))?.value).toBe("1");
    expect((await watch.next()).value?.events.map(({ key }) => key)).toEqual(["a"]);
    const { keys } = await client.call(api.LeaseService.leaseTimeToLive, { id: lease.id, keys: true });
    expect(keys.map((key) => utf8Text(key))).toEqual(["a"]);
    const put = api.PutRequest.create({ key: utf8Bytes("b"), value: utf8Bytes("2"), prevKv: true });
    const txn = await client.call(api.KvService.txn, {
      compare: [api.Compare.create({ key: utf8Bytes("a"), target: api.CompareTarget.VALUE, value: utf8Bytes("1") })],
      success: [api.RequestOp.create({ requestPut: put }), api.RequestOp.create({ requestRange: api.RangeRequest.create(all) })],
    });
    expect(txn.succeeded).toBe(true);
    expect(txn.responses[1]?.responseRange?.kvs.map(({ key }) => utf8Text(key))).toEqual(["a", "b"]);
    const removed = await client.call(api.KvService.deleteRange, { ...all, prevKv: true });
    expect(removed.prevKvs.map(({ key }) => utf8Text(key))).toEqual(["a", "b"]);
    expect((await etcd().client.get("outside"))?.value).toBe("x");
    expect((await failureOf(client.call(api.KvService.range, { key: new Uint8Array(0) }))).reason).toBe("key-not-provided");
  });

  it("registers itself, and lists all registered proxies as members", async () => {
    const resolver = { prefix: "proxies", ttlSeconds: 10 };
    const members = async (url: string): Promise<string[]> => {
      const { members: all } = await way.connect({ endpoints: [url] }).call(api.ClusterService.memberList, {});
      return all.flatMap(({ clientUrls }) => clientUrls).sort();
    };
    await using way = await proxyTo(etcd().endpoints, { advertisedUrl: "http://a:1", resolver });
    {
      await using other = await proxyTo(etcd().endpoints, { advertisedUrl: "http://b:1", resolver });
      for (const { url } of [way, other]) await eventually(async () => (await members(url)).join() === "http://a:1,http://b:1");
      const stored = JSON.parse((await etcd().client.get("proxies/http://b:1"))?.value ?? "{}") as { Metadata: string };
      expect(stored).toMatchObject({ Op: 0, Addr: "http://b:1" });
      expect(JSON.parse(stored.Metadata)).toEqual({ name: expect.any(String) as string });
    }
    await eventually(async () => (await members(way.url)).join() === "http://a:1");
    await using plain = await proxyTo(etcd().endpoints, { advertisedUrl: "" });
    expect(await members(plain.url)).toEqual(etcd().endpoints);
  });

  it("logs calls when enabled, but nothing that is stored or secret", async () => {
    const lines: LoggedLine[] = [];
    await using way = await proxyTo(etcd().endpoints, { logsCalls: true, logger: recordingLogger(lines) });
    const client = way.connect();
    const watch = client.watch("logged");
    await watch.ready;
    await client.put("logged", "a secret");
    await client.get("logged");
    await failureOf(client.call(api.AuthService.authenticate, { name: "ann", password: "a secret" }));
    await watch.next();
    const told = lines.map(({ fields }) => JSON.stringify(fields));
    for (const method of ["Put", "Range", "Authenticate", "Watch"]) expect(told.join("\n")).toContain(`"grpc.method":"${method}"`);
    expect(told.join("\n")).toContain("logged");
    expect(told.join("\n")).not.toContain("secret");
  });

  it("reports health and metrics of the cluster, and its own", async () => {
    await using way = await proxyTo(etcd().endpoints, {
      metricsAddress: { address: { kind: "tcp", host: "127.0.0.1", port: 0 }, secure: false },
    });
    for (const url of [way.url, `http://127.0.0.1:${way.proxy.metricsPort}`]) {
      for (const path of ["/health", "/proxy/health"]) {
        const answer = await fetch(`${url}${path}`);
        expect([answer.status, await answer.json()]).toEqual([200, { health: "true", reason: "" }]);
      }
      expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/^etcd_server_has_leader 1$/m);
      expect(await (await fetch(`${url}/proxy/metrics`)).text()).toMatch(/^etcd_grpc_proxy_cache_keys_total \d+$/m);
      expect((await fetch(`${url}/v3/kv/range`, { method: "POST", body: "{}" })).status).toBe(404);
    }
    await using lost = await proxyTo(["http://127.0.0.1:1"], { advertisedUrl: "" });
    const answer = await fetch(`${lost.url}/health`);
    expect([answer.status, await answer.json()]).toEqual([
      503,
      { health: "false", reason: expect.stringMatching(/^GET ERROR:/) as string },
    ]);
    expect(await (await fetch(`${lost.url}/proxy/health`)).json()).toEqual({ health: "false", reason: "no connection to proxy" });
  });
});

describe("with users", () => {
  const etcd = useTestEtcd({ before: beforeAll, after: afterAll }, { listen: true });

  it("enforces each user's permissions on shared reads and watches", async () => {
    const { client } = etcd();
    await client.put("mine/a", "1");
    await client.auth.addRole("reader");
    await client.auth.grantPermission("reader", { type: "READ", key: "mine/", prefix: true });
    for (const [user, role] of [
      ["root", "root"],
      ["ann", "reader"],
      ["bob", "reader"],
      ["eve", undefined],
    ] as const) {
      await client.auth.addUser(user, "p");
      if (role !== undefined) await client.auth.grantRole(user, role);
    }
    await client.auth.enable();
    await using way = await proxyTo(etcd().endpoints);
    const as = (username: string) => way.connect({ credentials: { username, password: "p" } });
    const [ann, bob, eve, root] = [as("ann"), as("bob"), as("eve"), as("root")];
    for (const reader of [ann, bob]) expect((await reader.get("mine/a", { serializable: true }))?.value).toBe("1");
    expect((await failureOf(eve.get("mine/a", { serializable: true }))).reason).toBe("permission-denied");
    expect((await failureOf(way.connect().get("mine/a", { serializable: true }))).reason).toBe("user-empty");

    const watches = [ann, bob].map((reader) => reader.watch("mine/", { prefix: true }));
    await Promise.all(watches.map(({ ready }) => ready));
    // Only the cluster knows when a user loses its permission, so each token has its own watch.
    expect(await metricOf(etcd().server, WATCHERS)).toBe(2);
    expect((await failureOf(eve.watch("mine/", { prefix: true }).ready)).reason).toBe("permission-denied");
    await root.put("mine/b", "2");
    for (const watch of watches) expect((await watch.next()).value?.events.map(({ key }) => key)).toEqual(["mine/b"]);

    ann.close();
    await root.put("mine/c", "3");
    expect((await watches[1]?.next())?.value?.events.map(({ key }) => key)).toEqual(["mine/c"]);
    expect((await (await fetch(`${way.url}/health`)).json()) as object).toEqual({ health: "true", reason: "" });
  });
});

describe("in front of a cluster", () => {
  it("finds members that were not named, and ends streams that want a leader when there is none", async () => {
    const cluster = await startTestCluster({ listen: true });
    try {
      const [first = "", second = ""] = cluster.names;
      const named = cluster.member(first).clientUrls;
      await using way = await proxyTo(named, { syncMs: 100, advertisedUrl: "" });
      const client = way.connect();
      await client.put("a", "1");
      const known = async (): Promise<boolean> => {
        const { members } = await client.call(api.ClusterService.memberList, {});
        return members.filter(({ clientUrls }) => clientUrls.length > 0).length === 3;
      };
      await eventually(known);
      // One round of asking lies between.
      await eventually(() => way.proxy.endpoints.length === 3);
      await cluster.kill(first);
      expect((await client.get("a"))?.value).toBe("1");

      const session = way.proxy.services.watch.watch({ requireLeader: true });
      session.send(api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ key: utf8Bytes("a") }) }));
      expect((await session.next())?.[0]?.created).toBe(true);
      await cluster.kill(second);
      expect((await failureOf(session.next())).reason).toBe("no-leader");
    } finally {
      await cluster.close();
    }
  });

  it("continues when a member dies: reads, writes, watches and keep-alives", async () => {
    const cluster = await startTestCluster({ listen: true });
    try {
      await using way = await proxyTo(cluster.endpoints);
      const client = way.connect();
      const watch = client.watch("on/", { prefix: true });
      await watch.ready;
      const lease = await client.lease({ ttlSeconds: 30 });
      for (const name of [await cluster.follower(), await cluster.leader()]) {
        await cluster.kill(name);
        await client.put(`on/${name}`, "x", { retry: "always" });
        expect((await watch.next()).value?.events.map(({ key }) => key)).toEqual([`on/${name}`]);
        expect((await client.get(`on/${name}`))?.value).toBe("x");
        await lease.renew();
        await cluster.start(name);
      }
    } finally {
      await cluster.close();
    }
  });
});
