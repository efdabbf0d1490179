/** Traces of calls, as a collector gets them. */
import { createServer } from "node:net";
import { afterEach, describe, expect, it } from "vitest";
import { grpc } from "../../../src/client/grpc/index.ts";
import { compare, createClient, op } from "../../../src/client/index.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ORACLE_ETCD, ORACLE_MISSING, OracleEtcd } from "../../support/oracle-etcd.ts";
import { type CollectedSpan, OtlpCollector } from "../../support/otlp-collector.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import { testMember } from "../transports/grpc/member.ts";

const TRACE = "0af7651916cd43dd8448eb211c80319c";
const CALLER = "b7ad6b7169203331";

const tracing = (collector: OtlpCollector, more: EtcdConfig = {}): EtcdConfig => ({
  enableDistributedTracing: true,
  distributedTracingAddress: collector.address,
  distributedTracingSamplingRate: 1_000_000,
  ...more,
});

const post = async (url: string, path: string, body: object, headers: Record<string, string> = {}): Promise<Response> => {
  const response = await fetch(`${url}${path}`, { method: "POST", headers, body: JSON.stringify(body) });
  await response.arrayBuffer();
  return response;
};

const collectors: OtlpCollector[] = [];
const collect = async (): Promise<OtlpCollector> => {
  const collector = await OtlpCollector.start();
  collectors.push(collector);
  return collector;
};
afterEach(() => Promise.all(collectors.splice(0).map((collector) => collector[Symbol.asyncDispose]())));

/** Calls of every kind that has a span of its own, over gRPC and JSON, well and badly. */
async function callEverything(url: string): Promise<void> {
  const client = createClient({ endpoints: [url], transport: grpc() });
  await client.put("a", "1");
  await client.get("a");
  await client
    .txn()
    .if(compare.value("a", "=", "1"))
    .do(op.put("b", "2"), op.get("a"))
    .else(op.delete("a"))
    .commit();
  await client.delete("b");
  await client.compact(2);
  client.close();
  await post(url, "/v3/lease/grant", { TTL: "60", ID: "77" });
  await post(url, "/v3/lease/revoke", { ID: "77" });
  await post(url, "/v3/lease/revoke", { ID: "78" });
  await post(url, "/v3/kv/put", { key: "" });
  await post(url, "/v3/cluster/member/list", {});
  await post(
    url,
    "/v3/kv/put",
    { key: "Yw==" },
    { "Grpc-Metadata-Traceparent": `00-${TRACE}-${CALLER}-01`, "Grpc-Metadata-Tracestate": "x=y" },
  );
  await post(url, "/v3/kv/put", { key: "Yw==" }, { "Grpc-Metadata-Traceparent": `00-${TRACE}-${CALLER}-00` });
}

/** What does not depend on time and chance, as a tree. */
function treeOf(spans: readonly CollectedSpan[]): unknown[] {
  const below = (parent: string): unknown[] =>
    spans
      .filter((span) => span.parent === parent)
      .sort((a, b) => Number(a.start - b.start))
      .map(({ name, kind, flags, attributes, status, scope, resource, traceState, spanId }) => {
        const { "server.port": port, ...rest } = attributes;
        return {
          name,
          kind,
          flags,
          attributes: rest,
          port: typeof port,
          status,
          scope: scope.name,
          resource,
          traceState,
          below: below(spanId),
        };
      });
  return [...below(""), ...below(CALLER)];
}

describe("traces", () => {
  it("have a span for each call, and one for the requested operation", async () => {
    const collector = await collect();
    const member = await testMember(await freePorts(2), tracing(collector, { distributedTracingInstanceId: "m1" }));
    await callEverything(member.url);
    await member[Symbol.asyncDispose]();

    const calls = collector.spans.filter(({ name }) => name.includes("/"));
    expect(calls.map(({ name, attributes }) => `${name} ${attributes["rpc.response.status_code"]}`)).toEqual([
      "etcdserverpb.KV/Put OK",
      "etcdserverpb.KV/Range OK",
      "etcdserverpb.KV/Txn OK",
      "etcdserverpb.KV/DeleteRange OK",
      "etcdserverpb.KV/Compact OK",
      "etcdserverpb.Lease/LeaseGrant OK",
      "etcdserverpb.Lease/LeaseRevoke OK",
      "etcdserverpb.Lease/LeaseRevoke NOT_FOUND",
      "etcdserverpb.KV/Put INVALID_ARGUMENT",
      "etcdserverpb.Cluster/MemberList OK",
      "etcdserverpb.KV/Put OK",
    ]);
    const [first, last] = [calls[0], calls.at(-1)];
    expect(first).toMatchObject({ parent: "", kind: 2, flags: 0x301, resource: { "service.name": "etcd", "service.instance.id": "m1" } });
    expect(first?.attributes).toEqual({
      "rpc.method": "etcdserverpb.KV/Put",
      "rpc.system.name": "grpc",
      "rpc.response.status_code": "OK",
      "server.address": "127.0.0.1",
      "server.port": new URL(member.url).port,
    });
    // The trace of a caller goes on; one that its caller does not sample leaves nothing.
    expect(last).toMatchObject({ traceId: TRACE, parent: CALLER, traceState: "x=y" });
    const put = collector.spans.find(({ parent }) => parent === first?.spanId);
    expect(put).toMatchObject({ name: "put", kind: 1, traceId: first?.traceId, attributes: { key: "a" } });
    const now = BigInt(Date.now()) * 1_000_000n;
    for (const { start, end } of collector.spans) {
      expect(end).toBeGreaterThanOrEqual(start);
      expect(now - end).toBeLessThan(120_000_000_000n);
    }
    expect(new Set(collector.spans.map(({ spanId }) => spanId)).size).toBe(collector.spans.length);
    expect(collector.calls[0]).toMatchObject({ "content-type": "application/grpc", te: "trailers" });
  });

  it("are those of etcd", async (context) => {
    if (ORACLE_ETCD === undefined) return context.skip(ORACLE_MISSING);
    const [ours, theirs] = [await collect(), await collect()];
    const member = await testMember(await freePorts(2), tracing(ours));
    await callEverything(member.url);
    await member[Symbol.asyncDispose]();

    const port = await freePorts(2);
    const flags = [
      "--enable-distributed-tracing",
      "--distributed-tracing-address",
      theirs.address,
      "--distributed-tracing-sampling-rate",
      "1000000",
    ];
    const oracle = await OracleEtcd.start(port, flags);
    // The calls with which the start waited for etcd are not compared.
    const since = BigInt(Date.now() + 1) * 1_000_000n;
    await sleep(2);
    await callEverything(`http://127.0.0.1:${port}`);
    // etcd exports in batches, and `stop` kills it.
    await eventually("etcd has exported the last call", () => theirs.spans.some(({ parent }) => parent === CALLER));
    await oracle.stop();
    // Its own look at its health is no call.
    const calls = theirs.spans.filter(({ name, parent, start }) => start >= since && (parent !== "" || name.includes("/")));
    expect(treeOf(ours.spans)).toEqual(treeOf(calls));
  });

  it("continue over gRPC metadata, and end with their streams", async () => {
    const collector = await collect();
    const member = await testMember(await freePorts(2), tracing(collector, { distributedTracingSamplingRate: 0 }));
    const plain = createClient({ endpoints: [member.url], transport: grpc() });
    await plain.put("a", "1");
    const traced = createClient({ endpoints: [member.url], transport: grpc({ headers: { traceparent: `00-${TRACE}-${CALLER}-01` } }) });
    const watcher = traced.watch("a", { fromRevision: 1 });
    for await (const batch of watcher) if (batch.events.length > 0) break;
    traced.close();
    plain.close();
    const abort = new AbortController();
    const watching = fetch(`${member.url}/v3/watch`, {
      method: "POST",
      headers: { "Grpc-Metadata-Traceparent": `00-${TRACE}-${CALLER}-01` },
      body: JSON.stringify({ create_request: { key: "YQ==" } }),
      signal: abort.signal,
    });
    await watching;
    abort.abort();
    await member[Symbol.asyncDispose]();
    expect(collector.spans.map(({ name, traceId, parent }) => [name, traceId, parent])).toEqual(
      Array(2).fill(["etcdserverpb.Watch/Watch", TRACE, CALLER]),
    );
  });
});

describe("a collector", () => {
  it("a collector that is down does not affect calls, and its return is logged", async () => {
    const port = await freePorts(3);
    const logged: string[] = [];
    const log = (_fields: object, message: string): void => void logged.push(message);
    const logger = { debug: log, info: log, warn: log, error: log, child: () => logger };
    const config = {
      enableDistributedTracing: true,
      distributedTracingAddress: `127.0.0.1:${port}`,
      distributedTracingSamplingRate: 1_000_000,
    };
    await using member = await testMember(port + 1, { ...config, logger });
    const failed = "failed to export traces; spans are dropped until an export succeeds";
    const putMany = async (): Promise<void> => {
      await Promise.all(Array.from({ length: 300 }, () => post(member.url, "/v3/kv/put", { key: "YQ==" })));
    };
    await putMany();
    await eventually(() => logged.includes(failed));
    await putMany();
    const collector = await OtlpCollector.start(port);
    collectors.push(collector);
    while (collector.spans.length === 0) await putMany();
    await eventually(() => logged.includes("trace export has resumed"));
    expect(logged.filter((message) => message === failed)).toHaveLength(1);
  });

  it("a collector that hangs does not block the member's shutdown", async () => {
    const silent = createServer((socket) => socket.resume());
    await new Promise<void>((resolve) => silent.listen(0, "127.0.0.1", resolve));
    const { port } = silent.address() as { port: number };
    const member = await testMember(await freePorts(2), {
      enableDistributedTracing: true,
      distributedTracingAddress: `127.0.0.1:${port}`,
      distributedTracingSamplingRate: 1_000_000,
    });
    await post(member.url, "/v3/kv/put", { key: "YQ==" });
    await member[Symbol.asyncDispose]();
    await new Promise((resolve) => silent.close(resolve));
  });
});
