/**
 * The commands as processes: both proxies of ours and of etcd, before members of both, with
 * certificates on both sides.
 */

import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import * as api from "../../../src/api/index.ts";
import { utf8Bytes, utf8Text } from "../../../src/base/bytes/bytes.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { type ClientTls, createClient, type EtcdClient } from "../../../src/client/index.ts";
import { issueClientCertificate } from "../../../src/net/tls/secret/client.ts";
import { prepareBuild, SERVER } from "../../support/built.ts";
import { store, TestAuthority } from "../../support/certificates.ts";
import { ETCD_VERSIONS_MISSING, etcdOf } from "../../support/etcd-versions.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ORACLE_ETCD, ORACLE_MISSING } from "../../support/oracle-etcd.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { etcdKind, holdfastKind, type ServerKind, ServerProcess } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf } from "../client/support.ts";
import { secureMember } from "../tls/support.ts";

const directory = mkdtempSync(join(tmpdir(), "holdfast-proxies-"));
const ours = holdfastKind(SERVER);

beforeAll(prepareBuild, 120_000);
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** One that runs until it is let go. Its end has to be by the signal that it gets. */
async function running(
  kind: ServerKind,
  command: string,
  flags: readonly string[],
): Promise<AsyncDisposable & { readonly address: string; output(): string }> {
  const address = `127.0.0.1:${await freePorts(1)}`;
  const words = [command, "start", "--listen-addr", address, ...flags];
  const process = new ServerProcess(kind, words, join(directory, `${kind.name}-${command}-${address}.log`));
  return {
    address,
    output: () => process.output(),
    async [Symbol.asyncDispose]() {
      const early = process.ending;
      expect([early, await process.stop()], process.output()).toEqual([undefined, true]);
    },
  };
}

function clientOf(url: string, tls?: ClientTls): EtcdClient {
  return createClient({ endpoints: [url], tls, transport: grpc(), timeoutMs: 30_000 });
}

async function counted(url: string, metric: string): Promise<number> {
  return Number(new RegExp(`^${metric} (\\d+)$`, "m").exec(await (await fetch(`${url}/metrics`)).text())?.[1]);
}

/** One watcher on a stream of its own. */
async function watcher(url: string): Promise<{ keys(): Promise<string[]>; close(): void }> {
  const channel = grpc().connect(url);
  const session = channel.watch({});
  const create = api.WatchCreateRequest.create({ key: utf8Bytes("used/"), rangeEnd: utf8Bytes("used0") });
  session.send(api.WatchRequest.create({ createRequest: create }));
  expect((await session.next())?.[0]?.created).toBe(true);
  return {
    async keys() {
      const responses = (await session.next()) ?? [];
      return responses.flatMap(({ events }) => events.map(({ kv }) => utf8Text(kv?.key ?? new Uint8Array(0))));
    },
    close: () => channel.close(),
  };
}

/** What clients do through any proxy; at the end their watchers share one at the member. */
async function use(url: string, member: string, others: number): Promise<void> {
  const client = clientOf(url);
  await client.put("used/a", "1");
  expect((await client.get("used/a"))?.value).toBe("1");
  const watchers = await Promise.all(Array.from({ length: 5 }, () => watcher(url)));
  for (const key of ["used/b", "used/c"]) {
    await client.put(key, "x");
    for (const one of watchers) expect(await one.keys()).toEqual([key]);
  }
  const several = ["used/1", "used/2", "used/3"].map((key) => client.watch(key));
  await Promise.all(several.map(({ ready }) => ready));
  for (const [at, watch] of several.entries()) {
    await client.put(`used/${at + 1}`, "x");
    expect((await watch.next()).value?.events.map((event) => event.key)).toEqual([`used/${at + 1}`]);
    await watch.close();
  }
  const lease = await client.lease({ ttlSeconds: 60 });
  await lease.renew();
  await lease.close();
  await eventually("watchers are joined", async () => {
    await client.put("used/d", "x");
    return (await counted(member, "etcd_debugging_mvcc_watcher_total")) === 1 + others;
  });
  for (const one of watchers) one.close();
  client.close();
}

describe("proxies as processes", () => {
  it.for([
    ["holdfast", "holdfast"],
    ["holdfast", "etcd"],
    ["etcd", "holdfast"],
    ["etcd", "etcd"],
  ] as const)("proxies of %s serve clients in front of a member of %s", async ([proxy, member], context) => {
    if ((proxy === "etcd" || member === "etcd") && ORACLE_ETCD === undefined) return context.skip(ORACLE_MISSING);
    const kindOf = (name: string): ServerKind => (name === "etcd" ? etcdKind(ORACLE_ETCD as string) : ours);
    await using cluster = new ProcessCluster({ kind: kindOf(member), portBase: await freePorts(2), flags: ["--unsafe-no-fsync"] });
    await cluster.startAll();
    const url = cluster.first.spec.clientUrl;
    await using gateway = await running(kindOf(proxy), "gateway", ["--endpoints", url]);
    await using grpcProxy = await running(kindOf(proxy), "grpc-proxy", ["--endpoints", gateway.address, "--advertise-client-url", ""]);
    // etcd's has two of its own, by which it notices that there is no leader.
    await use(`http://${grpcProxy.address}`, url, proxy === "etcd" ? 2 : 0);
  });

  it("show and demand certificates on both sides", async () => {
    const authority = new TestAuthority();
    const { cert, key } = store(directory, "own", authority.issue());
    const ca = join(directory, "ca.crt");
    writeFileSync(ca, authority.ca);
    await using member = await secureMember({ certFile: cert, keyFile: key, clientCertAuth: true, trustedCaFile: ca });
    const toMember = ["--endpoints", `127.0.0.1:${member.port}`, "--cacert", ca, "--cert", cert, "--key", key];
    await using strict = await running(ours, "grpc-proxy", [...toMember, "--cert-file", cert, "--key-file", key, "--trusted-ca-file", ca]);
    const issued = authority.issue();
    const known = clientOf(`https://${strict.address}`, { ca: authority.ca, cert: issued.cert, key: issued.key });
    await known.put("a", "1");
    const stranger = clientOf(`https://${strict.address}`, { ca: authority.ca });
    expect((await failureOf(stranger.put("a", "2", { timeoutMs: 2000 }))).message).toMatch(/certificate|deadline/);
    await using own = await running(ours, "grpc-proxy", [...toMember, "--auto-tls", "--data-dir", join(directory, "auto.proxy")]);
    const trusting = clientOf(`https://${own.address}`, { rejectUnauthorized: false });
    expect((await trusting.get("a"))?.value).toBe("1");
    for (const client of [known, stranger, trusting]) client.close();
    const root = store(directory, "root", authority.issue({ commonName: "root" }));
    await using named = await running(ours, "grpc-proxy", [...toMember, "--cert", root.cert, "--key", root.key]);
    await eventually("the proxy has started", () => named.output().includes("started gRPC proxy"));
    expect([named, own].map((proxy) => proxy.output().includes("--cert has a common name"))).toEqual([true, false]);
  });
});

it("grpc-proxy registers as its certificate's user, but does not lend that user to clients", async () => {
  const authority = new TestAuthority();
  const { cert, key } = store(directory, "lender", authority.issue({ commonName: "root" }));
  const ca = join(directory, "lender-ca.crt");
  writeFileSync(ca, authority.ca);
  await using member = await secureMember({ certFile: cert, keyFile: key, clientCertAuth: true, trustedCaFile: ca, bcryptCost: 4 });
  const flags = ["--endpoints", member.url, "--cacert", ca, "--cert", cert, "--key", key];
  await using proxy = await running(ours, "grpc-proxy", flags);
  const url = `http://${proxy.address}`;
  const anonymous = clientOf(url);
  await anonymous.put("a", "private");
  const lease = await anonymous.lease({ ttlSeconds: 600 });
  await anonymous.auth.addUser("root", "pw");
  await anonymous.auth.grantRole("root", "root");
  await anonymous.auth.enable();

  const channel = grpc().connect(url);
  const range = api.RangeRequest.create({ key: utf8Bytes("a"), serializable: true });
  for (const context of [{}, { token: "" }]) {
    expect((await fetch(`${url}/health`)).status).toBe(200);
    await expect(channel.unary(api.KvService.range, range, context)).rejects.toThrow("user name is empty");
  }
  await expect(channel.keepAlive({ id: lease.id }, {})).rejects.toThrow("user name is empty");
  await expect(anonymous.put("a", "public")).rejects.toThrow("user name is empty");
  await expect(anonymous.auth.disable()).rejects.toThrow("user name is empty");
  await expect(anonymous.maintenance.snapshot().next()).rejects.toThrow("user name is empty");
  const watch = channel.watch({});
  watch.send(api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ key: range.key }) }));
  expect(await watch.next()).toMatchObject([{ canceled: true }]);

  const root = createClient({ endpoints: [url], transport: grpc(), credentials: { username: "root", password: "pw" } });
  expect((await root.get("a"))?.value).toBe("private");
  await using registered = await running(ours, "grpc-proxy", [...flags, "--resolver-prefix", "proxies", "--resolver-ttl", "60"]);
  await eventually("the proxy has registered", () => registered.output().includes("registered session"));
  for (const client of [anonymous, channel, root]) client.close();
});

it("grpc-proxy with a user's certificate serves etcd 3.4, which checks tokens even without authentication", async (context) => {
  const kind = etcdOf("3.4");
  if (kind === undefined || !existsSync(kind.command[0] as string)) return context.skip(ETCD_VERSIONS_MISSING);
  await using cluster = new ProcessCluster({ kind, size: 1, portBase: await freePorts(2), flags: ["--bcrypt-cost", "4"] });
  await cluster.startAll();
  const { cert, key } = store(directory, "old", new TestAuthority().issue({ commonName: "root" }));
  await using proxy = await running(ours, "grpc-proxy", ["--endpoints", cluster.urls.join(), "--cert", cert, "--key", key]);
  await using client = clientOf(`http://${proxy.address}`);
  await client.put("a", "first");
  await using watch = client.watch("a");
  await watch.ready;
  await client.put("a", "second");
  expect((await watch[Symbol.asyncIterator]().next()).done).toBe(false);
  await client.auth.addUser("root", "pw");
  await client.auth.grantRole("root", "root");
  await client.auth.enable();
  await expect(client.get("a")).rejects.toThrow("user name is empty");
});

it("grpc-proxy rejects a cluster secret's certificate that names a user", async () => {
  const flagsFor = (user?: string): string[] => {
    const { cert, key } = store(directory, "issued", issueClientCertificate(["0123456789abcdef".repeat(4)], user, undefined));
    return ["--endpoints", "127.0.0.1:1", "--cert", cert, "--key", key];
  };
  const words = [SERVER, "grpc-proxy", "start", "--listen-addr", "127.0.0.1:0", ...flagsFor("root")];
  expect(spawnSync(process.execPath, words, { encoding: "utf8", timeout: 30_000 }).stderr).toContain("--no-user");
  await using proxy = await running(ours, "grpc-proxy", flagsFor());
  await eventually("the proxy has started", () => proxy.output().includes("started gRPC proxy"));
});
