import type { Clock } from "../../base/clock.ts";

/**
 * A clock whose timers fire after `pollMs` at the latest. The test kit stops only for the full
 * delay, because a year has a million polls.
 */
export function pollingClock(clock: Clock, pollMs: number): Pick<Clock, "timer"> {
  return {
    timer(ms, fn) {
      if (clock.background === undefined || ms <= pollMs) return clock.timer(Math.min(ms, pollMs), fn);
      const cancel = (): void => {
        for (const timer of timers) timer.cancel();
      };
      const fire = (): void => {
        cancel();
        fn();
      };
      const timers = [clock.timer(ms, fire), clock.background.timer(pollMs, fire)];
      return { cancel };
    },
  };
}
