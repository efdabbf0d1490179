import { describe, expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { pause, pauseUnlessAborted, settlesWithin } from "./waiting.ts";

const REASON = new Error("given up");

describe("a pause", () => {
  for (const [name, wait, ended] of [
    ["that rejects", pause, REASON],
    ["that only ends", pauseUnlessAborted, "over"],
  ] as const) {
    test(`${name} leaves no timer, however it ends`, async () => {
      const clock = new ManualClock();
      const outcome = (signal?: AbortSignal): Promise<unknown> =>
        wait(clock, 5, signal).then(
          () => "over",
          (error: unknown) => error,
        );
      const whole = outcome(new AbortController().signal);
      expect(clock.pending).toBe(1);
      clock.advance(5);
      expect(await whole).toBe("over");
      const controller = new AbortController();
      const cut = outcome(controller.signal);
      controller.abort(REASON);
      expect([await cut, await outcome(controller.signal)]).toEqual([ended, ended]);
      expect(clock.pending).toBe(0);
    });
  }
});

test("a wait with a deadline distinguishes a settled promise from a timeout", async () => {
  const clock = new ManualClock();
  expect(await settlesWithin(clock, 5, Promise.reject(REASON))).toBe(true);
  expect(clock.pending).toBe(0);
  const late = settlesWithin(clock, 5, new Promise(() => undefined));
  clock.advance(5);
  expect(await late).toBe(false);
});
