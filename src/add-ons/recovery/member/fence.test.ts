import { expect, test } from "vitest";
import { importFaulty } from "../../../../test/support/faulty-code.ts";
import { ManualClock } from "../../../../test/support/manual-clock.ts";
import { RECORD_TIMEOUT_MS } from "../replica/record-store.ts";
import * as fence from "./fence.ts";
import { CONFLICT } from "./heartbeat.ts";

type Parts = ConstructorParameters<typeof fence.Fence>;

/** The member has no failover and no leader, and its lease has ended. */
async function whyClosedAfter(pauseMs: number, { Fence }: typeof fence = fence): Promise<string | undefined> {
  const clock = new ManualClock();
  const member = new Fence(...([{ local: {} }, { deps: { clock } }, { hasLeader: false }] as unknown as Parts));
  Object.assign(member, { heartbeat: { lease: { isValid: false }, enforces: false } });
  await clock.advanceAsync(pauseMs);
  return member.whyClosed;
}

/**
 * Runs the fence of a member with a leader for a second. Its heartbeat is due. Unless it is `fresh`,
 * it also surveys its peers, which never respond.
 */
async function runFence(heartbeat: object, booted = { fresh: true }): Promise<{ member: fence.Fence; clock: ManualClock }> {
  const clock = new ManualClock();
  const parts = {
    deps: { clock },
    booted,
    publisher: { published: true },
    quarantine: {},
    state: { membership: new Set() },
  };
  const client = { seeds: () => new Promise(() => undefined) };
  const context = { local: { readRow: () => undefined }, replica: { dns: "peers.test" }, client };
  const member = new fence.Fence(...([context, parts, { hasLeader: true }] as unknown as Parts));
  Object.assign(member, { heartbeat: Object.assign(heartbeat, { intervalMs: 5000, isDue: true, ...heartbeat }) });
  void member.run(new AbortController().signal);
  await clock.advanceAsync(1000);
  return { member, clock };
}

test("after a long pause, a member checks for a successor before it serves", async () => {
  expect([await whyClosedAfter(1000), await whyClosedAfter(10_000)]).toEqual([undefined, fence.CHECKING]);
});

test("the pause detects fence-serves-unchecked", async () => {
  const faulty = await importFaulty<typeof fence>(["fence-serves-unchecked"], "src/add-ons/recovery/member/fence.ts");
  expect(await whyClosedAfter(10_000, faulty)).toBeUndefined();
});

test.each([
  ["serves when the bucket is down", "503", undefined],
  ["keeps checking after a conflict, which may be a claim", CONFLICT, fence.CHECKING],
])("without failover and without a lease, a member %s", async (_, problem, whyClosed) => {
  const { member } = await runFence({ lease: { isValid: false }, problem, renew: async () => undefined });
  expect(member.whyClosed).toBe(whyClosed);
});

test.each([
  ["does not pause when a lease that is shorter than the bucket's timeout ends", true, undefined],
  ["waits for the whole timeout if it had no lease when the attempt began", false, fence.CHECKING],
])("while the bucket hangs, a member %s", async (_, isValid, whyClosed) => {
  const heartbeat = { lease: { isValid }, intervalMs: 800, renew: () => new Promise(() => undefined) };
  const { member, clock } = await runFence(heartbeat);
  await clock.advanceAsync(2000);
  heartbeat.lease.isValid = false;
  expect(member.whyClosed).toBe(whyClosed);
});

test.each([
  ["does not pause after a slow heartbeat", undefined, true, true, undefined],
  ["does not pause after a slow conflict within the lease", CONFLICT, true, true, undefined],
  ["checks after a slow conflict outside the lease, which may be a claim", CONFLICT, false, true, fence.CHECKING],
  ["checks after a timely heartbeat, because only a pause can have ended the lease", undefined, true, false, fence.CHECKING],
])("when its lease ends, a member %s", async (_, problem, isValid, isOverdue, whyClosed) => {
  const heartbeat = { lease: { isValid }, isOverdue, problem, renew: async () => undefined };
  const { member } = await runFence(heartbeat);
  heartbeat.lease.isValid = false;
  expect(member.whyClosed).toBe(whyClosed);
});

test("a member with a short lease gives the bucket the documented third of that lease", async () => {
  const leaseMs = 4800;
  const heartbeat = { lease: { isValid: true }, intervalMs: leaseMs / 6, renew: () => new Promise(() => undefined) };
  const { member, clock } = await runFence(heartbeat);
  await clock.advanceAsync(leaseMs / 3 - 1000);
  heartbeat.lease.isValid = false;
  expect(member.whyClosed).toBe(fence.CHECKING);
});

test("a starting member with an overdue lease may close until its own attempt has failed", async () => {
  const heartbeat = { lease: { isValid: true }, isOverdue: false, renew: () => new Promise(() => undefined) };
  const { member, clock } = await runFence(heartbeat);
  expect(member.mayCloseSoon).toBe(false);
  heartbeat.isOverdue = true;
  expect([member.whyClosed, member.mayCloseSoon]).toEqual([undefined, true]);

  await clock.advanceAsync(RECORD_TIMEOUT_MS);
  expect(member.mayCloseSoon).toBe(false);
  heartbeat.lease.isValid = false;
  expect(member.whyClosed).toBeUndefined();
});

test("a restarted member with an overdue lease may close until its survey of the peers has ended", async () => {
  const heartbeat = { lease: { isValid: true }, isOverdue: true, problem: "503", renew: async () => undefined };
  const { member, clock } = await runFence(heartbeat, { fresh: false });
  expect(member.mayCloseSoon).toBe(true);
  await clock.advanceAsync(RECORD_TIMEOUT_MS);
  expect(member.mayCloseSoon).toBe(false);
});

test("a starting member does not wait for a slow bucket whose heartbeats are all overdue", async () => {
  const { member } = await runFence({ lease: { isValid: true }, isOverdue: true, renew: async () => undefined });
  expect(member.mayCloseSoon).toBe(false);
});

test.each([
  ["that must not serve without a lease", { lease: { isValid: true }, enforces: true }],
  ["whose lease has ended", { lease: { isValid: false } }],
])("a starting member %s does not wait for its first attempt too", async (_, heartbeat) => {
  const { member } = await runFence({ ...heartbeat, isOverdue: true, renew: () => new Promise(() => undefined) });
  expect(member.mayCloseSoon).toBe(false);
});
