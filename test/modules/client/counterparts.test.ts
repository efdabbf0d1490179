/** Results can be serialized and passed back. */
import { deepStrictEqual } from "node:assert";
import { describe, expect, it } from "vitest";
import { leaderOf, openSession, Queue, stm } from "../../../src/client/concurrency/index.ts";
import { op } from "../../../src/client/index.ts";
import { msgpack } from "../../../src/client/msgpack.ts";
import { startTestCluster, startTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf, WAYS } from "./support.ts";

const copy = <T>(value: T) => JSON.parse(JSON.stringify(value));

describe("results", { timeout: 90_000 }, () => {
  it.each(WAYS)("pass through JSON.stringify, $name", async (way) => {
    await using etcd = await startTestEtcd({ listen: true });
    await using client = way.connect(etcd);
    await using session = await openSession(client);
    await using watch = client.watch("k", { fromRevision: 1 });
    const { lease } = session;
    const put = await client.put("k", "v", { lease });
    await session.election("e").campaign("me");
    const kv = await client.get("k");
    const fields = { key: "k", value: "v", createRevision: put.revision, modRevision: put.revision, version: 1 };
    deepStrictEqual(kv, { ...fields, lease: lease.id });
    expect(copy(kv)).toEqual({ ...fields, lease: String(lease.id) });
    expect(copy(await client.leases.list())).toEqual([String(lease.id)]);
    expect(await client.leases.timeToLive(copy(kv).lease)).toBeDefined();
    const { cluster, maintenance } = client;
    const results = await Promise.all([
      client.range("k"),
      client.keys("k", { prefix: false }),
      client
        .txn()
        .do(op.get("k"), op.txn({ do: [op.delete("missing")] }))
        .commit(),
      watch.next(),
      client.leases.grant({ ttlSeconds: 5 }),
      leaderOf(client, "e"),
      cluster.members(),
      maintenance.status(),
      maintenance.hashKv(),
      client.auth.status(),
    ]);
    expect(JSON.stringify([put, lease, results])).toContain(`"memberId":"${put.header.memberId}"`);
  });

  it("results of alarms and permissionsOf are accepted by their counterparts", async () => {
    await using etcd = await startTestEtcd();
    const { maintenance, auth } = etcd.client.namespace("app/");
    const { services, id } = etcd.server;
    for (const pass of [<T>(alarm: T) => alarm, copy]) {
      await services.maintenance.alarm({ action: 1, memberId: BigInt(`0x${id}`), alarm: 1 }, {});
      const [alarm] = await maintenance.alarms();
      await maintenance.disarm(pass(alarm!));
      expect(await maintenance.alarms()).toEqual([]);
    }
    await Promise.all([auth.addRole("a"), auth.addRole("b")]);
    await auth.grantPermission("a", { type: "WRITE", key: "k", prefix: true });
    const granted = await auth.permissionsOf("a");
    await auth.grantPermission("b", granted[0]!);
    await auth.revokePermission("a", granted[0]!);
    expect([await auth.permissionsOf("a"), await auth.permissionsOf("b")]).toEqual([[], granted]);
  });

  it("results that name a member are accepted wherever a member is", async () => {
    await using members = await startTestCluster({ config: { strictReconfigCheck: false } });
    const target = members.member(await members.follower());
    await members.member(await members.leader()).client.maintenance.moveLeader(target.id);
    await eventually("the leader has changed", () => target.isLeader);
    const { cluster } = target.client;
    const { member } = await cluster.addMember({ peerUrls: ["http://127.0.0.1:1"], isLearner: true });
    await cluster.updateMember(member!, ["http://127.0.0.1:2"]);
    await cluster.removeMember(copy(member).id);
    await cluster.removeMember(members.member(await members.follower()).id);
    expect(await cluster.members()).toHaveLength(2);
    expect((await failureOf(cluster.removeMember("12"))).reason).toBe("member-not-found");
    expect((await failureOf(cluster.removeMember("m1"))).message).toContain('such as server.id, not "m1"');
  });

  it("results of encodeValue are not encoded again by a codec that takes bytes", async () => {
    await using etcd = await startTestEtcd();
    const client = etcd.client.withValues(msgpack<Date>());
    const queue = new Queue(client, "q");
    await queue.enqueue(new Date(1));
    await stm(client, (tx) => tx.put("k", new Date(2)));
    expect([(await queue.dequeue()).value, (await client.get("k"))?.value]).toEqual([new Date(1), new Date(2)]);
  });
});

describe("options", { timeout: 90_000 }, () => {
  it("ttlSeconds expires a key unless it is written again, also in a transaction", async () => {
    await using etcd = await startTestEtcd();
    const { client } = etcd;
    const keys = async (): Promise<string[]> => (await client.keys("", { prefix: true })).keys.map(({ key }) => key);
    for (const key of ["kept", "short"]) await client.put(key, "", { ttlSeconds: 90 });
    await client.put("kept", "");
    const nested = op.txn({ do: [op.put("nested", "", { ttlSeconds: 90 })] });
    await client
      .txn()
      .do(op.put("long", "", { ttlSeconds: 10_000 }), nested)
      .commit();
    expect(await keys()).toEqual(["kept", "long", "nested", "short"]);
    await etcd.advance(91_000);
    await eventually("the short TTLs have passed", async () => String(await keys()) === "kept,long");
    await expect(client.put("k", "", { ttlSeconds: 0 })).rejects.toThrow("ttlSeconds must be a number greater than 0");
  });
});
