/** The ranges of keys that hold the jobs in each state. */
import { type QueueLayout, sortableTime } from "./layout.ts";

/** In this order, the job that holds a line comes before those that wait for it. */
export const STATES = ["active", "dead", "delayed", "waiting"] as const;

export type State = (typeof STATES)[number];
export type StateRange = readonly [state: State, from: string, end: string];

/** The first key after a folder: "0" follows "/". */
export function endOf(folder: string): string {
  return `${folder.slice(0, -1)}0`;
}

/** A role of an earlier release may cover only the first group, or the first two. */
export function stateRanges(layout: QueueLayout, nowMs: number): Record<"keyless" | "keyed" | "ordered", readonly StateRange[]> {
  const later = sortableTime(nowMs + 1);
  const whole = (state: State, folder: string): StateRange => [state, folder, endOf(folder)];
  const byTime = (folder: string): StateRange[] => [
    ["waiting", folder, folder + later],
    ["delayed", folder + later, endOf(folder)],
  ];
  return {
    keyless: [...byTime(layout.ready), whole("active", layout.active), whole("dead", layout.dead)],
    keyed: [
      whole("waiting", layout.waiting),
      ...byTime(layout.timed),
      whole("active", layout.activeKeyed),
      whole("dead", layout.deadKeyed),
    ],
    ordered: [
      whole("waiting", layout.waitingOrdered),
      whole("waiting", layout.unsorted),
      whole("delayed", layout.timedOrdered),
      whole("active", layout.activeOrdered),
      whole("dead", layout.deadOrdered),
    ],
  };
}

export function stateOf(layout: QueueLayout, key: string, nowMs: number): State {
  const ranges = Object.values(stateRanges(layout, nowMs)).flat();
  return ranges.find(([, from, end]) => from <= key && key < end)?.[0] ?? "waiting";
}
