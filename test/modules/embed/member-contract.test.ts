/**
 * What a program can rely on for every member's handle, whichever transport it has. It uses the
 * built package, because a thread cannot be started from sources.
 */
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import * as api from "../../../src/api/index.ts";
import type * as Concurrency from "../../../src/client/concurrency/index.ts";
import { createClient } from "../../../src/client/index.ts";
import type * as Holdfast from "../../../src/index.ts";
import type { EtcdConfig, EtcdServer, JoinOptions } from "../../../src/index.ts";
import { prepareBuild, ROOT } from "../../support/built.ts";
import { freePorts } from "../../support/free-ports.ts";
import { eventually } from "../../support/waiting.ts";

let holdfast: typeof Holdfast;
let recipes: typeof Concurrency;

beforeAll(async () => {
  prepareBuild();
  const built = (path: string): Promise<unknown> => import(pathToFileURL(join(ROOT, "dist", path)).href);
  holdfast = (await built("index.js")) as typeof Holdfast;
  recipes = (await built("client/concurrency/index.js")) as typeof Concurrency;
}, 600_000);

/** Where a member runs. Without `peer`, it is a single-node cluster. */
interface Place {
  readonly dataDir: string;
  readonly peer?: { readonly urls: readonly string[]; readonly at: number };
}

interface Transport {
  /** Resolves when the member is ready. The member is closed after the test. */
  start(place: Place, config?: EtcdConfig, options?: JoinOptions): Promise<EtcdServer>;
  /** Makes a member of a two-member cluster fail permanently. */
  fail(member: EtcdServer, place: Place, other: EtcdServer): unknown;
  /** Whether the member runs in the handle's process. Only then can `isLeader` be true. */
  readonly isHost: boolean;
}

function closedAfterTest(member: EtcdServer): EtcdServer {
  onTestFinished(() => member.close(), 60_000);
  return member;
}

async function startEtcd({ dataDir, peer }: Place, config: EtcdConfig = {}, options: JoinOptions = {}): Promise<EtcdServer> {
  const cluster = peer && {
    name: `m${peer.at}`,
    listenPeerUrls: peer.urls[peer.at],
    initialCluster: peer.urls.map((url, at) => `m${at}=${url}`).join(","),
  };
  const member = await holdfast.startEtcd({ dataDir, listenClientUrls: [], listenPeerUrls: [], ...cluster, ...config }, options);
  await closedAfterTest(member).ready;
  return member;
}

async function joinCluster({ dataDir, peer }: Place, config: EtcdConfig = {}, options: JoinOptions = {}): Promise<EtcdServer> {
  const cluster = peer && { peers: peer.urls, address: peer.urls[peer.at], bootstrap: true };
  return closedAfterTest(await holdfast.joinCluster({ dataDir, ...cluster, ...config }, options));
}

async function joinAsWorker(place: Place, config: EtcdConfig = {}, options: JoinOptions = {}): Promise<EtcdServer> {
  const hostFile = join(place.dataDir, "host/host.json");
  if (!existsSync(hostFile)) {
    const ending = new AbortController();
    // The host may never become ready, and it may reject the configuration.
    let isSettled = false;
    const host = holdfast.joinCluster(
      { dataDir: place.dataDir, peers: place.peer?.urls, address: place.peer?.urls[place.peer.at], bootstrap: true, ...config },
      { signal: ending.signal, onWarning: options.onWarning },
    );
    const settled = Promise.allSettled([host]).finally(() => {
      isSettled = true;
    });
    onTestFinished(async () => {
      ending.abort();
      const [outcome] = await settled;
      if (outcome.status === "fulfilled") await outcome.value.close();
    }, 60_000);
    await eventually("the directory has a host", () => isSettled || existsSync(hostFile));
  }
  return joinCluster(place, config, options);
}

const failInstance = (member: EtcdServer): void => member.server.fail(new Error("a test failure"));

const TRANSPORTS: Readonly<Record<string, Transport>> = {
  "in-process": { start: startEtcd, fail: failInstance, isHost: true },
  thread: {
    start: (place, config, options) => startEtcd(place, { ...config, thread: true }, options),
    fail: (member, _place, other) => other.client.cluster.removeMember(BigInt(`0x${member.id}`)).catch(() => undefined),
    isHost: true,
  },
  "shared worker, as the host": { start: joinCluster, fail: failInstance, isHost: true },
  "shared worker, beside the host": {
    start: joinAsWorker,
    // The worker then becomes a host itself, and cannot start.
    fail: (_member, { dataDir }) => rmSync(join(dataDir, "host"), { recursive: true }),
    isHost: false,
  },
};

function newPlace(): Place {
  const dataDir = mkdtempSync(join(tmpdir(), "holdfast-contract-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  return { dataDir };
}

async function twoPlaces(): Promise<[Place, Place]> {
  const port = await freePorts(2);
  const urls = [port, port + 1].map((one) => `http://127.0.0.1:${one}`);
  return [
    { ...newPlace(), peer: { urls, at: 0 } },
    { ...newPlace(), peer: { urls, at: 1 } },
  ];
}

function failureOf(promise: Promise<unknown>): Promise<Error> {
  return promise.then(
    () => expect.unreachable(),
    (error: Error) => error,
  );
}

describe.each(Object.entries(TRANSPORTS))("a member's handle (%s)", (_name, { start, fail, isHost }) => {
  async function startTwo(): Promise<{ member: EtcdServer; other: EtcdServer; place: Place }> {
    const [place, otherPlace] = await twoPlaces();
    const config = { strictReconfigCheck: false };
    const [member, other] = await Promise.all([start(place, config), start(otherPlace, config)]);
    await eventually("both vote", async () => (await member.client.cluster.members()).filter((one) => !one.isLearner).length === 2);
    return { member, other, place };
  }

  it("describes the member once it is ready", async () => {
    const lines: string[] = [];
    const log = (_: object, message: string): void => void lines.push(message);
    const logger = { debug: log, info: log, warn: log, error: log, child: () => logger };
    const member = await start(newPlace(), { name: "a", logger });
    expect(member).toMatchObject({ status: "ready", name: "a", leader: member.id, isLeader: isHost, clientUrls: [], peerUrls: [] });
    const { header } = await member.client.put("a", "1");
    expect([header.memberId.toString(16), header.clusterId.toString(16)]).toEqual([member.id, member.clusterId]);
    expect(lines).toContain("published local member to cluster through raft");
    if (!isHost) return expect(() => member.metrics).toThrow("check isHost");
    for (const text of await Promise.all([member.metrics.text(), member.metrics.text()])) expect(text).toContain("etcd_server_is_leader 1");
  });

  it("serves calls, streams and watches through its client and its services", async () => {
    const { client, services } = await start(newPlace());
    const { compare, op } = holdfast;
    const watch = client.watch("", { prefix: true });
    await watch.ready;
    const puts = Array.from({ length: 300 }, (_, i) => client.put(`k/${i}`, "ä".repeat(i)));
    expect(new Set((await Promise.all(puts)).map(({ revision }) => revision)).size).toBe(300);
    const seen: string[] = [];
    while (seen.length < 300) for (const { key } of (await watch.next()).value?.events ?? []) seen.push(key);
    expect(new Set(seen).size).toBe(300);
    expect(await client.txn().if(compare.absent("k/0")).do(op.put("x", "1")).else(op.get("k/1")).commit()).toMatchObject({
      succeeded: false,
      results: [{ value: "ä" }],
    });
    const long = "ö".repeat(500_000);
    await client.put("long", long);
    expect((await client.get("long"))?.value === long).toBe(true);
    let streamed = 0;
    for await (const { value } of client.entries("k/", { prefix: true })) streamed += value.length;
    expect(streamed).toBe((299 * 300) / 2);
    const session = await recipes.openSession(client, { ttlSeconds: 5 });
    expect(await session.withLock("lock", () => "held")).toBe("held");
    await session.close();
    expect(await services.kv.range(api.RangeRequest.create({ key: Buffer.from("k/1") }), {})).toMatchObject({ count: 1 });

    expect(await failureOf(client.put("a", "b", { lease: 77n }))).toMatchObject({
      reason: "lease-not-found",
      grpcCode: holdfast.GrpcCode.NotFound,
    });
    expect(await failureOf(client.get("a", { signal: AbortSignal.abort() }))).toMatchObject({ name: "AbortError" });
    expect(await failureOf(client.watch("a", { signal: AbortSignal.timeout(20) }).next())).toMatchObject({ name: "TimeoutError" });
  });

  it("names the limit that a call hit and warns of the quota, but keeps etcd's text on the wire", async () => {
    const warnings: string[] = [];
    const config = { maxRequestBytes: 100_000, maxTxnOps: 2, quotaBackendBytes: 200_000, listenClientUrls: ["http://127.0.0.1:0"] };
    const { client, clientUrls } = await start(newPlace(), config, { onWarning: (code) => warnings.push(code) });
    await using remote = createClient({ endpoints: clientUrls });
    const large = "x".repeat(100_000);
    expect((await failureOf(remote.put("a", large))).message).toBe("etcdserver: request is too large");
    expect(await failureOf(client.put("a", large))).toMatchObject({
      reason: "request-too-large",
      message: "etcdserver: request is too large (maxRequestBytes is 100000)",
    });
    const three = client.txn().do(...["a", "b", "c"].map((key) => holdfast.op.get(key)));
    expect((await failureOf(three.commit())).message).toContain("(maxTxnOps is 2)");
    expect((await failureOf(client.leases.grant({ ttlSeconds: 1e10 }))).message).toContain("9000000000 seconds");
    const fill = async (): Promise<void> => {
      for (let n = 0; n < 100; n++) await client.put(`key/${n}`, large.slice(10_000));
    };
    expect((await failureOf(fill())).message).toContain("quotaBackendBytes is 200000");
    await eventually("the warning", () => warnings.includes("HOLDFAST_QUOTA"));
  });

  it("reports each new leader to loops and to listeners that have not unsubscribed", async () => {
    const { member, other } = await startTwo();
    const [yielded, called, unsubscribed]: [string[], string[], string[]] = [[], [], []];
    const loop = (async () => {
      for await (const leader of member.leaderChanged) yielded.push(leader);
    })();
    member.onLeaderChanged((leader) => called.push(leader));
    member.onLeaderChanged((leader) => unsubscribed.push(leader))();
    await eventually("the loop has yielded the current leader", () => yielded.length > 0);
    const [from, to] = yielded[0] === member.id ? [member, other] : [other, member];
    await from.client.maintenance.moveLeader(BigInt(`0x${to.id}`));
    await eventually("the handle has reported the new leader", () => yielded.includes(to.id) && called.includes(to.id));
    expect(unsubscribed).toEqual([]);
    await member.close();
    await loop;
  });

  it("closes once, ends its client, and releases the member", async () => {
    const place = newPlace();
    const member = await start(place);
    const { client, id } = member;
    await client.put("k", "v");
    const watch = client.watch("k");
    await watch.ready;
    const next = watch.next();
    let nested: Promise<void> | undefined;
    client.onClose(() => {
      nested = member.close();
    });
    const closing = member.close();
    expect(member.status).toBe("closing");
    expect(nested).toBe(closing);
    await closing;
    await member[Symbol.asyncDispose]();
    expect(member).toMatchObject({ status: "closed", id });
    expect(await next).toMatchObject({ done: true });
    expect(await failureOf(member.client.get("k"))).toMatchObject({ reason: "client-closed" });
    expect((await (await start(place)).client.get("k"))?.value).toBe("v");
    expect(await Promise.race([member.failed, "pending"])).toBe("pending");
  });

  it("reports a permanent failure, and ends watches, views and recipes with it", async () => {
    const { member, other, place } = await startTwo();
    const { client } = member;
    const ends: unknown[] = [];
    const record = (error: unknown): void => void ends.push(error);
    const follow = async (): Promise<void> => {
      for await (const event of client.watch("k")) record(event);
    };
    follow().catch(record);
    const view = client.view("k/");
    await view.ready;
    void view.ended.then(record);
    view.until(() => undefined).catch(record);
    await fail(member, place, other);
    const failure = await member.failed;
    expect([member.status, failure.name, failure.reason]).toEqual(["failed", "ServerFailedError", "server-failed"]);
    await eventually("the watch and the view have ended", () => ends.length >= 3);
    expect(ends.map((end) => end === failure)).toEqual([true, true, true]);

    await expect(follow()).rejects.toBe(failure);
    await expect(client.view("k/").ready).rejects.toBe(failure);
    await expect(recipes.observeLeader(client, "e").next()).rejects.toBe(failure);
    await expect(new recipes.Barrier(client, "b").wait()).rejects.toBe(failure);
    await member.close();
    expect(member.status).toBe("closed");
  });

  it("rejects an invalid configuration, and names options instead of flags", async () => {
    const error = await failureOf(start(newPlace(), { electionTimeout: 1 }));
    expect(error).toBeInstanceOf(holdfast.ConfigError);
    expect(error.message).toContain("electionTimeout[1ms] should be at least as 5 times as heartbeatInterval[100ms]");
  });

  it("rejects at readyTimeoutMs if the member is not ready", async () => {
    const [place] = await twoPlaces();
    const error = await failureOf(start(place, {}, { readyTimeoutMs: 300 }));
    expect(error).toMatchObject({ reason: "not-ready", message: expect.stringMatching(/^not ready after 300 ms/) });
  });

  it("cancels the start on a signal, which has no effect afterwards", async () => {
    const place = newPlace();
    const reason = new Error("enough");
    await expect(start(place, {}, { signal: AbortSignal.abort(reason) })).rejects.toBe(reason);
    // A member that `startEtcd` runs keeps every other one from starting.
    const locked = newPlace();
    const holder = await startEtcd(locked);
    const early = new AbortController();
    const starting = failureOf(start(locked, {}, { signal: early.signal, lockTimeoutMs: 600_000 }));
    await holder.client.put("a", "1");
    early.abort(reason);
    expect(await starting).toBe(reason);

    const late = new AbortController();
    const member = await start(place, {}, { signal: late.signal });
    late.abort(reason);
    await member.client.put("a", "1");
    expect(member.status).toBe("ready");
  });

  it("rejects ready if it is closed before the member is ready", async () => {
    const [place, otherPlace] = await twoPlaces();
    // `joinCluster` returns no handle yet, but a hot reload with other settings closes it.
    const starts = [1, 2].map((maxTxnOps) => start(place, { maxTxnOps }, { reuse: true }));
    await expect(Promise.race(starts)).rejects.toMatchObject({ reason: "server-stopped" });
    await start(otherPlace);
    expect(await Promise.any(starts)).toMatchObject({ status: "ready" });
  });

  it("is reused by a hot reload", async () => {
    const place = newPlace();
    expect(await start(place, {}, { reuse: true })).toBe(await start(place, {}, { reuse: true }));
  });
});
