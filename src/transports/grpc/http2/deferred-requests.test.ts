import { expect, test } from "vitest";
import { ManualClock } from "../../../../test/support/manual-clock.ts";
import { Flow } from "../../../base/scheduler/flow.ts";
import { systemScheduler } from "../../../base/system/scheduler.ts";
import { DeferredRequests } from "./deferred-requests.ts";
import type { Stream } from "./stream.ts";

const MIB = 1024 * 1024;

test.each<[string, (deferred: DeferredRequests, clock: ManualClock) => void, number]>([
  ["one call after a response that piles up", (deferred) => deferred.ended(MIB), 1],
  ["two calls after a response that the client reads", (deferred) => deferred.ended(MIB - 1), 2],
  ["no call before 100 ms have passed", (_, clock) => clock.advance(99), 0],
  ["four calls after 100 ms", (_, clock) => clock.advance(100), 4],
])("starts four deferred calls, and then %s", async (_, happen, more) => {
  const clock = new ManualClock();
  const deferred = new DeferredRequests({ clock, scheduler: systemScheduler(clock), flow: new Flow("client"), mayBegin: () => true });
  let started = 0;
  for (let i = 0; i < 20; i++) deferred.add({ handler: { respondsImmediately: true }, deliverInbox: () => started++ } as unknown as Stream);
  deferred.wake();
  await new Promise(setImmediate);
  expect(started).toBe(4);

  happen(deferred, clock);
  await new Promise(setImmediate);
  expect(started).toBe(4 + more);
});
