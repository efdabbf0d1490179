/** Every kind of holder learns of every kind of loss, and of no loss that did not happen. */
import { describe, expect, it } from "vitest";
import { openSession, type Session } from "../../../src/client/concurrency/index.ts";
import { pause } from "../../../src/client/deadline.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { type Channel, createClient } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { TcpProxy } from "../../support/tcp-proxy.ts";
import { eventually } from "../../support/waiting.ts";
import { faultyClient, faultyMembers } from "./support.ts";

function holdEveryKind(session: Session): Promise<{ readonly key: string; readonly signal: AbortSignal }[]> {
  return Promise.all([
    session.mutex("held/mutex").lock(),
    session.rwMutex("held/reader").readLock(),
    session.rwMutex("held/writer").writeLock(),
    session.election("held/election").campaign("me"),
  ]);
}

describe("the signal of a lock or leadership", () => {
  it.each([
    ["key is deleted", 0],
    ["key is deleted", 1000],
    ["lease is revoked", 1000],
  ])("aborts before the next keep-alive if its %s after %i ms", async (loss, afterMs) => {
    await using etcd = await startTestEtcd();
    await using session = await openSession(etcd.client, { ttlSeconds: 3600 });
    const signals = (await holdEveryKind(session)).map(({ signal }) => signal);
    const kept = await (await openSession(etcd.client)).election("kept").campaign("first");
    const keptSignal = kept.signal;
    await etcd.advance(afterMs);
    await kept.proclaim("second");
    if (loss === "key is deleted") await etcd.client.delete("held/", { prefix: true });
    else await etcd.client.leases.revoke(session.lease.id);
    await etcd.client.compact(await etcd.client.revision());
    await etcd.advance(1000);
    await eventually("all signals abort", () => signals.every(({ aborted }) => aborted), 10_000);
    for (const { reason } of signals) expect(reason).toMatchObject({ reason: "lock-lost" });
    expect(keptSignal.aborted).toBe(false);
  });

  it("aborts during a partition, before the cluster deletes its key", async () => {
    await using etcd = await startTestEtcd({ listen: true });
    await using link = await TcpProxy.to(etcd.endpoints[0] as string);
    await using client = createClient({ endpoints: [link.url], transport: grpc(), clock: etcd.clock });
    const signals = (await holdEveryKind(await openSession(client, { ttlSeconds: 6 }))).map(({ signal }) => signal);
    link.freeze();
    await etcd.advance(4000);
    expect(signals.some(({ aborted }) => aborted)).toBe(false);
    while (!signals.every(({ aborted }) => aborted)) {
      await etcd.advance(100);
      expect(await etcd.client.count("held/", { prefix: true })).toBe(signals.length);
    }
  });
});

describe("a session", () => {
  it("is not lost because its grant waited out an outage longer than its TTL", async () => {
    await using etcd = await startTestEtcd();
    let isAway = true;
    await using client = faultyClient(etcd, { refuse: () => isAway });
    const opening = openSession(client, { ttlSeconds: 5 });
    await etcd.advance(6000);
    isAway = false;
    await etcd.advance(10_000);
    expect((await opening).lost.aborted).toBe(false);
  });

  it.each([
    [[3000], false],
    [[0, 60_000], false],
    [[5000], true],
  ])("with a TTL of 6 s and members that respond after %j ms is lost: %s", async (delaysMs, isLost) => {
    await using etcd = await startTestEtcd();
    const endpoints = delaysMs.map(String);
    const members = faultyMembers(
      endpoints.map((name) => ({ name, services: () => etcd.server.services })),
      {},
    );
    const connect = (endpoint: string): Channel => {
      const channel = members.connect(endpoint);
      const { keepAlive } = channel;
      channel.keepAlive = (request, context) =>
        keepAlive(request, context).finally(() => pause(etcd.clock, Number(endpoint), context.signal));
      return channel;
    };
    await using client = createClient({ endpoints, transport: { local: false, connect }, clock: etcd.clock });
    const session = await openSession(client, { ttlSeconds: 6 });
    await etcd.advance(30_000);
    expect(session.lost.aborted).toBe(isLost);
  });

  it("adopts a lease although the first connection fails", async () => {
    await using etcd = await startTestEtcd({ listen: true });
    await using link: TcpProxy = await TcpProxy.to(() => (link.connections > 1 ? etcd.endpoints[0] : undefined));
    await using client = createClient({ endpoints: [link.url], transport: grpc() });
    const { id } = await etcd.client.leases.grant({ ttlSeconds: 60 });
    expect((await openSession(client, { lease: id })).lease.id).toBe(id);
  });
});
