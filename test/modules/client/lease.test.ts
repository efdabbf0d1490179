import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { clientOver } from "../../../src/client/client.ts";
import { type EtcdClient, UnavailableError } from "../../../src/client/index.ts";
import { startTestCluster, startTestEtcd, useTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf, faultyMembers, WAYS } from "./support.ts";

describe.each(WAYS)("leases, $name", ({ connect }) => {
  const etcd = useTestEtcd({ before: beforeAll, after: afterAll }, { listen: true });
  let client: EtcdClient;
  beforeAll(() => {
    client = connect(etcd());
  });
  afterAll(() => client.close());

  it("are granted, shown, renewed and revoked by id", async () => {
    const { id, ttlSeconds } = await client.leases.grant({ ttlSeconds: 100, id: -5n });
    expect([id, ttlSeconds]).toEqual([-5n, 100]);
    expect((await failureOf(client.leases.grant({ ttlSeconds: 100, id: -5n }))).reason).toBe("lease-exists");
    await client.namespace("in/").put("a", "1", { lease: id });
    await client.put("out", "1", { lease: id });
    expect(await client.leases.timeToLive(id, { keys: true })).toMatchObject({ grantedTtlSeconds: 100, keys: ["in/a", "out"] });
    expect((await client.namespace("in/").leases.timeToLive(id, { keys: true }))?.keys).toEqual(["a"]);
    expect(await client.leases.keepAliveOnce(id)).toBe(100);
    expect(await client.leases.list()).toContain(id);
    await client.leases.revoke(id);
    expect(await client.get("in/a")).toBeUndefined();
    expect(await client.leases.keepAliveOnce(id)).toBe(0);
    expect(await client.leases.timeToLive(id)).toBeUndefined();
    expect((await failureOf(client.leases.grant({ ttlSeconds: 1.5 }))).reason).toBe("invalid-use");
  });

  it("are closed only once, also by `await using`", async () => {
    let lost: AbortSignal;
    {
      await using lease = await client.lease({ ttlSeconds: 30 });
      await client.put("held", "1", { lease: lease.id });
      expect(lease.safeForMs).toBeGreaterThan(20_000);
      lease.throwIfLost();
      lost = lease.lost;
      expect(lost.aborted).toBe(false);
    }
    expect(lost.reason).toMatchObject({ reason: "lease-lost", end: "closed" });
    expect(await client.get("held")).toBeUndefined();
    const lease = await client.lease({ ttlSeconds: 30 });
    await Promise.all([lease.close(), lease.close()]);
    await lease.close();
    expect(() => lease.throwIfLost()).toThrowError("lost");
    expect((await failureOf(lease.renew())).reason).toBe("lease-lost");
    // Closing what the cluster has ended already is no failure.
    const other = await client.lease({ ttlSeconds: 30 });
    await client.leases.revoke(other.id);
    await other.close();
  });

  it("are lost when revoked externally", async () => {
    const lease = await client.lease({ ttlSeconds: 30 });
    await client.leases.revoke(lease.id);
    expect(await failureOf(lease.renew())).toMatchObject({ reason: "lease-lost", end: "expired" });
    expect(lease.lost.reason).toMatchObject({ end: "expired", lease: lease.id });
    expect(await failureOf(client.leases.adopt(lease.id))).toMatchObject({ reason: "lease-lost" });
  });

  it("can be adopted and abandoned", async () => {
    const { id } = await client.leases.grant({ ttlSeconds: 50 });
    const lease = await client.leases.adopt(id);
    expect(lease.ttlSeconds).toBe(50);
    lease.abandon();
    expect(lease.lost.aborted).toBe(true);
    expect(await client.leases.timeToLive(id)).toBeDefined();
    await client.leases.revoke(id);
  });
});

describe("time and leases", () => {
  it("keeps a lease alive, and lets a lease without keep-alives expire", async () => {
    await using etcd = await startTestEtcd();
    const kept = await etcd.client.lease({ ttlSeconds: 5 });
    const left = await etcd.client.lease({ ttlSeconds: 5, keepAlive: false });
    await etcd.client.put("kept", "1", { lease: kept.id });
    await etcd.client.put("left", "1", { lease: left.id });
    await etcd.advance(60_000);
    expect((await etcd.client.get("kept"))?.value).toBe("1");
    expect(await etcd.client.get("left")).toBeUndefined();
    expect(kept.lost.aborted).toBe(false);
    expect(left.lost.reason).toMatchObject({ end: "unconfirmed" });
    await kept.close();
    expect(await etcd.client.leases.list()).toEqual([]);
  });

  it("reports a lease as lost before the cluster can expire it, if no member responds", async () => {
    await using etcd = await startTestEtcd();
    let away = false;
    const members = [{ name: "test", services: () => etcd.server.services }];
    const transport = faultyMembers(members, {});
    const client = clientOver({
      endpoints: ["test"],
      clock: etcd.clock,
      transport: {
        ...transport,
        connect: (endpoint) => {
          const channel = transport.connect(endpoint);
          const keepAlive = channel.keepAlive.bind(channel);
          channel.keepAlive = (request, context) =>
            away ? Promise.reject(new UnavailableError({ endpoint, requestSent: true, message: "away" })) : keepAlive(request, context);
          return channel;
        },
      },
    });
    const lease = await client.lease({ ttlSeconds: 10 });
    await client.put("held", "1", { lease: lease.id });
    await etcd.advance(20_000);
    expect(lease.lost.aborted).toBe(false);
    away = true;
    let keyAtLoss: Promise<unknown> | undefined;
    lease.lost.addEventListener("abort", () => {
      keyAtLoss = etcd.client.get("held", { serializable: true });
    });
    await etcd.advance(4_000);
    // Renewals that fail for a while are no loss.
    away = false;
    await etcd.advance(20_000);
    expect(lease.lost.aborted).toBe(false);
    away = true;
    await etcd.advance(30_000);
    expect(lease.lost.reason).toMatchObject({ reason: "lease-lost", end: "unconfirmed" });
    expect(await keyAtLoss).toMatchObject({ value: "1" });
    expect(await etcd.client.get("held")).toBeUndefined();
    client.close();
  });

  it("keeps retrying keep-alives, however long its member is down", async () => {
    await using etcd = await startTestEtcd();
    let away = false;
    let tries = 0;
    const transport = faultyMembers([{ name: "test", services: () => etcd.server.services }], {});
    const client = clientOver({
      endpoints: ["test"],
      clock: etcd.clock,
      transport: {
        ...transport,
        connect: (endpoint) => {
          const channel = transport.connect(endpoint);
          const keepAlive = channel.keepAlive.bind(channel);
          channel.keepAlive = (request, context) => {
            if (!away) return keepAlive(request, context);
            tries += 1;
            return Promise.reject(new UnavailableError({ endpoint, requestSent: true, message: "away" }));
          };
          return channel;
        },
      },
    });
    const lease = await client.lease({ ttlSeconds: 60 });
    away = true;
    await etcd.advance(45_000);
    // About every half second since the first renewal was due after 20 s. An endpoint that failed
    // is left alone for up to two seconds, with a part of it by chance: that long a lease cannot
    // wait.
    expect(tries).toBeGreaterThan(35);
    expect(lease.lost.aborted).toBe(false);
    away = false;
    await etcd.advance(60_000);
    expect(lease.lost.aborted).toBe(false);
    client.close();
  });

  it("survives the loss of the leader", async () => {
    await using cluster = await startTestCluster();
    const lease = await cluster.client.lease({ ttlSeconds: 4 });
    await cluster.client.put("held", "1", { lease: lease.id });
    for (let round = 0; round < 2; round += 1) {
      const leader = await cluster.leader();
      await cluster.kill(leader);
      await cluster.leader();
      await cluster.advance(3000);
      await cluster.restart(leader);
      await cluster.leader();
      await cluster.advance(2000);
    }
    expect(lease.lost.aborted).toBe(false);
    expect((await cluster.client.get("held", { timeoutMs: 20_000 }))?.value).toBe("1");
    await lease.close({ timeoutMs: 20_000 });
  });

  it("a lease ends with its client, without an unhandled rejection", async () => {
    await using etcd = await startTestEtcd();
    const client = clientOver({
      endpoints: ["test"],
      clock: etcd.clock,
      transport: faultyMembers([{ name: "test", services: () => etcd.server.services }], {}),
    });
    const lease = await client.lease({ ttlSeconds: 3 });
    client.close();
    expect(lease.lost.reason).toMatchObject({ end: "closed" });
    await lease.close();
    await etcd.advance(10_000);
    await eventually("the lease is gone", async () => (await etcd.client.leases.list()).length === 0);
  });
});
