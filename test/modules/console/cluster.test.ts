/** Members, locks and what fills the store, on a cluster of three. */
import { once } from "node:events";
import { afterAll, beforeAll, expect, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { utf8Bytes } from "../../../src/base/bytes/bytes.ts";
import { runWhileLeader } from "../../../src/client/concurrency/index.ts";
import { startTestCluster, type TestCluster } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { allPages, b64, consoleOf, refusal, text } from "./support.ts";

let cluster: TestCluster;
let leader: string;
let followers: readonly string[];

beforeAll(async () => {
  cluster = await startTestCluster();
  leader = await cluster.leader();
  followers = cluster.names.filter((name) => name !== leader);
});

afterAll(() => cluster.close());

test("the member list shows each member's status, and keeps unreachable members", async () => {
  const [asked = "", stopped = ""] = followers;
  const request = consoleOf(cluster.member(asked));
  await cluster.client.put("a", "b");
  const members = await eventually(async () => {
    const answer = await request("members", {});
    return (
      answer.members.every(({ status }) => status !== undefined && status.behind === 0 && status.errors.length === 0) && answer.members
    );
  });
  expect(members.map(({ name, isThis }) => [name, isThis]).sort()).toEqual(cluster.names.map((name) => [name, name === asked]));
  expect(members.filter(({ isLeader }) => isLeader)).toHaveLength(1);
  for (const { status } of members) expect(status).toMatchObject({ errors: [], quotaBytes: 2 * 2 ** 30 });
  await cluster.stop(stopped);
  const gone = await eventually(async () =>
    (await request("members", {})).members.find(({ name, status }) => name === stopped && status === undefined),
  );
  expect(gone.problem).not.toBe("");
  expect(gone.isUp).toBe(false);
  await cluster.start(stopped);
});

test("every member shows the holders and waiters of locks", async () => {
  const { lock, lease, kv } = cluster.member(leader).services;
  const grant = async (ttl: number): Promise<bigint> => (await lease.leaseGrant(api.LeaseGrantRequest.create({ ttl }), {})).id;
  const [first, second, other] = [await grant(1000), await grant(500), await grant(700)];
  const name = utf8Bytes("jobs/report");
  await lock.lock(api.LockRequest.create({ name, lease: first }), {});
  const waiting = lock.lock(api.LockRequest.create({ name, lease: second }), {});
  await lock.lock(api.LockRequest.create({ name: utf8Bytes("jobs/other"), lease: other }), {});
  await kv.put(api.PutRequest.create({ key: utf8Bytes("no-lock"), lease: first }), {});
  for (const member of [leader, followers[0] as string]) {
    const request = consoleOf(cluster.member(member));
    const { locks } = await eventually(async () => {
      const answer = await request("locks", {});
      return answer.locks.length === 2 && answer.locks[1]?.count === 2 && (answer.locks[1].claims[0]?.left ?? 0) > 0 && answer;
    });
    expect(locks.map((one) => [text(one.name), one.claims.map((claim) => claim.lease)])).toEqual([
      ["jobs/other", [String(other)]],
      ["jobs/report", [String(first), String(second)]],
    ]);
    const [holder] = locks[1]?.claims ?? [];
    expect(holder?.grantedTtl).toBe(1000);
    expect(holder?.left).toBeLessThanOrEqual(1000);
    const pages = await allPages((from) => request("locks", { limit: 1, ...(from === undefined ? {} : { from }) }));
    expect(pages.map((page) => page.locks.map((one) => text(one.name)))).toEqual([["jobs/other"], ["jobs/report"]]);
    expect((await request("locks", { prefix: b64("jobs/r") })).locks).toHaveLength(1);
  }
  await lease.leaseRevoke(api.LeaseRevokeRequest.create({ id: first }), {});
  expect(text(Buffer.from((await waiting).key).toString("base64"))).toBe(`jobs/report/${second.toString(16)}`);
  const { locks } = await consoleOf(cluster.member(leader))("locks", { prefix: b64("jobs/report") });
  expect(locks[0]?.claims.map((claim) => claim.lease)).toEqual([String(second)]);
});

test.each([
  ["web-2", /^web-2$/],
  [undefined, /^member [0-9a-f]+ client \w+@\d+@\S+$/],
])("an election with the identity %s is one lock, with its holder's name", async (identity, expected) => {
  const member = cluster.member(leader);
  const stop = new AbortController();
  const untilStopped = (): Promise<unknown> => once(stop.signal, "abort");
  const leading = runWhileLeader(member.client.namespace("app__1/"), "cron", untilStopped, { identity, signal: stop.signal });
  const found = async () => (await consoleOf(member)("locks", { prefix: b64("app__1/") })).locks;
  await eventually(async () => (await found()).some(({ name }) => text(name) === "app__1/cron"));
  expect((await found()).map(({ claims }) => text(claims[0]?.identity ?? ""))).toEqual([expect.stringMatching(expected)]);
  stop.abort();
  await Promise.allSettled([leading]);
  await eventually(async () => (await found()).length === 0);
});

test("leases are listed by their ids, a page at a time, on every member", async () => {
  const { lease, kv } = cluster.member(leader).services;
  for (const { id } of (await lease.leaseLeases(api.LeaseLeasesRequest.create({}), {})).leases)
    await lease.leaseRevoke(api.LeaseRevokeRequest.create({ id }), {});
  // In no order; programs may choose any id, also one below zero.
  const ids = Array.from({ length: 300 }, (_, i) => BigInt(((i * 77) % 300) * 2 - 9) * 10n ** 15n);
  await Promise.all(ids.map((id) => lease.leaseGrant(api.LeaseGrantRequest.create({ id, ttl: 900 }), {})));
  const inOrder = ids.toSorted((a, b) => Number(a - b));
  for (const key of ["leased/1", "leased/2"]) await kv.put(api.PutRequest.create({ key: utf8Bytes(key), lease: inOrder[1] ?? 0n }), {});
  for (const member of [leader, followers[0] as string]) {
    const request = consoleOf(cluster.member(member));
    await eventually(async () => (await request("leases", {})).leases[1]?.keys === 2);
    const pages = await allPages((from) => request("leases", { limit: 100, ...(from === undefined ? {} : { from }) }));
    expect(pages.map(({ rank, count }) => [rank, count])).toEqual([0, 100, 200].map((rank) => [rank, 300]));
    const rows = pages.flatMap((page) => page.leases);
    expect(rows.map(({ id }) => BigInt(id))).toEqual(inOrder);
    expect(rows.filter(({ grantedTtl, left = 0 }) => grantedTtl !== 900 || left < 1 || left > 910)).toEqual([]);
    expect(rows.flatMap(({ key }) => (key === undefined ? [] : text(key)))).toEqual(["leased/1"]);
    const two = await request("leases", { limit: 2 });
    expect((await request("leases", { limit: 1, from: two.next ?? "" })).leases[0]?.id).toBe(String(inOrder[2]));
    expect(await refusal(request("leases", { from: `2.${b64("no id")}` }))).toBe("console-wrong-request");
  }
});

test("storage says what fills the store", async () => {
  const request = consoleOf(cluster.member(leader));
  const { client } = cluster;
  for (let i = 0; i < 20; i += 1) await client.put("big/one", "x".repeat(1000));
  for (let i = 0; i < 10; i += 1) await client.put(`small/${i}`, "y");
  await client.delete("small/3");
  // The console shows what its member has, and a follower may have answered before the leader has
  // applied.
  await cluster.member(leader).services.kv.range(api.RangeRequest.create({ key: utf8Bytes("small/3") }), {});
  const storage = await request("storage", {});
  const [big, small] = ["big/", "small/"].map((name) => storage.folders.find(({ key }) => text(key) === name));
  expect([big?.keys, small?.keys]).toEqual([1, 9]);
  expect(big?.historyBytes).toBeGreaterThan(19_000);
  expect(storage.total.keys).toBe((await request("tree", {})).count);
  expect(storage.storeBytes).toBeGreaterThan(20_000);
  expect(await request("storage", { limit: 1 })).toMatchObject({ folders: [big], keys: [{ key: b64("big/one") }] });
});
