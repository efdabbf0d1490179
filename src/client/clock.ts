import { type Clock, TIMER_MS_MAX } from "../base/clock.ts";

declare const performance: { now(): number };
declare const setTimeout: (fn: () => void, ms: number) => unknown;
declare const clearTimeout: (handle: unknown) => void;

/**
 * A clock for any JavaScript runtime. Pending timers deliberately keep a Node process alive,
 * because a caller is waiting for them.
 */
export const portableClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  timer(ms, fn) {
    const handle = setTimeout(fn, Math.min(Math.max(ms, 0), TIMER_MS_MAX));
    return { cancel: () => clearTimeout(handle) };
  },
};

const originalSetTimeout = setTimeout;

/**
 * Resolves in a later event-loop iteration. No time needs to pass, so unlike the timers of
 * {@link portableClock}, this does not wait for a test to advance its fake timers.
 */
export function nextIteration(clock: Clock): Promise<void> {
  return new Promise((resolve) => {
    if (clock === portableClock) originalSetTimeout(resolve, 0);
    else clock.timer(0, resolve);
  });
}
