import { expect, test } from "vitest";
import { LeaseTime } from "./lease-time.ts";

/** With a heartbeat of 100 ms and an election timeout of one second. */
function setUp() {
  const now = { clockMs: 0, realMs: 0, stalledMs: 0, hasLeader: true };
  const causes = new Set<string>();
  const time = new LeaseTime({
    clock: { monotonicMs: () => now.clockMs },
    realMs: () => now.realMs,
    heartbeatMs: 100,
    electionMs: 1000,
    hasLeader: () => now.hasLeader,
    onStalled: (ms, cause) => {
      now.stalledMs += ms;
      causes.add(cause);
    },
  });
  /** Lets `ms` pass in steps, and returns how much of it counted and was not a stall. */
  const counted = (ms: number, stepMs = 100): number => {
    const before = time.nowMs() - now.stalledMs;
    for (let passed = 0; passed < ms; passed += stepMs) {
      now.clockMs += stepMs;
      now.realMs += stepMs;
      time.nowMs();
    }
    return time.nowMs() - now.stalledMs - before;
  };
  return { now, time, causes, counted };
}

test("all time counts while the heartbeat timer is roughly on time", () => {
  const { counted, causes } = setUp();
  expect([counted(5000), counted(3000, 300)]).toEqual([5000, 3000]);
  expect([...causes]).toEqual([]);
});

test("a blocked event loop counts as one heartbeat, so time still advances when it is always blocked", () => {
  const { counted, causes } = setUp();
  expect([counted(30_000, 30_000), counted(5000, 500)]).toEqual([100, 1000]);
  expect([...causes]).toEqual(["event loop blocked"]);
});

test.each(["log not applied", "keep-alive held up"] as const)("%s: an election timeout counts after each progress", (wait) => {
  const { time, counted, causes } = setUp();
  time.report(wait, { waiting: true, progressed: false });
  expect(counted(20_000)).toBe(1000);
  time.report(wait, { waiting: true, progressed: false });
  expect(counted(20_000)).toBe(0);
  time.report(wait, { waiting: true, progressed: true });
  expect(counted(20_000)).toBe(1000);
  time.report(wait, { waiting: false, progressed: true });
  expect(counted(20_000)).toBe(20_000);
  expect([...causes]).toEqual([wait]);
});

test("time without a leader does not count", () => {
  const { now, counted } = setUp();
  now.hasLeader = false;
  expect(counted(5000)).toBe(0);
  now.hasLeader = true;
  expect(counted(5000)).toBe(5000);
});

test("stalls that overlap are subtracted once", () => {
  const { time, counted } = setUp();
  time.report("log not applied", { waiting: true, progressed: false });
  time.report("keep-alive held up", { waiting: true, progressed: false });
  expect([counted(2000), counted(9000, 3000)]).toEqual([1000, 0]);
});

test("a test clock that jumps is no stall, and one that stands still does not go back", () => {
  const { now, time } = setUp();
  time.report("log not applied", { waiting: true, progressed: false });
  now.clockMs += 86_400_000;
  expect(time.nowMs()).toBe(86_400_000);
  now.realMs += 5000;
  expect([time.nowMs(), now.stalledMs]).toEqual([86_400_000, 0]);
});
