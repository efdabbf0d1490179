import { expect, test } from "vitest";
import { Activity } from "./activity.ts";

test("without a leader, a pending request allows long steps only after another one has failed", async () => {
  const activity = new Activity();
  activity.servers = () => [];
  const stepMs = (delayMsMin: number): number => activity.idleMs(0, 60_000, [], delayMsMin);
  activity.track(new Promise(() => undefined));
  expect(stepMs(0)).toBe(0);

  const failed = Promise.reject(new Error("no leader"));
  activity.track(failed);
  await Promise.allSettled([failed]);
  expect([stepMs(0), stepMs(5000), stepMs(100_000)]).toEqual([1000, 5000, 60_000]);
});
