/** A revision that the member streams from its store arrives whole over every transport. */
import { once } from "node:events";
import { connect } from "node:http2";
import { gunzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { WebSocket } from "ws";
import * as api from "../../../src/api/index.ts";
import { utf8Bytes, utf8Text } from "../../../src/base/bytes/bytes.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, type EtcdClient } from "../../../src/client/index.ts";
import { type EtcdServer, startEtcd } from "../../../src/index.ts";
import { framed } from "../../../src/transports/grpc/message-reader.ts";
import { prepareBuild } from "../../support/built.ts";
import { proxyTo } from "../proxy/support.ts";

const KEYS = Array.from({ length: 10_000 }, (_, n) => `k/${String(n).padStart(5, "0")}`);
const OPS = 125;
const LEASE = 77n;

/** The first two responses with events. */
type Read = (url: string, request: api.WatchRequest) => Promise<api.WatchResponse[]>;

const ofLine = (line: string): api.WatchResponse =>
  api.parseJson(api.WatchResponse, utf8Bytes(JSON.stringify((JSON.parse(line) as { result: unknown }).result)));

function overGrpc(headers: Record<string, string>): Read {
  return async (url, request) => {
    const session = connect(url);
    const call = session.request({
      ":method": "POST",
      ":path": "/etcdserverpb.Watch/Watch",
      "content-type": "application/grpc",
      ...headers,
    });
    call.write(framed(api.WatchRequest.encode(request), 0));
    const messages: api.WatchResponse[] = [];
    let bytes = Buffer.alloc(0);
    for await (const chunk of call) {
      bytes = Buffer.concat([bytes, chunk]);
      for (let end = 0; bytes.length >= 5 && bytes.length >= 5 + bytes.readUInt32BE(1); bytes = bytes.subarray(end)) {
        end = 5 + bytes.readUInt32BE(1);
        messages.push(api.WatchResponse.decode(bytes[0] === 1 ? gunzipSync(bytes.subarray(5, end)) : bytes.subarray(5, end)));
      }
      if (messages.length >= 3) break;
    }
    session.destroy();
    return messages.slice(1);
  };
}

const overHttp: Read = async (url, request) => {
  const { body } = await fetch(`${url}/v3/watch`, { method: "POST", body: api.printJson(api.WatchRequest, request) });
  let text = "";
  for await (const chunk of body as ReadableStream<Uint8Array>) {
    text += utf8Text(chunk);
    if (text.split("\n").length > 3) break;
  }
  return text.split("\n").slice(1, 3).map(ofLine);
};

const overWebSocket: Read = async (url, request) => {
  const socket = new WebSocket(`${url.replace("http", "ws")}/v3/watch`);
  await once(socket, "open");
  socket.send(api.printJson(api.WatchRequest, request));
  const lines: string[] = [];
  await new Promise<void>((resolve) => socket.on("message", (data) => lines.push(String(data)) === 3 && resolve()));
  socket.terminate();
  return lines.slice(1).map(ofLine);
};

describe.each([0, 1])("with %i client threads", (threads) => {
  let member: EtcdServer;
  let url: string;
  let revision: number;
  let request: api.WatchRequest;

  beforeAll(async () => {
    if (threads > 0) prepareBuild();
    member = await startEtcd({ inMemory: true, threads, listenPeerUrls: [], listenClientUrls: "http://127.0.0.1:0" });
    await member.ready;
    url = member.clientUrls[0] as string;
    const { kv, lease } = member.services;
    await lease.leaseGrant(api.LeaseGrantRequest.create({ id: LEASE, ttl: 600 }), {});
    const put = (key: string): api.RequestOp =>
      api.RequestOp.create({ requestPut: api.PutRequest.create({ key: utf8Bytes(key), value: utf8Bytes(key), lease: LEASE }) });
    for (let at = 0; at < KEYS.length; at += OPS) await kv.txn(api.TxnRequest.create({ success: KEYS.slice(at, at + OPS).map(put) }), {});
    revision = (await lease.leaseRevoke(api.LeaseRevokeRequest.create({ id: LEASE }), {})).header?.revision as number;
    await kv.put(api.PutRequest.create({ key: utf8Bytes("k/later") }), {});
    const range = { key: utf8Bytes("k/"), rangeEnd: utf8Bytes("k0") };
    request = api.WatchRequest.create({
      createRequest: api.WatchCreateRequest.create({ ...range, startRevision: revision, prevKv: true, watchId: 5n }),
    });
  }, 300_000);
  afterAll(() => member.close());

  const expectWhole = ([large, later]: api.WatchResponse[]): void => {
    expect([large?.watchId, large?.fragment, large?.header?.revision]).toEqual([5n, false, revision + 1]);
    expect(large?.events.map(({ prevKv }) => utf8Text(prevKv?.value as Uint8Array))).toEqual(KEYS);
    expect(later?.events.map(({ kv }) => utf8Text(kv?.key as Uint8Array))).toEqual(["k/later"]);
  };

  const expectOneBatch = async (client: EtcdClient): Promise<void> => {
    const watch = client.watch("k/", { prefix: true, fromRevision: revision });
    expect((await watch.next()).value?.events.slice(0, KEYS.length).map(({ key }) => key)).toEqual(KEYS);
    await watch.close();
  };

  test.each([
    ["gRPC", overGrpc({})],
    ["gRPC with gzip", overGrpc({ "grpc-encoding": "gzip" })],
    ["HTTP", overHttp],
    ["a WebSocket", overWebSocket],
  ])("the end of a lease with many keys is one message over %s", async (_name, read) => expectWhole(await read(url, request)));

  test("it is one message through the gRPC proxy", async () => {
    await using way = await proxyTo([url]);
    expectWhole(await overGrpc({})(way.url, request));
  });

  test("it is one batch for the embedded client and for a gRPC client", async () => {
    await expectOneBatch(member.client);
    await using client = createClient({ endpoints: [url], transport: grpc() });
    await expectOneBatch(client);
  });
});
