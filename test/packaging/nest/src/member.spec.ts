/** The parts of a member that depend on the module loader or on Jest's `node:vm` context. */
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { fastify } from "fastify";
import { EtcdError, startEtcd } from "holdfast";
import { createClient } from "holdfast/client";
import { holdfast } from "holdfast/fastify";
import { grpc } from "holdfast/grpc";
import { msgpack } from "holdfast/msgpack";
import { faultRun, startTestEtcd } from "holdfast/testing";

jest.setTimeout(60_000);
const IN_MEMORY = { inMemory: true, listenClientUrls: [], listenPeerUrls: [] };

it("keeps data on disk, and serves JSON, gRPC and metrics", async () => {
  const etcd = await startTestEtcd({ onDisk: true, listen: true });
  const value = { at: new Date(0), tags: new Set(["a"]) };
  await etcd.client.withValues(msgpack()).put("a", value);
  await etcd.restart();
  const { endpoints } = etcd;
  for (const client of [createClient({ endpoints }), createClient({ endpoints, transport: grpc() })]) {
    expect((await client.withValues(msgpack()).get(Buffer.from("a")))?.value).toEqual(value);
    await expect(client.put("a", "1", { lease: 1n })).rejects.toBeInstanceOf(EtcdError);
    client.close();
  }
  expect((await fetch(`${endpoints[0]}/metrics`)).status).toBe(200);
  await etcd.close();
});

it("runs in a worker thread", async () => {
  const server = await startEtcd({ ...IN_MEMORY, thread: true });
  await server.client.put("a", "1");
  expect((await server.client.get("a"))?.value).toBe("1");
  await server.close();
});

it("authenticates with a password and a JWT over TLS", async () => {
  const authToken = `jwt,sign-method=HS256,priv-key=${__filename}`;
  const server = await startEtcd({ ...IN_MEMORY, authToken, autoTls: true, listenClientUrls: ["https://127.0.0.1:0"] });
  await server.client.auth.addUser("root", "secret");
  await server.client.auth.grantRole("root", "root");
  await server.client.auth.enable();
  const credentials = { username: "root", password: "secret" };
  const client = createClient({ endpoints: server.clientUrls, credentials, tls: { rejectUnauthorized: false } });
  expect(await client.put("a", "1")).toMatchObject({ revision: 2 });
  client.close();
  await server.close();
});

it("joins a cluster through the fastify plugin", async () => {
  const app = fastify();
  await app.register(holdfast, { join: { dataDir: mkdtempSync("data-") } });
  await app.holdfast.put("a", "1");
  await app.close();
});

it("recognizes the errors of Node's own modules", async () => {
  const etcd = await startTestEtcd();
  const signal = AbortSignal.abort(new DOMException("late", "TimeoutError"));
  await expect(etcd.client.get("a", { signal })).rejects.toMatchObject({ name: "TimeoutError" });
  expect(new Error("other")).not.toBeInstanceOf(EtcdError);
  await etcd.close();
});

it("keeps running under fake timers", async () => {
  jest.useFakeTimers();
  const etcd = await startTestEtcd({ onDisk: true });
  await etcd.client.put("a", "1");
  await etcd.close();
  jest.useRealTimers();
});

it("simulates faults", async () => {
  const { value } = await faultRun({ seed: 1, durationMs: 500, body: (run) => run.client().count("a", { prefix: true }) });
  expect(value).toBe(0);
});

it("loads the S3 backup", async () => {
  const requests: string[] = [];
  const bucket = createServer(({ url = "" }, response) => {
    requests.push(url);
    response.writeHead(403).end();
  });
  await once(bucket.listen(0, "127.0.0.1"), "listening");
  Object.assign(process.env, { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" });
  const backupUrl = `s3://bucket?endpoint=http://127.0.0.1:${(bucket.address() as AddressInfo).port}`;
  const requested = once(bucket, "request");
  // An empty member waits until it has read its bucket.
  const cancel = new AbortController();
  const start = startEtcd({ ...IN_MEMORY, inMemory: false, dataDir: mkdtempSync("data-"), backupUrl }, { signal: cancel.signal });
  await requested;
  cancel.abort(new Error("cancelled"));
  await expect(start).rejects.toThrow("cancelled");
  bucket.close();
  expect(requests[0]).toContain("/bucket");
});
