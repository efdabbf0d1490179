/** Identifies the container that makes a system call: the owner of the event that is running. */
import type { Scheduler } from "../../sim/scheduler.ts";
import type { Container } from "./container.ts";

let active: Scheduler | undefined;

export function setActiveScheduler(scheduler: Scheduler): void {
  active = scheduler;
}

export function currentContainer(): Container {
  if (active?.current === undefined) throw new Error("the product was called outside a container");
  return active.current as Container;
}
