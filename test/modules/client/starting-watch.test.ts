/** A watch without `fromRevision` sees its client's later writes, however late it starts. */
import { describe, expect, it } from "vitest";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, type EtcdClient, httpJson, type Transport } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf, faulty } from "./support.ts";

/** The values up to the next one that `other` writes. */
async function valuesOf(watch: ReturnType<EtcdClient["watch"]>, other: EtcdClient): Promise<string[]> {
  await watch.ready;
  await other.put("k", "last");
  const values: string[] = [];
  for await (const { events } of watch) {
    for (const event of events) if (event.type === "put") values.push(event.kv.value);
    if (values.includes("last")) break;
  }
  return values;
}

describe.each<[string, () => Transport]>([
  ["gRPC", grpc],
  ["HTTP/JSON", httpJson],
])("over %s", (_, transport) => {
  it("a watch that cannot connect delays no write for good, and misses none", async () => {
    await using etcd = await startTestEtcd({ listen: true });
    await etcd.client.put("k", "earlier");
    let isCut = true;
    const cut = faulty(transport(), { refuse: (_endpoint, path) => isCut && path === "watch" });
    await using client = createClient({ endpoints: etcd.endpoints, transport: cut, watchSilenceMs: 200 });
    const watch = client.watch("k");
    await Promise.all([client.put("k", "a"), client.put("k", "a")]);
    await client.put("k", "b");
    isCut = false;
    expect(await valuesOf(watch, etcd.client)).toEqual(["a", "a", "b", "last"]);
  });

  it("a write beside such a watch reports an outage as any other write does", async () => {
    await using etcd = await startTestEtcd({ listen: true });
    const cut = faulty(transport(), { refuse: () => true });
    await using client = createClient({ endpoints: etcd.endpoints, transport: cut, watchSilenceMs: 50 });
    client.watch("k");
    expect(await failureOf(client.put("k", "", { retry: "never" }))).toMatchObject({ reason: "unavailable", requestSent: false });
    expect(await failureOf(client.put("k", "", { timeoutMs: 100 }))).toMatchObject({ reason: "deadline-exceeded" });
  });
});

it("a watch whose request arrives after the write starts again", async () => {
  await using etcd = await startTestEtcd({ listen: true });
  const arrival = Promise.withResolvers<void>();
  let watches = 0;
  const slow: typeof fetch = async (url, request) => {
    if (String(url).endsWith("/watch") && watches++ === 0) await arrival.promise;
    return fetch(url, request);
  };
  // Its liveness checks never run, so the first request stays open.
  const clock = Object.assign(new ManualClock(), { background: new ManualClock() });
  await using client = createClient({ endpoints: etcd.endpoints, transport: httpJson({ fetch: slow }), clock });
  const watch = client.watch("k");
  await eventually("the watch is sent", () => watches > 0);
  const put = client.put("k", "a");
  clock.advance(5000);
  await put;
  arrival.resolve();
  expect(await valuesOf(watch, etcd.client)).toEqual(["a", "last"]);
  expect(watches).toBe(2);
});
