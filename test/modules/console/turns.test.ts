/** The console's work waits for everybody else's. */
import { expect, test } from "vitest";
import { LowPriorityScheduler } from "../../../src/console/server/calls/scheduler.ts";
import { ManualClock, settle } from "../../support/manual-clock.ts";

test("low-priority tasks run one at a time, and pause while the event loop is busy", async () => {
  const clock = new ManualClock();
  const yields: (() => void)[] = [];
  const scheduler = new LowPriorityScheduler({ clock, yieldNow: () => new Promise((resolve) => yields.push(resolve)) });
  const done: string[] = [];
  for (const name of ["a", "b", "c"]) void scheduler.next().then(() => done.push(name));
  /** One turn of the event loop, in which others work for so long. */
  const loop = async (othersMs = 0): Promise<void> => {
    clock.nowMs += othersMs;
    for (const resolve of yields.splice(0)) resolve();
    await settle();
  };
  await settle();
  expect(done).toEqual([]);
  await loop();
  expect(done).toEqual(["a"]);
  // What a slice takes itself is no work of others.
  clock.nowMs += 5;
  void scheduler.next().then(() => done.push("a again"));
  await loop();
  expect(done).toEqual(["a", "b"]);
  await loop(5);
  expect([done, yields]).toEqual([["a", "b"], []]);
  expect(await clock.fire()).toBeGreaterThan(0);
  expect(done).toEqual(["a", "b", "c"]);
  await loop();
  await loop();
  expect([done.at(-1), yields]).toEqual(["a again", []]);
});
