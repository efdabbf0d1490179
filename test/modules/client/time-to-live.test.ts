/** Keys with `ttlSeconds`: downtime, wrong clocks and backups. */
import { readdirSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { type ArchiveObject, newestOf, objectAt, parsePath, timelineOf } from "../../../src/add-ons/continuous-backup/format/names.ts";
import { encodeObject } from "../../../src/add-ons/continuous-backup/format/object.ts";
import * as api from "../../../src/api/index.ts";
import { compare, op } from "../../../src/client/index.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { raftRequest } from "../../../src/server/consensus/raft-request.ts";
import { threadedCodec } from "../../../src/storage/backend/segments/codec.ts";
import { VirtualClock } from "../../../src/testing/virtual-clock.ts";
import { startCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";
import { archived, backup, Site } from "../continuous-backup/support.ts";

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

async function leaseOf({ client }: Pick<EtcdServer, "client">, key: string): Promise<bigint> {
  return (await client.get(key))?.lease ?? 0n;
}

async function checkDowntime(...names: string[]): Promise<void> {
  const { cluster, setClocks } = await start(...names);
  const { client } = cluster.member("a");
  await client.put("code", "", { ttlSeconds: 600 });
  await client.put("short", "", { ttlSeconds: 90 });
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
    return existing(member, "code", "short", "txn", "session", "lock");
  });
  expect(await Promise.all(firstReads)).toEqual(names.map(() => ["session", "lock"]));

  // As after a suspension of the machines.
  setClocks(3 * HOUR_MS);
  await eventually("the session has expired", async () => (await cluster.member("a").client.get("session")) === undefined);
  expect(await existing(cluster.member("a"), "lock")).toEqual(["lock"]);
}

test("L9: downtime counts for a key with a TTL, and not for a lease", () => checkDowntime("a"));

test("no member of a cluster returns an expired key after downtime", () => checkDowntime("a", "b", "c"));

test("a read that waits for a quorum does not return a key that expired during the outage", async () => {
  const { cluster, setClocks } = await start("a", "b");
  const member = cluster.member("a");
  await member.client.put("code", "", { ttlSeconds: 600 });
  await cluster.stop("b");
  await eventually("the leader is lost", () => member.server.leader === 0n);
  setClocks(HOUR_MS);
  expect((await Promise.all([existing(member, "code"), cluster.start("b")]))[0]).toEqual([]);
});

test("one wrong clock of three neither sets nor passes a deadline", async () => {
  const { cluster, setClocks } = await start("a", "b", "c");
  const leader = await cluster.leader();
  setClocks(-HOUR_MS, [leader.name]);
  await leader.client.put("code", "", { ttlSeconds: 600 });
  await leader.client.put("short", "", { ttlSeconds: 1 });
  setClocks(HOUR_MS, [leader.name]);
  await eventually("the short TTL is over", async () => (await leader.client.get("short")) === undefined);
  expect(await existing(leader, "code")).toEqual(["code"]);
});

test("L9: a keep-alive moves the deadline of a short TTL, and downtime still counts", async () => {
  const { cluster, setClocks } = await start("a");
  const restartAt = async (offsetMs: number): Promise<EtcdServer> => {
    await cluster.stop("a");
    setClocks(offsetMs);
    const member = await cluster.start("a");
    await member.ready;
    return member;
  };
  await cluster.member("a").client.put("session", "", { ttlSeconds: 90 });
  const id = await leaseOf(cluster.member("a"), "session");
  expect(await (await restartAt(50_000)).client.leases.keepAliveOnce(id)).toBe(90);
  expect(await existing(await restartAt(100_000), "session")).toEqual(["session"]);
  const member = await restartAt(HOUR_MS);
  expect(await member.client.leases.keepAliveOnce(id)).toBe(0);
  expect(await existing(member, "session")).toEqual([]);
});

test("a keep-alive does not extend a long TTL", async () => {
  const { cluster, setClocks } = await start("a");
  const { client } = cluster.member("a");
  await client.put("k", "", { ttlSeconds: 7200 });
  const id = await leaseOf({ client }, "k");
  setClocks(HOUR_MS);
  expect(await client.leases.keepAliveOnce(id)).toBeLessThanOrEqual(3600);
});

const REQUESTS_THAT_SEE_A_KEY: Readonly<Record<string, (client: EtcdServer["client"]) => Promise<boolean>>> = {
  get: async (client) => (await client.get("code/1")) !== undefined,
  "serializable get": async (client) => (await client.get("code/1", { serializable: true })) !== undefined,
  count: async (client) => (await client.count("code/", { prefix: true })) > 0,
  put: async (client) => (await client.put("code/1", "", { previous: true })).previous !== undefined,
  delete: async (client) => (await client.delete("code/1")).deleted > 0,
  comparison: async (client) =>
    (
      await client
        .txn()
        .if(compare.value("code/1", "=", "4711"))
        .do(op.put("password", ""))
        .commit()
    ).succeeded,
  "read-only transaction": async (client) => (await client.txn().do(op.get("code/1")).commit()).results[0] !== undefined,
};

test.each(Object.entries(REQUESTS_THAT_SEE_A_KEY))("L10: the first %s after a suspension does not see an expired key", async (_, sees) => {
  const { cluster, setClocks } = await start("a");
  const { client } = cluster.member("a");
  await client.put("code/1", "4711", { ttlSeconds: 60 });
  expect(await sees(client)).toBe(true);
  await client.put("code/1", "4711", { ttlSeconds: 60 });
  setClocks(HOUR_MS);
  expect(await sees(client)).toBe(false);
});

test("L10: a follower does not redeem an expired code, and its wrong clock expires nothing", async () => {
  const { cluster, setClocks } = await start("a", "b", "c");
  const leader = await cluster.leader();
  const follower = [...cluster.members.values()].find((member) => member !== leader) as EtcdServer;
  const redeems = REQUESTS_THAT_SEE_A_KEY.comparison as (client: EtcdServer["client"]) => Promise<boolean>;
  await follower.client.put("code/1", "4711", { ttlSeconds: 90 });
  setClocks(HOUR_MS, [follower.name]);
  expect([await redeems(follower.client), await follower.client.count("code/", { prefix: true })]).toEqual([true, 1]);
  const other = [...cluster.members.values()].find((member) => member !== leader && member !== follower) as EtcdServer;
  await other.client.get("code/1");
  setClocks(HOUR_MS);
  expect(await redeems(other.client)).toBe(false);
});

test("a mass expiry holds back only the requests for expired keys", async () => {
  const { cluster, setClocks } = await start("a");
  const { client, server } = cluster.member("a");
  const putCodes = (prefix: string) => Array.from({ length: 1500 }, (_, at) => client.put(`${prefix}/${at}`, "", { ttlSeconds: 90 }));
  await Promise.all([client.put("live/1", ""), ...putCodes("code")]);
  await Promise.all(putCodes("session"));
  setClocks(HOUR_MS);
  expect([await client.count("live/", { prefix: true }), await existing({ client }, "live/1")]).toEqual([1, ["live/1"]]);
  await client.put("live/2", "");
  expect(await client.get("session/1499")).toBeUndefined();
  expect(server.state.lessor.size).toBeGreaterThan(0);
  expect(await client.count("", { prefix: true })).toBe(2);
});

test("a restore from a continuous backup keeps the deadlines", async () => {
  await using site = new Site();
  const old = await site.start("old");
  await old.client.put("short", "", { ttlSeconds: 90 });
  await old.client.put("long", "", { ttlSeconds: 600 });
  await old.client.put("week", "", { ttlSeconds: 604_800 });
  await archived(old);
  await old.close();
  expect(await backup("restore", site.url, "--data-dir", site.path("new"), "--replace")).toMatchObject({ status: 0 });
  const clock = new SettableClock();
  clock.offsetMs = HOUR_MS;
  expect(await existing(await site.start("new", { clock }), "short", "long", "week")).toEqual(["week"]);
});

test("L11: a restore drops the stored deadlines if an earlier release has continued the backup", async () => {
  await using site = new Site();
  const old = await site.start("old");
  await old.client.put("short", "", { ttlSeconds: 90 });
  await archived(old);
  await old.close();
  const objects = readdirSync(site.bucket, { recursive: true }).flatMap((path) => parsePath(String(path)) ?? []);
  const tail = newestOf(objects) as ArchiveObject;
  const { path } = objectAt(timelineOf(tail), { ...tail, sequence: tail.sequence + 1, id: "f".repeat(16), parent: tail.id }, "changes");
  await writeFile(join(site.bucket, path), encodeObject({ path, previous: tail.path }, [], { codec: threadedCodec }));
  expect(await backup("restore", site.url, "--data-dir", site.path("new"), "--replace")).toMatchObject({ status: 0 });
  const clock = new SettableClock();
  clock.offsetMs = HOUR_MS;
  expect(await existing(await site.start("new", { clock }), "short")).toEqual(["short"]);
});

test("a single node counts downtime for a key that is put while it raises its format level", async () => {
  const { cluster, setClocks } = await start("a");
  const { client, server } = cluster.member("a");
  const memberAttributes = api.MemberAttributes.create({ name: "a" });
  await server.serviceCore.propose(raftRequest("member-attributes-set", { memberId: server.memberId, memberAttributes }), {});
  await client.put("first", "", { ttlSeconds: 90 });
  setClocks(HOUR_MS);
  expect(await existing({ client }, "first")).toEqual([]);
});

test("L11: the start of an earlier release drops the stored deadlines, until all members understand them again", async () => {
  const { cluster, setClocks } = await start("a", "b", "c");
  const leader = await cluster.leader();
  const follower = [...cluster.members.values()].find((member) => member !== leader) as EtcdServer;
  const levels = (): string => [...cluster.members.values()].map(({ server }) => server.state.membership.formatLevel).join();
  await leader.client.put("before", "", { ttlSeconds: 90 });
  await leader.client.put("long", "", { ttlSeconds: 600 });
  const longId = await leaseOf(leader, "long");

  await cluster.stop(follower.name);
  const memberAttributes = api.MemberAttributes.create({ name: follower.name });
  const withoutLevel = raftRequest("member-attributes-set", { memberId: follower.server.memberId, memberAttributes });
  await leader.server.serviceCore.propose(withoutLevel, {});
  await eventually("the level is lowered", () => levels() === "0,0");
  await leader.client.put("during", "", { ttlSeconds: 90 });
  await expect(leader.client.leases.grant({ id: longId + 1n, ttlSeconds: 5 })).rejects.toThrow("is reserved until all members");

  await (await cluster.start(follower.name)).ready;
  await eventually("the level is raised", () => levels() === "2,2,2");
  await (await cluster.leader()).client.put("after", "", { ttlSeconds: 90 });
  for (const name of cluster.names) await cluster.stop(name);
  setClocks(HOUR_MS);
  for (const member of await Promise.all(cluster.names.map((name) => cluster.start(name)))) {
    await member.ready;
    expect(await existing(member, "before", "long", "during", "after")).toEqual(["before", "during"]);
  }
});
