import { performance } from "node:perf_hooks";
import { type Clock, TIMER_MS_MAX } from "../clock.ts";
import { realTimers } from "./timers.ts";

/** The process's clock. Timers keep the process alive unless `unref` is requested. */
export function systemClock(options: { unref?: boolean } = {}): Clock {
  return {
    isSystem: true,
    monotonicMs: () => performance.now(),
    wallMs: () => Date.now(),
    timer(ms, fn) {
      // Node fires a timer of more than 2^31-1 ms after 1 ms, so cap it here, once.
      const handle = realTimers.setTimeout(fn, Math.min(Math.max(ms, 0), TIMER_MS_MAX));
      if (options.unref === true) handle.unref();
      return { cancel: () => realTimers.clearTimeout(handle) };
    },
  };
}
