import { describe, expect, it, onTestFinished } from "vitest";
import type { EtcdClient } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";

async function clientWithSession(ttlSeconds: number): Promise<EtcdClient> {
  const etcd = await startTestEtcd();
  onTestFinished(() => etcd.close());
  await etcd.client.put("session", "ada", { ttlSeconds });
  return etcd.client;
}

async function grantedTo(client: EtcdClient, key: string): Promise<number | undefined> {
  return (await client.leases.timeToLive((await client.get(key))?.lease ?? 0n))?.grantedTtlSeconds;
}

describe("touch with a TTL", () => {
  it("writes nothing while the key has enough time left, unlike a plain touch", async () => {
    const client = await clientWithSession(60);
    const { revision } = await client.touch("session", { ttlSeconds: 100_000 });
    expect(await grantedTo(client, "session")).toBe(101_000);
    for (let n = 0; n < 20; n++) expect(await client.touch("session", { ttlSeconds: 100_000 })).toMatchObject({ revision });
    expect(await client.touch("session")).toMatchObject({ revision: revision + 1 });
  });

  it.each([
    [100_001, 101_002],
    [1000, 1010],
  ])("moves a TTL of 100,000 s to %d s, and leaves the lease's other keys alone", async (ttlSeconds, granted) => {
    const client = await clientWithSession(100_000);
    const lease = (await client.get("session"))?.lease;
    await client.put("other", "", { lease });
    await client.touch("session", { ttlSeconds });
    expect([await grantedTo(client, "session"), await grantedTo(client, "other")]).toEqual([granted, 100_000]);
  });

  it("detaches the key from a lease that its owner may revoke", async () => {
    const client = await clientWithSession(60);
    const { id } = await client.leases.grant({ ttlSeconds: 101_000 });
    await client.touch("session", { lease: id });
    await client.touch("session", { ttlSeconds: 100_000 });
    await client.leases.revoke(id);
    expect((await client.get("session"))?.value).toBe("ada");
  });
});
