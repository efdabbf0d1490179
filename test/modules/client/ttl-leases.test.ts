/** The leases of keys with `ttlSeconds`, as a program sees them. */
import { expect, onTestFinished, test, vi } from "vitest";
import { deadlineOf } from "../../../src/api/index.ts";
import { compare, type EtcdClient, op } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { revokeLeaseOf } from "../../support/revoke.ts";
import { eventually } from "../../support/waiting.ts";

async function putFor(client: EtcdClient, key: string, ttlSeconds: number): Promise<bigint> {
  await client.put(key, "", { ttlSeconds });
  return (await client.get(key))?.lease ?? 0n;
}

async function leaseCountFallsTo(client: EtcdClient, count: number): Promise<void> {
  await eventually(`${count} leases are left`, async () => (await client.leases.list()).length <= count);
}

test("revoking the lease of a rewritten key with a short TTL deletes no other key", async () => {
  await using etcd = await startTestEtcd();
  const { client } = etcd;
  let last = 0n;
  for (let at = 0; at < 60; at += 1) last = await putFor(client, `${Math.floor(at / 3)}`, 99);
  await client.leases.revoke(last);
  expect([await client.count("", { prefix: true }), await client.get("19")]).toEqual([19, undefined]);
});

test("revoking the lease of a key with a long TTL is rejected if it would delete the keys of other puts", async () => {
  await using etcd = await startTestEtcd();
  const { client } = etcd;
  let last = 0n;
  for (let at = 0; at < 50; at += 1) last = await putFor(client.namespace(`${at}/`), "session", 3600);
  await expect(client.namespace("49/").leases.revoke(last)).rejects.toMatchObject({ reason: "invalid-use" });
  expect(await client.count("", { prefix: true })).toBe(50);
});

test("revoking the lease of a deleted key with a long TTL does not delete the one key that is left", async () => {
  await using etcd = await startTestEtcd();
  const { client } = etcd;
  const leases: bigint[] = [];
  while (leases.length < 2 || leases.at(-1) !== leases.at(-2)) leases.push(await putFor(client, `${leases.length}`, 3600));
  await client.delete(`${leases.length - 1}`);
  await expect(client.leases.revoke(leases.at(-1) ?? 0n)).rejects.toMatchObject({ reason: "invalid-use" });
  expect(await client.count("", { prefix: true })).toBe(leases.length - 1);
});

test("a program can revoke the lease that it has just replaced", async () => {
  await using etcd = await startTestEtcd();
  const { client } = etcd;
  for (let [round, old] = [0, await putFor(client, "k", 60)]; round < 5; round += 1) {
    const lease = await putFor(client, "k", 60);
    await client.leases.revoke(old);
    expect((await client.get("k"))?.lease).toBe(lease);
    old = lease;
  }
});

test.each([
  ["the first put, after many rapid rewrites", 0, 100, 0],
  ["a rewrite, after many slow ones", 1, 40, 2000],
  ["a rapid rewrite, after a few more", 1, 20, 0],
])("a program can attach a key to the lease of %s", async (_, before, after, pauseMs) => {
  await using etcd = await startTestEtcd();
  const leases: bigint[] = [];
  while (leases.length <= before + after) {
    leases.push(await putFor(etcd.client, "k", 99));
    if (pauseMs > 0) await etcd.advance(pauseMs);
  }
  await etcd.client.put("attached", "", { lease: leases[before] as bigint });
  await etcd.advance(1000);
  expect(await etcd.client.count("attached", { prefix: false })).toBe(1);
});

test("rapid rewrites with a short TTL leave few leases for each key, and every lease that has a key", async () => {
  await using etcd = await startTestEtcd();
  const { client } = etcd;
  await putFor(client, "0", 60);
  await client.put("attached", "", { lease: await putFor(client, "0", 60) });
  const rewrite = async (key: number): Promise<void> => {
    for (let round = 0; round < 10; round += 1) await client.put(`${key}`, "", { ttlSeconds: 60 });
  };
  await Promise.all(Array.from({ length: 50 }, (_, key) => rewrite(key)));
  await leaseCountFallsTo(client, 3 * 50 + 32 + 1);
  expect(await client.count("", { prefix: true })).toBe(51);
});

test("failed attempts to create a key neither pile up leases nor touch the holder's", async () => {
  await using etcd = await startTestEtcd();
  const { client } = etcd;
  const create = () =>
    client
      .txn()
      .if(compare.createRevision("k", "=", 0))
      .do(op.put("k", "", { ttlSeconds: 60 }))
      .commit();
  await create();
  await etcd.advance(30_000);
  for (let round = 0; round < 100; round += 1) expect((await create()).succeeded).toBe(false);
  await leaseCountFallsTo(client, 4 + 32);
  expect((await client.leases.timeToLive((await client.get("k"))?.lease ?? 0n))?.ttlSeconds).toBeLessThanOrEqual(30);
});

test("a burst of puts costs two log entries each", async () => {
  await using etcd = await startTestEtcd();
  const { client } = etcd;
  const before = (await client.maintenance.status()).raftIndex;
  await Promise.all(Array.from({ length: 1000 }, (_, at) => client.put(`${at}`, "", { ttlSeconds: 90 })));
  expect((await client.maintenance.status()).raftIndex - before).toBeLessThan(2010);
});

test.each([90, 600])("the lease of a TTL of %d s can be copied with its ID, and the copy can be kept alive", async (ttlSeconds) => {
  await using from = await startTestEtcd();
  await using to = await startTestEtcd();
  const id = await putFor(from.client, "k", ttlSeconds);
  const copy = await to.client.lease({ id, ttlSeconds, keepAlive: false });
  await to.client.put("k", "", { lease: id });
  for (let round = 0; round < 2; round += 1) {
    await to.advance(ttlSeconds * 600);
    await copy.renew();
  }
  expect([(await to.client.get("k"))?.lease, copy.lost.aborted]).toEqual([id, false]);
});

test("a fake Date expires no key", async () => {
  await using etcd = await startTestEtcd();
  const { client } = etcd;
  await putFor(client, "before", 90);
  vi.useFakeTimers({ toFake: ["Date"], now: Date.now() - 86_400_000 });
  onTestFinished(() => void vi.useRealTimers());
  await putFor(client, "during", 3600);
  vi.setSystemTime(Date.now() + 2 * 86_400_000);
  expect(await client.count("", { prefix: true })).toBe(2);
  await etcd.advance(3_700_000);
  expect(await client.count("", { prefix: true })).toBe(0);
});

test.each([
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
  await revokeLeaseOf(client, "k");
  expect(new Set([first, second, await leaseOfPut()]).size).toBe(3);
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
