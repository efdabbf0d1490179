import { expect, test } from "vitest";
import { type MemberId, NO_MEMBER } from "../../base/ids.ts";
import { Leadership, type LeadershipOptions } from "./leadership.ts";

test("a lost leader is not reported for one election timeout, while a quorum is connected", () => {
  let nowMs = 0;
  let connected = [2n];
  const leadership = new Leadership({
    clock: { monotonicMs: () => nowMs },
    memberId: 1n,
    electionMs: 1000,
    transport: { activeSince: (id: MemberId) => (connected.includes(id) ? 0 : undefined) },
    voters: () => [1n, 2n, 3n].map((id) => ({ id })),
  } as unknown as LeadershipOptions);
  expect(leadership.isLeaderless).toBe(true);
  leadership.follow(3n as MemberId);
  leadership.follow(NO_MEMBER);
  nowMs = 999;
  expect(leadership.isLeaderless).toBe(false);
  connected = [];
  expect(leadership.isLeaderless).toBe(true);
  connected = [2n];
  nowMs = 1000;
  expect(leadership.isLeaderless).toBe(true);
});

test("a former leader waits for its transferee only while that is connected", async () => {
  const timers: (() => void)[] = [];
  let connectedSinceMs: number | undefined = 0;
  const driver = { isLeader: true, transferLeader: () => undefined, status: () => ({ transferee: 2n }) };
  const leadership = new Leadership({
    clock: { monotonicMs: () => 0, timer: (_ms: number, run: () => void) => void timers.push(run) },
    driver,
    requestTimeoutMs: 7000,
    transport: { activeSince: () => connectedSinceMs },
    stopped: () => undefined,
  } as unknown as LeadershipOptions);
  const transfer = leadership.transfer(2n as MemberId, { untilAborted: true });
  driver.isLeader = false;
  timers.pop()?.();
  expect(timers).toHaveLength(1);
  connectedSinceMs = undefined;
  timers.pop()?.();
  expect(timers).toHaveLength(0);
  await expect(transfer).rejects.toMatchObject({ reason: "leader-transfer-timeout" });
});

test.for([false, true])("a transfer succeeds if its target leads only between two checks (untilAborted: %s)", async (untilAborted) => {
  const timers: (() => void)[] = [];
  let nowMs = 0;
  const leadership = new Leadership({
    clock: { monotonicMs: () => nowMs, timer: (_ms: number, run: () => void) => void timers.push(run) },
    driver: { isLeader: true, transferLeader: () => undefined, status: () => ({ transferee: 2n }) },
    requestTimeoutMs: 7000,
    stopped: () => undefined,
  } as unknown as LeadershipOptions);
  const transfer = leadership.transfer(2n as MemberId, { untilAborted });
  for (const leader of [2n, 3n]) {
    leadership.follow(leader as MemberId);
    leadership.notifyListeners();
  }
  nowMs = 7000;
  timers.pop()?.();
  await expect(transfer).resolves.toBeUndefined();
});
