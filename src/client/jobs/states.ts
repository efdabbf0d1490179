/** The ranges of keys that hold the jobs in each state. */
import { JOB_FOLDERS, type JobFolder, type State, sortableTime } from "../../layouts/job-folders.ts";
import type { QueueLayout } from "./layout.ts";

/** In this order, the job that holds a line comes before those that wait for it. */
export const STATES = ["active", "dead", "delayed", "waiting"] as const;

export type StateRange = readonly [state: State, from: string, end: string];

/** The first key after a folder: "0" follows "/". */
export function endOf(folder: string): string {
  return `${folder.slice(0, -1)}0`;
}

export function stateRanges(layout: QueueLayout, nowMs: number): Record<JobFolder["kind"], readonly StateRange[]> {
  const ranges: Record<JobFolder["kind"], StateRange[]> = { keyless: [], keyed: [], ordered: [] };
  for (const folder of JOB_FOLDERS) {
    const path = layout.pathOf(folder);
    const later = path + sortableTime(nowMs + 1);
    if (folder.state === "by-time") ranges[folder.kind].push(["waiting", path, later], ["delayed", later, endOf(path)]);
    else ranges[folder.kind].push([folder.state, path, endOf(path)]);
  }
  return ranges;
}

export function stateOf(layout: QueueLayout, key: string, nowMs: number): State {
  const ranges = Object.values(stateRanges(layout, nowMs)).flat();
  return ranges.find(([, from, end]) => from <= key && key < end)?.[0] ?? "waiting";
}
