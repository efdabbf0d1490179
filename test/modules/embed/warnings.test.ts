/**
 * Node warns in a program's log when it takes something for a leak. What a member does for many
 * callers at once must not look like one.
 */
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import * as api from "../../../src/api/index.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, type EtcdClient } from "../../../src/client/index.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { eventually, settle } from "../../support/waiting.ts";
import { grpcFrame, H2Client } from "../transports/grpc/h2-client.ts";
import { RawClient } from "../transports/http/support.ts";

const MANY = 40;
let server: EtcdServer;

beforeAll(async () => {
  server = await startEtcd({ inMemory: true, listenPeerUrls: [], listenClientUrls: "http://127.0.0.1:0" });
  await server.ready;
});

afterAll(() => server.close());

function collectWarnings(): Error[] {
  const warnings: Error[] = [];
  const collect = (warning: Error): void => void warnings.push(warning);
  process.on("warning", collect);
  onTestFinished(() => void process.off("warning", collect));
  return warnings;
}

it("many concurrent keep-alives on one stream cause no listener leak warning", async () => {
  const warnings = collectWarnings();
  const { id } = await server.services.lease.leaseGrant({ id: 0n, ttl: 60 }, {});
  const url = server.clientUrls[0] as string;
  await using client = new H2Client(Number(url.split(":").at(-1)));
  const stream = client.open(api.LeaseService.leaseKeepAlive.path);
  const renewal = grpcFrame(api.LeaseKeepAliveRequest.encode({ id }));
  client.data(stream, Buffer.concat(Array.from({ length: MANY }, () => renewal)));
  await client.until(() => client.answer(stream).messages.length === MANY);
  const text = `{"ID":"${id}"}`.repeat(MANY);
  const answer = await fetch(`${url}/v3/lease/keepalive`, { method: "POST", body: text });
  expect((await answer.text()).trim().split("\n").length).toBe(MANY);
  await settle();
  expect(warnings).toEqual([]);
});

it("many calls, watches and waits with one signal cause no listener leak warning", async () => {
  const warnings = collectWarnings();
  const url = server.clientUrls[0] as string;
  const clients: EtcdClient[] = [server.client, createClient({ endpoints: [url] }), createClient({ endpoints: [url], transport: grpc() })];
  const controller = new AbortController();
  const { signal } = controller;
  for (const client of clients) {
    await Promise.all(Array.from({ length: MANY }, (_, i) => client.put(`k${i}`, "v", { signal })));
    const watches = Array.from({ length: MANY }, (_, i) => client.watch(`k${i}`, { signal }));
    await Promise.all(watches.map(({ ready }) => ready));
  }
  const { kv } = server.services;
  const request = api.RangeRequest.create({ key: Buffer.from("k1") });
  await Promise.all(Array.from({ length: MANY }, () => kv.range(request, { signal })));
  controller.abort();
  await settle();
  for (const client of clients.slice(1)) client.close();
  expect(warnings).toEqual([]);
});

it("many requests on one connection cause no listener leak warning, also with Upgrade", async () => {
  const warnings = collectWarnings();
  await using client = new RawClient(Number((server.clientUrls[0] as string).split(":").at(-1)));
  for (let i = 1; i <= MANY; i++) {
    const offer = i % 2 === 0 ? "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n" : "";
    client.write(`GET /version HTTP/1.1\r\nHost: a\r\n${offer}\r\n`);
    await eventually(`answer ${i}`, () => client.text.split("etcdserver").length === i + 1);
  }
  expect(warnings).toEqual([]);
});
