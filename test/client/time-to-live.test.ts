/** Keys with `ttlSeconds`: shared leases, downtime and wrong clocks. */
import { expect, onTestFinished, test } from "vitest";
import { deadlineOf } from "../../src/api/index.ts";
import { op } from "../../src/client/index.ts";
import type { EtcdServer } from "../../src/embed/start-etcd.ts";
import { startTestEtcd } from "../../src/testing/index.ts";
import { VirtualClock } from "../../src/testing/virtual-clock.ts";
import { inFull } from "../support/amounts.ts";
import { startCluster } from "../support/cluster.ts";
import { eventually } from "../support/waiting.ts";

const HOUR_MS = 3_600_000;

class SettableClock extends VirtualClock {
  offsetMs = 0;

  override wallMs(): number {
    return super.wallMs() + this.offsetMs;
  }
}

async function start(...names: string[]) {
  const clocks = new Map(names.map((name) => [name, new SettableClock()]));
  const cluster = await startCluster(names, { electionTimeout: 500 }, (name) => ({ clock: clocks.get(name) }));
  onTestFinished(() => cluster.close());
  const setClocks = (offsetMs: number, only = names): void => {
    for (const [name, clock] of clocks) if (only.includes(name)) clock.offsetMs = offsetMs;
  };
  return { cluster, setClocks };
}

async function existing({ client }: Pick<EtcdServer, "client">, ...keys: string[]): Promise<string[]> {
  return (await Promise.all(keys.map((key) => client.get(key)))).flatMap((kv) => kv?.key ?? []);
}

async function checkDowntime(...names: string[]): Promise<void> {
  const { cluster, setClocks } = await start(...names);
  const { client } = cluster.member("a");
  await client.put("code", "", { ttlSeconds: 600 });
  await client
    .txn()
    .do(op.put("txn", "", { ttlSeconds: 900 }), op.put("session", "", { ttlSeconds: 7200 }))
    .commit();
  await client.put("lock", "", { lease: await client.leases.grant({ ttlSeconds: 600 }) });
  for (const name of names) await cluster.stop(name);
  setClocks(HOUR_MS);
  const firstReads = names.map(async (name) => {
    const member = await cluster.start(name);
    await member.ready;
    return existing(member, "code", "txn", "session", "lock");
  });
  expect(await Promise.all(firstReads)).toEqual(names.map(() => ["session", "lock"]));

  // As after a suspension of the machines.
  setClocks(3 * HOUR_MS);
  await eventually("the session has expired", async () => (await cluster.member("a").client.get("session")) === undefined);
  expect(await existing(cluster.member("a"), "lock")).toEqual(["lock"]);
}

test("L9: downtime counts for a key with a TTL, and not for a lease", () => checkDowntime("a"));

inFull("no member of a cluster returns an expired key after downtime", () => checkDowntime("a", "b", "c"));

inFull("a read that waits for a quorum does not return a key that expired during the outage", async () => {
  const { cluster, setClocks } = await start("a", "b");
  const member = cluster.member("a");
  await member.client.put("code", "", { ttlSeconds: 600 });
  await cluster.stop("b");
  await eventually("the leader is lost", () => member.server.leader === 0n);
  setClocks(HOUR_MS);
  expect((await Promise.all([existing(member, "code"), cluster.start("b")]))[0]).toEqual([]);
});

inFull("one wrong clock of three neither sets nor passes a deadline", async () => {
  const { cluster, setClocks } = await start("a", "b", "c");
  const leader = await cluster.leader();
  setClocks(-HOUR_MS, [leader.name]);
  await leader.client.put("code", "", { ttlSeconds: 600 });
  await leader.client.put("short", "", { ttlSeconds: 1 });
  setClocks(HOUR_MS, [leader.name]);
  await eventually("the short TTL is over", async () => (await leader.client.get("short")) === undefined);
  expect(await existing(leader, "code")).toEqual(["code"]);
});

test.each([
  ["a short TTL", () => 60, 250],
  ["a week", () => 604_800, 10],
  ["different TTLs", (n: number) => 86_400 + ((n * 7919) % 3600), 200],
])("concurrent rewrites with %s leave few leases", async (_name, ttlOf, leasesMax) => {
  await using etcd = await startTestEtcd();
  const rewrite = async (key: number): Promise<void> => {
    for (let round = 0; round < 10; round++) {
      const ttlSeconds = ttlOf(10 * key + round);
      const earliestMs = Date.now() + 1000 * ttlSeconds;
      await etcd.client.put(`${key}`, "", { ttlSeconds });
      // The wall clock has whole milliseconds.
      expect(deadlineOf((await etcd.client.get(`${key}`))?.lease ?? 0n)).toBeGreaterThan(earliestMs - 2);
    }
  };
  await Promise.all(Array.from({ length: 50 }, (_, key) => rewrite(key)));
  expect((await etcd.client.leases.list()).length).toBeLessThan(leasesMax);
});

test("revoking the lease of a key with a short TTL deletes no other key", async () => {
  await using etcd = await startTestEtcd();
  const keys = Array.from({ length: 20 }, (_, at) => `${at}`);
  for (const key of keys) await etcd.client.put(key, "", { ttlSeconds: 30 });
  await etcd.client.leases.revoke((await etcd.client.get("19"))?.lease ?? 0n);
  expect(await existing(etcd, ...keys)).toEqual(keys.slice(0, -1));
});

test("a lease is shared only while it covers the TTL and exists", async () => {
  await using etcd = await startTestEtcd();
  const { client } = etcd;
  const leaseOfPut = async (): Promise<bigint> => {
    await client.put("k", "", { ttlSeconds: 10_000 });
    return (await client.get("k"))?.lease ?? 0n;
  };
  expect((await client.leases.timeToLive(await leaseOfPut()))?.grantedTtlSeconds).toBe(10_000);
  await eventually("puts share a lease", async () => (await client.get("k"))?.lease === (await leaseOfPut()));
  const first = await leaseOfPut();
  await etcd.advance(10_000);
  const second = await leaseOfPut();
  await client.leases.revoke(second);
  expect(new Set([first, second, await leaseOfPut()]).size).toBe(3);
});

test("a deadline lease is not extended, and its ID cannot be chosen", async () => {
  const { cluster, setClocks } = await start("a");
  const { client, services } = cluster.member("a");
  await client.put("k", "", { ttlSeconds: 7200 });
  const id = (await client.get("k"))?.lease ?? 0n;
  setClocks(HOUR_MS);
  await eventually("a keep-alive reports what is left", async () => (await services.lease.leaseKeepAlive({ id }, {})).ttl <= 3600);
  await expect(client.leases.grant({ id: id + 1n, ttlSeconds: 5 })).rejects.toThrow("is reserved");
  await client.put("forever", "", { ttlSeconds: 8_000_000_000 });
  expect(deadlineOf((await client.get("forever"))?.lease ?? id)).toBeUndefined();
});

test("an adopted deadline lease is reported lost before its key expires", async () => {
  await using etcd = await startTestEtcd();
  const { client } = etcd;
  await client.put("k", "", { ttlSeconds: 600 });
  const adopted = await client.leases.adopt((await client.get("k"))?.lease ?? 0n);
  const ordinary = await client.lease({ ttlSeconds: 600 });
  await etcd.advance(100_000);
  await Promise.all([adopted.renew(), ordinary.renew()]);
  expect(adopted.lost.aborted).toBe(false);
  expect(adopted.safeForMs).toBeLessThan(500_000);
  await etcd.advance(499_000);
  expect([adopted.lost.aborted, ordinary.lost.aborted]).toEqual([true, false]);
});
