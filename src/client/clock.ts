import { type Clock, TIMER_MS_MAX, type Timer } from "../base/clock.ts";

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
const originalClearTimeout = clearTimeout;

/** Unlike the timers of {@link portableClock}, it does not wait for a test's fake timers. */
export function unfakedTimer(clock: Clock, ms: number, fn: () => void): Timer {
  if (clock !== portableClock) return clock.timer(ms, fn);
  const handle = originalSetTimeout(fn, ms);
  return { cancel: () => originalClearTimeout(handle) };
}

/** Resolves in a later event-loop iteration, also under fake timers. */
export function nextIteration(clock: Clock): Promise<void> {
  return new Promise((resolve) => unfakedTimer(clock, 0, resolve));
}
