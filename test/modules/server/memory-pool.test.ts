/** Large requests and responses on real connections to a member whose pool holds about 10 MB. */

import { randomBytes } from "node:crypto";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { request as httpRequest, type IncomingMessage } from "node:http";
import { type ClientHttp2Stream, connect } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";
import { beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import * as api from "../../../src/api/index.ts";
import { BytePool, type Hold, tooManyBytes, type WorkKind } from "../../../src/base/async/byte-pool.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, type EtcdClient, op } from "../../../src/client/index.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { framed } from "../../../src/transports/grpc/message-reader.ts";
import { prepareBuild } from "../../support/built.ts";
import { eventually } from "../../support/waiting.ts";

const ITEMS = 1500;
const PATIENT = { timeoutMs: 120_000, retry: "never" } as const;
/** With a filter, a response is in memory as a whole. range-transfer.test.ts has the others. */
const WHOLE = { prefix: true, minModRevision: 1, ...PATIENT } as const;
const LIST = api.RangeRequest.create({ key: Buffer.from("item/"), rangeEnd: Buffer.from("item0"), minModRevision: 1 });
let member: EtcdServer;
let pool: BytePool;
let url: string;

async function start(threads: number): Promise<() => Promise<void>> {
  // A client thread runs the built package.
  if (threads > 0) prepareBuild();
  const listenClientUrls = ["http://127.0.0.1:0"];
  member = await startEtcd({ inMemory: true, listenClientUrls, listenPeerUrls: [], memoryLimitBytes: 96 * 1024 ** 2, threads });
  await member.ready;
  pool = member.server.pool;
  url = member.clientUrls[0] as string;
  for (let i = 0; i < ITEMS; i++) await member.client.raw().put(`item/${i}`, randomBytes(4000));
  return () => member.close();
}

// It runs after the test's own cleanup.
beforeEach(() =>
  onTestFinished(() => eventually("the pool is empty", () => pool.usedBytes === 0 && pool.waiting === 0).then(() => undefined)),
);

function clientOver(transport: string): EtcdClient<Uint8Array, Uint8Array> {
  const client = createClient({ endpoints: [url], ...(transport === "gRPC" ? { transport: grpc() } : {}) });
  onTestFinished(() => client.close());
  return client.raw();
}

/** Stands for other clients' work of that kind. */
function fillPool(kind: WorkKind): Hold {
  const hold = pool.open(kind);
  hold.resize(pool.capacityBytes);
  onTestFinished(() => hold.release());
  return hold;
}

async function unreadResponse(path: string, request: api.RangeRequest): Promise<ClientHttp2Stream> {
  const session = connect(url).on("error", () => undefined);
  onTestFinished(() => session.destroy());
  const stream = session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc" });
  stream.on("error", () => undefined).end(framed(api.RangeRequest.encode(request), 0));
  await once(stream, "response");
  return stream;
}

/** Reads 100 KB per second. Returns the bytes received before the stream ended or was reset. */
async function readSlowly(stream: ClientHttp2Stream): Promise<number> {
  let bytes = 0;
  try {
    for await (const chunk of stream) {
      bytes += chunk.length;
      await sleep(chunk.length / 100);
    }
  } catch {
    return bytes;
  }
  return bytes;
}

/** Requests the list, and reads none of it. */
async function stall(transport: string): Promise<void> {
  if (transport === "gRPC") {
    await unreadResponse(api.KvService.range.path, LIST);
    return;
  }
  const call = httpRequest(`${url}/v3/kv/txn`, { method: "POST", agent: false }, (response) => response.on("error", () => undefined));
  onTestFinished(() => void call.destroy());
  // Twice, because the socket's buffers could take one list.
  const list = { request_range: { key: btoa("item/"), range_end: btoa("item0") } };
  call.on("error", () => undefined).end(JSON.stringify({ success: [list, list] }));
  await once(call, "response");
}

describe.each([
  ["gRPC", 0],
  ["JSON", 0],
  ["gRPC", 1],
])("over %s with %i client threads", { timeout: 120_000 }, (transport, threads) => {
  beforeAll(() => start(threads), 120_000);

  test("concurrent lists complete, and hold little more than one list at a time", async () => {
    let mostBytes = 0;
    const { take } = BytePool.prototype;
    const spy = vi.spyOn(pool, "take").mockImplementation((...args) =>
      take.apply(pool, args).finally(() => {
        mostBytes = Math.max(mostBytes, pool.usedBytes);
      }),
    );
    onTestFinished(() => spy.mockRestore());
    const lists = await Promise.all(Array.from({ length: 8 }, () => clientOver(transport).range("item/", WHOLE)));
    expect(lists.map(({ kvs }) => kvs.length)).toEqual(new Array(8).fill(ITEMS));
    expect(mostBytes).toBeGreaterThan(ITEMS * 4000);
    expect(mostBytes).toBeLessThan(2 * pool.capacityBytes);
  });

  test("small calls and large writes pass while lists wait, also those inside transactions", async () => {
    const client = clientOver(transport);
    const others = fillPool("list");
    const list = op.range("item/", { prefix: true });
    const waiting = [
      client.range("item/", WHOLE),
      client.txn().do(list).commit(PATIENT),
      client
        .txn()
        .do(op.put("listed", new Uint8Array(1)), list)
        .commit(PATIENT),
    ];
    await eventually("the lists wait", () => pool.waiting === waiting.length);
    expect(pool.usedBytes).toBe(pool.capacityBytes);
    await client.put("large", randomBytes(500_000), PATIENT);
    expect((await client.get("large", PATIENT))?.value.length).toBe(500_000);
    expect((await client.range("item/", { prefix: true, limit: 3, ...PATIENT })).kvs.length).toBe(3);
    await client.leases.keepAliveOnce((await client.leases.grant({ ttlSeconds: 600 })).id, PATIENT);
    expect(await client.get("listed")).toBeUndefined();
    others.release();
    await Promise.all(waiting);
    await client.delete("listed");
  });

  test.each([50, transport === "gRPC" ? 400 : 150])("a page of %i keys does not wait for large lists", async (limit) => {
    const client = clientOver(transport);
    const others = fillPool("list");
    const list = client.range("item/", WHOLE);
    await eventually("the list waits", () => pool.waiting === 1);
    const page = await client.range("item/", { prefix: true, limit, timeoutMs: 15_000 }).finally(() => others.release());
    expect([page.kvs.length, (await list).kvs.length]).toEqual([limit, ITEMS]);
  });

  test("a write that fails returns the bytes of its response", async () => {
    const write = op.put("leased", new Uint8Array(1), { lease: 12_345n });
    const txn = clientOver(transport)
      .txn()
      .do(write, op.range("item/", { prefix: true }));
    await expect(txn.commit(PATIENT)).rejects.toThrow("lease not found");
    expect(pool.usedBytes).toBe(0);
  });

  test("a list that gives up leaves the queue", async () => {
    fillPool("list");
    const caller = new AbortController();
    const list = clientOver(transport).range("item/", { ...WHOLE, signal: caller.signal });
    await eventually("the list waits", () => pool.waiting === 1);
    caller.abort();
    await expect(list).rejects.toThrow();
    await eventually("nothing waits", () => pool.waiting === 0);
  });

  test("a client that does not read gives way to the next list", async () => {
    await stall(transport);
    expect(pool.usedBytes).toBeGreaterThan(ITEMS * 4000);
    expect((await clientOver(transport).range("item/", WHOLE)).kvs.length).toBe(ITEMS);
  });

  if (transport === "gRPC") {
    test("a list that is sent in pieces waits for its buffer, and a stalled one gives way", async () => {
      await unreadResponse(api.KvService.range.path, { ...LIST, minModRevision: 0 });
      const others = fillPool("piece");
      const list = clientOver(transport).range("item/", { prefix: true, ...PATIENT });
      await eventually("the stalled list is evicted", () => pool.waiting === 1 && pool.usedBytes === pool.capacityBytes);
      await eventually("no read pins a revision", () => member.server.store.readerCount === 0);
      others.release();
      expect((await list).kvs.length).toBe(ITEMS);
    });

    test("a client that reads one message slowly keeps its call while others wait", async () => {
      for (let i = 0; i < 10; i++) await member.client.raw().put(`wide/${i}`, randomBytes(80_000));
      const request = api.RangeRequest.create({ key: Buffer.from("wide/"), rangeEnd: Buffer.from("wide0") });
      const streams = await Promise.all([api.KvService.range, api.KvService.rangeStream].map(({ path }) => unreadResponse(path, request)));
      const others = fillPool("request");
      const waiting = pool.take("request", pool.capacityBytes, undefined, tooManyBytes);
      const received = await Promise.all(streams.map(readSlowly));
      others.release();
      (await waiting).release();
      for (const bytes of received) expect(bytes).toBeGreaterThan(800_000);
    });
  }

  // A client thread has a pool of its own for requests.
  if (threads > 0) return;

  test("a large request is read only when it has space, and arrives whole", async () => {
    const client = clientOver(transport);
    const others = fillPool("request");
    const value = randomBytes(1_000_000);
    const requests: IncomingMessage[] = [];
    const onRequest = (message: unknown): void => void requests.push((message as { request: IncomingMessage }).request);
    subscribe("http.server.request.start", onRequest);
    onTestFinished(() => void unsubscribe("http.server.request.start", onRequest));
    const put = client.put("large", value, PATIENT);
    await eventually("the request waits", () => pool.waiting === 1);
    await client.put("small", new Uint8Array(1), PATIENT);
    for (const { readableLength } of requests) expect(readableLength).toBeLessThan(300_000);
    others.release();
    await put;
    expect(value.equals((await client.get("large"))?.value as Uint8Array)).toBe(true);
  });

  test("a short request does not wait for slow uploads of large ones", async () => {
    fillPool("request");
    await clientOver(transport).put("short", randomBytes(150_000), { timeoutMs: 15_000, retry: "never" });
  });

  if (transport === "gRPC") {
    test("waiting requests beyond the receive limit fail with too many requests", async () => {
      const client = clientOver(transport);
      fillPool("short-request");
      const caller = new AbortController();
      const value = new Uint8Array(70_000);
      const puts = Array.from({ length: 500 }, () => client.put("large", value, { ...PATIENT, signal: caller.signal }));
      const error = await Promise.race(puts).catch((reason: unknown) => reason);
      caller.abort();
      await Promise.allSettled(puts);
      expect(error).toMatchObject({ reason: "too-many-requests" });
    });
  }

  test("watchers that do not read take half of the pool at most, and lose no event", async () => {
    const sessions = Array.from({ length: 4 }, () => member.services.watch.watch({}));
    onTestFinished(() => {
      for (const session of sessions) session.close();
    });
    for (const session of sessions) {
      session.send(api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ key: Buffer.from("watched") }) }));
      await session.next();
    }
    for (let i = 0; i < 100; i++) await member.client.raw().put("watched", randomBytes(40_000));
    expect(pool.usedBytes).toBeGreaterThan(pool.capacityBytes / 4);
    expect(pool.usedBytes).toBeLessThanOrEqual(pool.capacityBytes / 2);
    for (const session of sessions) {
      const versions: number[] = [];
      while (versions.length < 100)
        for (const { events } of (await session.next()) ?? []) versions.push(...events.map(({ kv }) => kv?.version ?? 0));
      expect(versions).toEqual(Array.from({ length: 100 }, (_, i) => i + 1));
    }
  });
});

describe("while authentication is being enabled", { timeout: 120_000 }, () => {
  beforeAll(() => start(0), 120_000);

  test("an anonymous list that waited does not return later writes", async () => {
    const others = fillPool("list");
    const client = clientOver("gRPC");
    const lists = Promise.allSettled([
      client.range("item/", WHOLE),
      client
        .txn()
        .do(op.range("item/", { prefix: true }))
        .commit(PATIENT),
    ]);
    await eventually("the lists wait", () => pool.waiting === 2);
    const { auth, kv } = member.services;
    await auth.userAdd(api.AuthUserAddRequest.create({ name: "root", password: "secret" }), {});
    await auth.userGrantRole(api.AuthUserGrantRoleRequest.create({ user: "root", role: "root" }), {});
    await auth.authEnable({}, {});
    const { token } = await auth.authenticate({ name: "root", password: "secret" }, {});
    await kv.put(api.PutRequest.create({ key: Buffer.from("item/private") }), { token });
    others.release();
    expect((await lists).map(({ status }) => status)).toEqual(["rejected", "rejected"]);
  });
});
