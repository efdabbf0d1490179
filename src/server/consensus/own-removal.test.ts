import { expect, test } from "vitest";
import type { Timers } from "../../base/async/timers.ts";
import { silentLogger } from "../../base/logger.ts";
import { OwnRemoval } from "./own-removal.ts";

test("a removed member is leaving from the time another member knows of the removal until the grace period ends", () => {
  const pending: (() => void)[] = [];
  const timers = { after: (_ms: number, callback: () => void) => pending.push(callback) } as unknown as Timers;
  let leaves = 0;
  const removal = new OwnRemoval({ clock: { monotonicMs: () => 0 }, timers, logger: silentLogger, electionMs: 250, leave: () => leaves++ });

  removal.onRemoved(false);
  pending.shift()?.();
  expect([removal.isLeaving, leaves]).toEqual([false, 0]);
  removal.onRemoved(true);
  expect([removal.isLeaving, leaves]).toEqual([true, 0]);
  // A replica keeps running after `leave`, and another report must not begin a second grace period.
  pending.shift()?.();
  removal.onRemoved(true);
  expect([removal.isLeaving, leaves]).toEqual([false, 1]);
});
