import { realTimers } from "./timers.ts";

/** Resolves in a later event-loop iteration, so that timers and sockets can run first. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => realTimers.setImmediate(resolve));
}
