/**
 * A graceful shutdown finishes lists, RangeStreams and backups, and ends every other call. A client
 * stops reading until a waiting lock has ended, which shows that the short grace period is over.
 */
import { once } from "node:events";
import { request as httpRequest } from "node:http";
import { type ClientHttp2Session, connect } from "node:http2";
import type { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import * as api from "../../../src/api/index.ts";
import { type EtcdConfig, type EtcdServer, startEtcd } from "../../../src/index.ts";
import { framed } from "../../../src/transports/grpc/message-reader.ts";
import { prepareBuild } from "../../support/built.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { put, startCluster, text } from "../../support/cluster.ts";
import { TcpProxy } from "../../support/tcp-proxy.ts";
import { eventually } from "../../support/waiting.ts";
import { Deployment } from "./deployment.ts";

// Threads run the built package.
beforeAll(prepareBuild, 300_000);

const authority = new TestAuthority();
const { cert, key } = authority.issue();

const LONG = { timeout: 120_000 };
/** The request timeout is then longer than any test, so a stop that waits for it fails the test. */
const PATIENT = { electionTimeout: 50_000, heartbeatInterval: 100 };
const WITHIN_PATIENCE = { timeout: 90_000 };
const LISTENS = { listenClientUrls: "http://127.0.0.1:0" };
/** Together more than the buffers of two sockets hold. */
const KEYS = 24;
const VALUE_BYTES = 1_000_000;
const ALL = api.RangeRequest.create({ key: text("k"), rangeEnd: text("l") });
const ALL_JSON = { key: btoa("k"), range_end: btoa("l") };

async function fill(member: EtcdServer, keys = KEYS): Promise<void> {
  await member.ready;
  for (let i = 0; i < keys; i++) await put(member, `k${i}`, "v".repeat(VALUE_BYTES));
}

async function start(config: EtcdConfig): Promise<EtcdServer> {
  const member = await startEtcd({ inMemory: true, listenPeerUrls: [], ...LISTENS, ...PATIENT, ...config });
  onTestFinished(() => member.close());
  await member.ready;
  return member;
}

function session(url: string | undefined): ClientHttp2Session {
  const client = connect(url as string, { ca: authority.ca, settings: { initialWindowSize: 1 << 21 } }).on("error", () => undefined);
  onTestFinished(() => client.destroy());
  return client;
}

/** A call whose response is read only by `finish`. */
interface Call {
  readonly begun: Promise<unknown>;
  /** The status is gRPC's, or HTTP's for JSON. Rejects if the response is cut off. */
  finish(): Promise<{ readonly status: unknown; readonly bytes: number }>;
}

function overHttp2(client: ClientHttp2Session, path: string, type: string, body: Uint8Array | string): Call {
  const stream = client.request({ ":method": "POST", ":path": path, "content-type": type }).on("error", () => undefined);
  let status: unknown;
  stream.on("response", (headers) => {
    status = type === "application/json" ? headers[":status"] : headers["grpc-status"];
  });
  stream.on("trailers", (headers) => {
    status = headers["grpc-status"];
  });
  stream.end(body);
  return { begun: once(stream, "response"), finish: () => buffer(stream).then(({ length }) => ({ status, bytes: length })) };
}

function grpcCall<Request extends object>(
  client: ClientHttp2Session,
  method: api.MethodDescriptor<Request, object>,
  request: Request,
): Call {
  return overHttp2(client, method.path, "application/grpc", framed(method.request.encode(request), 0));
}

function jsonCall(url: string | undefined, path: string, body: object): Call {
  const request = httpRequest(`${url}${path}`, { method: "POST", agent: false }).end(JSON.stringify(body));
  const begun = once(request, "response") as Promise<[Readable & { statusCode: number }]>;
  return {
    begun,
    finish: () => begun.then(async ([response]) => ({ status: response.statusCode, bytes: (await buffer(response)).length })),
  };
}

/** Returns a call that waits for a lock. */
async function waitForLock(member: EtcdServer, call: (lease: bigint) => Call): Promise<Call> {
  const { lease, lock, kv } = member.services;
  const grant = async (): Promise<bigint> => (await lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 600 }), {})).id;
  const waiters = api.RangeRequest.create({ key: text("m"), rangeEnd: text("n"), countOnly: true });
  const before = (await kv.range(waiters, {})).count;
  if (before === 0) await lock.lock(api.LockRequest.create({ name: text("m"), lease: await grant() }), {});
  const waiting = call(await grant());
  waiting.begun.catch(() => undefined);
  await eventually("the lock is awaited", async () => (await kv.range(waiters, {})).count > Math.max(1, before));
  return waiting;
}

const grpcLock = (member: EtcdServer, client: ClientHttp2Session): Promise<Call> =>
  waitForLock(member, (lease) => grpcCall(client, api.LockService.lock, api.LockRequest.create({ name: text("m"), lease })));

const ended = (call: Call): Promise<unknown> => call.finish().catch(() => undefined);

describe.each([0, 1])("with %i client threads, a stop", WITHIN_PATIENCE, (threads) => {
  it("finishes the long reads over gRPC, and ends the other calls of their connection", async () => {
    const member = await start({ threads });
    await fill(member);
    const [url] = member.clientUrls;
    const shared = session(url);
    const lock = await grpcLock(member, shared);
    const reads = [
      grpcCall(shared, api.KvService.range, ALL),
      grpcCall(session(url), api.KvService.txn, api.TxnRequest.create({ success: [api.RequestOp.create({ requestRange: ALL })] })),
      grpcCall(session(url), api.KvService.rangeStream, ALL),
      grpcCall(session(url), api.MaintenanceService.snapshot, {}),
    ];
    const observer = grpcCall(shared, api.ElectionService.observe, api.LeaderRequest.create({ name: text("m") }));
    await Promise.all([...reads, observer].map(({ begun }) => begun));
    const closed = member.close();
    expect((await observer.finish()).status).toBe("14");
    expect((await lock.finish()).status).toBe("14");
    const results = await Promise.all(reads.map((read) => read.finish()));
    expect(results.map(({ status, bytes }) => [status, bytes > KEYS * VALUE_BYTES])).toEqual(reads.map(() => ["0", true]));
    await closed;
  });

  it("finishes the long reads over JSON", async () => {
    const member = await start({ threads });
    await fill(member);
    const [url] = member.clientUrls;
    const lock = await waitForLock(member, (lease) => jsonCall(url, "/v3/lock/lock", { name: btoa("m"), lease: String(lease) }));
    const reads = [
      jsonCall(url, "/v3/kv/range", ALL_JSON),
      jsonCall(url, "/v3/kv/range?relayed", ALL_JSON),
      jsonCall(url, "/v3/maintenance/snapshot", {}),
    ];
    await Promise.all(reads.map(({ begun }) => begun));
    const closed = member.close();
    await ended(lock);
    const results = await Promise.all(reads.map((read) => read.finish()));
    expect(results.map(({ status, bytes }) => [status, bytes > (KEYS * VALUE_BYTES * 4) / 3])).toEqual(reads.map(() => [200, true]));
    await closed;
  });

  it("finishes a list over JSON and HTTP/2", async () => {
    const member = await start({ threads, listenClientUrls: "https://127.0.0.1:0", certFile: cert, keyFile: key });
    await fill(member);
    const client = session(member.clientUrls[0]);
    const lock = await grpcLock(member, client);
    const list = overHttp2(client, "/v3/kv/range", "application/json", JSON.stringify(ALL_JSON));
    await list.begun;
    const closed = member.close();
    await ended(lock);
    const { status, bytes } = await list.finish();
    expect([status, bytes > (KEYS * VALUE_BYTES * 4) / 3]).toEqual([200, true]);
    await closed;
  });

  it("does not wait for watchers that have stopped reading", async () => {
    const member = await start({ threads });
    const [url] = member.clientUrls;
    const createRequest = api.WatchCreateRequest.create({ key: ALL.key, rangeEnd: ALL.rangeEnd });
    const watches = [
      grpcCall(session(url), api.WatchService.watch, api.WatchRequest.create({ createRequest })),
      jsonCall(url, "/v3/watch", { create_request: ALL_JSON }),
    ];
    await Promise.all(watches.map(({ begun }) => begun));
    await fill(member);
    await member.close();
    expect(member.status).toBe("closed");
  });
});

it("a stop delivers a list that is already in the socket's buffers", WITHIN_PATIENCE, async () => {
  const member = await start({});
  await put(member, "k", "v".repeat(100_000));
  await using proxy = await TcpProxy.to(member.clientUrls[0] as string);
  const client = session(proxy.url);
  await once(client, "remoteSettings");
  client.setLocalWindowSize(1 << 21);
  const lock = await grpcLock(member, session(member.clientUrls[0]));
  proxy.onClientBytes = (bytes) => {
    if (bytes.includes(Buffer.from(api.RangeRequest.encode(ALL)))) queueMicrotask(() => proxy.freeze());
    return bytes;
  };
  const list = grpcCall(client, api.KvService.range, ALL);
  const handled = /grpc_server_handled_total\{grpc_code="OK",grpc_method="Range".*\} 1/;
  await eventually("the list is sent", async () => handled.test(await member.metrics.text()));
  const closed = member.close();
  await ended(lock);
  // Longer than an idle connection lingers. A closed socket would reset the connection.
  await Promise.race([closed, new Promise((resolve) => setTimeout(resolve, 1500))]);
  expect(member.status).toBe("closing");
  proxy.thaw();
  expect((await list.finish()).status).toBe("0");
  await closed;
});

it("a stop gives up a read at the request timeout", LONG, async () => {
  const member = await start({ electionTimeout: 500 });
  await fill(member);
  const list = grpcCall(session(member.clientUrls[0]), api.KvService.rangeStream, ALL);
  await list.begun;
  await member.services.maintenance.snapshot({}, {})[Symbol.asyncIterator]().next();
  await member.close();
  expect(await ended(list)).not.toMatchObject({ status: "0" });
});

it("a leader hands over before its reads have finished", LONG, async () => {
  const cluster = await startCluster(["a", "b", "c"], { ...LISTENS, heartbeatInterval: 100, electionTimeout: 3000 });
  onTestFinished(() => cluster.close());
  const leader = await cluster.leader();
  await fill(leader, 8);
  const list = grpcCall(session(leader.clientUrls[0]), api.KvService.rangeStream, ALL);
  await list.begun;
  const closed = cluster.stop(leader.name);
  await cluster.leader();
  expect((await list.finish()).status).toBe("0");
  await closed;
});

it("a stop does not wait for a list that waits for a quorum", LONG, async () => {
  const cluster = await startCluster(["a", "b"]);
  onTestFinished(() => cluster.close());
  await cluster.stop("b");
  await eventually("it has no leader", () => cluster.member("a").leader === undefined);
  const list = cluster.member("a").services.kv.range(ALL, {});
  await Promise.all([expect(list).rejects.toMatchObject({ reason: "server-stopped" }), cluster.stop("a")]);
});

describe.each([
  ["in this thread", () => start({})],
  ["in its own thread", () => start({ thread: true })],
  ["of joinCluster", async () => (await Deployment.create()).join(PATIENT)],
])("a member %s", WITHIN_PATIENCE, (_, open: () => Promise<EtcdServer>) => {
  it("finishes the program's lists", async () => {
    const member = await open();
    await fill(member);
    const listed = member.client.range("k", { prefix: true, timeoutMs: 60_000 });
    // The client sends its request after some microtasks.
    await new Promise(setImmediate);
    const lists = [listed, member.services.kv.range(ALL, {})];
    const [results] = await Promise.all([Promise.all(lists), member.close()]);
    expect(results.map(({ kvs }) => kvs.length)).toEqual([KEYS, KEYS]);
  });

  it("finishes the program's backup and RangeStream", async () => {
    const member = await open();
    await fill(member);
    const backup = member.client.maintenance.snapshot();
    const chunks = member.services.kv.rangeStream(ALL, {})[Symbol.asyncIterator]();
    let bytes = (await backup.next()).value?.length ?? 0;
    let keys = (await chunks.next()).value.rangeResponse.kvs.length;
    const closed = member.close();
    for await (const blob of backup) bytes += blob.length;
    for await (const { rangeResponse } of { [Symbol.asyncIterator]: () => chunks }) keys += rangeResponse?.kvs.length ?? 0;
    expect([bytes > KEYS * VALUE_BYTES, keys]).toEqual([true, KEYS]);
    await closed;
  });

  it("does not wait for a backup that the program has canceled", async () => {
    const member = await open();
    await fill(member, 2);
    const cancel = new AbortController();
    await member.client.maintenance.snapshot({ signal: cancel.signal }).next();
    cancel.abort();
    await member.close();
    expect(member.status).toBe("closed");
  });
});
