/**
 * No request, however much it asks for, is answered in one go: between two turns of the event loop
 * only so much is done, whatever there is in the store. What is counted is work, not time, so a
 * path that forgets to give way is found on any machine.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { type EtcdServer, startEtcd } from "../../../src/index.ts";
import { text } from "../../support/cluster.ts";
import { WorkMeter } from "../../support/work-meter.ts";

const KEYS = 20_000;
/** Less than once for each key. */
const WORK_MAX = 19_000;
const OPS = 100;
const ALL = { key: text("k/"), rangeEnd: text("k0") };
const LEASE = 77n;
const keyOf = (n: number): Uint8Array => text(`k/${String(n).padStart(6, "0")}`);

const meter = new WorkMeter();
let member: EtcdServer;

beforeAll(async () => {
  // Counting makes it slow, and requests may take as long as elections do.
  const electionTimeout = 50_000;
  member = await startEtcd({ name: "m", inMemory: true, listenClientUrls: [], listenPeerUrls: [], clock: meter.clock, electionTimeout });
  await member.ready;
}, 60_000);

afterAll(async () => {
  await member.close();
  meter.close();
});

async function fill(lease = 0n): Promise<void> {
  const asked: Promise<unknown>[] = [];
  for (let from = 0; from < KEYS; from += OPS) {
    const success = Array.from({ length: OPS }, (_, n) =>
      api.RequestOp.create({ requestPut: api.PutRequest.create({ key: keyOf(from + n), value: text("v"), lease }) }),
    );
    asked.push(member.services.kv.txn(api.TxnRequest.create({ success }), {}));
  }
  await Promise.all(asked);
}

async function revision(): Promise<number> {
  const { header } = await member.services.kv.range(api.RangeRequest.create({ key: text("k"), serializable: true }), {});
  return header?.revision ?? 0;
}

/** Reads events until there are so many. */
async function watch(create: Partial<api.WatchCreateRequest>, events: number): Promise<void> {
  const session = member.services.watch.watch({});
  session.send(api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ ...ALL, ...create }) }));
  for (let seen = 0; seen < events;) for (const one of (await session.next()) ?? []) seen += one.events.length;
  session.close();
}

async function expectSlices(what: string, work: () => Promise<unknown>): Promise<void> {
  const { count, where } = await meter.during(work);
  expect(count, `${what}: ${where} runs ${count} times in one turn`).toBeLessThan(WORK_MAX);
  expect(count, `${what} is measured`).toBeGreaterThan(100);
}

test("large ranges yield to the event loop", async () => {
  await fill();
  const { kv } = member.services;
  const range = (more: Partial<api.RangeRequest>) => () => kv.range(api.RangeRequest.create({ ...ALL, ...more }), {});
  await expectSlices("everything", range({}));
  await expectSlices("keys only", range({ keysOnly: true }));
  await expectSlices("by value", range({ sortTarget: api.SortTarget.VALUE, sortOrder: api.SortOrder.DESCEND }));
  await expectSlices("the past", range({ revision: (await revision()) - 10 }));
  const compare = Array.from({ length: 2 }, () => api.Compare.create({ ...ALL, target: api.CompareTarget.VERSION, version: 1 }));
  const success = Array.from({ length: 2 }, () => api.RequestOp.create({ requestRange: api.RangeRequest.create(ALL) }));
  await expectSlices("a transaction of ranges", () => kv.txn(api.TxnRequest.create({ compare, success }), {}));
}, 300_000);

test("writes to many keys, and their watchers, yield to the event loop", async () => {
  const { kv } = member.services;
  await fill();
  const session = member.services.watch.watch({});
  session.send(api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ ...ALL, prevKv: true }) }));
  await session.next();
  await expectSlices("a delete with previous pairs, and its watcher", async () => {
    await kv.deleteRange(api.DeleteRangeRequest.create({ ...ALL, prevKv: true }), {});
    for (let seen = 0; seen < KEYS;) for (const one of (await session.next()) ?? []) seen += one.events.length;
  });
  session.close();
  await expectSlices("watching one large revision of the past", async () => watch({ startRevision: await revision(), prevKv: true }, KEYS));
  await expectSlices("the same in fragments", async () => watch({ startRevision: await revision(), fragment: true }, KEYS));
  await expectSlices("watching the whole past", () => watch({ startRevision: 2 }, 2 * KEYS));
  const { maintenance } = member.services;
  await expectSlices("a hash", () => maintenance.hashKv(api.HashKVRequest.create({}), {}));
  await expectSlices("a compaction", async () =>
    kv.compact(api.CompactionRequest.create({ revision: await revision(), physical: true }), {}),
  );
}, 300_000);

test("leases with many keys, and many leases, yield to the event loop", async () => {
  const { lease } = member.services;
  await lease.leaseGrant(api.LeaseGrantRequest.create({ id: LEASE, ttl: 600 }), {});
  await fill(LEASE);
  await expectSlices("the keys of a lease", () => lease.leaseTimeToLive(api.LeaseTimeToLiveRequest.create({ id: LEASE, keys: true }), {}));
  await expectSlices("the end of a lease", () => lease.leaseRevoke(api.LeaseRevokeRequest.create({ id: LEASE }), {}));
  await Promise.all(Array.from({ length: KEYS }, () => lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 600 }), {})));
  await expectSlices("all leases", () => lease.leaseLeases(api.LeaseLeasesRequest.create({}), {}));
}, 300_000);
