import type { Clock } from "../clock.ts";
import { Scheduler, type SchedulerObserver } from "../scheduler/scheduler.ts";
import { realTimers } from "./timers.ts";

/** A scheduler on this thread's event loop. */
export function systemScheduler(clock: Clock, observer?: SchedulerObserver): Scheduler {
  return new Scheduler(clock, (fn) => void realTimers.setImmediate(fn), observer);
}
