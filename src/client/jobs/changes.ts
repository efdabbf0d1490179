/** The writes that cancel or reschedule a job, in a request of their own or in `stm`. */
import type { QueueLayout, Writes } from "./layout.ts";
import type { JobState } from "./lookup.ts";

/** Returns undefined if the change does not apply to the job in its state. */
export type Plan = (job: JobState) => Writes | undefined;

export function cancellation(layout: QueueLayout): Plan {
  return ({ folder, entry }) => (folder === "active" ? undefined : layout.remove(entry.key, entry.value));
}

export function rescheduling(layout: QueueLayout, dueAt: number, nowMs: number): Plan {
  return ({ folder, entry, isAborted }) =>
    folder === "ready" && !isAborted ? layout.reschedule(entry.key, entry.value, dueAt, nowMs) : undefined;
}
