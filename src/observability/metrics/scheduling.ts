import { QUEUES, type QueueName } from "../../base/scheduler/gate.ts";
import type { SchedulerObserver } from "../../base/scheduler/scheduler.ts";
import type { ClientLoads } from "./client-loads.ts";
import type { Counter, Family } from "./text.ts";

/** Counts a scheduler's events. The families have one label, the queue. */
export function countScheduling(
  families: Readonly<Record<"waits" | "seconds" | "dropped", Family<Counter>>>,
  clients: ClientLoads,
): SchedulerObserver {
  const [waits, seconds, dropped] = [byQueue(families.waits), byQueue(families.seconds), byQueue(families.dropped)];
  return {
    onWaited(queue, ms) {
      waits[queue].inc();
      seconds[queue].value += ms / 1000;
    },
    onDropped: (queue) => dropped[queue].inc(),
    onUsed(client, ms) {
      clients.of(client).ms += ms;
    },
  };
}

function byQueue(family: Family<Counter>): Record<QueueName, Counter> {
  return Object.fromEntries(QUEUES.map((queue) => [queue, family.series(queue)])) as Record<QueueName, Counter>;
}
