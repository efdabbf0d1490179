import { afterEach, expect, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { isRpcError } from "../../../src/api/rpc-errors.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { someOf } from "../../support/amounts.ts";
import { hashOf, startCluster, type TestCluster, text } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";

/** More than is executed in one turn of the event loop. */
const KEYS = 3000;
const ALL = { key: text("k/"), rangeEnd: text("k0") };
const keyOf = (n: number): string => `k/${String(n).padStart(6, "0")}`;

let cluster: TestCluster | undefined;
afterEach(async () => {
  await cluster?.close();
  cluster = undefined;
});

async function fill(member: EtcdServer, lease = 0n): Promise<void> {
  for (let from = 0; from < KEYS; from += 100) {
    const success = Array.from({ length: 100 }, (_, n) =>
      api.RequestOp.create({ requestPut: api.PutRequest.create({ key: text(keyOf(from + n)), value: text("v"), lease }) }),
    );
    await member.services.kv.txn(api.TxnRequest.create({ success }), {});
  }
}

async function revisionOf({ services }: EtcdServer): Promise<number> {
  const { header } = await services.kv.range(api.RangeRequest.create({ key: text("k"), serializable: true }), {});
  return header?.revision ?? 0;
}

/** Looks again and again, and notes every different thing that it sees. */
function looking(look: () => Promise<unknown>): { end(): Promise<Set<unknown>> } {
  const seen = new Set<unknown>();
  let over = false;
  const running = (async () => {
    while (!over) {
      seen.add(await look());
      await new Promise((resolve) => setImmediate(resolve));
    }
  })();
  // Told by `end`.
  running.catch(() => undefined);
  return {
    async end() {
      over = true;
      await running;
      return seen;
    },
  };
}

function count(member: EtcdServer, more: Partial<api.RangeRequest>): () => Promise<unknown> {
  return async () => {
    const { count, kvs } = await member.services.kv.range(api.RangeRequest.create({ ...ALL, serializable: true, ...more }), {});
    return more.countOnly === true ? count : kvs.length;
  };
}

/** The revisions of the events for all keys, with the number of each. */
async function watch(member: EtcdServer): Promise<Map<number, number>> {
  const revisions = new Map<number, number>();
  const session = member.services.watch.watch({});
  session.send(api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ ...ALL, prevKv: true }) }));
  await session.next();
  void (async () => {
    for (let some = await session.next(); some !== undefined; some = await session.next()) {
      for (const { events } of some) {
        const revision = events[0]?.kv?.modRevision ?? 0;
        revisions.set(revision, (revisions.get(revision) ?? 0) + events.length);
        expect(events.every(({ prevKv }) => prevKv !== undefined)).toBe(true);
      }
    }
  })().catch(() => undefined);
  return revisions;
}

test("a long request's changes are seen whole or not at all: by readers, watchers, leases, on every member", async () => {
  // Three members, and all that looks at them, share one thread: on a busy machine the usual
  // timeout of a test would bring elections.
  cluster = await startCluster(["a", "b", "c"], { heartbeatInterval: 100, electionTimeout: 5000 });
  const all = [...cluster.members.values()];
  const leader = await cluster.leader();
  const { kv, lease } = leader.services;

  const requests: Record<string, (id: bigint) => Promise<{ header?: api.ResponseHeader | undefined }>> = {
    "a delete": () => kv.deleteRange(api.DeleteRangeRequest.create(ALL), {}),
    "a transaction": () => {
      const half = keyOf(KEYS / 2);
      const parts = [
        { key: ALL.key, rangeEnd: text(half) },
        { key: text(half), rangeEnd: ALL.rangeEnd },
      ];
      const success = parts.map((part) => api.RequestOp.create({ requestDeleteRange: api.DeleteRangeRequest.create(part) }));
      return kv.txn(api.TxnRequest.create({ success }), {});
    },
    "the end of a lease": (id) => lease.leaseRevoke(api.LeaseRevokeRequest.create({ id }), {}),
  };
  for (const [what, request] of someOf(Object.entries(requests))) {
    const { id } = await lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 600 }), {});
    await fill(leader, id);
    const revision = await revisionOf(leader);
    for (const member of all) await eventually(`${what}: all have everything`, async () => (await revisionOf(member)) === revision);
    const watched = await Promise.all(all.map(watch));
    const lookers = all.flatMap((member) => [looking(count(member, { countOnly: true })), looking(count(member, { keysOnly: true }))]);
    lookers.push(
      looking(async () => {
        try {
          const { keys, grantedTtl } = await lease.leaseTimeToLive(api.LeaseTimeToLiveRequest.create({ id, keys: true }), {});
          // Without the lease nobody asks for its keys.
          return grantedTtl === 0 ? 0 : keys.length;
        } catch (error) {
          // It waits for what is committed to be applied, but not for long.
          if (isRpcError(error, "timeout-waiting-applied")) return 0;
          throw error;
        }
      }),
    );
    const { header } = await request(id);
    expect(header?.revision, what).toBe(revision + 1);
    for (const member of all) await eventually(`${what}: all have it`, async () => (await revisionOf(member)) === revision + 1);
    for (const looker of lookers) for (const seen of await looker.end()) expect([0, KEYS], what).toContain(seen);
    for (const revisions of watched) {
      await eventually(`${what}: watchers have it`, () => revisions.get(revision + 1) === KEYS);
      expect([...revisions], what).toEqual([[revision + 1, KEYS]]);
    }
    expect(new Set(await Promise.all(all.map((member) => hashOf(member, revision + 1)))).size, what).toBe(1);
  }
});

test("a long request that is rejected has no effect, and later requests are applied", async () => {
  cluster = await startCluster(["a"]);
  const member = cluster.member("a");
  await fill(member);
  const revision = await revisionOf(member);
  const requestRange = api.RangeRequest.create({ key: text("x"), revision: revision + 10 });
  const requestDeleteRange = api.DeleteRangeRequest.create(ALL);
  const success = [api.RequestOp.create({ requestDeleteRange }), api.RequestOp.create({ requestRange })];
  const refused = member.services.kv.txn(api.TxnRequest.create({ success }), {});
  const next = member.services.kv.put(api.PutRequest.create({ key: text("next") }), {});
  await expect(refused).rejects.toMatchObject({ reason: "future-revision" });
  expect((await next).header?.revision).toBe(revision + 1);
  expect(await count(member, { countOnly: true })()).toBe(KEYS);
});

test("a member that ends while it executes a long request executes it again when it starts", async () => {
  cluster = await startCluster(["a"]);
  const member = cluster.member("a");
  await fill(member);
  const revision = await revisionOf(member);
  // Looking at every value so often takes a while.
  const { VALUE } = api.CompareTarget;
  const compare = Array.from({ length: 128 }, () =>
    api.Compare.create({ ...ALL, target: VALUE, result: api.CompareResult.EQUAL, value: text("v") }),
  );
  const success = [api.RequestOp.create({ requestDeleteRange: api.DeleteRangeRequest.create(ALL) })];
  const outcome = member.services.kv.txn(api.TxnRequest.create({ compare, success }), {}).then(
    () => "answered",
    (error: Error) => error.message,
  );
  // In each turn: between two looks with a pause all of it could be over.
  for (let turn = 0; turn < 1_000_000; turn += 1) {
    const { raftIndex, raftAppliedIndex } = await member.services.maintenance.status(api.StatusRequest.create({}), {});
    if (raftIndex > raftAppliedIndex) break;
    await new Promise((resolve) => setImmediate(resolve));
  }
  await cluster.stop("a");
  expect(await outcome).toBe("etcdserver: server stopped");
  const again = await cluster.start("a");
  await again.ready;
  expect([await revisionOf(again), await count(again, { countOnly: true })()]).toEqual([revision + 1, 0]);
});

test("a value larger than the work budget of one event-loop iteration is still written", async () => {
  cluster = await startCluster(["a"], { maxRequestBytes: 12 * 2 ** 20 });
  const member = cluster.member("a");
  const value = new Uint8Array(10 * 2 ** 20).fill(7);
  await member.services.kv.put(api.PutRequest.create({ key: text("large"), value }), {});
  const requestPut = api.PutRequest.create({ key: text("larger"), value });
  await member.services.kv.txn(api.TxnRequest.create({ success: [api.RequestOp.create({ requestPut })] }), {});
  const { kvs } = await member.services.kv.range(api.RangeRequest.create({ key: text("l"), rangeEnd: text("m") }), {});
  expect(kvs.map((kv) => kv.value.length)).toEqual([value.length, value.length]);
});
