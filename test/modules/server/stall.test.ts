import { afterEach, expect, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { Clock } from "../../../src/base/clock.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { Gate, gatedClock } from "../../../src/testing/gate.ts";
import { startTestCluster, type TestCluster } from "../../../src/testing/index.ts";
import { get, put, startCluster, text } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";

let cluster: TestCluster | undefined;
afterEach(async () => {
  await cluster?.close();
  cluster = undefined;
});

async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve));
}

test("a paused and deposed leader serves nothing without confirming its leadership (BL1, BR13, BR15)", async () => {
  cluster = await startTestCluster();
  const all = cluster;
  const old = await all.leader();
  const member = all.member(old);
  const { id } = await member.services.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 60 }), {});
  await put(member, "k", "1");
  // It has renewed before, and been believed.
  expect((await member.services.lease.leaseKeepAlive(api.LeaseKeepAliveRequest.create({ id }), {})).ttl).toBe(60);

  all.pause(old);
  await all.leader();
  const others = all.names.filter((name) => name !== old);
  await put(all.member(others[0] as string), "k", "2");
  all.partition([old], others);
  all.resume(old);

  const answers: string[] = [];
  const ask = (): Promise<unknown>[] => {
    const note =
      (what: string) =>
      (answer: unknown): void => {
        answers.push(`${what}: ${JSON.stringify(answer, (_key, value) => (typeof value === "bigint" ? String(value) : value))}`);
      };
    const { kv, lease } = member.services;
    return [
      kv.range(api.RangeRequest.create({ key: text("k") }), {}).then(note("range")),
      lease.leaseKeepAlive(api.LeaseKeepAliveRequest.create({ id }), {}).then(note("keep alive")),
      lease.leaseTimeToLive(api.LeaseTimeToLiveRequest.create({ id }), {}).then(note("time to live")),
    ].map((call) => call.catch(note("refused")));
  };
  expect(member.isLeader).toBe(true);
  const calls = ask();
  // Its clock has ticked by now, and the check of its quorum has looked at what was heard before
  // the stall.
  await turns(3);
  if (member.isLeader) calls.push(...ask());
  await eventually("it gives up", () => !member.isLeader);
  expect(answers.filter((answer) => !answer.startsWith("refused"))).toEqual([]);

  all.heal();
  await Promise.all(calls);
  // Whatever is said after that comes from the leader: the newest value, and time counted by its
  // clock.
  await eventually("it follows", () => member.leader !== undefined && member.leader !== member.id);
  const { kvs } = await member.services.kv.range(api.RangeRequest.create({ key: text("k") }), {});
  expect(new TextDecoder().decode(kvs[0]?.value)).toBe("2");
  expect((await member.services.lease.leaseKeepAlive(api.LeaseKeepAliveRequest.create({ id }), {})).ttl).toBe(60);
});

test("a leader paused for longer than a TTL expires no lease that the next leader renewed (BL1)", async () => {
  cluster = await startTestCluster();
  const all = cluster;
  const old = await all.leader();
  const { id } = await all.member(old).services.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 3 }), {});
  await all.member(old).services.kv.put(api.PutRequest.create({ key: text("k"), lease: id }), {});
  all.pause(old);
  const next = all.member(await all.leader());
  for (let i = 0; i < 10; i++) {
    await all.advance(1000);
    expect((await next.services.lease.leaseKeepAlive(api.LeaseKeepAliveRequest.create({ id }), {})).ttl).toBe(3);
  }
  all.resume(old);
  // Two of its rounds for leases that are over.
  for (let i = 0; i < 2; i++) {
    await all.advance(600);
    expect((await next.services.lease.leaseKeepAlive(api.LeaseKeepAliveRequest.create({ id }), {})).ttl).toBe(3);
  }
  await eventually("it follows", () => !all.member(old).isLeader);
  expect(await get(next, "k")).toBe("");
});

test("a leader suspended with its clocks serves no keep-alive or TTL without a quorum (BL1)", async () => {
  const gates = new Map(["a", "b", "c"].map((name) => [name, new Gate()]));
  let standsAt: { monotonicMs: number; wallMs: number } | undefined;
  const clockOf = (gate: Gate): Clock => {
    const clock = gatedClock(systemClock(), gate);
    return {
      monotonicMs: () => (gate.shut ? standsAt : undefined)?.monotonicMs ?? clock.monotonicMs(),
      wallMs: () => (gate.shut ? standsAt : undefined)?.wallMs ?? clock.wallMs(),
      timer: (ms, fn) => clock.timer(ms, fn),
    };
  };
  const all = await startCluster([...gates.keys()], {}, (name) => ({ clock: clockOf(gates.get(name) as Gate) }));
  try {
    const old = await all.leader();
    const { id } = await old.services.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 60 }), {});
    const { name } = old.server.config;
    const others = all.names.filter((one) => one !== name);
    const clock = systemClock();
    standsAt = { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
    gates.get(name)?.close();
    all.network.partition([[old.server.memberId], others.map((one) => all.member(one).server.memberId)]);
    const next = await eventually("another leader", () => others.map((one) => all.member(one)).find((member) => member.isLeader));
    await put(next, "k", "1");

    // By its clocks no time has passed at all, and it has heard the others just now.
    expect(old.isLeader).toBe(true);
    const answers: unknown[] = [];
    const { lease } = old.services;
    const calls = [
      lease.leaseKeepAlive(api.LeaseKeepAliveRequest.create({ id }), {}),
      lease.leaseTimeToLive(api.LeaseTimeToLiveRequest.create({ id }), {}),
    ].map((call) =>
      call.then((answer) => {
        answers.push(answer);
        return answer;
      }),
    );
    await put(next, "k", "2");
    await turns(3);
    expect(answers).toEqual([]);

    gates.get(name)?.open();
    all.network.partition([]);
    expect(await Promise.all(calls)).toMatchObject([{ ttl: 60 }, { grantedTtl: 60 }]);
    expect(old.isLeader).toBe(false);
  } finally {
    for (const gate of gates.values()) gate.open();
    await all.close();
  }
});
