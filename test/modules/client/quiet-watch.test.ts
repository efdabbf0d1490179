/** Watches that see no event for much longer than `watchSilenceMs`. */
import { createServer, type IncomingMessage, request } from "node:http";
import type { AddressInfo } from "node:net";
import { describe, expect, it, onTestFinished } from "vitest";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, op } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { TcpProxy } from "../../support/tcp-proxy.ts";
import { eventually, sleep } from "../../support/waiting.ts";

const SILENCE_MS = 1500;

interface Gateway {
  readonly url: string;
  /** The number of watch requests that have arrived. */
  watches: number;
  /** The responses to them. */
  readonly streams: IncomingMessage[];
}

/** A reverse proxy. Without the `Accept` header, the member behind it responds as etcd does. */
async function gatewayTo(endpoint: string, { passesAccept = true, watchDelayMs = 0 }): Promise<Gateway> {
  const server = createServer(async (incoming, outgoing) => {
    if (incoming.url === "/v3/watch") {
      gateway.watches += 1;
      await sleep(watchDelayMs);
    }
    const headers = { ...incoming.headers, ...(!passesAccept && { accept: "*/*" }) };
    const upstream = request(endpoint + incoming.url, { method: "POST", headers }, (response) => {
      if (incoming.url === "/v3/watch") gateway.streams.push(response);
      response.pipe(outgoing.writeHead(response.statusCode ?? 502));
    });
    upstream.on("error", () => outgoing.destroy());
    outgoing.on("close", () => upstream.destroy());
    incoming.pipe(upstream);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  onTestFinished(() => void server.close().closeAllConnections());
  const gateway: Gateway = { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, watches: 0, streams: [] };
  return gateway;
}

describe.each([
  ["with a heartbeat", true],
  ["without a heartbeat, as on etcd", false],
])("a quiet HTTP watch %s", { timeout: 60_000 }, (_, passesAccept) => {
  it("stays connected, and survives a compaction", async () => {
    await using etcd = await startTestEtcd({ listen: true });
    const gateway = await gatewayTo(etcd.endpoints[0] as string, { passesAccept });
    await using client = createClient({ endpoints: [gateway.url], watchSilenceMs: SILENCE_MS });
    // The second gets no progress, because it waits for a future revision.
    const watches = [client.watch("quiet"), client.watch("quiet", { fromRevision: 5 })];
    await Promise.all(watches.map(({ ready }) => ready));
    gateway.watches = 0;
    for (const value of "abc") await etcd.client.put("busy", value);
    await etcd.client.compact(4);
    await sleep(2 * SILENCE_MS);
    await etcd.client.put("quiet", "new");
    for (const watch of watches) expect((await watch.next()).value?.revision).toBe(5);
    expect(gateway.watches).toBe(0);
  });

  it("replaces its stream if only that stalls, as behind a load balancer", async () => {
    await using etcd = await startTestEtcd({ listen: true });
    const gateway = await gatewayTo(etcd.endpoints[0] as string, { passesAccept });
    await using client = createClient({ endpoints: [gateway.url], watchSilenceMs: 250 });
    await etcd.client.put("k", "v");
    const watch = client.watch("k");
    await watch.ready;
    for (const stream of gateway.streams) stream.unpipe();
    const { revision } = await etcd.client.delete("k");
    expect((await watch.next()).value?.revision).toBe(revision);
  });

  it("reports a stalled stream whose position is compacted", async () => {
    await using etcd = await startTestEtcd({ listen: true });
    const gateway = await gatewayTo(etcd.endpoints[0] as string, { passesAccept });
    await using client = createClient({ endpoints: [gateway.url], watchSilenceMs: 250 });
    const watch = client.watch("k");
    await watch.ready;
    for (const stream of gateway.streams) stream.unpipe();
    for (const key of "abck") await etcd.client.put(key, "v");
    await etcd.client.compact(4);
    // A busy machine may let the client reconnect before the compaction.
    expect(
      await watch.next().then(
        ({ value }) => value?.revision,
        ({ reason }) => reason,
      ),
    ).toBeOneOf(["compacted", 5]);
  });

  it("leaves a member that freezes", async () => {
    await using etcd = await startTestEtcd({ listen: true });
    const gateway = await gatewayTo(etcd.endpoints[0] as string, { passesAccept });
    await using link = await TcpProxy.to(gateway.url);
    await using client = createClient({ endpoints: [link.url, ...etcd.endpoints], watchSilenceMs: 500 });
    const watches = [client.watch("k"), client.watch("k")];
    await Promise.all(watches.map(({ ready }) => ready));
    expect(gateway.watches).toBeGreaterThan(0);
    link.freeze();
    const { revision } = await etcd.client.put("k", "v");
    for (const watch of watches) expect((await watch.next()).value?.revision).toBe(revision);
  });
});

it.each([
  ["HTTP", undefined],
  ["gRPC", grpc()],
])("a quiet watch over %s resumes after a compaction from its reported progress", { timeout: 60_000 }, async (_, transport) => {
  await using etcd = await startTestEtcd({ listen: true });
  await using link = await TcpProxy.to(etcd.endpoints[0] as string);
  await using client = createClient({ endpoints: [link.url], transport, watchSilenceMs: 500 });
  const watch = client.watch("quiet");
  await watch.ready;
  for (const value of "abc") await etcd.client.put("busy", value);
  await eventually("the watch has progressed", () => watch.position === 5);
  await etcd.client.compact(4);
  link.abandon();
  await etcd.client.put("quiet", "new");
  expect((await watch.next()).value?.revision).toBe(5);
});

it("a watch that cannot start delays no write to other keys", async () => {
  await using etcd = await startTestEtcd({ listen: true });
  const gateway = await gatewayTo(etcd.endpoints[0] as string, { watchDelayMs: 3000 });
  await using client = createClient({ endpoints: [gateway.url], watchSilenceMs: 60_000 });
  const watch = client.watch("k/", { prefix: true });
  await client
    .txn()
    .do(op.put("k0", "v"), op.delete("j", { end: "k/" }))
    .commit();
  expect(watch.position).toBe(0);
  await client
    .txn()
    .do(op.delete("j", { end: "k/a" }))
    .commit();
  expect(watch.position).toBe(3);
});

it("a watch sees the client's next write, although its own request is slow", async () => {
  await using etcd = await startTestEtcd({ listen: true });
  const gateway = await gatewayTo(etcd.endpoints[0] as string, { watchDelayMs: 200 });
  await using client = createClient({ endpoints: [gateway.url], watchSilenceMs: 60_000 });
  const watch = client.watch("k");
  const { revision } = await client.put("k", "first");
  await watch.ready;
  await client.put("k", "second");
  expect((await watch.next()).value?.events[0]?.revision).toBe(revision);
});
