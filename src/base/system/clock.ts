import { runInNewContext } from "node:vm";
import { type Clock, TIMER_MS_MAX } from "../clock.ts";
import { realPerformance, realTimers } from "./timers.ts";

/** The process's clock. Timers keep the process alive unless `unref` is requested. */
export function systemClock(options: { unref?: boolean } = {}): Clock {
  return {
    isSystem: true,
    monotonicMs: () => realPerformance.now(),
    wallMs: () => Date.now(),
    fakedMs,
    timer(ms, fn) {
      // Node fires a timer of more than 2^31-1 ms after 1 ms, so cap it here, once.
      const handle = realTimers.setTimeout(fn, Math.min(Math.max(ms, 0), TIMER_MS_MAX));
      if (options.unref === true) handle.unref();
      return { cancel: () => realTimers.clearTimeout(handle) };
    },
  };
}

let realNow: (() => number) | undefined;

function fakedMs(): number {
  // A test may have replaced `Date` before this module was loaded. A new context has the real one.
  realNow ??= /^function now\(\) \{\s*\[native code\]/.test(String(Date.now)) ? Date.now : (runInNewContext("Date.now") as () => number);
  return Date.now === realNow ? 0 : Date.now() - realNow();
}
