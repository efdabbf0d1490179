/** Watches whose problem a new stream on the same connection would not solve. */
import { describe, expect, it } from "vitest";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { TcpProxy } from "../../support/tcp-proxy.ts";

describe("a watch over gRPC", { timeout: 30_000 }, () => {
  it("fails if an event exceeds the client's message limit", async () => {
    await using etcd = await startTestEtcd({ listen: true });
    await using client = createClient({ endpoints: etcd.endpoints, transport: grpc({ messageBytesMax: 1000 }) });
    await etcd.client.put("k", "x".repeat(2000));
    await expect(client.watch("k", { fromRevision: 1 }).next()).rejects.toMatchObject({ reason: "message-too-large" });
  });

  it("replaces a dead connection to its only endpoint", async () => {
    await using etcd = await startTestEtcd({ listen: true });
    await using link = await TcpProxy.to(etcd.endpoints[0] as string);
    await using client = createClient({ endpoints: [link.url], transport: grpc(), watchSilenceMs: 500 });
    const watch = client.watch("k");
    await watch.ready;
    link.abandon();
    const { revision } = await etcd.client.put("k", "v");
    expect((await watch.next()).value?.revision).toBe(revision);
  });
});
