/** What all queues and schedules of a process share, because they stall and crash together. */
import type { Clock } from "../../base/clock.ts";
import { portableClock } from "../clock.ts";
import { Isolation } from "./isolation.ts";
import { StartQueue } from "./start-queue.ts";

export interface ProcessState {
  readonly starts: StartQueue;
  readonly isolation: Isolation;
}

const states = new WeakMap<Clock, ProcessState>();

/** Each virtual clock stands for a process of its own. */
export function processStateOf(clock: Clock): ProcessState {
  const key = clock.isSystem === true ? portableClock : clock;
  const state = states.get(key) ?? { starts: new StartQueue(key), isolation: new Isolation(key) };
  states.set(key, state);
  return state;
}
