import { describe, expect, test } from "vitest";
import type { Clock } from "../clock.ts";
import { pause, pauseUnlessAborted, settlesWithin } from "./waiting.ts";

/** Timers fire when told so. */
class HandClock implements Pick<Clock, "timer"> {
  readonly timers = new Set<() => void>();

  timer(_ms: number, fn: () => void): { cancel(): void } {
    this.timers.add(fn);
    return { cancel: () => this.timers.delete(fn) };
  }

  fire(): void {
    for (const fn of this.timers) fn();
    this.timers.clear();
  }
}

const REASON = new Error("given up");

describe("a pause", () => {
  for (const [name, wait, ended] of [
    ["that rejects", pause, REASON],
    ["that only ends", pauseUnlessAborted, "over"],
  ] as const) {
    test(`${name} leaves no timer, however it ends`, async () => {
      const clock = new HandClock();
      const outcome = (signal?: AbortSignal): Promise<unknown> =>
        wait(clock, 5, signal).then(
          () => "over",
          (error: unknown) => error,
        );
      const whole = outcome(new AbortController().signal);
      expect(clock.timers.size).toBe(1);
      clock.fire();
      expect(await whole).toBe("over");
      const controller = new AbortController();
      const cut = outcome(controller.signal);
      controller.abort(REASON);
      expect([await cut, await outcome(controller.signal)]).toEqual([ended, ended]);
      expect(clock.timers.size).toBe(0);
    });
  }
});

test("what settles in time, and what does not", async () => {
  const clock = new HandClock();
  expect(await settlesWithin(clock, 5, Promise.reject(REASON))).toBe(true);
  expect(clock.timers.size).toBe(0);
  const late = settlesWithin(clock, 5, new Promise(() => undefined));
  clock.fire();
  expect(await late).toBe(false);
});
