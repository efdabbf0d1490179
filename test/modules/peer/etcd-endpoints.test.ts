/**
 * What etcd members ask of a peer port: asked of our transport, and of real etcds where there are
 * some.
 */
import * as http from "node:http";
import { afterEach, describe, expect, onTestFinished, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { rpcError } from "../../../src/api/rpc-errors.ts";
import { utf8Bytes } from "../../../src/base/bytes/bytes.ts";
import { ByteParser } from "../../../src/net/peer/etcd/byte-parser.ts";
import { type EtcdMessage, EtcdType, encodeEtcdMessage, etcdMessage } from "../../../src/net/peer/etcd/raft-message.ts";
import { parseStream, StreamEncoder, type StreamKind } from "../../../src/net/peer/etcd/streams.ts";
import type { PeerHandlers } from "../../../src/net/peer/index.ts";
import { ETCD_VERSIONS, ETCD_VERSIONS_MISSING, etcdOf } from "../../support/etcd-versions.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { eventually } from "../../support/waiting.ts";
import { CLUSTER, heartbeat, memberId, recordingLogger, snapshotMessage, startMember, type TestMember } from "./support.ts";

const open: TestMember[] = [];
afterEach(async () => {
  await Promise.all(open.splice(0).map(({ transport }) => transport.close()));
});

async function member(n: number, options: Parameters<typeof startMember>[1] = {}): Promise<TestMember> {
  const started = await startMember(n, options);
  open.push(started);
  return started;
}

interface Answer {
  readonly status: number;
  readonly text: string;
  readonly headers: http.IncomingHttpHeaders;
}

function ask(url: string, method: string, headers: Readonly<Record<string, string>>, body?: Uint8Array): Promise<Answer> {
  return new Promise((resolve, reject) => {
    // Node sends no body with a GET unless it is told.
    const all = { ...headers, ...(body === undefined ? {} : { "Content-Length": String(body.length) }) };
    const request = http.request(url, { method, headers: all, agent: false }, (answer) => {
      const pieces: Buffer[] = [];
      answer.on("data", (piece: Buffer) => pieces.push(piece));
      answer.on("end", () =>
        resolve({ status: answer.statusCode ?? 0, text: Buffer.concat(pieces).toString("utf8"), headers: answer.headers }),
      );
      answer.on("error", reject);
    });
    request.on("error", reject);
    request.end(body);
  });
}

/** Whom to ask, as whom. */
interface Target {
  readonly url: string;
  readonly clusterId: string;
  readonly id: string;
  readonly known: string;
  readonly removed: string;
}

const OTHER = "5";

function headersFrom(target: Target, from: string): Record<string, string> {
  return {
    "X-Server-From": from,
    "X-Server-Version": "3.5.0",
    "X-Min-Cluster-Version": "3.0.0",
    "X-Etcd-Cluster-ID": target.clusterId,
    "X-Raft-To": target.id,
  };
}

/**
 * Status and body of everything that is refused, in the order of the checks: each request has all
 * the later faults, too.
 */
async function refusals(target: Target): Promise<Record<string, string>> {
  const good = headersFrom(target, target.known);
  const old = { ...good, "X-Server-Version": "2.3.0", "X-Etcd-Cluster-ID": "1" };
  const young = { ...good, "X-Min-Cluster-Version": "3.99.0", "X-Etcd-Cluster-ID": "1" };
  const foreign = { ...good, "X-Etcd-Cluster-ID": "1", "X-Raft-To": "7" };
  const lost = { ...good, "X-Raft-To": "7" };
  const to = BigInt(`0x${target.id}`) as never;
  const post = (from: string, fields: Partial<EtcdMessage> = {}): Uint8Array =>
    encodeEtcdMessage(etcdMessage(EtcdType.heartbeat, { from: BigInt(`0x${from}`) as never, to }, { term: 1, ...fields }));
  const framed = new StreamEncoder("message").encode(etcdMessage(EtcdType.heartbeat, { from: 5n as never, to }, { term: 1 }));
  const table: Record<string, Promise<Answer>> = {
    "stream, POST": ask(`${target.url}/raft/stream/message/${target.known}`, "POST", old),
    "stream, old version": ask(`${target.url}/raft/stream/message/${target.known}`, "GET", old),
    "stream, too young for us": ask(`${target.url}/raft/stream/message/${target.known}`, "GET", young),
    "stream, no version": ask(`${target.url}/raft/stream/message/${target.known}`, "GET", { "X-Etcd-Cluster-ID": target.clusterId }),
    "stream, other cluster": ask(`${target.url}/raft/stream/message/${target.removed}`, "GET", foreign),
    "stream, unknown kind": ask(`${target.url}/raft/stream/other/${target.known}`, "GET", lost),
    "stream, no id": ask(`${target.url}/raft/stream/message/x`, "GET", lost),
    "stream, removed": ask(`${target.url}/raft/stream/message/${target.removed}`, "GET", lost),
    "stream, unknown sender": ask(`${target.url}/raft/stream/msgapp/${OTHER}`, "GET", lost),
    "stream, other receiver": ask(`${target.url}/raft/stream/msgapp/${target.known}`, "GET", lost),
    "post, GET": ask(`${target.url}/raft`, "GET", old),
    "post, old version": ask(`${target.url}/raft`, "POST", old, post(target.known)),
    "post, other cluster": ask(`${target.url}/raft`, "POST", foreign, post(target.removed)),
    "post, no message": ask(`${target.url}/raft`, "POST", good, Uint8Array.of(255, 255)),
    "post, removed": ask(`${target.url}/raft`, "POST", headersFrom(target, target.removed), post(target.removed)),
    "snapshot, GET": ask(`${target.url}/raft/snapshot`, "GET", old),
    "snapshot, other cluster": ask(`${target.url}/raft/snapshot`, "POST", foreign, framed),
    "snapshot, other message": ask(`${target.url}/raft/snapshot`, "POST", good, framed),
    "lease, GET": ask(`${target.url}/leases`, "GET", {}),
    "hash, POST": ask(`${target.url}/members/hashkv`, "POST", {}),
    "hash, other cluster": ask(`${target.url}/members/hashkv`, "GET", { "X-Etcd-Cluster-ID": "1" }),
    "promotion, no id": ask(`${target.url}/members/promote/x`, "POST", {}),
  };
  const brief = async (answer: Promise<Answer>): Promise<string> =>
    answer.then(
      ({ status, text }) => `${status} ${text.trim()}`,
      (error: unknown) => String(error),
    );
  return Object.fromEntries(await Promise.all(Object.entries(table).map(async ([name, answer]) => [name, await brief(answer)])));
}

const REFUSALS: Readonly<Record<string, string>> = {
  "stream, POST": "405 Method Not Allowed",
  "stream, old version": "412 incompatible version",
  "stream, too young for us": "412 incompatible version",
  "stream, no version": "412 incompatible version",
  "stream, other cluster": "412 cluster ID mismatch",
  "stream, unknown kind": "404 invalid path",
  "stream, no id": "404 invalid from",
  "stream, removed": "410 removed member",
  "stream, unknown sender": "404 error sender not found",
  "stream, other receiver": "412 to field mismatch",
  "post, GET": "405 Method Not Allowed",
  "post, old version": "412 incompatible version",
  "post, other cluster": "412 cluster ID mismatch",
  "post, no message": "400 error unmarshalling raft message",
  "post, removed": '403 {"message":"cannot process message from removed member"}',
  "snapshot, GET": "405 Method Not Allowed",
  "snapshot, other cluster": "412 cluster ID mismatch",
  "snapshot, other message": "400 wrong raft message type",
  "lease, GET": "405 Method Not Allowed",
  "hash, POST": "405 Method Not Allowed",
  "hash, other cluster": "412 cluster ID mismatch",
  "promotion, no id": "404 member x not found in cluster",
};

describe("an invalid peer request", () => {
  test("is rejected with etcd's texts, in etcd's order of checks", async () => {
    const here = await member(1);
    here.transport.setPeers([{ id: memberId(2), urls: ["http://127.0.0.1:1"] }]);
    here.removedIds.add(memberId(3));
    expect(await refusals({ url: here.url(), clusterId: CLUSTER.toString(16), id: "1", known: "2", removed: "3" })).toEqual(REFUSALS);
  });

  test.for(ETCD_VERSIONS)("is rejected by etcd %s", { timeout: 120_000 }, async (version, context) => {
    const kind = etcdOf(version);
    if (kind === undefined) return context.skip(ETCD_VERSIONS_MISSING);
    await using cluster = new ProcessCluster({ kind, size: 2, portBase: await freePorts(6), flags: ["--strict-reconfig-check=false"] });
    await cluster.startAll();
    const { first } = cluster;
    const added = await eventually("it is added", () => cluster.add(first, true));
    added.id = (await cluster.memberList(first)).find((one) => one.name === "")?.id.toString(16);
    await cluster.remove(first, added);
    const clusterId = (await cluster.status(first)).header?.clusterId.toString(16) ?? "";
    const known = cluster.list[1]?.id ?? "";
    const target = { url: first.spec.peerUrl, clusterId, id: first.id ?? "", known, removed: added.id ?? "" };
    // It means to answer 403 there, and cuts the connection instead.
    expect(await refusals(target)).toEqual({ ...REFUSALS, "post, removed": "Error: aborted" });
  });

  test("a request for another member gets 412, not the status for removed members", async () => {
    const here = await member(1);
    const target = { url: here.url(), clusterId: CLUSTER.toString(16), id: "1", known: "2", removed: "3" };
    const body = encodeEtcdMessage(etcdMessage(EtcdType.heartbeat, { from: memberId(2), to: memberId(9) }, { term: 1 }));
    const answer = await ask(`${here.url()}/raft`, "POST", headersFrom(target, "2"), body);
    expect([answer.status, answer.text.trim()]).toEqual([412, "to field mismatch"]);
  });
});

/** Speaks to one member as an etcd does. */
class FakeEtcd {
  readonly heard: EtcdMessage[] = [];
  readonly kinds = new Set<string>();
  readonly server: http.Server;
  /** Streams that the member has dialled. */
  readonly dialled = new Map<string, http.ServerResponse>();
  readonly posted: { path: string; headers: http.IncomingHttpHeaders; body: Buffer }[] = [];
  answer: (path: string, body: Buffer) => { status: number; body?: Uint8Array | string } = () => ({ status: 204 });
  #url = "";

  constructor() {
    this.server = http.createServer((request, response) => {
      const path = request.url ?? "";
      if (path.startsWith("/raft/stream/") && request.method === "GET") {
        response.writeHead(200, { "X-Server-Version": "3.6.1" });
        response.flushHeaders();
        this.dialled.set(path.split("/")[3] ?? "", response);
        return;
      }
      const pieces: Buffer[] = [];
      request.on("data", (piece: Buffer) => pieces.push(piece));
      request.on("error", () => undefined);
      request.on("end", () => {
        const body = Buffer.concat(pieces);
        this.posted.push({ path, headers: request.headers, body });
        const { status, body: text } = this.answer(path, body);
        response.writeHead(status).end(text);
      });
    });
    this.server.on("upgrade", (_request, socket) => {
      socket.end("HTTP/1.1 301 Moved Permanently\r\nLocation: /raft/stream/\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    });
  }

  get url(): string {
    return this.#url;
  }

  async start(): Promise<this> {
    await new Promise<void>((resolve) => this.server.listen(0, "127.0.0.1", resolve));
    this.#url = `http://127.0.0.1:${(this.server.address() as { port: number }).port}`;
    onTestFinished(() => this.stop());
    return this;
  }

  stop(): void {
    this.server.closeAllConnections();
    this.server.close();
  }

  /** Dials a stream at the member, as the member 2. */
  listen(to: TestMember, kind: StreamKind): http.ClientRequest {
    const target = { url: to.url(), clusterId: CLUSTER.toString(16), id: to.id.toString(16), known: "2", removed: "3" };
    const request = http.get(`${to.url()}/raft/stream/${kind}/2`, { headers: headersFrom(target, "2"), agent: false }, (answer) => {
      const ends = { from: to.id, to: memberId(2) };
      const parser = new ByteParser(parseStream(kind, ends, 1 << 20, (message) => this.heard.push(message)));
      this.kinds.add(`${kind} ${answer.statusCode}`);
      answer.on("data", (piece: Buffer) => parser.push(piece));
      answer.on("error", () => undefined);
    });
    request.on("error", () => undefined);
    onTestFinished(() => void request.destroy());
    return request;
  }
}

async function withEtcd(
  handlers: Partial<PeerHandlers> = {},
  limits = { readDeadlineMs: 60_000 },
): Promise<{ here: TestMember; etcd: FakeEtcd }> {
  const etcd = await new FakeEtcd().start();
  const here = await member(1, { handlers, limits });
  here.transport.setPeers([{ id: memberId(2), urls: [etcd.url] }]);
  await eventually("it dials the streams", () => etcd.dialled.size === 2);
  return { here, etcd };
}

const beat = (round: number) => heartbeat(memberId(1), memberId(2), round);

describe("a peer that runs etcd", () => {
  test("is detected, is read on two streams, and is sent POSTs until it has dialled its own streams", async () => {
    const { here, etcd } = await withEtcd();
    expect(here.transport.kindOf?.(memberId(2))).toBe("etcd");
    expect(here.transport.activeSince(memberId(2))).toBeDefined();
    expect(here.transport.takesLateProposals?.()).toBe(true);
    here.transport.send([beat(1)]);
    await eventually("a post", () => etcd.posted.some(({ path }) => path === "/raft"));
    const dialled = [etcd.listen(here, "message"), etcd.listen(here, "msgapp")];
    await eventually("both are open", () => etcd.kinds.size === 2);
    here.transport.send([beat(2), { ...beat(3), type: "append-request", prevIndex: 0, prevTerm: 0, commit: 0, entries: [] } as never]);
    await eventually("both were heard", () => etcd.heard.filter(({ from }) => from !== 0n).length === 2);
    const encoder = new StreamEncoder("message");
    const answer = etcdMessage(EtcdType.heartbeatResponse, { from: memberId(2), to: memberId(1) }, { term: 1 });
    etcd.dialled.get("message")?.write(encoder.encode(answer));
    // Of somebody else, and for somebody else.
    etcd.dialled.get("message")?.write(encoder.encode({ ...answer, from: memberId(9) }));
    etcd.dialled.get("message")?.write(encoder.encode({ ...answer, to: memberId(9) }));
    etcd.dialled.get("message")?.write(encoder.encode({ ...answer, term: 2 }));
    await eventually("they were heard", () => here.received.length === 2);
    expect(here.received.map(({ term }) => term)).toEqual([1, 2]);
    for (const request of dialled) request.destroy();
  });

  test("is probed for its time, and clock drift is reported", async () => {
    const etcd = await new FakeEtcd().start();
    etcd.answer = () => ({ status: 200, body: JSON.stringify({ OK: true, Now: new Date(Date.now() + 3_600_000).toISOString() }) });
    const logger = recordingLogger();
    const here = await member(1, { logger });
    here.transport.setPeers([{ id: memberId(2), urls: [etcd.url] }]);
    const told = await eventually("it is told", () => logger.lines.find(({ message }) => message === "prober found high clock drift"));
    expect(told.fields["clock-drift"]).toMatch(/^3[56]\d{5}ms$/);
    expect(here.counts.roundTrips).toBeGreaterThan(0);
  });

  test("keeps the newer of two streams of a kind, and each gets heartbeats", async () => {
    const { here, etcd } = await withEtcd({}, { readDeadlineMs: 300 });
    const older = etcd.listen(here, "message");
    const closed = new Promise((resolve) => older.once("close", resolve));
    await eventually("it is open", () => etcd.kinds.size === 1);
    etcd.listen(here, "message");
    await closed;
    await eventually("signs of life", () => etcd.heard.filter(({ from }) => from === 0n).length > 2);
  });

  test("is redialled when it falls silent, and its exit is reported", async () => {
    const { here, etcd } = await withEtcd({}, { readDeadlineMs: 300 });
    const first = etcd.dialled.get("message");
    await eventually("another stream", () => etcd.dialled.get("message") !== first);
    etcd.stop();
    await eventually("it has ended", () => here.ended.length === 1);
    expect(here.transport.activeSince(memberId(2))).toBeUndefined();
    expect(here.unreachable).toContain(memberId(2));
    expect(here.transport.kindOf?.(memberId(2))).toBe("etcd");
  });

  test("switches protocol when holdfast replaces it, and back", async () => {
    const { here, etcd } = await withEtcd();
    const port = Number(new URL(etcd.url).port);
    etcd.stop();
    const next = await member(2, { listenUrls: [`http://127.0.0.1:${port}`] });
    await eventually("it is found out", () => here.transport.kindOf?.(memberId(2)) === "holdfast");
    await eventually("a message arrives", () => {
      here.transport.send([beat(1)]);
      return next.received.length > 0;
    });
    await next.transport.close();
    const etcdAgain = new FakeEtcd();
    await new Promise<void>((resolve) => etcdAgain.server.listen(port, "127.0.0.1", resolve));
    onTestFinished(() => etcdAgain.stop());
    await eventually("it is found out again", () => here.transport.kindOf?.(memberId(2)) === "etcd");
    await eventually("its streams are dialled", () => etcdAgain.dialled.size === 2);
  });

  test("is not taken for holdfast when a proxy responds in its place", async () => {
    const { here, etcd } = await withEtcd();
    const paths: string[] = [];
    etcd.server.removeAllListeners("request").on("request", (request, response) => {
      paths.push(request.url ?? "");
      response.writeHead(404).end("404 page not found\n");
    });
    etcd.server.removeAllListeners("upgrade").closeAllConnections();
    await eventually("it is dialled again", () => paths.filter((path) => path.startsWith("/raft/stream")).length > 4);
    expect(here.transport.kindOf?.(memberId(2))).toBe("etcd");
  });

  test("loses only its stream when it sends malformed data", async () => {
    const { here, etcd } = await withEtcd();
    const first = etcd.dialled.get("msgapp");
    first?.write(Uint8Array.of(7));
    await eventually("it is dialled again", () => etcd.dialled.get("msgapp") !== first);
    const second = etcd.dialled.get("message");
    second?.write(new Uint8Array(8).fill(255));
    await eventually("it is dialled again, too", () => etcd.dialled.get("message") !== second);
    expect(here.received).toEqual([]);
  });
});

const CONF = { voters: [memberId(1), memberId(2)], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

describe("snapshots between holdfast and etcd", () => {
  test("are sent with the v2 store before the database, and never in holdfast's format", async () => {
    const unsendable: number[] = [];
    const { here, etcd } = await withEtcd({ onUnsendable: (_peer, index) => void unsendable.push(index) });
    const message = snapshotMessage(memberId(1), memberId(2));
    const file = new Uint8Array(300_000).map((_, i) => i);
    const source = {
      info: { id: "a", sizeBytes: file.length, format: "bolt" as const },
      oldStore: utf8Bytes("{}"),
      async *read() {
        for (let at = 0; at < file.length; at += 70_000) yield file.subarray(at, at + 70_000);
      },
      close: async () => undefined,
    };
    const { signal } = new AbortController();
    await here.transport.sendSnapshot(message, source, signal);
    const sent = etcd.posted.find(({ path }) => path === "/raft/snapshot")?.body ?? Buffer.alloc(8);
    const length = 8 + Number(sent.readBigUInt64BE());
    expect(Buffer.compare(sent.subarray(length), file)).toBe(0);
    expect(sent.subarray(0, length).includes("{}")).toBe(true);
    await expect(here.transport.sendSnapshot(message, { ...source, oldStore: undefined }, signal)).rejects.toThrow("runs etcd");
    const { metadata } = message.snapshot;
    const before = { ...message, snapshot: { metadata: { ...metadata, confState: { ...metadata.confState, voters: [memberId(1)] } } } };
    await expect(here.transport.sendSnapshot(before, source, signal)).rejects.toThrow("before it was added");
    await eventually("a newer one is asked for", () => unsendable.length === 1);
    expect(unsendable).toEqual([metadata.index + 1]);
    const own = { ...source, info: { id: "a", sizeBytes: 1 } };
    await expect(here.transport.sendSnapshot(message, own, signal)).rejects.toThrow("runs etcd");
    etcd.answer = () => ({ status: 500, body: "failed to save KV snapshot (no space)\n" });
    await expect(here.transport.sendSnapshot(message, source, signal)).rejects.toThrow("no space");
  });

  test("arrive with the database behind the message; one that breaks off fails", async () => {
    const got: { index: number; format: string | undefined; bytes: number }[] = [];
    const failures: unknown[] = [];
    const onSnapshot: PeerHandlers["onSnapshot"] = async (message, chunks, info) => {
      let bytes = 0;
      try {
        for await (const chunk of chunks) bytes += chunk.length;
      } catch (error) {
        failures.push(error);
        throw error;
      }
      got.push({ index: message.snapshot.metadata.index, format: info.format, bytes });
    };
    const { here } = await withEtcd({ onSnapshot });
    const target = { url: here.url(), clusterId: CLUSTER.toString(16), id: "1", known: "2", removed: "3" };
    const snapshot = { metadata: { index: 77, term: 3, confState: CONF }, oldStore: utf8Bytes("{}") };
    const ends = { from: memberId(2), to: memberId(1) };
    const head = new StreamEncoder("message").encode(etcdMessage(EtcdType.snapshot, ends, { term: 4, snapshot }));
    const whole = Buffer.concat([head, new Uint8Array(200_000)]);
    const headers = headersFrom(target, "2");
    expect((await ask(`${here.url()}/raft/snapshot`, "POST", headers, whole)).status).toBe(204);
    expect(got).toEqual([{ index: 77, format: "bolt", bytes: 200_000 }]);
    const request = http.request(`${here.url()}/raft/snapshot`, { method: "POST", headers, agent: false });
    request.on("error", () => undefined);
    request.write(whole, () => request.destroy());
    await eventually("it fails", () => failures.length === 1);
    expect(got).toHaveLength(1);
  });
});

describe("small requests", () => {
  const { signal } = new AbortController();

  test("requests from etcd members use the same handlers as those from holdfast", async () => {
    const asked: string[] = [];
    const onRequest: PeerHandlers["onRequest"] = async (_from, kind, body, { token }) => {
      asked.push(`${kind}${token === undefined ? "" : ` for ${token}`}`);
      if (kind === "lease-renew") {
        const { id } = api.LeaseKeepAliveRequest.decode(body);
        if (id === 404n) throw rpcError("lease-not-found");
        return api.LeaseKeepAliveResponse.encode(api.LeaseKeepAliveResponse.create({ id, ttl: 9 }));
      }
      if (kind === "lease-time-to-live") {
        const { id } = api.LeaseTimeToLiveRequest.decode(body);
        return api.LeaseTimeToLiveResponse.encode(api.LeaseTimeToLiveResponse.create({ id, ttl: id === 404n ? -1 : 8, grantedTtl: 10 }));
      }
      if (kind === "hash-kv") {
        const { revision } = api.HashKVRequest.decode(body);
        if (revision === 1) throw rpcError("compacted");
        const header = api.ResponseHeader.create({ revision: 12 });
        return api.HashKVResponse.encode(
          api.HashKVResponse.create({ header, hash: 4_000_000_000, compactRevision: 2, hashRevision: revision }),
        );
      }
      if (api.MemberPromoteRequest.decode(body).id === 9n) throw rpcError("learner-not-ready");
      return api.MemberPromoteResponse.encode(api.MemberPromoteResponse.create({}));
    };
    const here = await member(1, { handlers: { onRequest, membersJson: () => '[{"id":1}]\n' } });
    const lease = (id: bigint): Uint8Array => api.LeaseKeepAliveRequest.encode(api.LeaseKeepAliveRequest.create({ id }));
    const url = here.url();
    const brief = async (method: string, path: string, body?: Uint8Array, headers = {}): Promise<string> => {
      const { status, text } = await ask(`${url}${path}`, method, headers, body);
      return `${status} ${text.trim()}`;
    };
    expect((await ask(`${url}/leases`, "POST", {}, lease(5n))).status).toBe(200);
    expect(await brief("POST", "/leases", lease(404n))).toBe("404 requested lease not found");
    // The question, as the first field of a message around it.
    const about = await ask(`${url}/leases/internal`, "POST", {}, Uint8Array.of(10, 2, 8, 5));
    expect(about.status).toBe(200);
    // With a header, though an empty one: an etcd member that gets none ends itself.
    expect([...Buffer.from(about.text, "latin1")]).toEqual([10, 8, 10, 0, 16, 5, 24, 8, 32, 10]);
    expect(await brief("POST", "/leases/internal", Uint8Array.of(10, 3, 8, 148, 3))).toBe("404 lease not found");
    expect(await brief("GET", "/members/hashkv", utf8Bytes('{"revision":11}'))).toBe(
      '200 {"header":{"revision":12},"hash":4000000000,"compact_revision":2,"hash_revision":11}',
    );
    expect(await brief("GET", "/members/hashkv", utf8Bytes('{"revision":1}'))).toBe("400 mvcc: required revision has been compacted");
    expect(await brief("GET", "/members/hashkv", utf8Bytes("nonsense"))).toBe("400 error unmarshalling request");
    expect(await brief("POST", "/members/promote/8", undefined, { Authorization: "root.1" })).toBe('200 [{"id":1}]');
    expect(await brief("POST", "/members/promote/9")).toBe("412 can only promote a learner member which is in sync with leader");
    expect(await brief("GET", "/downgrade/enabled")).toBe("200 false");
    expect(JSON.parse((await ask(`${url}/raft/probing`, "GET", {})).text)).toMatchObject({ OK: true });
    expect(asked).toContain("member-promote for root.1");
  });

  test("requests to etcd members are made as etcd's members make them", async () => {
    const { here, etcd } = await withEtcd();
    const { transport } = here;
    const request = (kind: Parameters<typeof transport.request>[1], body: Uint8Array) =>
      transport.request(memberId(2), kind, body, { signal, token: "root.1" });
    const json = '[{"id":18446744073709551615,"peerURLs":["http://a:1"],"name":"a"}]';
    etcd.answer = (path) => ({ status: 200, body: path.startsWith("/members/promote/") ? json : '{"header":{"revision":3},"hash":7}' });
    const promoted = await request("member-promote", api.MemberPromoteRequest.encode(api.MemberPromoteRequest.create({ id: 8n })));
    expect(api.MemberPromoteResponse.decode(promoted).members).toMatchObject([{ id: 0xffff_ffff_ffff_ffffn, name: "a" }]);
    expect(etcd.posted.at(-1)).toMatchObject({ path: "/members/promote/8", headers: { authorization: "root.1" } });
    const hashed = await request("hash-kv", api.HashKVRequest.encode(api.HashKVRequest.create({ revision: 3 })));
    expect(api.HashKVResponse.decode(hashed)).toMatchObject({ hash: 7, header: { revision: 3 } });
    const lease = api.LeaseKeepAliveRequest.encode(api.LeaseKeepAliveRequest.create({ id: 5n }));
    // A proxy without a route must not make a client give its lease up.
    etcd.answer = () => ({ status: 404, body: "404 page not found\n" });
    for (const kind of ["lease-renew", "lease-time-to-live"] as const)
      await expect(request(kind, lease)).rejects.toMatchObject({ reason: "peer-unavailable" });
    etcd.answer = () => ({ status: 404, body: "lease not found\n" });
    // As our own members answer: a client keeps its other leases.
    expect(api.LeaseKeepAliveResponse.decode(await request("lease-renew", lease))).toMatchObject({ id: 5n, ttl: 0 });
    expect(api.LeaseTimeToLiveResponse.decode(await request("lease-time-to-live", lease))).toMatchObject({ id: 5n, ttl: -1 });
    await expect(request("member-promote", lease)).rejects.toMatchObject({ reason: "member-not-found" });
    // It does not lead: whoever leads next may know.
    etcd.answer = () => ({ status: 400, body: "not a primary lessor\n" });
    await expect(request("lease-renew", lease)).rejects.toMatchObject({ reason: "peer-unavailable" });
    await expect(request("status", new Uint8Array(0))).rejects.toMatchObject({ reason: "unserved-by-etcd" });
  });
});
